/**
 * The client's events (for logs and alerts) and counters (for metrics). Nothing here runs per record: events are rare,
 * and counters are updated per batch.
 *
 * Listeners run after the code that emitted the event, so they may use the client. A listener that throws causes an
 * unhandled rejection, not a client error.
 */
// biome-ignore-all lint/style/noRestrictedGlobals: An important event that has no listener becomes a process warning.
import { channel } from 'node:diagnostics_channel'
import { BoundedMap, listed } from '@ottla/base'
import type { FetchedBatch } from './consumer/fetched-batch.ts'

/**
 * Subscribers to this `node:diagnostics_channel` channel receive the events of all clients, tagged with the clientId.
 */
const CHANNEL = channel('ottla:client')

/**
 * These events mean that work was not done, and no call rejects. Without a listener, they become process
 * warnings.
 */
const NEVER_SILENT: readonly string[] = ['job-dead', 'queue-failed'] satisfies EventName[]
/** The minimum time between two warnings with the same code and key, in ms. */
const WARNING_INTERVAL_MS = 60_000
const LIMITED_WARNINGS_MAX = 1_000

/** Duplicated from consumer/group/membership.ts to avoid a circular dependency. */
interface GroupPartition {
  readonly topic: string
  readonly partition: number
}

/**
 * The fields of an event, without its level and message.
 *
 * - `throttled`: the client has exceeded its quota.
 * - `offset-reset`: a position was out of range, so records may be skipped or redelivered.
 * - `lost`: other members may already be consuming these partitions.
 * - `topic-denied`: a share consumer lacks the Read ACL on a topic. It keeps retrying, and consumes its other topics.
 * - `consumer-failed`: the consumer has left its group because of an error.
 * - `job-dead`, `queue-failed`: a job is dead, or a queue's background task has failed.
 * - `warning`: a warning with a `code`, such as `OTTLA_RETRYING` or `OTTLA_RECORDS_DELETED`. Its message begins with the code.
 *
 * Without `onEvent`, the last three types become process warnings.
 *
 * The `node:diagnostics_channel` channel `ottla:client` publishes the events of all clients.
 */
export type ClientEventData =
  | { readonly type: 'connected'; readonly broker: string }
  | { readonly type: 'connection-failed'; readonly broker: string; readonly error: Error }
  /** `requestCount` is the number of requests that failed with the connection. Brokers also close idle connections. */
  | { readonly type: 'connection-lost'; readonly broker: string; readonly error: Error; readonly requestCount: number }
  /** The client has exceeded its quota, and the broker throttles it for this long. */
  | { readonly type: 'throttled'; readonly broker: string; readonly throttleMs: number }
  /** The broker did not store a batch, and the producer is retrying it. Emitted once per batch. */
  | {
      readonly type: 'send-retried'
      readonly topic: string
      readonly partition: number
      readonly recordCount: number
      readonly error: Error
    }
  /** A consumer's position is out of range and was reset. Records may be skipped or redelivered. */
  | {
      readonly type: 'offset-reset'
      readonly topic: string
      readonly partition: number
      readonly offset: number
      readonly newOffset: number
    }
  | { readonly type: 'assigned'; readonly group: string; readonly partitions: readonly GroupPartition[] }
  | { readonly type: 'revoked'; readonly group: string; readonly partitions: readonly GroupPartition[] }
  /** Other members may already be consuming these partitions. */
  | { readonly type: 'lost'; readonly group: string; readonly partitions: readonly GroupPartition[] }
  | {
      readonly type: 'commit-failed'
      readonly group: string
      readonly error: Error
      /** For a share consumer, the records that the group may redeliver. */
      readonly records?: readonly (GroupPartition & { readonly offset: number })[]
    }
  /** A share consumer's handler has thrown, and the record is released after the backoff. */
  | {
      readonly type: 'record-released'
      readonly group: string
      readonly topic: string
      readonly partition: number
      readonly offset: number
      readonly error: Error
    }
  /** A job in a queue has failed its last attempt, or cannot be decoded. It becomes a dead letter. */
  | {
      readonly type: 'job-dead'
      readonly queue: string
      readonly partition: number
      readonly offset: number
      readonly error: Error
    }
  /** A queue cannot do something in the background, such as adding the job of a schedule. `task` says what. */
  | { readonly type: 'queue-failed'; readonly queue: string; readonly task: string; readonly error: Error }
  /**
   * A share consumer lacks the Read ACL on a topic. It keeps consuming its other topics, and resumes this topic once
   * authorized.
   */
  | { readonly type: 'topic-denied'; readonly group: string; readonly topic: string }
  /** The consumer has left its group because of an error. */
  | { readonly type: 'consumer-failed'; readonly group: string; readonly error: Error }
  /** Trouble that needs attention, although no call rejects. `text` is the message without the code. */
  | { readonly type: 'warning'; readonly code: string; readonly text: string }

