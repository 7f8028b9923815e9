/**
 * Handles POST requests: validates all records, sends them with the caller's idempotent producer, and reports each outcome. A request is
 * not a transaction, so a failure after the validation can leave some of its records stored.
 */
import { type Counter, Semaphore } from '@ottla/base'
import type { Client } from '@ottla/client'
import { describeConfigs, describeTopics } from '@ottla/client/admin'
import { DeliveryTimeoutError, OverloadError, RecordTooLargeError } from '@ottla/client/errors'
import { Producer, sizeOf } from '@ottla/client/producer'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { HttpError, httpErrorOf, type ServiceContext } from '@ottla/service'
import { PerClient } from '../per-client.ts'
import { RecentResults } from '../recent-results.ts'
import { type Call, jsonResponse } from '../route.ts'
import { hasJsonLines, RECORDS_MAX, type RequestRecord, recordError, recordsOf } from './request-records.ts'

/** The producer's record size limit is above the host's limit for a request body, so that only the topic's limit rejects large records. */
const RECORD_BYTES_MAX = 32 * 1024 * 1024
/** The delivery timeout is shorter than typical proxy timeouts, so that the caller receives the outcome of each record. */
const DELIVERY_TIMEOUT_MS = 25_000
const NEW_TOPIC_TIMEOUT_MS = 3_000
const RULES_AGE_MS_MAX = 5_000
/** How long the result of a topic existence check is cached per caller, and the timeout of that check. */
const TOPIC_CHECK_AGE_MS_MAX = 250
const TOPIC_CHECK_TIMEOUT_MS = 1_000
/** A single record up to this size is sent without looking up the topic's settings. */
const SMALL_RECORD_BYTES_MAX = 16 * 1024

/** A broker returns these errors before it appends the batch. */
const REJECTIONS: readonly ErrorName[] = [
  'TOPIC_AUTHORIZATION_FAILED',
  'CLUSTER_AUTHORIZATION_FAILED',
  'MESSAGE_TOO_LARGE',
  'RECORD_LIST_TOO_LARGE',
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
  'INVALID_TOPIC_EXCEPTION',
  'POLICY_VIOLATION',
]

/** With these errors, a broker rejects a whole batch because of one record, which may belong to another request. */
const CAUSED_BY_ONE_RECORD: readonly (string | undefined)[] = ['INVALID_RECORD', 'INVALID_TIMESTAMP']

/** The topic settings against which records are validated. */
interface TopicRules {
  readonly bytesMax: number
  readonly needsKeys: boolean
  /** The maximum allowed timestamp skew into the past and into the future. */
  readonly beforeMsMax: number
  readonly afterMsMax: number
}

interface Writer {
  /**
   * Concurrent requests share the batches of these two producers. Single-record requests use their own producer, because usually only
   * the broker validates them.
   */
  readonly forSingle: Producer
  readonly forMany: Producer
  /** A producer that sends the records of only one HTTP request at a time. */
  readonly exclusive: Producer
  readonly exclusiveTurn: Semaphore
  readonly rules: RecentResults<TopicRules | null>
  readonly topicChecks: RecentResults<void>
}

interface Failure {
  readonly status: number
  readonly message: string
  readonly code?: string
  readonly outcome: 'rejected' | 'unknown'
}

type Outcome = { readonly partition: number; readonly offset: number } | Failure

export class WriteRoute {
  readonly #writers = new PerClient<Writer>()
  readonly #written: Counter

  constructor(metrics: ServiceContext['metrics']) {
    this.#written = metrics.counter('records_written_total', 'Records that were written through the gateway.')
  }

