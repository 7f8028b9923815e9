/**
 * The error classes, with the names, fields and hierarchy that programs test for. Some are never thrown, and exist so
 * that imports and `instanceof` keep working. Names are literals, because an application's minifier may rename classes.
 */
import { isError } from '@ottla/base'

type Reason = string | { readonly message: string; readonly helpUrl?: string | undefined }
type ProtocolReason = Exclude<Reason, string> & {
  readonly type: string
  readonly code: number
  readonly retriable: boolean
}

export class KafkaJSError extends Error {
  override name = 'KafkaJSError'
  readonly retriable: boolean
  readonly helpUrl: string | undefined

  constructor(reason: Reason = '', { retriable = true, cause }: { retriable?: boolean; cause?: unknown } = {}) {
    const { message = String(reason), helpUrl } = Object(reason) as Partial<Exclude<Reason, string>>
    super(message, { cause })
    this.retriable = retriable
    this.helpUrl = helpUrl
  }
}

export class KafkaJSNonRetriableError extends KafkaJSError {
  override name = 'KafkaJSNonRetriableError'

  constructor(reason?: Reason, { cause }: { cause?: unknown } = {}) {
    super(reason, { retriable: false, cause })
  }
}

export class KafkaJSNumberOfRetriesExceeded extends KafkaJSNonRetriableError {
  override name = 'KafkaJSNumberOfRetriesExceeded'
  readonly retryCount: number | undefined
  readonly retryTime: number | undefined

  constructor(reason: Reason, { retryCount, retryTime }: { retryCount?: number; retryTime?: number } = {}) {
    super(reason, { cause: reason })
    this.retryCount = retryCount
    this.retryTime = retryTime
    if (isError(reason)) this.stack = `${this.name} after ${retryCount} retries of ${reason.stack}`
  }
}

export class KafkaJSProtocolError extends KafkaJSError {
  override name = 'KafkaJSProtocolError'
  readonly type: string
  readonly code: number

  constructor(reason: ProtocolReason, { retriable = reason.retriable }: { retriable?: boolean } = {}) {
    super(reason, { retriable })
    this.type = reason.type
    this.code = reason.code
  }
}

export class KafkaJSOffsetOutOfRange extends KafkaJSProtocolError {
  override name = 'KafkaJSOffsetOutOfRange'

  constructor(reason: ProtocolReason, { topic, partition }: { topic?: string; partition?: number } = {}) {
    super(reason)
    Object.assign(this, { topic, partition })
  }
}

export class KafkaJSMemberIdRequired extends KafkaJSProtocolError {
  override name = 'KafkaJSMemberIdRequired'

  constructor(reason: ProtocolReason, { memberId }: { memberId?: string } = {}) {
    super(reason)
    Object.assign(this, { memberId })
  }
}

export class KafkaJSCreateTopicError extends KafkaJSProtocolError {
  override name = 'KafkaJSCreateTopicError'

  constructor(reason: ProtocolReason, topic: string) {
    super(reason)
    Object.assign(this, { topic })
  }
}

export class KafkaJSAlterPartitionReassignmentsError extends KafkaJSProtocolError {
  override name = 'KafkaJSAlterPartitionReassignmentsError'

  constructor(reason: ProtocolReason, topic: string, partition: number) {
    super(reason)
    Object.assign(this, { topic, partition })
  }
}

export class KafkaJSConnectionError extends KafkaJSError {
  override name = 'KafkaJSConnectionError'

  constructor(reason: Reason, { broker, code }: { broker?: string | undefined; code?: string | undefined } = {}) {
    super(reason)
    Object.assign(this, { broker, code })
  }
}

export class KafkaJSConnectionClosedError extends KafkaJSConnectionError {
  override name = 'KafkaJSConnectionClosedError'

  constructor(reason: Reason, { host, port }: { host?: string; port?: number } = {}) {
    super(reason, { broker: host === undefined ? undefined : `${host}:${port}` })
    Object.assign(this, { host, port })
  }
}

export class KafkaJSRequestTimeoutError extends KafkaJSError {
  override name = 'KafkaJSRequestTimeoutError'