/** `level` and `message` are meant for logging, for example with `console[level](message)`. */
export type ClientEvent = ClientEventData & { readonly level: 'info' | 'warn' | 'error'; readonly message: string }

/** The `type` of an event. */
export type EventName = ClientEventData['type']

/** Totals since the client was opened, except for the first two fields, which are current values. */
export interface ClientMetrics {
  /** Connections that are open now. */
  readonly connectionCount: number
  /**
   * Uncompressed bytes of records that the application has sent, but that have not yet been acknowledged or rejected.
   */
  readonly bufferedBytes: number
  /** Records that brokers have acknowledged. */
  readonly recordsSent: number
  /** Uncompressed bytes of the records that brokers have acknowledged. */
  readonly bytesSent: number
  /** Records that could not be delivered. Their sends were rejected. */
  readonly recordsFailed: number
  readonly recordsFetched: number
  /** The size of the fetched records on the wire, in bytes. */
  readonly bytesFetched: number
  /** Failed calls of a group's handler that are retried after a backoff. Always set by `client.metrics()`. */
  readonly handlerRetries?: number
  /** Records that a group's consumer has sent to `deadLetters`. Always set by `client.metrics()`. */
  readonly deadLetters?: number
  readonly eventCounts: Readonly<Record<EventName, number>>
}

type Listener = (event: ClientEvent) => void