  async write(call: Call): Promise<Response> {
    const { client, request } = call
    const records = await recordsOf(call)
    const writer = this.#writers.of(client, () => newWriter(client))
    if (records.length > 0) await validate(records, { call, writer })
    const producer = records.length === 1 ? writer.forSingle : writer.forMany
    if (!producer.hasCapacity)
      throw new HttpError(503, 'This caller has too many unacknowledged records. Nothing was written: try again')
    let outcomes = await send(records, { call, producer })
    // The request is retried only if none of its records were stored, because a partial retry could reorder them.
    if (outcomes.length > 0 && outcomes.every(mayBeCausedByOthers))
      outcomes = await sendAlone(records, { call, writer })
    const failures = outcomes.filter((outcome) => 'outcome' in outcome)
    this.#written.add(outcomes.length - failures.length)
    const failure = failures.find(({ outcome }) => outcome === 'unknown') ?? failures[0]
    const body = hasJsonLines(request) ? reportOf(outcomes, { failure, failedCount: failures.length }) : outcomes[0]
    return jsonResponse(JSON.stringify(body, failure && withoutStatus), failure?.status)
  }
}

function newWriter(client: Client): Writer {
  return {
    forSingle: newProducer(client),
    forMany: newProducer(client),
    exclusive: newProducer(client),
    exclusiveTurn: new Semaphore({ permitsMax: 1 }),
    rules: new RecentResults(client.ports.clock, RULES_AGE_MS_MAX),
    topicChecks: new RecentResults(client.ports.clock, TOPIC_CHECK_AGE_MS_MAX),
  }
}

/** Creates a producer that is closed when the client is closed. */
function newProducer(client: Client): Producer {
  return new Producer(client, {
    recordBytesMax: RECORD_BYTES_MAX,
    deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
    waitingSendsMax: 2 * RECORDS_MAX,
  })
}

function send(
  records: readonly RequestRecord[],
  { call: { client, name }, producer }: { call: Call; producer: Producer },
): Promise<Outcome[]> {
  const retriesBefore = retryCount(client)
  return Promise.all(
    records.map(({ record }) =>
      producer.send(name, record).then(
        ({ partition, offset }): Outcome => ({ partition, offset }),
        (error: unknown) => failureOf(error, { wasRetried: retryCount(client) > retriesBefore }),
      ),
    ),
  )
}

function mayBeCausedByOthers(outcome: Outcome): boolean {
  return 'outcome' in outcome && outcome.outcome === 'rejected' && CAUSED_BY_ONE_RECORD.includes(outcome.code)
}

async function sendAlone(
  records: readonly RequestRecord[],
  { call, writer }: { call: Call; writer: Writer },
): Promise<Outcome[]> {
  await writer.exclusiveTurn.acquire()
  try {
    call.signal.throwIfAborted()
    return await send(records, { call, producer: writer.exclusive })
  } finally {
    writer.exclusiveTurn.release()
  }
}

/** Finds the records that a broker would reject, before any record is sent. */
async function validate(
  records: readonly RequestRecord[],
  { call, writer }: { call: Call; writer: Writer },
): Promise<void> {
  const { client, name, signal } = call
  await writer.topicChecks.get(name, () => refreshIfDeleted(client, name))
  const find = () => client.metadata.find(name, { timeoutMs: NEW_TOPIC_TIMEOUT_MS, autoCreate: true, signal })
  let count = (await find()).partitions.length
  if (records.some(({ record }) => (record.partition ?? 0) >= count)) {
    // Refresh the metadata, because the partition may have been added after it was cached.
    await client.metadata.refresh({ signal })
    count = (await find()).partitions.length
  }
  // A rejected single record cannot cause a partial write. However, an oversized record makes the producer retry subsequent records,
  // and the oversized record's outcome would be reported as unknown.
  // `sizeOf` overestimates headers, so the size of a single record is checked without them.
  const bytesOf = ({ record }: (typeof records)[number]) =>
    sizeOf(records.length === 1 ? { ...record, headers: [] } : record)
  const isSmall = records.length === 1 && bytesOf(records[0]!) <= SMALL_RECORD_BYTES_MAX
  const rules = isSmall ? null : await writer.rules.get(name, () => rulesOf(client, name))
  const nowMs = client.ports.clock.wallMs()
  for (const one of records) {
    const { partition = 0, key = null, timestampMs = nowMs } = one.record
    if (partition >= count)
      throw recordError(one, `"${name}" has no partition ${partition}; it has ${count}, numbered from 0`)
    if (timestampMs < -1) throw recordError(one, 'its timestamp is negative')
    if (rules === null) continue
    if (timestampMs !== -1 && (nowMs - timestampMs > rules.beforeMsMax || timestampMs - nowMs > rules.afterMsMax))
      throw recordError(one, `its timestamp is outside message.timestamp.before.max.ms and after.max.ms of "${name}"`)
    if (rules.needsKeys && key === null) throw recordError(one, `it needs a key, because "${name}" is compacted`)
    if (bytesOf(one) > rules.bytesMax)
      throw recordError(one, `it exceeds the max.message.bytes of "${name}", which is ${rules.bytesMax}`, 413)
  }
}

