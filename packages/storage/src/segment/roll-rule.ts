/** Decides when a log rolls its active segment because the next batch does not fit. Applies Kafka's rules, in Kafka's order. */
import type { LogSettings } from '../settings.ts'
import { RELATIVE_OFFSET_MAX } from './index-entries.ts'
import { OFFSET_ENTRY_BYTES } from './offset-index.ts'
import type { Segment } from './segment.ts'
import type { IndexedBatch } from './segment-indexes.ts'
import { TIME_ENTRY_BYTES } from './time-index.ts'

/** The largest file position that an index entry can store. */
const POSITION_MAX = 0x7fff_ffff

/** Whether the log must roll before it appends the batch. */
export function mustRoll(active: Segment, batch: IndexedBatch, settings: LogSettings, nowMs: number): boolean {
  if (batch.lastOffset - active.baseOffset > RELATIVE_OFFSET_MAX) return true
  if (active.bytes === 0) return false
  if (active.bytes > settings.segmentBytes - batch.bytes) return true
  const { firstTimestamp } = active
  // Timestamps above the safe integer range are in nanoseconds. Treating them as milliseconds would make segments roll within a second.
  const areInMs = firstTimestamp >= 0 && batch.maxTimestamp <= Number.MAX_SAFE_INTEGER
  const coveredMs = areInMs && !settings.agesByAppend ? batch.maxTimestamp - firstTimestamp : nowMs - active.createdMs
  if (coveredMs > settings.segmentMs - settings.segmentJitterMs) return true
  const offsetEntriesMax = Math.floor(settings.segmentIndexBytes / OFFSET_ENTRY_BYTES)
  const timeEntriesMax = Math.floor(settings.segmentIndexBytes / TIME_ENTRY_BYTES)
  // The last slot of the time index is reserved for the entry that seals the segment.
  const { offset, time } = active.activeIndexes
  return offset.count >= offsetEntriesMax || time.count >= timeEntriesMax - 1
}

/** Whether the indexes can represent the batch's offset and position, regardless of the settings. */
export function canHold(active: Segment, batch: IndexedBatch): boolean {
  return batch.lastOffset - active.baseOffset <= RELATIVE_OFFSET_MAX && active.bytes + batch.bytes <= POSITION_MAX
}
