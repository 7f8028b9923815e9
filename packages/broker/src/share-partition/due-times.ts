/**
 * Finds the delayed records among those that a share fetch has read. Brokers do not index due times on produce, so each
 * batch is scanned before it is delivered to a share group. The scan skips keys and values, but a compressed batch must
 * be decompressed first, so a large batch is scanned in a worker thread.
 */
import {
  batchAttributes,
  batchRecordCount,
  compressionOf,
  DecompressionError,
  isOutOfSteps,
  MissingModuleError,
  RecordFormatError,
  Scratch,
  StepBudget,
} from '@ottla/protocol/records'
import { type BatchDecoder, type DueTimeRules, delayedRanges, SMALL_BYTES_MAX, smallBatchReader } from '@ottla/storage'
import type { DelayedRange } from './due-index.ts'

/** Maximum number of records scanned per read, which takes a few milliseconds. */
const WORK_MAX = 10_000
/**
 * The number of decompressed bytes that are charged as one record against the scan limit, because decompressing them
 * costs about as much as scanning one record.
 */
const DECOMPRESSED_BYTES_PER_RECORD = 50

/**
 * Returns the records of a batch that are not due yet, or null if the scan has reached its limit and the batch is
 * deferred to the next read. A promise means that the batch is scanned in a worker thread, and must be the last one of
 * this read.
 */
export type BatchScan = (batch: Buffer) => readonly DelayedRange[] | Promise<readonly DelayedRange[]> | null

export class DueTimes {
  readonly #scratch = new Scratch()

  /** Scans the batches of one read until `recordsMax` records are due or the work limit is reached. */
  dueScanner(rules: DueTimeRules, { recordsMax, decoder }: { recordsMax: number; decoder: BatchDecoder }): BatchScan {
    let [left, work] = [recordsMax, 0]
    const steps = new StepBudget()
    // Copy the batch, because its memory is released if the connection closes in the meantime.
    const inWorker = (batch: Buffer) => decoder.delayed(Buffer.from(batch), rules).catch(noneIfUndecodable)
    return (batch) => {
      if (work > 0 && (left <= 0 || work >= WORK_MAX)) return null
      work += batchRecordCount(batch, 0)
      left -= batchRecordCount(batch, 0)
      try {
        const reader = smallBatchReader(batch, { scratch: this.#scratch, steps })
        if (reader === null) return inWorker(batch)
        if (compressionOf(batchAttributes(batch, 0)) !== 0) work += reader.sizeBytes / DECOMPRESSED_BYTES_PER_RECORD
        const delayed = delayedRanges(reader, rules)
        left += delayed.reduce((sum, { first, last }) => sum + last - first + 1, 0)
        return delayed
      } catch (error) {
        if (isOutOfSteps(error)) return inWorker(batch)
        // Decompression may have failed only at its limit.
        work += SMALL_BYTES_MAX / DECOMPRESSED_BYTES_PER_RECORD
        return noneIfUndecodable(error)
      }
    }
  }
}

/** Treats the records of an undecodable batch as due. The consumer detects and reports the corruption itself. */
function noneIfUndecodable(error: unknown): readonly DelayedRange[] {
  if (isUndecodable(error)) return []
  throw error
}

/** Whether the error indicates that this broker cannot decode the records of a batch. */
export function isUndecodable(error: unknown): boolean {
  return (
    error instanceof DecompressionError || error instanceof RecordFormatError || error instanceof MissingModuleError
  )
}
