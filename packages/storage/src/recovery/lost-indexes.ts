/**
 * Finds what the transaction indexes lack after files were lost, from the batches' headers.
 *
 * Invariant: a record of a transaction is committed only if its commit marker is in the log.
 */
import type { Disk } from '@ottla/base/disk'
import {
  CHECKSUMS_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  segmentOffsetsIn,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../files/file-names.ts'
import type { OffsetRange } from '../files/segment-markers.ts'
import type { ProducerSnapshots } from '../producers/producer-snapshots.ts'
import { ProducerStates } from '../producers/producer-state.ts'
import { replayProducers } from '../producers/replay-producers.ts'
import { isFlaggedAsIndexed } from '../segment/header-checksums.ts'
import type { Segment } from '../segment/segment.ts'
import type { AbortedTransaction } from '../segment/transaction-index.ts'

interface FoundFiles {
  readonly disk: Disk
  readonly names: readonly string[]
  /** Recovery scans the segments from this offset on in full, which rebuilds their indexes. */
  readonly scannedOffset: number
}

/**
 * The segments whose transaction index may be lost. One that aborts nothing has none, so its `.checksums` must confirm
 * that. Earlier releases do not note the index there, so the loss of the other two indexes counts too.
 */
export function unindexedOf(segments: readonly Segment[], { disk, names, scannedOffset }: FoundFiles): Segment[] {
  const having = (...suffixes: string[]) => new Set(suffixes.flatMap((suffix) => segmentOffsetsIn(names, suffix)))
  const [aborting, indexed] = [having(TRANSACTION_INDEX_SUFFIX), having(OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX)]
  return segments.filter((segment) => {
    const { baseOffset, bytes } = segment
    if (aborting.has(baseOffset)) return false
    const isFlagged = isFlaggedAsIndexed(disk, segment.path(CHECKSUMS_SUFFIX))
    return isFlagged || (bytes > 0 && baseOffset < scannedOffset && (isFlagged === null || !indexed.has(baseOffset)))
  })
}

/** Replays the headers of a log's segments. Its methods reject with DiskError. */
export class TransactionReplay {
  readonly #segments: readonly Segment[]
  readonly #snapshots: ProducerSnapshots
  readonly #nowMs: number
  readonly #producers = new ProducerStates(Infinity)
  /** The index of the next segment, at whose base offset the producers have their state. */
  #next = Infinity

  constructor(segments: readonly Segment[], { snapshots, nowMs }: { snapshots: ProducerSnapshots; nowMs: number }) {
    this.#segments = segments
    this.#snapshots = snapshots
    this.#nowMs = nowMs
  }

  /** The transactions that the segment aborts. In ascending order, all calls together read no segment twice. */
  async abortedIn(segment: Segment): Promise<AbortedTransaction[]> {
    const [segments, producers] = [this.#segments, this.#producers]
    const last = segments.indexOf(segment)
    const stop = this.#next <= last ? this.#next : 0
    let first = last
    while (!(await this.#snapshots.loadAt(producers, segments[first]!.baseOffset))) {
      if (first === stop) {
        if (this.#next !== stop) producers.clear()
        break
      }
      first--
    }
    const aborted: AbortedTransaction[] = []
    for (const one of segments.slice(first, last + 1)) {
      const onAborted = (transaction: AbortedTransaction): void => void (one === segment && aborted.push(transaction))
      await replayProducers(one, { offset: 0, endOffset: Infinity, nowMs: this.#nowMs, onAborted }, producers)
    }
    this.#next = last + 1
    return aborted
  }

  /** The transactions that are open at the end of the segment before the gap, and not known to be open after it. */
  async undecidedAt(gap: OffsetRange, before: Segment): Promise<AbortedTransaction[]> {
    if (!(await this.#snapshots.loadAt(this.#producers, gap.from))) await this.abortedIn(before)
    this.#next = this.#segments.indexOf(before) + 1
    return await crossGap(gap, { producers: this.#producers, snapshots: this.#snapshots })
  }
}

/**
 * Advances the producers from the start of the gap to its end. Only the snapshot there knows which transactions have
 * begun or ended in it. Returns those that are no longer open. Rejects with DiskError.
 */
export async function crossGap(
  gap: OffsetRange,
  { producers, snapshots }: { readonly producers: ProducerStates; readonly snapshots: ProducerSnapshots },
): Promise<AbortedTransaction[]> {
  const open = producers.endAtGap(gap.from)
  await snapshots.loadAt(producers, gap.to)
  const stillOpen = new Set(producers.describedOpen().map(({ currentTxnFirstOffset }) => currentTxnFirstOffset))
  return open.filter(({ firstOffset }) => !stillOpen.has(firstOffset))
}

/** Adds `Gap.undecidedFrom`. The transactions are in the order of their first offsets. */
export function withUndecided<Range>(gap: Range, [first]: readonly AbortedTransaction[]): Range {
  return first === undefined ? gap : { ...gap, undecidedFrom: first.firstOffset }
}
