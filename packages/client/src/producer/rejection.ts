/**
 * Classifies a broker's errors: whether the batch is certainly not stored, and whether some of its records are the
 * cause.
 */
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { isOneOf } from '../retry.ts'
import type { PartitionResponse } from './produce-request.ts'

/** A broker returns these errors before it appends the batch. */
const BEFORE_APPEND: readonly ErrorName[] = [
  'TOPIC_AUTHORIZATION_FAILED',
  'CLUSTER_AUTHORIZATION_FAILED',
  'MESSAGE_TOO_LARGE',
  'RECORD_LIST_TOO_LARGE',
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
  'INVALID_TOPIC_EXCEPTION',
  'POLICY_VIOLATION',
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
  'UNKNOWN_PRODUCER_ID',
]

/** The error of a batch that a broker has rejected at every attempt, so that none of its records is stored. */
export class RejectedBatchError extends ProtocolError {}

export function isBeforeAppend(error: ErrorName): boolean {
  return BEFORE_APPEND.includes(error)
}

/** Whether the batch exceeds the topic's size limit, so that smaller batches may be accepted. */
export function isTooLarge(error: Error): boolean {
  return isOneOf(error, ['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE'])
}

/** Whether the broker has rejected the batch for its records, so that it may accept some of them without the others. */
export function isAboutRecords(error: Error): boolean {
  return isTooLarge(error) || isOneOf(error, ['INVALID_RECORD', 'INVALID_TIMESTAMP'])
}

/** Returns the records that the response blames for its error (KIP-467). There may be further invalid records. */
export function blamedRecords(
  error: ErrorName,
  { recordErrors }: PartitionResponse,
): PartitionResponse['recordErrors'] {
  // With INVALID_TIMESTAMP, the response also lists the records that have other errors.
  return recordErrors.filter(
    (one) => error !== 'INVALID_TIMESTAMP' || /timestamp/i.test(one.batchIndexErrorMessage ?? ''),
  )
}
