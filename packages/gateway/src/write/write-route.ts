/**
 * Handles POST requests: authorizes the caller, reads and validates all records, sends them, and reports each outcome.
 * A request is not a transaction, so a failure after the validation can leave some of its records stored.
 */
import type { Counter } from '@ottla/base'
import { systemClock } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { describeConfigs } from '@ottla/client/admin'
import { sizeOf } from '@ottla/client/producer'
import { authorizeTopic, type ServiceContext } from '@ottla/service'
import { PerClient } from '../per-client.ts'
import { RecentResults } from '../recent-results.ts'
import { type Call, jsonResponse } from '../route.ts'
import { REPLAYED_HEADER, WRITE_RECORDS } from '../routes.ts'
import { CallerProducer, type Failure, type Outcome, RECORD_BYTES_MAX } from './caller-producer.ts'
import { consentTo } from './cloud-events.ts'
import { RecentWrites, type Write } from './recent-writes.ts'
import { type BodyForm, planOf, type RequestRecord, recordError, recordsOf } from './request-records.ts'

const NEW_TOPIC_TIMEOUT_MS = 3_000
const RULES_AGE_MS_MAX = 5_000
/** How long the overlapping requests of a caller share the check of its ACL and of the topic's existence. */
const TOPIC_CHECK_AGE_MS_MAX = 250
/** A single record up to this size is sent without looking up the topic's settings. */
const SMALL_RECORD_BYTES_MAX = 16 * 1024

/** The topic settings against which records are validated. */
interface TopicRules {
  readonly bytesMax: number
  readonly needsKeys: boolean
  /** The maximum allowed timestamp skew into the past and into the future. */
  readonly beforeMsMax: number
  readonly afterMsMax: number
}

interface Writer {
  readonly producer: CallerProducer
  readonly rules: RecentResults<TopicRules | null>
  readonly topicChecks: RecentResults<void>
  inFlightCount: number
}

export class WriteRoute {
  readonly #writers = new PerClient<Writer>()
  readonly #recentWrites: RecentWrites
  readonly #written: Counter

  constructor(metrics: ServiceContext['metrics']) {
    this.#written = metrics.counter('records_written_total', 'Records that were written through the gateway.')
    const forgotten = metrics.counter(
      'idempotency_keys_evicted_total',
      'Idempotency keys that were forgotten before their 10 minutes had passed, because their memory was full.',
    )
    this.#recentWrites = new RecentWrites(systemClock, forgotten)
  }

  async write(call: Call): Promise<Response> {
    const writer = this.#writers.of(call.client, () => newWriter(call.client))
    writer.inFlightCount++
    try {
      return await this.#write(call, writer)
    } finally {
      // The caller may recreate the topic before its next request.
      if (--writer.inFlightCount === 0) writer.topicChecks.clear()
    }
  }

  /**
   * Responds to the handshake of a CloudEvents webhook. Rejects if the URL is invalid, or if the caller may not write
   * the topic.
   */
  async validateWebhook(call: Call): Promise<Response> {
    planOf(call)
    await checkTopic(call.client, call.name)
    return consentTo(call.headers)
  }

  async #write(call: Call, writer: Writer): Promise<Response> {
    const { client, name, user, holder, query, headers } = call
    const plan = planOf(call)
    await writer.topicChecks.get(name, () => checkTopic(client, name))
    const body = await call.body.bytes(WRITE_RECORDS.request!)
    let isReplay = false
    // A retry parses its body only after the first attempt has ended, so that it does not wait for that attempt's
    // memory.
    const write: Write<Failure> = async (stored) => {
      const records = await recordsOf(body, { call, plan })
      const unsent = records.filter((_, index) => stored(index) === null)
      isReplay = unsent.length < records.length
      const sent = (await this.#send(unsent, { call, writer })).values()
      return records.map((_, index) => stored(index) ?? sent.next().value!)
    }
    const key = headers['idempotency-key']
    const keyed =
      key === undefined
        ? null
        : { key, scope: [user, holder, name], content: [plan.form, query.withoutToken, headers['ce-id'] ?? '', body] }
    const response = responseOf(
      await (keyed === null ? write(() => null) : this.#recentWrites.run(keyed, write)),
      plan.form,
    )
    if (isReplay) response.headers.set(REPLAYED_HEADER, 'true')
    return response
  }

  async #send(records: readonly RequestRecord[], { call, writer }: { call: Call; writer: Writer }): Promise<Outcome[]> {
    if (records.length === 0) return []
    await validate(records, { call, writer })
    const outcomes = await writer.producer.send(
      call.name,
      records.map(({ record }) => record),
    )
    this.#written.add(outcomes.reduce((count, outcome) => count + Number('offset' in outcome), 0))
    return outcomes
  }
}

