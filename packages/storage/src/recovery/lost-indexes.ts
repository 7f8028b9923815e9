/**
 * Finds the aborted transactions of the segments whose indexes are lost, as after `rm *index`. A segment that aborts
 * none has no transaction index, so only the other two indexes show that it may be missing. Those are rebuilt when the
 * segment is first read.
 */
import { OFFSET_INDEX_SUFFIX, segmentOffsetsIn, TIME_INDEX_SUFFIX } from '../files/file-names.ts'
import type { ProducerSnapshots } from '../producers/producer-snapshots.ts'
import { ProducerStates } from '../producers/producer-state.ts'
import { replayProducers } from '../producers/replay-producers.ts'
import type { Segment } from '../segment/segment.ts'
import type { AbortedTransaction } from '../segment/transaction-index.ts'

interface LostIndexesOptions {
  /** See `unindexedOf`. There is at least one. */
  readonly unindexed: readonly Segment[]
  readonly snapshots: ProducerSnapshots
  readonly nowMs: number
}

/** The segments that have batches, but neither an offset index nor a time index among these file names. */
export function unindexedOf(segments: readonly Segment[], names: readonly string[]): Segment[] {
  const indexed = new Set([OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX].flatMap((suffix) => segmentOffsetsIn(names, suffix)))
  return segments.filter(({ baseOffset, bytes }) => bytes > 0 && !indexed.has(baseOffset))
}

/** Yields each unindexed segment with the transactions that it aborts. Reads only headers. Rejects with DiskError. */
export async function* abortsOfUnindexed(
  segments: readonly Segment[],
  { unindexed, snapshots, nowMs }: LostIndexesOptions,
): AsyncGenerator<{ readonly segment: Segment; readonly aborted: readonly AbortedTransaction[] }> {
  const producers = new ProducerStates(Infinity)
  const offset = (await snapshots.load(producers, unindexed[0]!.baseOffset)) ?? 0
  const from = segments.findLastIndex(({ baseOffset }, index) => index === 0 || baseOffset <= offset)
  for (const segment of segments.slice(from, segments.indexOf(unindexed.at(-1)!) + 1)) {
    // The earlier segments may be missing.
    await snapshots.loadAt(producers, segment.baseOffset)
    const aborted: AbortedTransaction[] = []
    const onAborted = (transaction: AbortedTransaction): void => void aborted.push(transaction)
    await replayProducers(segment, { offset, endOffset: Infinity, nowMs, onAborted }, producers)
    if (unindexed.includes(segment)) yield { segment, aborted }
  }
}
