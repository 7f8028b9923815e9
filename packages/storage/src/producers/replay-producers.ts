/** Rebuilds the producer state from a segment's batches. Only headers are read. */
import { batchBaseOffset } from '@ottla/protocol/records'
import type { Segment } from '../segment/segment.ts'
import type { AbortedTransaction } from '../segment/transaction-index.ts'
import type { ProducerStates } from './producer-state.ts'

interface Replay {
  readonly offset: number
  readonly endOffset: number
  readonly nowMs: number
  readonly onAborted?: (transaction: AbortedTransaction) => void
}

/** Applies the segment's batches in [offset, endOffset) to the producer state. */
export async function replayProducers(segment: Segment, range: Replay, producers: ProducerStates): Promise<void> {
  const from = segment.hasIndexes ? segment.offsetIndex.lookup(range.offset) : 0
  await segment.scan({ from, to: segment.writtenBytes, depth: 'headers' }, (buffer, at) => {
    if (batchBaseOffset(buffer, at) >= range.endOffset) return false
    const aborted = batchBaseOffset(buffer, at) >= range.offset ? producers.applied(buffer, at, range.nowMs) : null
    if (aborted !== null) range.onAborted?.(aborted)
    return true
  })
}