/** Refreshes the metadata if the topic was deleted. Otherwise the producer would wait for its old partitions until the delivery timeout. */
async function refreshIfDeleted(client: Client, name: string): Promise<void> {
  const known = client.metadata.topic(name)
  if (known?.error !== 'NONE') return
  // Ignore a failed check, because the partition leader may still accept the records.
  const [topic] = await describeTopics(client, [name], { timeoutMs: TOPIC_CHECK_TIMEOUT_MS }).catch(() => [])
  if (topic === undefined) return
  const isDeleted =
    topic.error === null
      ? topic.topicId !== known.topicId
      : topic.error instanceof ProtocolError && topic.error.error === 'UNKNOWN_TOPIC_OR_PARTITION'
  if (isDeleted) await client.metadata.refresh()
}

/** Returns null if the broker does not report the settings, because producing does not require the DescribeConfigs ACL. */
async function rulesOf(client: Client, name: string): Promise<TopicRules | null> {
  const { error, entries } = (await describeConfigs(client, [{ type: 'topic', name }]))[0]!
  if (error !== null) return null
  const setting = (wanted: string): string => entries.find((entry) => entry.name === wanted)?.value ?? ''
  const timeLimit = (wanted: string): number =>
    setting('message.timestamp.type') === 'CreateTime' ? Number(setting(wanted) || Infinity) : Infinity
  return {
    beforeMsMax: timeLimit('message.timestamp.before.max.ms'),
    afterMsMax: timeLimit('message.timestamp.after.max.ms'),
    bytesMax: Number(setting('max.message.bytes')) || RECORD_BYTES_MAX,
    needsKeys: setting('cleanup.policy').includes('compact'),
  }
}

function retryCount(client: Client): number {
  return client.metrics().eventCounts['send-retried']
}

/**
 * After a retry, the outcome is unknown even for a rejection: an earlier attempt may have stored the record even though its response was
 * lost.
 */
function failureOf(error: unknown, { wasRetried }: { readonly wasRetried: boolean }): Failure {
  const { status, message, code } = httpErrorOf(error)
  const isUnsent = [RangeError, OverloadError, RecordTooLargeError].some((kind) => error instanceof kind)
  const isRejected = error instanceof ProtocolError && REJECTIONS.includes(error.error) && !wasRetried
  if (isUnsent || isRejected) return { status, message, ...(code !== null && { code }), outcome: 'rejected' }
  // Use a 5xx status for an unknown outcome, because a lower status would imply that nothing was written.
  const ownStatus = error instanceof DeliveryTimeoutError ? status : 503
  return { status: ownStatus, message, ...(code !== null && { code }), outcome: 'unknown' }
}

function reportOf(
  records: readonly Outcome[],
  { failure, failedCount }: { failure: Failure | undefined; failedCount: number },
): object {
  if (failure === undefined) return { records }
  const message = `${failedCount} of ${records.length} records were not acknowledged: ${failure.message}`
  return { message, code: failure.code, records }
}

function withoutStatus(name: string, value: unknown): unknown {
  return name === 'status' ? undefined : value
}