export class ClientEvents {
  recordsSent = 0
  bytesSent = 0
  recordsFailed = 0
  recordsFetched = 0
  bytesFetched = 0
  handlerRetries = 0
  deadLetters = 0
  readonly #clientId: string
  readonly #listener: Listener | null
  readonly #counts: Record<EventName, number> = {
    connected: 0,
    'connection-failed': 0,
    'connection-lost': 0,
    throttled: 0,
    'send-retried': 0,
    'offset-reset': 0,
    assigned: 0,
    revoked: 0,
    lost: 0,
    'commit-failed': 0,
    'record-released': 0,
    'job-dead': 0,
    'queue-failed': 0,
    'topic-denied': 0,
    'consumer-failed': 0,
    warning: 0,
  }
  readonly #limitedWarnings = new BoundedMap<string, { readonly atMs: number; omitted: number }>(LIMITED_WARNINGS_MAX)

  constructor(clientId: string, listener: Listener | undefined) {
    this.#clientId = clientId
    this.#listener = listener ?? null
  }

  warn(code: string, text: string): void {
    this.emit({ type: 'warning', code, text })
  }

  /** Like `warn`, but rate-limited for each code and key. Each warning says how many were omitted before it. */
  warnAtTimes(code: string, { key, nowMs, message }: { key: string; nowMs: number; message: () => string }): void {
    const name = `${code} ${key}`
    const last = this.#limitedWarnings.get(name)
    if (last !== undefined && nowMs - last.atMs < WARNING_INTERVAL_MS) {
      last.omitted++
      return
    }
    this.#limitedWarnings.set(name, { atMs: nowMs, omitted: 0 })
    const others = last?.omitted ? ` (${last.omitted} more since the last warning)` : ''
    this.warn(code, `${message()}${others}`)
  }

  /** Like `warnAtTimes`, with a limit for each group. */
  warnOfGroup(code: string, { group, nowMs, message }: { group: string; nowMs: number; message: () => string }): void {
    this.warnAtTimes(code, { key: group, nowMs, message: () => `Group "${group}": ${message()}` })
  }

  emit(data: ClientEventData): void {
    this.#counts[data.type]++
    if (this.#listener === null) {
      if (data.type === 'warning') process.emitWarning(data.text, 'OttlaWarning', data.code)
      else if (NEVER_SILENT.includes(data.type)) process.emitWarning(messageOf(data), 'OttlaWarning')
      if (!CHANNEL.hasSubscribers) return
    }
    const event = { ...data, level: levelOf(data), message: messageOf(data) }
    void Promise.resolve().then(() => {
      CHANNEL.publish({ clientId: this.#clientId, ...event })
      this.#listener?.(event)
    })
  }

  fetched(batches: readonly FetchedBatch[]): void {
    for (const batch of batches) {
      this.recordsFetched += batch.recordCount
      this.bytesFetched += batch.bytes.length
    }
  }

  /** `now` supplies the gauge values, which are tracked elsewhere. */
  metrics(now: Pick<ClientMetrics, 'connectionCount' | 'bufferedBytes'>): Required<ClientMetrics> {
    const { recordsSent, bytesSent, recordsFailed, recordsFetched, bytesFetched, handlerRetries, deadLetters } = this
    return {
      ...now,
      recordsSent,
      bytesSent,
      recordsFailed,
      recordsFetched,
      bytesFetched,
      handlerRetries,
      deadLetters,
      eventCounts: { ...this.#counts },
    }
  }
}

function levelOf(data: ClientEventData): ClientEvent['level'] {
  switch (data.type) {
    case 'connected':
    case 'assigned':
    case 'revoked':
      return 'info'
    case 'connection-lost':
      return data.requestCount > 0 ? 'warn' : 'info'
    case 'queue-failed':
    case 'topic-denied':
    case 'consumer-failed':
      return 'error'
    default:
      return 'warn'
  }
}

function messageOf(data: ClientEventData): string {
  switch (data.type) {
    case 'connected':
      return `Connected to ${data.broker}`
    case 'connection-failed':
    case 'connection-lost':
      return data.error.message
    case 'throttled':
      return `${data.broker} throttled this client for ${data.throttleMs} ms: quota exceeded`
    case 'send-retried': {
      const { recordCount, topic, partition, error } = data
      return `Retrying ${recordCount} records for "${topic}-${partition}": ${error.message}`
    }
    case 'offset-reset': {
      const { topic, partition, offset, newOffset } = data
      return `Offset ${offset} of "${topic}-${partition}" is out of range: resetting to ${newOffset}`
    }
    case 'assigned':
      return `Group "${data.group}": this member was assigned ${listOf(data.partitions)}`
    case 'revoked':
      return `Group "${data.group}": revoking ${listOf(data.partitions)} from this member`
    case 'lost':
      return `Group "${data.group}": this member has lost ${listOf(data.partitions)}; other members may read the same records`
    case 'commit-failed': {
      const { group, error, records = [] } = data
      const [first] = records
      if (first === undefined) return `Group "${group}": offsets were not committed: ${error.message}`
      const record = `"${first.topic}-${first.partition}" offset ${first.offset}`
      return `Group "${group}": ${listed([record], { total: records.length })} may be delivered again: ${error.message}`
    }
    case 'record-released': {
      const { group, topic, partition, offset, error } = data
      return `Group "${group}": the handler failed at offset ${offset} of "${topic}-${partition}", and the record was released: ${error.message}`
    }
    case 'job-dead': {
      const { queue, partition, offset, error } = data
      return `Queue "${queue}": the job at offset ${offset} of partition ${partition} has failed permanently: ${error.message}`
    }
    case 'queue-failed':
      return `Queue "${data.queue}": cannot ${data.task}: ${data.error.message}`
    case 'topic-denied':
      return `Group "${data.group}": this member needs the Read ACL on topic "${data.topic}"`
    case 'consumer-failed':
      return `Group "${data.group}": the consumer has left the group: ${data.error.message}`
    case 'warning':
      return `[${data.code}] ${data.text}`
  }
}

function listOf(partitions: readonly GroupPartition[]): string {
  return partitions.map(({ topic, partition }) => `"${topic}-${partition}"`).join(', ') || 'no partitions'
}
