/**
 * The client applications of a simulated cluster. Each runs on its own host with its own clock, and can be killed like
 * a broker.
 */

import { seededRandom } from '@ottla/base'
import type { MemoryNetwork } from '@ottla/base/network'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { type Client, openClient } from '@ottla/client'
import { slowCompression } from '@ottla/client/testing/slow-compression.ts'
import { ProcessTimers } from '@ottla/storage/testing/process-timers.ts'

export interface ClientHostsOptions {
  readonly time: FakeTime
  readonly network: MemoryNetwork
  readonly seed: number | string
  readonly bootstrap: (brokerId?: number) => string
}

interface ClientProcess {
  readonly timers: ProcessTimers
  readonly isSteady: boolean
  wallOffsetMs: number
}

const CONNECT_TIMEOUT_MS = 2000
const RETRY_MS = 200

export class ClientHosts {
  readonly #options: ClientHostsOptions
  readonly #processes = new Map<string, ClientProcess>()
  #made = 0

  constructor(options: ClientHostsOptions) {
    this.#options = options
  }

  /** The hosts that are subject to faults. */
  get hosts(): string[] {
    return Array.from(this.#processes).flatMap(([host, { isSteady }]) => (isSteady ? [] : [host]))
  }

  /**
   * Starts another client, which retries until it connects or the signal aborts. The first client runs on the host
   * `client-1`. With `isSteady`, no faults are injected into the client. With `brokerId`, it bootstraps from that
   * broker only, and with `address`, from that address.
   */
  open(options: { signal?: AbortSignal; isSteady?: boolean; brokerId?: number; address?: string } = {}): {
    readonly host: string
    readonly client: Promise<Client>
  } {
    const { time, network, seed, bootstrap } = this.#options
    const number = ++this.#made
    const host = `client-${number}`
    const timers = new ProcessTimers(time, { wallOffsetMs: () => process.wallOffsetMs })
    const process: ClientProcess = { timers, isSteady: options.isSteady ?? false, wallOffsetMs: 0 }
    this.#processes.set(host, process)
    const random = seededRandom(`client ${number} of ${seed}`)
    const newCompress = slowCompression({ timers, random: seededRandom(`compression ${number} of ${seed}`) })
    const ports = { network: network.join(host), clock: timers, timers, random, newCompress }
    const connect = async (): Promise<Client> => {
      for (;;) {
        try {
          return await openClient(
            { bootstrap: options.address ?? bootstrap(options.brokerId), ports, connectTimeoutMs: CONNECT_TIMEOUT_MS },
            { ...(options.signal && { signal: options.signal }) },
          )
        } catch {
          await timers.sleep(RETRY_MS, options)
        }
      }
    }
    return { host, client: connect() }
  }

  /** Kills the client. Its connections are dropped without a graceful close. */
  crash(host: string): void {
    this.#processes.get(host)?.timers.end()
    this.#processes.delete(host)
    this.#options.network.crash(host)
  }

  /** Suspends the client (SIGSTOP). Its peers are not notified. */
  pause(host: string): void {
    this.#processes.get(host)?.timers.stop()
    this.#options.network.cut(host)
  }

  goOn(host: string): void {
    this.#options.network.heal(host)
    this.#processes.get(host)?.timers.goOn()
  }

  jumpClock(host: string, byMs: number): void {
    const process = this.#processes.get(host)
    if (process !== undefined) process.wallOffsetMs += byMs
  }
}
