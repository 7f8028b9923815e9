/**
 * Pure functions that decide when the responses of a step may be sent, and which error they become if the log rejects
 * its records.
 */
import type { ErrorName } from '@ottla/protocol'
import type { Step } from './state-machine.ts'

/**
 * Whether all state that the step's responses reflect is committed. The machine has applied all records below
 * `stateEndOffset`.
 */
export function isStepCommitted(
  { records, requiredHighWatermark }: Step,
  { highWatermark, stateEndOffset }: { readonly highWatermark: number; readonly stateEndOffset: number },
): boolean {
  const neededOffset = records.length > 0 || requiredHighWatermark === null ? stateEndOffset : requiredHighWatermark
  return highWatermark >= neededOffset
}

/** Maps the error with which the partition rejected records to the error that the coordinator's client receives. */
export function mappedWriteError(error: ErrorName): ErrorName {
  switch (error) {
    case 'UNKNOWN_TOPIC_OR_PARTITION':
    case 'NOT_ENOUGH_REPLICAS':
    case 'NOT_ENOUGH_REPLICAS_AFTER_APPEND':
    case 'REQUEST_TIMED_OUT':
      return 'COORDINATOR_NOT_AVAILABLE'
    case 'NOT_LEADER_OR_FOLLOWER':
    case 'KAFKA_STORAGE_ERROR':
      return 'NOT_COORDINATOR'
    // The transaction that the records belong to has ended, or its producer was fenced.
    case 'INVALID_TXN_STATE':
    case 'INVALID_PRODUCER_EPOCH':
      return error
    default:
      // The coordinator built these records itself. The client cannot fix the error and should not retry.
      return 'UNKNOWN_SERVER_ERROR'
  }
}

/** Whether the partition rejects all further records for the lifetime of this shard. */
export function isLoss(error: ErrorName): boolean {
  return mappedWriteError(error) === 'NOT_COORDINATOR'
}
