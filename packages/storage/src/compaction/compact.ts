/**
 * The work of one compaction: a generator that performs one bounded step at a time, and can be stopped between any two
 * steps. It writes new files and does not modify the log's existing segments. LogSegments replaces the segments
 * afterwards.
 *
 * 1. It reads the dirty section, and puts the latest offset of each key into a map, until the map is full. Records of
 *    aborted transactions are ignored.
 * 2. It reads the segments from the start of the log up to the last offset in the map. Each group of segments becomes
 *    one new segment, which contains the latest record of each key, and all records after the last offset in the map.
 *
 * As in Kafka, it also retains tombstones until their delete horizon, the last batch of each producer, and the marker
 * of a transaction that still has batches. Those batches are retained even if compaction has emptied them. It also
 * retains the last batch of each group, so that a segment ends where the next one begins: recovery would mistake a gap
 * there for lost batches.
 */
import type { BlockingDisk } from '@ottla/base/disk'
import type { JobPorts, JobStep, ThreadJob } from '@ottla/base/threads'
import { batchLastOffset } from '@ottla/protocol/records'
import {
  fileName,
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  offsetInName,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../files/file-names.ts'
import { type LastOfProducer, lastOfProducersIn } from '../producers/producer-state.ts'
import { RELATIVE_OFFSET_MAX } from '../segment/index-entries.ts'
import { type AbortedTransaction, parseAbortedTransactions } from '../segment/transaction-index.ts'
import { decideBatch } from './batch-decision.ts'
import { BatchReader } from './batch-reader.ts'
import { CleanedFiles } from './cleaned-files.ts'
import { CleanedTransactions } from './cleaned-transactions.ts'
import type {
  CleanedSegment,
  CompactionInput,
  CompactionResult,
  CompactionStats,
  SourceSegment,
} from './compaction-job.ts'
import { belongsInOffsetMap, DirtyKeys } from './dirty-keys.ts'
import { OffsetMap } from './offset-map.ts'
import { TombstoneRemoval } from './removed-tombstones.ts'
import { BatchRetention } from './retained-batch.ts'

type Steps<T> = Generator<JobStep<CleanedSegment>, T, void>

export const compactionJob: ThreadJob<CompactionInput, CleanedSegment, CompactionResult> = {
  moduleUrl: new URL('./compact.ts', import.meta.url).href,
  exportName: 'compact',
  run: compact,
}

export function* compact(input: CompactionInput, { disk }: JobPorts): Steps<CompactionResult> {
  return yield* new Compaction(input, disk).run()
}

class Compaction {
  readonly #input: CompactionInput
  readonly #lastOfProducers: ReadonlyMap<number, LastOfProducer>
  readonly #disk: BlockingDisk
  readonly #reader: BatchReader
  readonly #map: OffsetMap
  readonly #aborted: readonly AbortedTransaction[]
  readonly #stats: CompactionStats = {
    bytesRead: 0,
    bytesWritten: 0,
    recordsRead: 0,
    recordsKept: 0,
    recordsWithoutKey: 0,
    tombstonesRetained: 0,
    unreadableBatches: 0,
    keys: 0,
  }
  readonly #deletions: TombstoneRemoval
  /** The offset map contains all keys up to and including this offset. */
  #mappedOffset: number

  constructor(input: CompactionInput, disk: BlockingDisk) {
    this.#input = input
    this.#lastOfProducers = lastOfProducersIn(input.packedLastOfProducers)
    this.#disk = disk
    this.#reader = new BatchReader(disk, input.readBytes)
    this.#mappedOffset = input.firstDirtyOffset - 1
    this.#map = new OffsetMap({
      bytesMax: input.mapBytesMax,
      loadFactor: input.mapLoadFactor,
      // There are at most as many keys as offsets.
      keysMax: input.endOffset - input.firstDirtyOffset,
    })
    this.#aborted = this.#readAborted()
    this.#deletions = new TombstoneRemoval(input, this.#stats)
  }

  *run(): Steps<CompactionResult> {
    yield* this.#fillMap()
    const nextDirtyOffset = this.#mappedOffset + 1
    this.#stats.keys = this.#map.count
    const sources = this.#input.sources.filter(({ baseOffset }) => baseOffset < nextDirtyOffset)
    const { segmentBytes, segmentIndexBytes } = this.#input
    const endOffset = this.#endOf(sources)
    const sized = sources.map((source) => this.#sized(source))
    const transactions = this.#transactionsFrom(sources[0]?.baseOffset ?? 0)
    for (const planned of groupSegments(sized, { segmentBytes, segmentIndexBytes, endOffset })) {
      const group = planned.filter((source) => this.#segmentExists(source))
      if (group.some(({ bytes }) => bytes > 0)) yield* this.#cleanGroup(group, transactions)
    }
    this.#stats.bytesRead = this.#reader.bytesRead
    return { nextDirtyOffset, stats: this.#stats }
  }

  *#fillMap(): Steps<void> {
    const { sources, firstDirtyOffset, endOffset, decompressedBytesMax } = this.#input
    const dirtyKeys = new DirtyKeys(this.#map, { firstOffset: firstDirtyOffset, decompressedBytesMax })
    const { seen } = this.#transactionsFrom(firstDirtyOffset)
    for (const [index, source] of sources.entries()) {
      const end = sources[index + 1]?.baseOffset ?? endOffset
      if (end <= firstDirtyOffset) continue
      if (!this.#segmentExists(source)) {
        this.#mappedOffset = end - 1
        continue
      }
      const visit = (batch: Buffer) => {
        if (batchLastOffset(batch, 0) < firstDirtyOffset) return true
        const isFull = belongsInOffsetMap(batch, seen) && !dirtyKeys.add(batch)
        this.#mappedOffset = isFull ? dirtyKeys.lastMappedOffset : batchLastOffset(batch, 0)
        return !isFull
      }
      const isWhole = yield* this.#reader.read(this.#path(source, LOG_SUFFIX), source.bytes, visit)
      if (!isWhole) return
      // Advance to the end of the segment, skipping any trailing offset gap left by an earlier compaction.
      this.#mappedOffset = end - 1
    }
  }

  *#cleanGroup(group: readonly SizedSegment[], transactions: Transactions): Steps<void> {
    const { directory, indexIntervalBytes, readBytes } = this.#input
    const files = new CleanedFiles({
      disk: this.#disk,
      directory,
      indexIntervalBytes,
      writeBytes: readBytes,
      modifiedMs: this.#disk.stat(this.#path(group.at(-1)!, LOG_SUFFIX))?.modifiedMs,
      baseOffset: group[0]!.baseOffset,
      hasTransactionIndex: group.some((source) => this.#disk.exists(this.#path(source, TRANSACTION_INDEX_SUFFIX))),
    })
    let isFinished = false
    try {
      transactions.onRetainedAbort = (transaction) => files.addAborted(transaction)
      for (const source of group) yield* this.#cleanInto(files, source, { group, transactions })
      yield* files.finish()
      isFinished = true
    } finally {
      if (!isFinished) files.abandon()
    }
    this.#stats.bytesWritten += files.bytes
    const sources = group.map(({ baseOffset, bytes }) => ({ baseOffset, bytes }))
    const { endOffset: removedTombstonesEnd } = this.#deletions
    yield { cost: 0, report: { baseOffset: group[0]!.baseOffset, sources, bytes: files.bytes, removedTombstonesEnd } }
  }

  *#cleanInto(
    files: CleanedFiles,
    source: SourceSegment,
    { group, transactions }: { group: readonly SizedSegment[]; transactions: Transactions },
  ): Steps<void> {
    const { firstDirtyOffset, nowMs, deleteRetentionMs, decompressedBytesMax } = this.#input
    const retention = new BatchRetention({
      map: this.#map,
      firstDirtyOffset,
      mappedOffset: this.#mappedOffset,
      nowMs,
      deleteRetentionMs,
      decompressedBytesMax,
      deletions: this.#deletions,
      stats: this.#stats,
    })
    const context = {
      transactions: transactions.seen,
      deletions: this.#deletions,
      lastOfProducers: this.#lastOfProducers,
      groupLastOffset: (group.at(-1)!.missingFrom ?? this.#endOf(group)) - 1,
    }
    let before = files.bytes
    const visit = (batch: Buffer) => {
      const retained = retention.retained(batch, decideBatch(batch, context))
      if (retained !== null) files.append(retained)
      return true
    }
    for (const { cost } of this.#reader.read(this.#path(source, LOG_SUFFIX), source.bytes, visit)) {
      files.syncIfDue()
      yield { cost: cost + files.bytes - before }
      before = files.bytes
    }
  }

  /** Reads the transaction indexes of all segments, because a transaction's marker may come long after its batches. */
  #readAborted(): AbortedTransaction[] {
    const { directory, sources } = this.#input
    const from = sources[0]?.baseOffset ?? 0
    return this.#disk.list(directory).flatMap(({ name }) => {
      const baseOffset = offsetInName(name, TRANSACTION_INDEX_SUFFIX)
      if (baseOffset === null || baseOffset < from) return []
      return parseAbortedTransactions(this.#disk.readFile(`${directory}/${name}`), `${directory}/${name}`)
    })
  }

  /**
   * Creates the transaction state for a scan from `offset`. Omits transactions that ended earlier, because the scan
   * would never reach their markers.
   */
  #transactionsFrom(offset: number): Transactions {
    const aborted = this.#aborted.filter(({ lastOffset }) => lastOffset >= offset)
    return new Transactions(aborted, this.#input.missing)
  }

  #sized(source: SourceSegment): SizedSegment {
    const bytesOf = (suffix: string) => this.#disk.stat(this.#path(source, suffix))?.size ?? 0
    const offsetIndexBytes = bytesOf(OFFSET_INDEX_SUFFIX)
    return { ...source, offsetIndexBytes, timeIndexBytes: bytesOf(TIME_INDEX_SUFFIX) }
  }

  /**
   * Whether the segment still exists. Retention may have deleted it since the compaction was planned, in which case it
   * is skipped.
   */
  #segmentExists(source: SourceSegment): boolean {
    return this.#disk.exists(this.#path(source, LOG_SUFFIX))
  }

  #endOf(sources: readonly SourceSegment[]): number {
    const last = sources.at(-1)
    const next = this.#input.sources.find(({ baseOffset }) => last !== undefined && baseOffset > last.baseOffset)
    return next?.baseOffset ?? this.#input.endOffset
  }

  #path({ baseOffset }: SourceSegment, suffix: string): string {
    return `${this.#input.directory}/${fileName(baseOffset, suffix)}`
  }
}

