/**
 * Reads the records that are copied into dead letters, or moved by retention. It reads the log sequentially and holds
 * one batch at a time, so each batch is read only once, even if many of its records are copied.
 */
import type { Timers } from '@ottla/base/time'
import { batchLastOffset, type RecordHeader, RecordReader } from '@ottla/protocol/records'
import { HEADERS_MAX } from '@ottla/storage'
import type { Partition } from '../partition/partition.ts'

export interface RecordCopy {
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
  /** The timestamp of the original. */
  readonly createdMs: number
}

export class RecordCopier {
  readonly #partition: Partition
  readonly #timers: Pick<Timers, 'scheduler'>
  #batch: Buffer | null = null
  /** The decompressed part of the batch. */
  #excerpt: RecordReader | null = null
  /**
   * Why the rest of the batch cannot be decoded. Each attempt could decompress hundreds of megabytes, so there is only
   * one.
   */
  #failure: unknown = null

  constructor(partition: Partition, timers: Pick<Timers, 'scheduler'>) {
    this.#partition = partition
    this.#timers = timers
  }

  /**
   * Returns the record at the offset, or null if the log no longer has it. Rejects if the read fails. Offsets must
   * increase between calls.
   */
  async at(offset: number): Promise<RecordCopy | null> {
    if (this.#batch === null || batchLastOffset(this.#batch, 0) < offset) {
      this.#excerpt = null
      this.#failure = null
      // Yield to the event loop explicitly, because a read that is served from memory never yields.
      await this.#timers.scheduler.pace('background')
      this.#batch = await this.#partition.reads.batchAt(offset)
    }
    if (this.#batch === null) return null
    if (this.#failure !== null) throw this.#failure
    try {
      if (this.#excerpt === null || !advance(this.#excerpt, offset)) {
        const records = await this.#partition.log.decoder.recordsFrom(this.#batch, offset)
        this.#excerpt = records && new RecordReader(records)
      }
      return this.#excerpt !== null && advance(this.#excerpt, offset) ? copyAt(this.#excerpt, offset) : null
    } catch (error) {
      this.#failure = error
      throw error
    }
  }
}

/** Moves the reader to the first record at or after the offset. Returns false if there is none. */
function advance(reader: RecordReader, offset: number): boolean {
  while (reader.offset < offset) if (!reader.next()) return false
  return true
}

function copyAt(reader: RecordReader, offset: number): RecordCopy | null {
  if (reader.offset > offset || reader.cursor.headerCount > HEADERS_MAX) return null
  const headers = reader.headers.map(({ key, value }) => ({ key, value: copyOf(value) }))
  return {
    key: copyOf(reader.cursor.key()),
    value: copyOf(reader.cursor.value()),
    headers,
    createdMs: reader.timestamp,
  }
}

function copyOf(bytes: Buffer | null): Buffer | null {
  return bytes && Buffer.from(bytes)
}
