/**
 * Reads the keys, values and headers that are copied into dead letters. It reads the log sequentially and holds one batch at a time, so
 * each batch is read only once, even if it produces many dead letters.
 */
import { nextTurn, type Timers } from '@ottla/base/time'
import { batchesIn, batchLastOffset, type RecordHeader, RecordReader } from '@ottla/protocol/records'
import { EMPTY_LEASE, LATE_LEASE, THROTTLED_LEASE } from '@ottla/storage'
import type { Partition } from '../partition/partition.ts'

export interface RecordCopy {
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
}

/**
 * The maximum number of attempts for a read from the object store. Each waits up to `remote.fetch.max.wait.ms`, half a second by default.
 */
const READ_RETRIES_MAX = 20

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
      const batch = await this.#read(offset)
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

  async #read(offset: number): Promise<Buffer | null> {
    // Yield to the event loop explicitly, because a read that is served from memory never yields.
    await nextTurn(this.#timers)
    for (let retries = 0; retries <= READ_RETRIES_MAX; retries++) {
      if (offset < this.#partition.logStartOffset) return null
      // A new leader's high watermark may be lower than the previous leader's, in which case the read would be empty.
      if (offset >= this.#partition.highWatermark) throw new Error('The high watermark has not reached the record yet')
      const { log } = this.#partition
      const { logStartOffset } = log
      const lease = await this.#partition.reads.read({ offset, maxBytes: 1, minOneBatch: true })
      // The object store read timed out. The next read continues with the data received so far.
      if (lease === LATE_LEASE) continue
      if (lease === THROTTLED_LEASE) throw new Error('Reads from the object store are throttled')
      if (lease === EMPTY_LEASE) {
        // A read finds nothing while its local segment is being deleted, but the object store may still have the record.
        await log.changes.removal
        if (log.logStartOffset !== logStartOffset || log.isOffline) continue
      }
      try {
        return copyOf(lease.parts.flatMap((part) => [...batchesIn(part)])[0] ?? null)
      } finally {
        lease.release()
      }
    }
    throw new Error('The read from the object store timed out')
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