/** Carries transaction state from one group of segments to the next. Each group writes its own transaction index. */
class Transactions {
  readonly seen: CleanedTransactions
  onRetainedAbort: (transaction: AbortedTransaction) => void = () => {}

  constructor(aborted: readonly AbortedTransaction[], missing: CompactionInput['missing']) {
    this.seen = new CleanedTransactions(aborted, (transaction) => this.onRetainedAbort(transaction), missing)
  }
}

interface SizedSegment extends SourceSegment {
  readonly offsetIndexBytes: number
  readonly timeIndexBytes: number
}

interface GroupLimits {
  readonly segmentBytes: number
  readonly segmentIndexBytes: number
  /** The end offset of the last segment. */
  readonly endOffset: number
}

/**
 * Groups adjacent segments up to the size limits. Each group becomes one cleaned segment, so that small segments are
 * merged. No group spans missing segments, because they may return.
 */
function groupSegments(segments: readonly SizedSegment[], limits: GroupLimits): SizedSegment[][] {
  const groups: SizedSegment[][] = []
  let sums = { bytes: 0, offsetIndexBytes: 0, timeIndexBytes: 0 }
  for (const [index, segment] of segments.entries()) {
    const lastOffset = (segments[index + 1]?.baseOffset ?? limits.endOffset) - 1
    const group = groups.at(-1)
    const joined = {
      bytes: sums.bytes + segment.bytes,
      offsetIndexBytes: sums.offsetIndexBytes + segment.offsetIndexBytes,
      timeIndexBytes: sums.timeIndexBytes + segment.timeIndexBytes,
    }
    const fits =
      segments[index - 1]?.missingFrom === undefined &&
      joined.bytes <= limits.segmentBytes &&
      joined.offsetIndexBytes <= limits.segmentIndexBytes &&
      joined.timeIndexBytes <= limits.segmentIndexBytes
    if (group !== undefined && fits && lastOffset - group[0]!.baseOffset <= RELATIVE_OFFSET_MAX) {
      group.push(segment)
      sums = joined
    } else {
      groups.push([segment])
      sums = { ...segment }
    }
  }
  return groups
}
