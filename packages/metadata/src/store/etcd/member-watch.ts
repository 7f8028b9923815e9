/**
 * Reports the members of etcd that are down while the others still serve. Requests do not show that, because they stay
 * with one member. The watch has connections of its own, so it never affects their failover.
 */
import { type Logger, taskFields } from '@ottla/base/logging'
import { pause } from '@ottla/base/time'
import type { ChannelOptions } from './etcd-channel.ts'
import { type EtcdConnection, openConnection } from './etcd-connection.ts'
import { EtcdError } from './etcd-errors.ts'
import { STATUS } from './etcd-messages.ts'

const PROBE_INTERVAL_MS = 4_000
const PROBE_MS_MAX = 3_000
/** A restart of a member, or an election, fails fewer probes in a row. */
const FAILURES_REPORTED = 3

type Options = Omit<ChannelOptions, 'account'> & { readonly logger: Logger }

/**
 * Resolves when the signal has aborted. The failure of an only address is an outage of the store, which the broker
 * reports.
 */
export async function watchMembers(options: Options, signal: AbortSignal): Promise<void> {
  const { addresses } = options
  if (addresses.length > 1) await Promise.all(addresses.map((address) => watch({ ...options, address }, signal)))
}

async function watch(options: Options & { readonly address: string }, signal: AbortSignal): Promise<void> {
  const { address, timers, logger } = options
  const task = taskFields('metadata-member', address)
  const connection = await openConnection(options)
  for (let failures = 0; ;) {
    await pause(PROBE_INTERVAL_MS, { timers, signal })
    const fault = await faultOf(connection, signal)
    if (signal.aborted) return connection.close()
    if (fault === null && failures >= FAILURES_REPORTED)
      logger.info(`The etcd member ${address} is back`, { event: 'etcd.member-back', ...task })
    failures = fault === null ? 0 : failures + 1
    if (failures === FAILURES_REPORTED)
      logger.warn(
        `The etcd member ${address} ${fault}. Start or replace it before you stop another member or its machine, because etcd needs a majority`,
        { event: 'etcd.member-down', ...task },
      )
  }
}

async function faultOf(connection: EtcdConnection, signal: AbortSignal): Promise<string | null> {
  try {
    const { leader } = await connection.call(STATUS, {}, { timeoutMs: PROBE_MS_MAX, token: null, signal })
    return leader === 0n ? 'has no leader' : null
  } catch (error) {
    // Some versions deny this request to all users but root, which is a response too.
    return error instanceof EtcdError && error.isTransient ? 'is unreachable' : null
  }
}
