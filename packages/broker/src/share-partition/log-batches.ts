/** Determines which of the batches read from the log contain deliverable records. */
import {
  batchAttributes,
  batchBaseOffset,
  batchLastOffset,
  batchProducerId,
  batchRecordCount,
  isControl,
  isTransactional,
  nextBatchAt,
} from '@ottla/protocol/records'
import type { AbortedTransaction } from '@ottla/storage'
import type { LogBatch } from './delivery-types.ts'
import type { BatchScan } from './due-times.ts'
import type { AcquiredRange } from './record-acquirer.ts'

/**
 * Describes the batches in `parts`, which must be whole batches in offset order. Stops when `scan` returns null or a
 * promise.
 */
export function logBatches(
  parts: readonly Buffer[],
  aborted: readonly AbortedTransaction[],
  scan: BatchScan = () => [],
): LogBatch[] | Promise<LogBatch[]> {
  const abortedOf = Map.groupBy(aborted, ({ producerId }) => producerId)
  const batches: LogBatch[] = []
  for (const part of parts) {
    for (let at = 0, end = 0; at < part.length; at = end) {
      end = nextBatchAt(part, at)
      const [first, last, attributes] = [
        batchBaseOffset(part, at),
        batchLastOffset(part, at),
        batchAttributes(part, at),
      ]
      const isAborted =
        isTransactional(attributes) &&
        abortedOf.get(batchProducerId(part, at))?.some((one) => one.firstOffset <= first && last <= one.lastOffset) ===
          true
      const hasRecords = !isControl(attributes) && !isAborted && batchRecordCount(part, at) > 0
      const delayed = hasRecords ? scan(part.subarray(at, end)) : []
      if (delayed === null) return batches
      if (delayed instanceof Promise)
        return delayed.then((found) => [...batches, { first, last, hasRecords, delayed: found }])
      batches.push({ first, last, hasRecords, delayed })
    }
  }
  return batches
}

/** Returns the batches that contain records in these ranges. Ranges and batches are in offset order. */
export function batchesWith(parts: readonly Buffer[], ranges: readonly AcquiredRange[]): Buffer[] {
  const selected: Buffer[] = []
  let next = 0
  for (const part of parts) {
    let begin = -1
    for (let at = 0, end = 0; at < part.length; at = end) {
      end = nextBatchAt(part, at)
      const [first, last] = [batchBaseOffset(part, at), batchLastOffset(part, at)]
      while (next < ranges.length && ranges[next]!.last < first) next++
      const isWanted = next < ranges.length && ranges[next]!.first <= last
      if (isWanted && begin < 0) begin = at
      if (!isWanted && begin >= 0) {
        selected.push(part.subarray(begin, at))
        begin = -1
      }
    }
    if (begin >= 0) selected.push(part.subarray(begin))
  }
  return selected
}
