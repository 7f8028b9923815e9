/** Distinguishes a batch that is certainly not stored from one whose outcome is unknown. */
import { type ErrorName, ProtocolError } from '@ottla/protocol'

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
