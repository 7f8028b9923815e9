/**
 * One partition of the backup that is being written: the segments that it shares with the previous backup, followed by
 * new ones. It decides whether the cluster's log still continues those segments, and otherwise starts again.
 */
import type { Disk } from '@ottla/base/disk'
import { batchBaseOffset, batchCrc, batchLastOffset, batchLeaderEpoch, batchRecordCount } from '@ottla/protocol/records'
import { LogWriter, SEGMENT_OFFSETS_MAX } from './log-writer.ts'
import { type PartitionBackup, type Segment, sizeOf } from './manifest.ts'
import { schemaIdsIn } from './schema-ids.ts'
import type { SegmentSink } from './segment-sink.ts'
import { SegmentWriter } from './segment-writer.ts'

export interface OffsetBounds {
  readonly startOffset: number
  readonly endOffset: number
}

export interface PartitionCopyOptions {
  readonly sink: SegmentSink
  readonly topic: string
  readonly partition: number
  /** Whether to record the schema ids, for which each batch is decompressed. */
  readonly hasSchemas?: boolean
  /** The partition in the previous backup, whose files are intact. */
  readonly previous?: PreviousPartition | undefined
}

interface PreviousPartition {
  readonly stored: PartitionBackup
  readonly disk: Disk
  readonly fileOf: (segment: Segment) => string
}

/** Each run adds a segment. This many small ones in a row are merged, so that hourly runs do not add files forever. */
const SMALL_SEGMENTS_MAX = 16
const SMALL_SEGMENT_BYTES = 1024 * 1024

export class PartitionCopy implements Disposable {
  readonly topic: string
  readonly partition: number
  readonly name: string
  readonly #options: PartitionCopyOptions
  /** The segments of the previous backup that this one keeps. `finish` shares them. */
  #shared: Segment[]
  /** The segments that this run writes. */
  #log: LogWriter
  #lastBatch: PartitionBackup['lastBatch']
  /** Null if this run copies the partition from its start. */
  #fullCopyBytes: number | null
  #isCompacted!: boolean
  /** Whether the next batch must be `#lastBatch`, to prove that the cluster's log continues this copy. */
  #isUnproven = true
  /** The bounds to start again with, if the proof fails. */
  #bounds!: OffsetBounds
  startOffset: number
  /** The cluster's leader epoch of the last batch, with which a fetch detects a truncation (KIP-320). */
  lastEpoch = -1
  /** Whether compaction has removed records from the range since `begin`. */
  hasGaps = false
  /** Whether the cluster has lost or replaced records that were copied. */
  isTruncated = false
  /** The cluster's start offset at the first cut of this run. */
  firstStartOffset: number | null = null
  /** Whether a shared segment had to be copied, because the file system has no hard links. */
  lacksHardLinks = false

  constructor(options: PartitionCopyOptions) {
    const { topic, partition, previous } = options
    this.topic = topic
    this.partition = partition
    this.name = `${topic}-${partition}`
    this.#options = options
    this.#shared = [...(previous?.stored.segments ?? [])]
    this.#lastBatch = previous?.stored.lastBatch ?? null
    this.#fullCopyBytes = previous?.stored.fullCopyBytes ?? null
    this.startOffset = previous?.stored.startOffset ?? 0
    this.#log = this.#newLog(previous?.stored.endOffset ?? 0)
  }

  get endOffset(): number {
    return this.#log.endOffset
  }

