/** Collects each segment of a run in memory, and uploads it while the run goes on. */
import { freeBuffer } from '@ottla/base'
import type { Disk } from '@ottla/base/disk'
import type { Segment } from '../manifest.ts'
import type { NewSegment, SegmentSink } from '../segment-sink.ts'
import { type BucketObjects, segmentKey } from './objects.ts'

/** The open segments share this memory. */
const OPEN_BYTES_MAX = 64 * 1024 * 1024
/** Few partitions with many new records are copied together, so that their segments are large. */
const GROUP_LENGTH_MIN = 4
/** Many with few records are, so that a later pass is short, and compaction does not overtake it. */
const GROUP_OFFSETS_MAX = 65_536
const UPLOADS_MAX = 16
const UPLOAD_BYTES_MAX = 32 * 1024 * 1024

export class BucketSink implements SegmentSink {
  segmentBytesMax = OPEN_BYTES_MAX / GROUP_LENGTH_MIN
  readonly mergesAtOnceMax = GROUP_LENGTH_MIN
  readonly #objects: BucketObjects
  readonly #id: string
  readonly #disk: Disk
  /** The sizes of the uploads in flight. */
  readonly #uploads = new Map<Promise<void>, number>()
  readonly #failure = new AbortController()
  #count = 0

  /** `disk` shows the segments of the earlier backups. */
  constructor(objects: BucketObjects, { id, disk }: { readonly id: string; readonly disk: Disk }) {
    this.#objects = objects
    this.#id = id
    this.#disk = disk
  }

  beginGroup(offsetCounts: readonly number[]): number {
    let length = 0
    let sum = 0
    for (const count of offsetCounts) {
      sum += count
      if (length >= GROUP_LENGTH_MIN && sum > GROUP_OFFSETS_MAX) break
      length++
    }
    this.segmentBytesMax = OPEN_BYTES_MAX / Math.max(GROUP_LENGTH_MIN, length)
    return length
  }

  create(partitionName: string): NewSegment {
    const key = segmentKey(this.#id, this.#count++, partitionName)
    let memory = Buffer.allocUnsafeSlow(0)
    let size = 0
    return {
      write: (bytes, position) => {
        size = position + bytes.length
        if (size > memory.length) {
          const grown = Buffer.allocUnsafeSlow(4 * size)
          memory.copy(grown, 0, 0, position)
          freeBuffer(memory)
          memory = grown
        }
        memory.set(bytes, position)
      },
      finish: async () => {
        await this.#upload(key, memory.subarray(0, size), () => freeBuffer(memory))
        // The run gets the time from a listing, when all uploads have ended.
        return { key, modifiedMs: 0 }
      },
      [Symbol.dispose]() {},
    }
  }

  /** No manifest names the object, so `--keep` removes it. */
  discard(): void {}

  share(_partitionName: string, segment: Segment, path: string): Segment {
    return { ...segment, modifiedMs: this.#disk.stat(path)!.modifiedMs }
  }

  async sync(): Promise<void> {}

  /** Waits for all uploads, and rejects if one has failed. */
  async drain(): Promise<void> {
    await Promise.all(this.#uploads.keys())
    this.#failure.signal.throwIfAborted()
  }

  async #upload(key: string, content: Buffer, release: () => void): Promise<void> {
    const isFull = () =>
      this.#uploads.size >= UPLOADS_MAX || this.#uploads.values().reduce((a, b) => a + b, 0) >= UPLOAD_BYTES_MAX
    while (isFull()) await Promise.race(this.#uploads.keys())
    this.#failure.signal.throwIfAborted()
    const upload: Promise<void> = this.#objects
      .create(key, content)
      .then((isStored) => {
        if (!isStored) throw new Error(`${this.#objects.urlOf(key)} already exists`)
        release()
      })
      .catch((error: unknown) => this.#failure.abort(error))
      .finally(() => this.#uploads.delete(upload))
    this.#uploads.set(upload, content.length)
  }
}
