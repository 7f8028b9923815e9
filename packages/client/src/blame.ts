/** Classifies handler errors: caused by the record, transient, caused by the environment, or fatal. */

import { isError, MissingModuleError } from '@ottla/base'
import { NetworkError } from '@ottla/base/network'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { type Blame, UnrecoverableError } from './errors.ts'

/** The maximum depth to which a cause chain is examined, because the chain may contain a cycle. */
const CAUSES_MAX = 16

const BLAMES: readonly unknown[] = ['record', 'transient', 'environment', 'fatal'] satisfies Blame[]

/** Other Kafka errors are `transient` if they are retriable, and `environment` otherwise. */
const OF_PROTOCOL: Partial<Record<ErrorName, Blame>> = {
  MESSAGE_TOO_LARGE: 'record',
  RECORD_LIST_TOO_LARGE: 'record',
  INVALID_RECORD: 'record',
  INVALID_TIMESTAMP: 'record',
  INVALID_TOPIC_EXCEPTION: 'record',
  // These errors mean that the broker rejected the arguments of an admin call. If they were classified as
  // `environment`, a queue would retry them indefinitely.
  TOPIC_ALREADY_EXISTS: 'record',
  INVALID_PARTITIONS: 'record',
  INVALID_REPLICA_ASSIGNMENT: 'record',
  INVALID_CONFIG: 'record',
  NON_EMPTY_GROUP: 'record',
  GROUP_SUBSCRIBED_TO_TOPIC: 'record',
  RESOURCE_NOT_FOUND: 'record',
  DUPLICATE_RESOURCE: 'record',
  UNACCEPTABLE_CREDENTIAL: 'record',
  ILLEGAL_GENERATION: 'transient',
  UNKNOWN_MEMBER_ID: 'transient',
  REBALANCE_IN_PROGRESS: 'transient',
  STALE_MEMBER_EPOCH: 'transient',
  FENCED_MEMBER_EPOCH: 'transient',
  GROUP_ID_NOT_FOUND: 'transient',
  TRANSACTION_ABORTABLE: 'transient',
  UNKNOWN_TOPIC_OR_PARTITION: 'environment',
  UNKNOWN_TOPIC_ID: 'environment',
  FENCED_INSTANCE_ID: 'fatal',
  PRODUCER_FENCED: 'fatal',
}

/**
 * Whether a handler has asked for no further attempts. The name also matches BullMQ's class, and another copy of this
 * package.
 */
export function isUnrecoverable(error: unknown): boolean {
  return error instanceof UnrecoverableError || (isError(error) && error.name === 'UnrecoverableError')
}

/**
 * Classifies an error by its `blame` property or, for a ProtocolError, by its error code. An error with neither a
 * property nor a code inherits the class of its `cause`, or of the first of its `errors`. All other errors are
 * classified as `record`.
 */
export function blameOf(error: unknown): Blame {
  let next = error
  for (let count = 0; count < CAUSES_MAX && typeof next === 'object' && next !== null; count++) {
    const { blame, cause } = next as { readonly blame?: unknown; readonly cause?: unknown }
    if (BLAMES.includes(blame)) return blame as Blame
    if (next instanceof ProtocolError) return OF_PROTOCOL[next.error] ?? (next.retriable ? 'transient' : 'environment')
    if (next instanceof NetworkError) return 'transient'
    if (next instanceof MissingModuleError) return 'environment'
    next = cause ?? (next instanceof AggregateError ? next.errors[0] : undefined)
  }
  return 'record'
}
