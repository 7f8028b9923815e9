/**
 * Faults of individual requests. Duplication: a request stalls in the network, and the client considers the connection
 * broken and retries on a new connection; the original request takes effect later, possibly after many other requests.
 * Response loss: a request is executed, but its response is dropped.
 */
import type { MemoryNetwork } from '@ottla/base/network'
import type { Timers } from '@ottla/base/time'
import type { Events } from '../checkers/events.ts'

export interface RequestFaultOptions {
  readonly network: MemoryNetwork
  /** The client's host. */
  readonly host: string
  readonly brokers: readonly number[]
  readonly timers: Timers
  readonly events: Events
  readonly signal: AbortSignal
}

/** The maximum delay of the duplicate. */
const COPY_MS_MAX = 4_000
const TRAFFIC_DELAY_MS_MAX = 400
/**
 * A delay that is long enough for a request to reach a broker, and for that broker's own request to reach a second
 * broker.
 */
const MOMENT_MS = 20

/** Duplicates the next request of the host. It must be called right before the request is sent. */
export function copyWhatLeavesNow({ network, host, brokers, timers, events, signal }: RequestFaultOptions): void {
  events.count('late copy')
  const ways = brokers.map((id) => `broker-${id}`)
  for (const broker of ways) network.slow(host, broker, COPY_MS_MAX)
  void pause(timers, 1, signal).then(() => {
    for (const broker of ways) {
      network.giveUp(host, broker)
      network.slow(host, broker, 0)
    }
  })
}

/**
 * Briefly delays traffic from the other brokers to the given broker, so that this traffic arrives after later traffic
 * on other connections. Resolves when the window ends.
 */
export async function delayTrafficTo(
  brokerId: number,
  options: Omit<RequestFaultOptions, 'host' | 'events'>,
): Promise<void> {
  const { network, brokers, timers, signal } = options
  const others = brokers.filter((id) => id !== brokerId)
  const slow = (msMax: number): void => {
    for (const id of others) network.slow(`broker-${id}`, `broker-${brokerId}`, msMax)
  }
  slow(TRAFFIC_DELAY_MS_MAX)
  await pause(timers, MOMENT_MS, signal)
  slow(0)
}

/**
 * Drops the responses to requests sent within `forMs`, although the broker executes them. Call it right before sending
 * the request.
 */
export async function loseResponses(forMs: number, options: Omit<RequestFaultOptions, 'events'>): Promise<void> {
  const { network, host, brokers, timers, signal } = options
  const ways = brokers.map((id) => `broker-${id}`)
  for (const broker of ways) network.cutOneWay(broker, host)
  await pause(timers, forMs, signal)
  for (const broker of ways) {
    network.reset(broker, host)
    network.heal(broker, host)
  }
}

/** Sleeps for `delayMs`, or until the signal aborts. */
export async function pause(timers: Timers, delayMs: number, signal: AbortSignal): Promise<void> {
  await timers.sleep(delayMs, { signal }).catch(() => undefined)
}
