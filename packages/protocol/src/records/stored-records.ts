/**
 * Reads the records of a stored batch for a broker's own decisions. With `produce.validation=checksum`, nobody has
 * looked inside a compressed batch, so its records are checked against its header before any of them is used. Brokers
 * validate every uncompressed batch. Clients do not use this file, because Kafka stores some batches with wrong
 * offsets, which they must still read.
 */
import { batchAttributes, batchLastOffsetDelta, batchRecordCount, compressionOf } from './batch.ts'
import { RecordCursor, RecordFormatError } from './record-cursor.ts'
import type { StepBudget } from './step-budget.ts'

/** Whether the batch at the start of the buffer may have been stored without validation of its records. */
export function mayBeUnvalidated(batch: Buffer): boolean {
  return compressionOf(batchAttributes(batch, 0)) !== 0 && batchRecordCount(batch, 0) > 0
}

/**
 * Throws RecordFormatError unless the decompressed `section` consists of as many records as the header declares, with
 * ascending offsets within the batch's range. Compaction leaves gaps between offsets.
 */
export function checkStoredRecords(batch: Buffer, section: Buffer, steps?: StepBudget): void {
  const [count, lastDelta] = [batchRecordCount(batch, 0), batchLastOffsetDelta(batch, 0)]
  const cursor = new RecordCursor(section, 0, section.length)
  cursor.steps = steps
  for (let index = 0, previous = -1; index < count; index++, previous = cursor.offsetDelta) {
    if (!cursor.next()) throw RecordFormatError.at(index, cursor.fault ?? 'records-missing')
    if (cursor.offsetDelta <= previous || cursor.offsetDelta > lastDelta)
      throw RecordFormatError.at(index, 'offset-delta')
  }
  if (cursor.position !== section.length) throw RecordFormatError.at(count, 'bytes-left')
}