  constructor(reason: Reason, request: object = {}) {
    super(reason)
    Object.assign(this, request)
  }
}

export class KafkaJSServerDoesNotSupportApiKey extends KafkaJSNonRetriableError {
  override name = 'KafkaJSServerDoesNotSupportApiKey'

  constructor(reason: Reason, { apiKey, apiName }: { apiKey?: number; apiName?: string } = {}) {
    super(reason)
    Object.assign(this, { apiKey, apiName })
  }
}

export class KafkaJSMetadataNotLoaded extends KafkaJSError {
  override name = 'KafkaJSMetadataNotLoaded'
}

export class KafkaJSTopicMetadataNotLoaded extends KafkaJSMetadataNotLoaded {
  override name = 'KafkaJSTopicMetadataNotLoaded'

  constructor(reason: Reason, { topic }: { topic?: string } = {}) {
    super(reason)
    Object.assign(this, { topic })
  }
}

export class KafkaJSStaleTopicMetadataAssignment extends KafkaJSError {
  override name = 'KafkaJSStaleTopicMetadataAssignment'

  constructor(reason: Reason, { topic, unknownPartitions }: { topic?: string; unknownPartitions?: unknown } = {}) {
    super(reason)
    Object.assign(this, { topic, unknownPartitions })
  }
}

export class KafkaJSDeleteGroupsError extends KafkaJSError {
  override name = 'KafkaJSDeleteGroupsError'

  constructor(reason: Reason, groups: readonly object[] = []) {
    super(reason)
    Object.assign(this, { groups })
  }
}

export class KafkaJSDeleteTopicRecordsError extends KafkaJSError {
  override name = 'KafkaJSDeleteTopicRecordsError'

  constructor({ partitions }: { partitions: readonly { error?: KafkaJSError }[] }) {
    const errors = partitions.flatMap(({ error }) => error ?? [])
    const message = `Cannot delete records: ${errors.map((error) => error.message).join('; ')}`
    super(message, { retriable: errors.every(({ retriable }) => retriable) })
    Object.assign(this, { partitions })
  }
}

export class KafkaJSAggregateError extends Error {
  override name = 'KafkaJSAggregateError'
  readonly errors: readonly unknown[]

  constructor(message: string, errors: readonly unknown[]) {
    super(message)
    this.errors = errors
  }
}

export class KafkaJSBrokerNotFound extends KafkaJSError {
  override name = 'KafkaJSBrokerNotFound'
}

export class KafkaJSNoBrokerAvailableError extends KafkaJSError {
  override name = 'KafkaJSNoBrokerAvailableError'
}

export class KafkaJSTimeout extends KafkaJSNonRetriableError {
  override name = 'KafkaJSTimeout'
}

export class KafkaJSLockTimeout extends KafkaJSTimeout {
  override name = 'KafkaJSLockTimeout'
}

export class KafkaJSSASLAuthenticationError extends KafkaJSNonRetriableError {
  override name = 'KafkaJSSASLAuthenticationError'
}

export class KafkaJSNotImplemented extends KafkaJSNonRetriableError {
  override name = 'KafkaJSNotImplemented'
}

export class KafkaJSGroupCoordinatorNotFound extends KafkaJSNonRetriableError {
  override name = 'KafkaJSGroupCoordinatorNotFound'
}

export class KafkaJSPartialMessageError extends KafkaJSNonRetriableError {
  override name = 'KafkaJSPartialMessageError'
}

export class KafkaJSUnsupportedMagicByteInMessageSet extends KafkaJSNonRetriableError {
  override name = 'KafkaJSUnsupportedMagicByteInMessageSet'
}

export class KafkaJSInvariantViolation extends KafkaJSNonRetriableError {
  override name = 'KafkaJSInvariantViolation'
}

export class KafkaJSInvalidVarIntError extends KafkaJSNonRetriableError {}

export class KafkaJSInvalidLongError extends KafkaJSNonRetriableError {}

export class KafkaJSFetcherRebalanceError extends Error {}
