/**
 * Delays the responses to CreateTopics and CreatePartitions until this broker has opened the logs of the new
 * partitions, so that a client can produce to a topic as soon as it receives the response. If the request's timeout
 * elapses first, the response still reports success.
 */
import { type Clock, type Timers, withTimeout } from '@ottla/base/time'
import type { ControllerClient } from '../../cluster/commands/controller-client.ts'
import type { Partitions } from '../../partition/partitions.ts'

/**
 * A shorter timeout is raised to this value. Some clients send 1 ms to mean "do not wait", but a change takes at least
 * one fsync.
 */
const TIMEOUT_MS_MIN = 1000

export interface UsableTopicsOptions {
  readonly partitions: Partitions
  readonly clock: Clock
  readonly timers: Timers
  /** The monotonic time at which the request times out. Default: never. */
  readonly deadlineMs?: number
}

/**
 * Returns the monotonic time at which a request that changes metadata times out. A timeout of 0 or less means that it
 * has none.
 */
export function deadlineOf(request: { readonly timeoutMs: number } | undefined, clock: Clock): number {
  const timeoutMs = request?.timeoutMs ?? 0
  return timeoutMs > 0 ? clock.monotonicMs() + Math.max(timeoutMs, TIMEOUT_MS_MIN) : Number.POSITIVE_INFINITY
}

export function respondOnceOpened(client: ControllerClient, options: UsableTopicsOptions): ControllerClient {
  const onceOpened = async <Outcomes>(call: Promise<Outcomes>): Promise<Outcomes> => {
    const { partitions, clock, timers, deadlineMs = Number.POSITIVE_INFINITY } = options
    const outcomes = await call
    await withTimeout(() => partitions.opened(), { timers, timeoutMs: Math.max(0, deadlineMs - clock.monotonicMs()) })
    return outcomes
  }
  return {
    ...client,
    createTopics: (commands, mutation) => onceOpened(client.createTopics(commands, mutation)),
    createPartitions: (commands, mutation) => onceOpened(client.createPartitions(commands, mutation)),
  }
}
