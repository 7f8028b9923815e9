/**
 * Builds dead letters: records whose last attempt has failed, with headers for their origin and the error. Header names
 * and encodings follow Spring's DeadLetterPublishingRecoverer, so that Spring-based tools can read them: numbers are
 * big-endian integers, and everything else is text.
 */

import { inspect } from 'node:util'
import { isError } from '@ottla/base'
import type { ProducerRecord } from '../../producer/producer-record.ts'
import type { ConsumerRecord } from '../fetched-batch.ts'

/**
 * A dead letter has the headers `kafka_dlt-original-topic`, `-partition`, `-offset`, `-timestamp`, `-timestamp-type`
 * and `-consumer-group`, and `kafka_dlt-exception-fqcn`, `-cause-fqcn`, `-message` and `-stacktrace`. Partition, offset
 * and timestamp are big-endian integers of 4, 8 and 8 bytes. An error text of more than 8,192 characters is truncated
 * in the middle.
 *
 * With this option, the consumer also reads the dead letters that are replayed for its group, within a few seconds.
 */
export interface DeadLetterOptions {
  /** Sends the dead letters; usually a `Producer`. Offsets are committed after its `send` has resolved. */
  readonly producer: { send(topic: string, record: ProducerRecord): Promise<unknown> }
  /** The topic, or a function that returns it. */
  readonly topic: string | ((record: ConsumerRecord, error: unknown) => string)
}

export interface Failure {
  readonly error: unknown
  readonly group: string
  /** Whether the topic uses LogAppendTime. */
  readonly isLogAppendTime: boolean
}

const PREFIX = 'kafka_dlt-'
const EXCEPTION = `${PREFIX}exception-`
/** Names the group again, and says that its consumers read replay topics (replay-topics.ts). */
const READS_REPLAYS = `${PREFIX}ottla-replays`
/**
 * The maximum length of each error header, in characters. It keeps the dead letter within size limits if an error
 * includes the record.
 */
const ERROR_TEXT_LENGTH_MAX = 8192

/**
 * Builds the dead-letter record. Error headers from an earlier failure are replaced. Origin headers from an earlier
 * topic are preserved, and precede the new origin headers.
 */
export function deadLetterOf(record: ConsumerRecord, { error, group, isLogAppendTime }: Failure): ProducerRecord {
  const { key, value, topic, partition, offset, timestampMs } = record
  const origin = {
    topic,
    partition: int32(partition),
    offset: int64(offset),
    timestamp: int64(timestampMs),
    'timestamp-type': isLogAppendTime ? 'LogAppendTime' : 'CreateTime',
    'consumer-group': group,
  }
  const headers = [
    ...record.headers.filter((header) => !header.key.startsWith(EXCEPTION) && header.key !== READS_REPLAYS),
    ...Object.entries(origin).map(([name, text]) => ({ key: `${PREFIX}original-${name}`, value: text })),
    { key: READS_REPLAYS, value: group },
    ...Object.entries(described(error)).map(([name, text]) => ({ key: `${EXCEPTION}${name}`, value: errorText(text) })),
  ]
  return { key, value, headers }
}

/** The record from which a dead letter was made, with its topic and the group that failed on it. */
export interface OriginalRecord {
  /** Null if the dead letter names none, as those of older versions of Spring. */
  readonly group: string | null
  /** Whether Ottla's consumer of that group has written the dead letter, in a release that reads replay topics. */
  readonly readsReplays: boolean
  readonly topic: string
  /** Each is −1 if the dead letter lacks it. */
  readonly offset: number
  readonly timestampMs: number
  readonly record: Pick<ConsumerRecord, 'partition' | 'key' | 'value' | 'headers'>
}

/** Removes the headers that the latest `deadLetterOf` has added. Returns null if the record lacks a valid origin. */
export function originalOf({ key, value, headers }: ConsumerRecord): OriginalRecord | null {
  const latest = new Map(headers.filter((one) => one.key.startsWith(PREFIX)).map((one) => [one.key, one]))
  const [group, topic, partition, offset, timestamp] = [
    'consumer-group',
    'topic',
    'partition',
    'offset',
    'timestamp',
  ].map((name) => latest.get(`${PREFIX}original-${name}`)?.value)
  if (topic == null || partition?.length !== 4) return null
  const own = headers.filter((one) => latest.get(one.key) !== one)
  return {
    group: group?.toString() ?? null,
    readsReplays: group != null && `${latest.get(READS_REPLAYS)?.value}` === `${group}`,
    topic: String(topic),
    offset: numberIn(offset),
    timestampMs: numberIn(timestamp),
    record: { partition: partition.readInt32BE(), key, value, headers: own },
  }
}

/** Describes an error for the dead-letter headers. The error's name is used where Spring writes the Java class name. */
export function described(error: unknown): Record<string, unknown> {
  if (!isError(error)) return { fqcn: typeof error, message: messageOf(error) }
  const { name, message, stack = '', cause } = error
  const reason = isError(cause) ? { 'cause-fqcn': cause.name } : {}
  return { fqcn: name, ...reason, message, stacktrace: stack }
}

/**
 * Converts an error property to text of bounded length. Libraries set these properties to arbitrary values, such as a
 * list of messages. A long text is shortened in the middle, because the end of a stack trace contains the frames.
 */
export function errorText(property: unknown): string {
  const text = messageOf(property)
  if (text.length <= ERROR_TEXT_LENGTH_MAX) return text
  return `${text.slice(0, ERROR_TEXT_LENGTH_MAX / 2 - 1)}…${text.slice(-ERROR_TEXT_LENGTH_MAX / 2)}`
}

/** Returns a message for a thrown value that is not an Error, such as NestJS's `{ status, message }`. */
export function messageOf(thrown: unknown): string {
  if (typeof thrown !== 'object' || thrown === null) return String(thrown)
  const { message } = thrown as { readonly message?: unknown }
  return typeof message === 'string' ? message : inspect(thrown, { breakLength: Number.POSITIVE_INFINITY })
}

function numberIn(bytes: Buffer | null | undefined): number {
  return bytes?.length === 8 ? Number(bytes.readBigInt64BE()) : -1
}

function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(value)
  return bytes
}

function int64(value: number): Buffer {
  const bytes = Buffer.alloc(8)
  bytes.writeBigInt64BE(BigInt(value))
  return bytes
}
