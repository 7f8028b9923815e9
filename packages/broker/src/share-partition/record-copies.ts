/**
 * Reads the keys, values and headers that are copied into dead letters. It reads the log sequentially and holds one batch at a time, so
 * each batch is read only once, even if it produces many dead letters.
 */
import { nextTurn, type Timers } from '@ottla/base/time'
import { batchLastOffset, type RecordHeader, RecordReader } from '@ottla/protocol/records'
import type { Partition } from '../partition/partition.ts'

export interface RecordCopy {
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
}

export class RecordCopier {
  readonly #partition: Partition
  readonly #timers: Pick<Timers, 'endOfTurn'>
  #batch: { readonly reader: RecordReader; readonly lastOffset: number } | null = null

  constructor(partition: Partition, timers: Pick<Timers, 'endOfTurn'>) {
    this.#partition = partition
    this.#timers = timers
  }

  /**
   * Returns the record at the offset, or null if the log no longer has it. Rejects if the read fails. Offsets must increase between calls.
   */
  async at(offset: number): Promise<RecordCopy | null> {
    if (this.#batch === null || this.#batch.lastOffset < offset) {
      // Yield to the event loop explicitly, because a read that is served from memory never yields.
      await nextTurn(this.#timers)
      const batch = await this.#partition.reads.batchAt(offset)
      this.#batch = batch && { reader: new RecordReader(batch), lastOffset: batchLastOffset(batch, 0) }
    }
    if (this.#batch === null) return null
    try {
      return copyAt(this.#batch.reader, offset)
    } catch (error) {
      // Discard the batch, because the reader may have stopped in the middle of a record.
      this.#batch = null
      throw error
    }
  }
}

function copyAt(reader: RecordReader, offset: number): RecordCopy | null {
  while (reader.offset < offset) if (!reader.next()) return null
  if (reader.offset > offset) return null
  const headers = reader.headers.map(({ key, value }) => ({ key, value: copyOf(value) }))
  return { key: copyOf(reader.cursor.key()), value: copyOf(reader.cursor.value()), headers }
}

function copyOf(bytes: Buffer | null): Buffer | null {
  return bytes && Buffer.from(bytes)
}
