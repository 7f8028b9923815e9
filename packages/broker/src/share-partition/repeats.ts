/**
 * Paces the records whose last delivery is repeated (`DeliveryRules.repeatsLast`), so that a record that always fails
 * causes no busy loop. Pure.
 */
import { exponentialBackoffMs } from '@ottla/base/time'
import type { Delivery } from './record-spans.ts'

const BACKOFF = { firstMs: 500, maxMs: 10_000 }

/**
 * This many repeating records of a share partition do not count towards `share.partition.max.record.locks`, and so do
 * not keep new records from being delivered. Each has its own state, in memory and at the coordinator.
 */
export const REPEATING_RECORDS_MAX = 5_000

/** Returns the state of a record whose last delivery begins now. The backoff includes the time of that delivery. */
export function repeated({ repeats }: Delivery, nowMs: number): Pick<Delivery, 'repeats' | 'repeatMs'> {
  return { repeats: repeats + 1, repeatMs: nowMs + exponentialBackoffMs(repeats + 1, BACKOFF) }
}

/** Returns when an available record may be delivered. A backoff ends if the wall clock is set back beyond its start. */
export function availableMs({ dueMs, repeatMs }: Delivery, nowMs: number): number {
  return repeatMs > nowMs + BACKOFF.maxMs ? dueMs : Math.max(dueMs, repeatMs)
}