function newWriter(client: Client): Writer {
  return {
    producer: new CallerProducer(client),
    rules: new RecentResults(client.ports.clock, RULES_AGE_MS_MAX),
    topicChecks: new RecentResults(client.ports.clock, TOPIC_CHECK_AGE_MS_MAX),
    inFlightCount: 0,
  }
}

/**
 * Adds the holder of a signed token, and its address, to the audit trail if it causes the creation of a topic. The
 * brokers record only the client that all holders share.
 */
async function recordCreation(
  { client, name, holder, beginChanges, signal }: Call,
  create: () => Promise<unknown>,
): Promise<void> {
  const existing = await client.metadata.find(name, { timeoutMs: 0, autoCreate: false, signal }).catch(() => null)
  if (existing !== null) return
  const resource = { type: 'topic', name, data: { holder } }
  const changes = [{ operation: `POST ${WRITE_RECORDS.path}`, activity: 'create', resource }] as const
  const finish = await beginChanges!(changes)
  try {
    await create()
    finish({ changes, status: 'success' })
  } catch (error) {
    // The brokers have recorded their own attempt, if they made one.
    finish({ changes: [], status: 'failure' })
    throw error
  }
}

/** Finds the records that a broker would reject, before any record is sent. */
async function validate(
  records: readonly RequestRecord[],
  { call, writer }: { call: Call; writer: Writer },
): Promise<void> {
  const { client, name, signal } = call
  const find = () => client.metadata.find(name, { timeoutMs: NEW_TOPIC_TIMEOUT_MS, autoCreate: true, signal })
  if (call.beginChanges !== undefined && call.holder !== null) await recordCreation(call, find)
  let count = (await find()).partitions.length
  if (records.some(({ record }) => (record.partition ?? 0) >= count)) {
    // Refresh the metadata, because the partition may have been added after it was cached.
    await client.metadata.refresh({ signal })
    count = (await find()).partitions.length
  }
  // A small single record needs no settings, because its rejection cannot cause a partial write.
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

/**
 * Rejects unless the caller may write the topic. Refreshes the cached metadata if the topic was deleted or recreated.
 */
async function checkTopic(client: Client, name: string): Promise<void> {
  const topicId = await authorizeTopic(client, { topic: name, operation: 'write' })
  const known = client.metadata.topic(name)
  if (topicId !== undefined && known?.error === 'NONE' && topicId !== known.topicId) await client.metadata.refresh()
}

/**
 * Returns null if the broker does not report the settings, because producing does not require the DescribeConfigs ACL.
 */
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

function responseOf(outcomes: readonly Outcome[], form: BodyForm): Response {
  const failures = outcomes.filter((outcome) => 'outcome' in outcome)
  const failure = failures.find(({ outcome }) => outcome === 'unknown') ?? failures[0]
  if (failure === undefined)
    return jsonResponse(JSON.stringify(form === 'single' ? outcomes[0] : { records: outcomes }))
  const message = `${failures.length} of ${outcomes.length} records were not acknowledged: ${failure.message}`
  const body = form === 'single' ? failure : { message, code: failure.code, records: outcomes }
  return jsonResponse(JSON.stringify(body, withoutStatus), failure.status)
}

function withoutStatus(name: string, value: unknown): unknown {
  return name === 'status' ? undefined : value
}