  /** Prepares to copy the cluster's log up to `bounds.endOffset`. Returns the offset to fetch from. */
  begin(bounds: OffsetBounds, { isCompacted }: { readonly isCompacted: boolean }): number {
    const { startOffset, endOffset } = bounds
    this.#bounds = bounds
    this.firstStartOffset ??= startOffset
    this.#isCompacted = isCompacted
    this.hasGaps = false
    const isShorter = endOffset < this.endOffset
    this.isTruncated ||= isShorter
    if (isShorter || startOffset > this.endOffset || startOffset < this.startOffset) return this.#restart()
    if (!this.#isUnproven) return this.endOffset
    // The shared segments are never compacted, so they are replaced when they have doubled.
    const hasDoubled = isCompacted && sizeOf(this.#shared) > 2 * (this.#fullCopyBytes ?? 0)
    if (this.#lastBatch === null || this.#lastBatch.lastOffset < startOffset || hasDoubled) return this.#restart()
    this.startOffset = startOffset
    this.#shared = this.#shared.filter((segment) => segment.endOffset > startOffset)
    return this.#lastBatch.lastOffset
  }

  /** Makes the next `begin` check the last batch again, after a fetch has failed because the log has changed. */
  doubt(): void {
    this.#isUnproven = true
    this.lastEpoch = -1
  }

  /**
   * Takes the next batch of the cluster, and changes its leader epoch. Resolves with false if the copy has started
   * again, so that the caller must fetch from `endOffset`.
   */
  async take(batch: Buffer): Promise<boolean> {
    const baseOffset = batchBaseOffset(batch, 0)
    const lastOffset = batchLastOffset(batch, 0)
    const crc = batchCrc(batch, 0)
    this.lastEpoch = batchLeaderEpoch(batch, 0)
    if (this.#isUnproven) {
      this.#isUnproven = false
      if (lastOffset === this.#lastBatch!.lastOffset && crc === this.#lastBatch!.crc) return true
      this.isTruncated ||= !this.#isCompacted
      this.#restart()
      return false
    }
    const isDense = baseOffset <= this.endOffset && batchRecordCount(batch, 0) === lastOffset + 1 - baseOffset
    if (this.#isCompacted && !isDense) {
      // Compaction may have removed a tombstone or a transaction marker that belongs to a record of a shared segment.
      if (this.#shared.length > 0) {
        this.#restart()
        return false
      }
      this.hasGaps = true
    }
    await this.#log.append(batch, this.#options.hasSchemas === true ? schemaIdsIn(batch) : undefined)
    this.#lastBatch = { lastOffset, crc }
    return true
  }

  pause(): Promise<void> {
    return this.#log.pause()
  }

  /** Completes the partition's segments. */
  async finish(): Promise<PartitionBackup> {
    await this.pause()
    const shared: Segment[] = []
    const small = this.#smallTail()
    for (const segment of this.#shared.slice(0, this.#shared.length - small.length))
      shared.push(await this.#share(segment))
    if (small.length > 0) shared.push(await this.#merge(small))
    const segments = [...shared, ...this.#log.segments]
    if (segments.length > 0) await this.#options.sink.sync(this.name)
    const { startOffset, endOffset } = this
    const fullCopyBytes = this.#fullCopyBytes ?? sizeOf(segments)
    return { startOffset, endOffset, segments, lastBatch: this.#lastBatch, fullCopyBytes }
  }

  /** The size of the segments that this run has written. */
  get writtenBytes(): number {
    return sizeOf(this.#log.segments)
  }

  /** Removes the files that this run has written. */
  discard(): void {
    this.#log.discard()
  }

  [Symbol.dispose](): void {
    this.#log[Symbol.dispose]()
  }

  #restart(): number {
    this.discard()
    this.#shared = []
    this.#lastBatch = null
    this.#fullCopyBytes = null
    this.#isUnproven = false
    this.lastEpoch = -1
    this.startOffset = this.#bounds.startOffset
    this.#log = this.#newLog(this.startOffset)
    return this.endOffset
  }

  /** The shared segments to merge. */
  #smallTail(): Segment[] {
    const isMergeable = ({ bytes, baseOffset }: Segment) =>
      bytes < SMALL_SEGMENT_BYTES && this.endOffset - baseOffset <= SEGMENT_OFFSETS_MAX
    const tail = this.#shared.slice(this.#shared.findLastIndex((segment) => !isMergeable(segment)) + 1)
    return tail.length >= SMALL_SEGMENTS_MAX ? tail : []
  }

  async #share(segment: Segment): Promise<Segment> {
    const shared = this.#options.sink.share(this.name, segment, this.#options.previous!.fileOf(segment))
    this.lacksHardLinks ||= shared === null
    return shared ?? (await this.#merge([segment]))
  }

  async #merge(segments: readonly Segment[]): Promise<Segment> {
    const { disk, fileOf } = this.#options.previous!
    using writer = new SegmentWriter(this.#options.sink, this.name, segments[0]!.baseOffset)
    for (const segment of segments) await writer.appendFile(disk, fileOf(segment), segment)
    return await writer.finish()
  }

  #newLog(startOffset: number): LogWriter {
    return new LogWriter(this.#options.sink, this.name, startOffset)
  }
}
