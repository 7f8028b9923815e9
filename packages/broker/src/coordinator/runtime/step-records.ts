/**
 * Collects the records of a step, up to a size that is well below the batch size limit. The remaining records are
 * written by another step, which follows immediately.
 */
import type { CoordinatorRecord } from './state-machine.ts'

/** The maximum size of the records in one step: a quarter of the default `message.max.bytes`. */
export const STEP_BYTES_MAX = 262_144
/** The maximum number of records in one step. Encoding, appending and applying that many takes a few milliseconds. */
export const STEP_RECORDS_MAX = 500

export class StepRecords {
  readonly taken: CoordinatorRecord[] = []
  #bytes = 0
  /** The delay until the next step, or undefined for the regular interval. */
  nextMs: 0 | undefined

  /** Returns false if the record does not fit. The first record always fits. */
  take(record: CoordinatorRecord): boolean {
    this.#bytes += record.key.length + (record.value?.length ?? 0)
    if (this.taken.length >= STEP_RECORDS_MAX || (this.#bytes > STEP_BYTES_MAX && this.taken.length > 0)) {
      this.nextMs = 0
      return false
    }
    this.taken.push(record)
    return true
  }
}
