/**
 * Owns the errors that arise between a client and its brokers. An error that a broker has answered is a ProtocolError
 * of the protocol package. Each message says what was tried, why it failed and, if known, what to do.
 */
import { ProtocolError } from '@ottla/protocol'

/**
 * What is to blame for an error, and so what `forEach` does with `attempts` or `deadLetters` when a handler throws it:
 *
 * - `record`: it uses up an attempt. After the last one the record goes to `deadLetters`.
 * - `transient`, such as a rebalance or an unreachable broker: the record is retried until the error has passed.
 * - `environment`, such as a missing topic or ACL: after as many of these as `attempts`, `forEach` rejects.
 * - `fatal`, such as a fenced producer: `forEach` rejects at once.
 */
export type Blame = 'record' | 'transient' | 'environment' | 'fatal'

/** The application uses the client in a way that cannot work, whatever the record. To the application it is a RangeError. */
export class UsageError extends RangeError {
  readonly blame: Blame = 'fatal'
}

/** The connection was lost or closed before the response came. The broker may have carried out the request. */
export class ConnectionClosedError extends Error {
  override name = 'ConnectionClosedError'
  /** Always `transient`. */
  readonly blame?: Blame = 'transient'
}

/**
 * The broker does not accept who this client is, or this client does not accept the broker's certificate. Another attempt
 * fails in the same way.
 */
export class AuthenticationError extends Error {
  override name = 'AuthenticationError'
  /** Always `environment`. */
  readonly blame?: Blame = 'environment'
}

/** No response came in time. The broker may have carried out the request. */
export class RequestTimeoutError extends Error {
  override name = 'RequestTimeoutError'
  /** Always `transient`. */
  readonly blame?: Blame = 'transient'
}

/** The broker and this client support no common version of the API, or none that can express the request. */
export class UnsupportedVersionError extends Error {
  override name = 'UnsupportedVersionError'
  /** Always `environment`. */
  readonly blame?: Blame = 'environment'
}

/** The other side does not speak the Kafka protocol, or has answered without a request. The connection was closed. */
export class BrokenProtocolError extends Error {
  override name = 'BrokenProtocolError'
  /** Always `environment`. */
  readonly blame?: Blame = 'environment'
}

/** None of the known addresses answered. `cause` is the last error. */
export class BrokersUnreachableError extends Error {
  override name = 'BrokersUnreachableError'
  /** Always `transient`. */
  readonly blame?: Blame = 'transient'
}

/** Too many requests or sends wait already. The message names the maximum. Await some of them first. */
export class OverloadError extends Error {
  override name = 'OverloadError'
  /** Always `transient`. */
  readonly blame?: Blame = 'transient'
}

/** The record fits into no batch of the configured size. */
export class RecordTooLargeError extends Error {
  override name = 'RecordTooLargeError'
  /** Always `record`. */
  readonly blame?: Blame = 'record'
}

/**
 * A record, or the commit of a transaction, was not acknowledged within deliveryTimeoutMs. It may be stored. `cause` is
 * the last error.
 */
export class DeliveryTimeoutError extends Error {
  override name = 'DeliveryTimeoutError'
  /** `environment` if the topic does not exist, otherwise `transient`. */
  readonly blame?: Blame = isMissingTopic(this.cause) ? 'environment' : 'transient'
}

/**
 * The transaction coordinator refuses this producer. A newer producer with the same transactional id has taken over. On
 * brokers with transaction.version below 2, a transaction that took longer than transactionTimeoutMs has the same
 * effect. The transaction is not committed, unless an earlier attempt to commit it has succeeded and had no answer. The
 * producer cannot be used any more: another attempt fails in the same way.
 */
export class ProducerFencedError extends Error {
  override name = 'ProducerFencedError'
  /** Always `fatal`. */
  readonly blame?: Blame = 'fatal'
}

/** A member took longer than processingTimeoutMs before it asked for more records, and has left its group. */
export class ProcessingTimeoutError extends Error {
  override name = 'ProcessingTimeoutError'
  /** Always `transient`. */
  readonly blame?: Blame = 'transient'
}

/** The client, producer or consumer was disposed during the call. */
export class DisposedError extends Error {
  override name = 'DisposedError'
  /** Always `fatal`. */
  readonly blame?: Blame = 'fatal'

  constructor(what: string) {
    super(`Cannot go on: the ${what} was disposed`)
  }
}

/**
 * The schema registry has not done what was asked. A record that it has no schema for is no such error. `code` says why:
 *
 * - `away`, `failing`: it does not answer, or answers that it cannot work now. `isTemporary` is true for both.
 * - `refused`: it wants another login, or the address is that of something else.
 * - `unknown`: it has no such subject, version or schema.
 * - `incompatible`: readers of earlier schemas, or of this one, could not read the records.
 * - `invalid`: the schema cannot be compiled: that of the application, or the one that a record names.
 */
export class SchemaRegistryError extends Error {
  override name = 'SchemaRegistryError'
  /** Always `environment`. */
  readonly blame?: Blame = 'environment'
  readonly code: 'away' | 'failing' | 'refused' | 'unknown' | 'incompatible' | 'invalid'

  constructor(message: string, code: SchemaRegistryError['code'], options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }

  /** Whether the same request may succeed later. */
  get isTemporary(): boolean {
    return this.code === 'away' || this.code === 'failing'
  }
}

function isMissingTopic(error: unknown): boolean {
  return error instanceof ProtocolError && ['UNKNOWN_TOPIC_OR_PARTITION', 'UNKNOWN_TOPIC_ID'].includes(error.error)
}
