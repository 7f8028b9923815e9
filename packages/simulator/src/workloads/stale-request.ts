/**
 * Faults of single requests. One arrives twice: what a client sends now hangs on its way, the client takes its connection for broken,
 * and asks again on a new one. The first copy takes effect later, possibly after much else. Another one is carried out, but its answer
 * is lost.
 */
import type { MemoryNetwork } from '@ottla/base/network'
import type { Timers } from '@ottla/base/time'
import type { Events } from '../checkers/events.ts'

export interface LateCopyOptions {
  readonly network: MemoryNetwork
  /** Of the client. */
  readonly host: string
  readonly brokers: readonly number[]
  readonly timers: Timers
  readonly events: Events
  readonly signal: AbortSignal
}

/** How late the copy comes, at most. */
const COPY_MS_MAX = 4_000
const WORDS_MS_MAX = 400
/** For a request to reach a broker, and for its question to reach another. */
const MOMENT_MS = 20

/** Call it right before the request is sent. */
export function copyWhatLeavesNow({ network, host, brokers, timers, events, signal }: LateCopyOptions): void {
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
 * What the other brokers say to this one in this moment arrives late, after what they say to it later on other connections.
 * Resolves when the moment is over.
 */
export async function slowWordsTo(brokerId: number, options: Omit<LateCopyOptions, 'host' | 'events'>): Promise<void> {
  const { network, brokers, timers, signal } = options
  const others = brokers.filter((id) => id !== brokerId)
  const slow = (msMax: number): void => {
    for (const id of others) network.slow(`broker-${id}`, `broker-${brokerId}`, msMax)
  }
  slow(WORDS_MS_MAX)
  await pause(timers, MOMENT_MS, signal)
  slow(0)
}

/** Call it right before the request is sent. Requests of this time are carried out, and the client hears nothing. */
export async function loseAnswers(forMs: number, options: Omit<LateCopyOptions, 'events'>): Promise<void> {
  const { network, host, brokers, timers, signal } = options
  const ways = brokers.map((id) => `broker-${id}`)
  for (const broker of ways) network.cutOneWay(broker, host)
  await pause(timers, forMs, signal)
  for (const broker of ways) {
    network.reset(broker, host)
    network.heal(broker, host)
  }
}

/** Ends early when the signal aborts. */
export async function pause(timers: Timers, delayMs: number, signal: AbortSignal): Promise<void> {
  await timers.sleep(delayMs, { signal }).catch(() => undefined)
}
