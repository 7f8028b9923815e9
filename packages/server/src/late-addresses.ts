/**
 * Waits at boot for the addresses to listen on. That of a VPN, or a DNS name, can come after `network-online.target`.
 *
 * The limit counts from the machine's boot, not from the start of the process. Otherwise a wrong address would make
 * every start fail slowly, and systemd would restart the broker forever.
 */
import { NetworkError } from '@ottla/base/network'
import { retry } from '@ottla/base/time'
import { configFor, portsFor, type StartOptions } from '@ottla/broker/options'
import { UsageError } from './start-arguments.ts'

const MISSING_ADDRESS_CODES = ['EADDRNOTAVAIL', 'EAI_AGAIN', 'ENOTFOUND']
const BACKOFF_MS = 500

interface BootWait {
  /** The value of OTTLA_BOOT_WAIT_SECONDS. */
  readonly seconds: string
  readonly uptimeMs: number
  readonly signal: AbortSignal
}

/** Creates no file. Also resolves if an address stays unusable, because the broker's start then reports that. */
export async function waitForAddresses(options: StartOptions, { seconds, uptimeMs, signal }: BootWait): Promise<void> {
  if (!/^\d+$/.test(seconds))
    throw new UsageError(`Invalid OTTLA_BOOT_WAIT_SECONDS "${seconds}": expected a number of seconds, such as 180`)
  const waitMsMax = Number(seconds) * 1000 - uptimeMs
  if (waitMsMax <= 0) return
  const { network, clock, timers, logger } = portsFor(options)
  const deadline = { clock, atMs: clock.monotonicMs() + waitMsMax }
  const hosts = new Set(configFor(options).config.listeners.map(({ bindHost }) => bindHost))
  if (options.http !== undefined) hosts.add(options.http.host)
  for (const host of hosts) {
    const canRetry = (error: unknown, failures: number): boolean => {
      if (!(error instanceof NetworkError && MISSING_ADDRESS_CODES.includes(error.code))) return false
      if (failures === 1) {
        logger.warn(
          `Cannot listen on ${host} yet (${error.code}): waiting until ${seconds} s after boot. If the address is wrong, correct it and restart`,
          { event: 'server.waiting-for-address' },
        )
      }
      return true
    }
    const listen = () => network.listen({ host, port: 0, accept: (connection) => connection.destroy() })
    try {
      const listening = await retry(listen, { timers, canRetry, backoffMs: () => BACKOFF_MS, deadline, signal })
      await listening.stop()
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error
    }
    signal.throwIfAborted()
  }
}
