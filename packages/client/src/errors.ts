/**
 * Client-side errors. An error code returned by a broker is a ProtocolError of the protocol package. Each message says
 * what was attempted, why it failed and, if known, what to do.
 */

import { recognizeAcrossCopies } from '@ottla/base'
import { ProtocolError } from '@ottla/protocol'

/**
 * The category of an error. It determines what `forEach` with `attempts` or `deadLetters` does when a handler throws
 * the error:
 *
 * - `record`: the error counts as an attempt. After the last attempt, the record goes to `deadLetters`.
 * - `transient`, such as a rebalance or an unreachable broker: the record is retried until the error clears.
 * - `environment`, such as a missing topic or ACL: `forEach` rejects after `attempts` such errors.
 * - `fatal`, such as a fenced producer: `forEach` rejects immediately.
 */
export type Blame = 'record' | 'transient' | 'environment' | 'fatal'

/** Indicates incorrect use of the client API that is unrelated to any particular record. Extends RangeError. */
export class UsageError extends RangeError {
  readonly blame: Blame = 'fatal'
}

/** The connection was lost or closed before the response arrived. The broker may have executed the request. */
export class ConnectionClosedError extends Error {
  override name = 'ConnectionClosedError'
  /** Always `transient`. */
  readonly blame?: Blame = 'transient'
}

/** The broker rejected the client's credentials, or the client rejected the broker's certificate. Not retriable. */
export class AuthenticationError extends Error {
  override name = 'AuthenticationError'
  /** Always `environment`. */
  readonly blame?: Blame = 'environment'
}

/** The request timed out. The broker may have executed it. */
export class RequestTimeoutError extends Error {
  override name = 'RequestTimeoutError'
  /** Always `transient`. */
  readonly blame?: Blame = 'transient'
}

/** The broker and this client have no API version in common, or no common version can express the request. */
export class UnsupportedVersionError extends Error {
  override name = 'UnsupportedVersionError'
  /** Always `environment`. */
  readonly blame?: Blame = 'environment'
}

/** The peer does not speak the Kafka protocol, or sent an unsolicited response. The connection was closed. */
export class BrokenProtocolError extends Error {
  override name = 'BrokenProtocolError'
  /** Always `environment`. */
  readonly blame?: Blame = 'environment'
}

/** The broker returned data that is not a record batch, or a batch with an invalid checksum. */
export class CorruptBatchError extends Error {
  /** Always `environment`. */
  readonly blame?: Blame = 'environment'

  constructor(where: string, reason: string, advice = "the data was corrupted in the broker's log or on the network") {
    super(`Cannot read ${where}: ${reason}; ${advice}`)
    this.name = 'CorruptBatchError'
  }
}

/** None of the known addresses responded. `cause` is the last error. */
export class BrokersUnreachableError extends Error {
  override name = 'BrokersUnreachableError'
  /** Always `transient`. */
  readonly blame?: Blame = 'transient'
}

/**
 * Too many requests or sends are queued. The message states the limit. Wait for pending operations to complete before
 * retrying.
 */
export class OverloadError extends Error {
  override name = 'OverloadError'
  /** Always `transient`. */
  readonly blame?: Blame = 'transient'
}

/** The record exceeds the configured maximum size. */
export class RecordTooLargeError extends Error {
  override name = 'RecordTooLargeError'
  /** Always `record`. */
  readonly blame?: Blame = 'record'
}

/**
 * A record or a transaction commit was not acknowledged within deliveryTimeoutMs. It may still have been stored.
 * `cause` is the last error.
 */
export class DeliveryTimeoutError extends Error {
  override name = 'DeliveryTimeoutError'
  /** `environment` if the topic does not exist, otherwise `transient`. */
  readonly blame?: Blame = isMissingTopic(this.cause) ? 'environment' : 'transient'
}

/**
 * The transaction coordinator has fenced this producer, because a newer producer with the same transactional id has
 * taken over. On brokers with transaction.version below 2, a transaction that exceeds transactionTimeoutMs has the same
 * effect. The transaction is not committed, unless an earlier commit attempt succeeded and its response was lost. The
 * producer can no longer be used.
 */
export class ProducerFencedError extends Error {
  override name = 'ProducerFencedError'
  /** Always `fatal`. */
  readonly blame?: Blame = 'fatal'
}

/**
 * A member did not request more records within processingTimeoutMs, or one record has repeatedly cost its session. It
 * has left its group.
 */
export class ProcessingTimeoutError extends Error {
  override name = 'ProcessingTimeoutError'
  /** Always `transient`. */
  readonly blame?: Blame = 'transient'
}

/** A handler throws this error if another attempt cannot succeed. The job or record becomes a dead letter at once. */
export class UnrecoverableError extends Error {
  override name = 'UnrecoverableError'
  /** Always `record`. */
  readonly blame?: Blame = 'record'
}

/** The job whose result was awaited is dead. The message includes the job's error. */
export class JobFailedError extends Error {
  override name = 'JobFailedError'
  /** Always `record`. */
  readonly blame?: Blame = 'record'
}

/** The client, producer or consumer was disposed during the call. */
export class DisposedError extends Error {
  override name = 'DisposedError'
  /** Always `fatal`. */
  readonly blame?: Blame = 'fatal'

  constructor(what: string) {
    super(`Cannot continue: the ${what} was disposed`)
  }
}

/**
 * A schema registry request failed. This error is not used if a record's schema is missing from the registry. `code`
 * gives the reason:
 *
 * - `away`, `failing`: the registry is unreachable, or reports that it is unavailable. `isTemporary` is true for both.
 * - `refused`: the registry rejected the credentials, or the address is not that of a registry.
 * - `unknown`: the subject, version or schema does not exist.
 * - `incompatible`: the schema is incompatible with earlier schemas of the subject.
 * - `invalid`: the application's schema, or the schema that a record refers to, cannot be compiled.
 */
export class SchemaRegistryError extends Error {
  override name = 'SchemaRegistryError'
  /** Always `environment`. */
  readonly blame?: Blame = 'environment'
  readonly code: 'away' | 'failing' | 'refused' | 'unknown' | 'incompatible' | 'invalid'
  /** The HTTP status of the registry's response, or null if the error has another cause. */
  readonly status: number | null
  /** The `error_code` of the registry's response, such as 40403, or null if there is none. */
  readonly errorCode?: number | null

  constructor(
    message: string,
    code: SchemaRegistryError['code'],
    options?: ErrorOptions & { status?: number | null; errorCode?: number | null },
  ) {
    super(message, options)
    this.code = code
    this.status = options?.status ?? null
    this.errorCode = options?.errorCode ?? null
  }

  /** Whether the same request may succeed later. */
  get isTemporary(): boolean {
    return this.code === 'away' || this.code === 'failing'
  }
}

recognizeAcrossCopies({
  ConnectionClosedError,
  AuthenticationError,
  RequestTimeoutError,
  UnsupportedVersionError,
  BrokenProtocolError,
  CorruptBatchError,
  BrokersUnreachableError,
  OverloadError,
  RecordTooLargeError,
  DeliveryTimeoutError,
  ProducerFencedError,
  ProcessingTimeoutError,
  UnrecoverableError,
  JobFailedError,
  DisposedError,
  SchemaRegistryError,
})

function isMissingTopic(error: unknown): boolean {
  return error instanceof ProtocolError && ['UNKNOWN_TOPIC_OR_PARTITION', 'UNKNOWN_TOPIC_ID'].includes(error.error)
}
