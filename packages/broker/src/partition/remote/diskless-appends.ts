/**
 * The produce path of a diskless partition: uploads the records of a batch, and then lets the leader append the
 * reference to them.
 */
import { deferred } from '@ottla/base'
import { batchSize } from '@ottla/protocol/records'
import { rejectBatch } from '../leader/batch-validation.ts'
import type { AppendResult } from '../leader/partition-requests.ts'
import type { IndirectAppends } from '../partition-storage.ts'
import type { DisklessRecords } from './diskless-records.ts'

const MERGES_BEHIND = 'The merges of this diskless partition into segments are too far behind'
const UPLOADS_BEHIND = 'Too many records are waiting for upload to the object store'

export function disklessAppends(records: DisklessRecords): IndirectAppends {
  return ({ buffer, at }, finish) => {
    const throttleMs = records.admit()
    if (throttleMs === null) return rejectBatch('KAFKA_STORAGE_ERROR', MERGES_BEHIND)
    const { promise: result, resolve } = deferred<AppendResult>()
    const bytes = buffer.subarray(at, at + batchSize(buffer, at))
    const isTaken = records.store({ bytes, onResult: (reference) => resolve(finish(reference)) })
    if (!isTaken) return rejectBatch('KAFKA_STORAGE_ERROR', UPLOADS_BEHIND)
    return { kind: 'storing', result, whenWritable: records.whenWritable, throttleMs }
  }
}
