/**
 * Bounds the offsets that a broker keeps beyond the default of `offsets.retention.minutes`. Kafka deletes them, so a job
 * that runs once a month loses its position. Pure.
 *
 * Invariant: such a dormant offset expires only if those of the same day and of later days exceed the broker's budget,
 * or if its group has been running without its topic for a day.
 */
import { DAY_MS } from '@ottla/base/time'

/** The estimated memory of a group without members, and of one offset, without their strings. */
const GROUP_BYTES = 2048
const OFFSET_BYTES = 200
/** The same for a first subscription, with its name. */
const SUBSCRIPTION_BYTES = 400
const GIBIBYTE = 1024 ** 3
const DORMANT_BYTES_PER_GIBIBYTE = 32 * 1024 * 1024
/** Dormant offsets also lengthen a coordinator's failover, so the budget does not grow beyond this. */
const DORMANT_BYTES_MAX = 128 * 1024 * 1024

/** The memory of dormant offsets, by the day since which they have been unused. Days count from the Unix epoch. */
export type BytesByDay = ReadonlyMap<number, number>

export function dormantBytesMax(processBytesMax: number): number {
  return Math.min(DORMANT_BYTES_MAX, (processBytesMax / GIBIBYTE) * DORMANT_BYTES_PER_GIBIBYTE)
}

export function dayOf(timeMs: number): number {
  return Math.floor(timeMs / DAY_MS)
}

export interface OffsetsOwner {
  readonly id: string
  /** The number of its offsets. A first subscription to a topic without offsets counts as one. */
  readonly offsets: number
  readonly subscriptions?: number
}

/** The group's own memory is divided among its offsets. A character may take two bytes. */
export function bytesOfOffset(metadata: string, { id, offsets, subscriptions = 0 }: OffsetsOwner): number {
  return (
    OFFSET_BYTES + 2 * metadata.length + (GROUP_BYTES + 2 * id.length + subscriptions * SUBSCRIPTION_BYTES) / offsets
  )
}

/** Returns the earliest day whose offsets fit into the budget together with all later ones; −∞ if all do. */
export function firstKeptDay(usages: Iterable<BytesByDay>, bytesMax: number): number {
  const total = new Map<number, number>()
  for (const usage of usages) for (const [day, bytes] of usage) total.set(day, (total.get(day) ?? 0) + bytes)
  let keptBytes = 0
  for (const [day, bytes] of [...total].sort(([a], [b]) => b - a)) {
    keptBytes += bytes
    if (keptBytes > bytesMax) return day + 1
  }
  return Number.NEGATIVE_INFINITY
}
