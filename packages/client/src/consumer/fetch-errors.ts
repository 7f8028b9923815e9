/**
 * Decides which partition errors are fatal to a reader. Most errors are transient, caused by a leader change or a
 * starting broker. A persistent error must reach the application, or consumer lag would grow for no visible reason.
 */
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { type TopicMetadata, topicError } from '../metadata.ts'

/** How long a reader retries errors that may be permanent, such as a broker that cannot read its own log, in ms. */
export const RETRY_MS_MAX = 30_000

/** Partition errors that may be transient, or specific to the current leader. */
const POSSIBLY_TRANSIENT_ERRORS: readonly ErrorName[] = ['CORRUPT_MESSAGE', 'UNKNOWN_SERVER_ERROR']

/** Returns whether the fetch of the partition should be retried after this error. */
export function shouldRetry(error: ProtocolError): boolean {
  return error.retriable || POSSIBLY_TRANSIENT_ERRORS.includes(error.error)
}

export interface FetchFailure {
  readonly topic: string
  readonly partition: number
  /** The error of the last attempt. */
  readonly error: Error
  /** The time since the first failed attempt, in ms. */
  readonly failingMs: number
  /** The topic's metadata. Undefined if it was never fetched, or was evicted. */
  readonly known: TopicMetadata | undefined
  /** How long the topic or partition may be missing before the reader fails, in ms. */
  readonly topicTimeoutMs: number
}

/** Returns the error that is fatal to the reader, or null if the reader should retry. */
export function fatalError(failure: FetchFailure): Error | null {
  const { topic, partition, error, failingMs, known, topicTimeoutMs } = failure
  if (error instanceof ProtocolError && POSSIBLY_TRANSIENT_ERRORS.includes(error.error) && failingMs >= RETRY_MS_MAX)
    return error
  if (known === undefined) return null
  const topicFailure = topicError(topic, known.error)
  if (known.error !== 'NONE' && !topicFailure.retriable) return topicFailure
  const isWithout = known.error === 'NONE' && known.partitions[partition] === undefined
  const isGone = isWithout || known.error === 'UNKNOWN_TOPIC_OR_PARTITION'
  if (!isGone || failingMs < topicTimeoutMs) return null
  const what = isWithout ? `Partition "${topic}-${partition}"` : `Topic "${topic}"`
  return new ProtocolError('UNKNOWN_TOPIC_OR_PARTITION', `${what} no longer exists`, { cause: error })
}
