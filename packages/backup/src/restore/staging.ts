/**
 * Completes the logs that the cluster will copy. The shortened batch of `--until`, and the saved records of a recreated
 * topic, are written into a scratch directory as further segments. So the restored topic has the saved records once, and
 * before any record of a producer.
 */
import { join } from 'node:path'
import { getOrInsert, os, systemRandom } from '@ottla/base'
import { BatchBuilder, batchBaseOffset, batchLastOffset, type LogRecord } from '@ottla/protocol/records'
import { randomName } from '../served-backup.ts'
import { type PlacementOptions, placementIn } from './partitioners.ts'
import type { SavedTopic } from './saved-records.ts'
import { committedRecords, type Reading, type SegmentFile, type StoredLog } from './stored-log.ts'

/** Each partition has a batch in memory. */
const BATCH_BYTES_MAX = 16 * 1024
const SEGMENT_BYTES_MAX = 128 * 1024 * 1024

export interface StagingOptions extends Pick<PlacementOptions, 'topic' | 'isCompacted' | 'partitioner'> {
  readonly saved: readonly SavedTopic[]
  readonly onMove?: (move: Move) => void
}

/** The place of a saved record in its recreated topic, and in the restored one. */
export interface Move {
  readonly saved: SavedTopic
  readonly from: { readonly partition: number; readonly offset: number }
  readonly to: Move['from']
}

export async function* savedRecordsOf(
  saved: readonly SavedTopic[],
  reading: Reading,
): AsyncGenerator<LogRecord & { readonly topic: SavedTopic; readonly partition: number }> {
  for (const topic of saved) {
    for (const [partition, log] of topic.logs.entries())
      for await (const record of committedRecords(log, reading)) yield { ...record, topic, partition }
  }
}

export class Staging implements AsyncDisposable {
  readonly #path = join(os.tmpdir(), `ottla-restore-${randomName(systemRandom)}`)
  readonly #reading: Reading
  readonly #segmentBytesMax: number
  #fileCount = 0

  constructor(reading: Reading, { segmentBytesMax = SEGMENT_BYTES_MAX } = {}) {
    this.#reading = reading
    this.#segmentBytesMax = segmentBytesMax
  }

  /** Returns logs that consist of files only. Rejects if a saved record has no place. */
  async stage(logs: readonly StoredLog[], options: StagingOptions): Promise<StoredLog[]> {
    const staged = logs.map(({ tail, ...log }) => (tail === undefined ? log : this.#append(log, tail)))
    if (options.saved.length === 0) return staged
    const keys = () => savedRecordsOf(options.saved, this.#reading)
    const placement = await placementIn(logs, { ...this.#reading, ...options, keys })
    const builders = new Map<number, BatchBuilder>()
    const flush = (builder: BatchBuilder, partition: number): void => {
      const log = staged[partition]!
      staged[partition] = this.#append(log, builder.build({ baseOffset: log.endOffset, leaderEpoch: 0 }))
      builder.reset()
    }
    for await (const saved of keys()) {
      const partition = placement.partitionOf(saved)
      const builder = getOrInsert(builders, partition, () => new BatchBuilder({ bytesMax: BATCH_BYTES_MAX }))
      const record = { ...saved, timestampMs: saved.timestamp }
      while (!builder.append(record)) flush(builder, partition)
      const to = { partition, offset: staged[partition]!.endOffset + builder.recordCount - 1 }
      options.onMove?.({ saved: saved.topic, from: { partition: saved.partition, offset: saved.offset }, to })
    }
    builders.forEach(flush)
    return staged
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#reading.disk.removeTree(this.#path)
  }

  /** The files need no fsync, because a restore that is interrupted writes them again. */
  #append(log: StoredLog, batch: Buffer): StoredLog {
    const { disk } = this.#reading
    const last = log.segments.at(-1)
    const isOpen = last?.path.startsWith(this.#path) === true && last.bytes < this.#segmentBytesMax
    const segment = isOpen
      ? last
      : this.#newSegment(last?.endOffset ?? Math.min(log.endOffset, batchBaseOffset(batch, 0)))
    const file = disk.open(segment.path)
    try {
      file.write(batch, segment.bytes)
    } finally {
      file.close()
    }
    const endOffset = batchLastOffset(batch, 0) + 1
    const grown = { ...segment, endOffset, bytes: segment.bytes + batch.length }
    return { ...log, endOffset, segments: [...log.segments.filter((one) => one !== segment), grown] }
  }

  #newSegment(baseOffset: number): SegmentFile {
    const { disk } = this.#reading
    const path = join(this.#path, `${this.#fileCount++}.log`)
    disk.makeDirectory(this.#path)
    disk.open(path, { create: true }).close()
    return { path, baseOffset, endOffset: baseOffset, bytes: 0, oldestMs: null }
  }
}
