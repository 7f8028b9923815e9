/**
 * Adds jobs that have an id. Guarantee: of all calls of `add` with one id within the window, in any number of
 * processes, one adds a job.
 *
 * The topic `NAME.ids` is a claim log (claim-log.ts). A record's key is the id, its timestamp is the time of the call,
 * and its value is a random token, which is also the key of the job's result. Concurrent calls of a process share one
 * transaction.
 */
import { type Deferred, deferred } from '@ottla/base'
import { DAY_MS, pause } from '@ottla/base/time'
import { withinLimits } from '../abort.ts'
import { blameOf } from '../blame.ts'
import { DeliveryTimeoutError, DisposedError, OverloadError } from '../errors.ts'
import type { RecordMetadata } from '../producer/delivery-reports.ts'
import { type ProducerRecord, sizeOf } from '../producer/producer-record.ts'
import { backoffMs } from '../retry.ts'
import { ClaimLog, isTemporary } from './claim-log.ts'
import type { QueueConnection } from './queue-host.ts'
import { ensureOwnTopic } from './queue-setup.ts'
import { RecentValues, type Tail } from './topic-view.ts'

export interface IdentifiedJob {
  readonly id: string
  readonly token: string
  readonly topic: string
  readonly record: ProducerRecord
  /** Makes sure that the job's topic exists. */
  readonly prepare: () => Promise<unknown>
  /** After this signal aborts, no further attempt is made. */
  readonly signal: AbortSignal | undefined
}

export interface IdOutcome {
  /** The token of the job that has the id. */
  readonly token: string
  /** Null if that job was stored earlier. */
  readonly stored: RecordMetadata | null
}

interface Call extends IdentifiedJob {
  readonly outcome: Deferred<IdOutcome>
  /**
   * Whether the job gets a transaction of its own, because the broker has rejected a record of a shared transaction.
   */
  isAlone: boolean
}

type Ids = RecentValues<{ readonly token: string; readonly timestampMs: number }>

export const ID_BYTES_MAX = 256
/** The limits of one transaction. With ID_BYTES_MAX, its claims fit in one batch. */
const JOBS_MAX = 500
const BYTES_MAX = 4 * 1024 * 1024
const WAITING_MAX = 100_000
/** How long `kafka.close` waits for pending calls, as it does for a producer's records. */
const CLOSE_MS_MAX = 10_000
const RETENTION_MS_MIN = DAY_MS

export class JobIds {
  readonly #connection: QueueConnection
  readonly #claims: ClaimLog<Ids>
  readonly #waiting = new Set<Call>()
  #draining: Promise<void> | null = null
  #lastError: unknown = null
  #isClosed = false

  constructor(connection: QueueConnection, { queue, windowMs }: { queue: string; windowMs: number }) {
    const { client } = connection
    const topic = `${queue}.ids`
    this.#connection = connection
    const begin = async () => {
      const configs = { 'retention.ms': String(Math.max(2 * windowMs, RETENTION_MS_MIN)) }
      const { retentionMs } = await ensureOwnTopic(connection, { name: topic, configs })
      if (retentionMs >= windowMs) return { state: new RecentValues({ client, topic, windowMs }) as Ids, windowMs }
      connection.forget(topic)
      throw new RangeError(`Cannot remember job ids for ${windowMs} ms: raise the retention.ms of the topic "${topic}"`)
    }
    this.#claims = new ClaimLog(connection, {
      topic,
      begin,
      apply: (ids, { key, value, timestampMs }) => ids.set(String(key), { token: String(value), timestampMs }),
    })
  }

  async add(job: IdentifiedJob): Promise<IdOutcome> {
    if (this.#isClosed) throw new DisposedError('client')
    if (this.#waiting.size >= WAITING_MAX)
      throw new OverloadError(`Cannot add a job to "${job.topic}": ${WAITING_MAX} jobs with an id are already waiting`)
    const { client, producerOptions } = this.#connection
    const { deliveryTimeoutMs } = producerOptions
    const call: Call = { ...job, outcome: deferred(), isAlone: false }
    const timer = client.activeTime.after(deliveryTimeoutMs, () => {
      const text = `Cannot add the job "${job.id}" to "${job.topic}" within ${deliveryTimeoutMs} ms; it is safe to add it again`
      this.#fail(call, new DeliveryTimeoutError(text, { cause: this.#lastError }))
    })
    this.#waiting.add(call)
    this.#draining ??= this.#drain()
    return await call.outcome.promise.finally(() => timer.cancel())
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true
    const limits = { timeoutMs: CLOSE_MS_MAX, timers: this.#connection.client.activeTime, what: 'jobs with an id' }
    await withinLimits(limits, async () => await this.#draining).catch(() => {})
    for (const call of this.#waiting) this.#fail(call, new DisposedError('client'))
    await this.#claims[Symbol.asyncDispose]()
  }

  async #drain(): Promise<void> {
    const { client, closed } = this.#connection
    const { timers, random } = client.ports
    for (let failures = 0; this.#waiting.size > 0;) {
      let calls: readonly Call[] | null = null
      try {
        const tail = await this.#claims.read()
        calls = this.#nextCalls(tail.state)
        if (calls.length > 0) await this.#commit(tail, calls)
        failures = 0
      } catch (error) {
        this.#lastError = error
        if (isTemporary(error))
          await pause(backoffMs(++failures, { backoff: client.backoff, random }), { timers, signal: closed })
        else if (calls !== null && calls.length > 1 && blameOf(error) === 'record')
          for (const call of calls) call.isAlone = true
        else for (const call of calls ?? this.#waiting) this.#fail(call, error)
      }
    }
    this.#draining = null
  }

  /** Answers the calls whose id is taken, and returns the calls of the next transaction. */
  #nextCalls(ids: Ids): Call[] {
    const calls = new Map<string, Call>()
    let bytes = 0
    for (const call of this.#waiting) {
      const taken = ids.get(call.id)
      if (taken !== undefined) this.#succeed(call, { token: taken.token, stored: null })
      else if (call.signal?.aborted) this.#fail(call, call.signal.reason)
      else if (call.isAlone && calls.size > 0) break
      else if (!calls.has(call.id)) {
        calls.set(call.id, call)
        bytes += sizeOf(call.record)
        if (call.isAlone || calls.size === JOBS_MAX || bytes >= BYTES_MAX) break
      }
    }
    return [...calls.values()]
  }

  async #commit(tail: Tail<Ids>, calls: readonly Call[]): Promise<void> {
    for (const { prepare } of new Map(calls.map((call) => [call.topic, call])).values()) await prepare()
    const stored = await this.#claims.commit(tail, {
      records: calls.map(({ id, token }) => ({ key: id, value: token })),
      isValid: (ids) => calls.every(({ id }) => ids.get(id) === undefined),
      write: (transaction) => Promise.all(calls.map(({ topic, record }) => transaction.send(topic, record))),
    })
    if (stored === null) return
    for (const [index, call] of calls.entries()) this.#succeed(call, { token: call.token, stored: stored[index]! })
  }

  #succeed(call: Call, outcome: IdOutcome): void {
    this.#waiting.delete(call)
    call.outcome.resolve(outcome)
  }

  #fail(call: Call, error: unknown): void {
    this.#waiting.delete(call)
    call.outcome.reject(error)
  }
}
