/**
 * Writes a partition's batches as segments that Ottla and Apache Kafka can open. A broker builds
 * their indexes and the producer state.
 *
 * Each batch is stored as the broker sent it, except that its leader epoch becomes 0, which its checksum does not cover.
 * Another cluster has its own epochs, and a Java consumer ignores a partition whose epoch is below that of its last batch.
 */
import {
  assignOffset,
  batchBaseOffset,
  batchLastOffset,
  batchMaxTimestamp,
  buildEmptyBatch,
} from '@ottla/protocol/records'
import type { SchemaId, Segment } from './manifest.ts'
import type { SegmentSink } from './segment-sink.ts'
import { SegmentWriter } from './segment-writer.ts'

/** A broker's indexes store offsets as 32-bit values relative to the segment's base offset. */
export const SEGMENT_OFFSETS_MAX = 2 ** 31 - 1

export class LogWriter implements Disposable {
  readonly #sink: SegmentSink
  readonly #name: string
  #writer: SegmentWriter | null = null
  /** The segments that have been closed. */
  readonly segments: Segment[] = []
  endOffset: number

  /** The first segment is named after `startOffset`, even if compaction has removed the batches there. */
  constructor(sink: SegmentSink, partitionName: string, startOffset: number) {
    this.#sink = sink
    this.#name = partitionName
    this.endOffset = startOffset
  }

  /** Changes the batch's leader epoch in place. */
  async append(batch: Buffer, schemaIds?: readonly SchemaId[]): Promise<void> {
    const baseOffset = batchBaseOffset(batch, 0)
    const endOffset = batchLastOffset(batch, 0) + 1
    const writer = this.#writer
    if (
      writer !== null &&
      (writer.bytes >= this.#sink.segmentBytesMax || endOffset - writer.baseOffset > SEGMENT_OFFSETS_MAX)
    )
      await this.pause()
    // A broker rejects a gap between two segments, so empty batches bridge a gap that is too wide for one segment.
    while (baseOffset > this.endOffset && endOffset - this.endOffset > SEGMENT_OFFSETS_MAX) {
      const offset = Math.min(baseOffset, this.endOffset + SEGMENT_OFFSETS_MAX) - 1
      await this.append(buildEmptyBatch({ offset, leaderEpoch: 0 }), [])
      await this.pause()
    }
    // The log may start inside its first batch.
    this.#writer ??= this.#newWriter(Math.min(this.endOffset, baseOffset))
    const timestampMs = batchMaxTimestamp(batch, 0)
    assignOffset(batch, 0, baseOffset, 0)
    this.#writer.append(batch, { endOffset, oldestMs: timestampMs < 0 ? null : timestampMs, schemaIds })
    this.endOffset = endOffset
  }

  /** Finishes the open segment, which bounds the open files or the memory. */
  async pause(): Promise<void> {
    if (this.#writer !== null) this.segments.push(await this.#writer.finish())
    this.#writer = null
  }

  /** Makes the log durable. An empty log gets an empty segment, whose name has the end offset. */
  async finish(): Promise<void> {
    if (this.segments.length === 0) this.#writer ??= this.#newWriter(this.endOffset)
    await this.pause()
    await this.#sink.sync(this.#name)
  }

  /** Removes the files. */
  discard(): void {
    this[Symbol.dispose]()
    for (const { baseOffset } of this.#writer === null ? this.segments : [...this.segments, this.#writer])
      this.#sink.discard(this.#name, baseOffset)
  }

  [Symbol.dispose](): void {
    this.#writer?.[Symbol.dispose]()
  }

  #newWriter(baseOffset: number): SegmentWriter {
    return new SegmentWriter(this.#sink, this.#name, baseOffset)
  }
}
