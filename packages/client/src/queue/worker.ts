/**
 * Implements one call of `Queue.work`: job retries, timeouts and dead-lettering. A ShareConsumer handles locks, backoff
 * and concurrency.
 *
 * A job is accepted only after its handler has returned or its dead letter is stored. If the worker cannot store the dead letter, it
 * rejects the job, and the broker writes a dead letter that lacks the error details.
 */
import type { RecordHeader } from '@ottla/protocol/records'
import { unlessAborted } from '../abort.ts'
import { blameOf } from '../blame.ts'
import type { Client } from '../client.ts'
import { messageOf } from '../consumer/group/dead-letters.ts'
import type { ShareRecord } from '../consumer/share/share-record.ts'
import { ShareConsumer } from '../consumer/share-consumer.ts'
import { DisposedError, SchemaRegistryError } from '../errors.ts'
import { checkOptions } from '../option-names.ts'
import type { Producer } from '../producer/producer.ts'
import { type Backoff, backoffMs } from '../retry.ts'
import type { DecodedRecord, DecodingError } from '../typed-topic.ts'
import { toDeadLetter } from './dead-job.ts'

/** A job as it is passed to a queue handler. */
export interface Job<Value> {
  readonly value: Value
  readonly headers: readonly RecordHeader[]
  /** The job's partition. Together with `offset`, it identifies the job in its queue, as in the result of `add`. */
  readonly partition: number
  readonly offset: number
  /** When the job was added, in ms since the Unix epoch. */
  readonly timestampMs: number
  /** The attempt number, starting at 1. Includes deliveries to workers that crashed. */
  readonly attempt: number
  /** Aborts after `timeoutMs`, or when the job's lock is lost. Another worker may then get the job, so the handler should stop. */
  readonly signal: AbortSignal
}

export interface WorkOptions {
  /** How many handlers run at the same time. Default: 1. */
  readonly concurrency?: number
  /**
   * The maximum number of attempts before the job is dead-lettered. Default: the group's `share.delivery.count.limit` (5). A larger number
   * raises that setting, up to the broker's `group.share.max.delivery.count.limit`, which is 10 by default.
   */
  readonly attempts?: number
  /**
   * The initial and maximum retry backoff, in ms. It doubles with each attempt, with 20 % jitter. Default: 1,000 to 60,000. Other jobs run
   * meanwhile. Stopping a worker cancels its backoffs.
   */
  readonly backoff?: Backoff
  /** After this time in ms, `job.signal` aborts and the attempt fails, even if the handler continues. Default: no timeout. */
  readonly timeoutMs?: number
  /** Stops the worker. `work` rejects with the signal's reason once the running handlers have finished. */
  readonly signal?: AbortSignal
}

export interface WorkerParts<Value> {
  readonly client: Client
  readonly producer: Producer
  readonly queue: string
  readonly deadTopic: string
  readonly decode: (record: ShareRecord) => Decoding<Value> | Promise<Decoding<Value>>
  readonly handler: (job: Job<Value>) => unknown
}

type Decoding<Value> = DecodedRecord<unknown, Value>

const BACKOFF: Backoff = { firstMs: 1_000, maxMs: 60_000 }
/** The maximum number of jobs per fetch, which only very fast handlers reach. See ShareConsumerOptions.recordsMax. */
const RECORDS_MAX = 500
/** How long `kafka.close` waits for running handlers. Kubernetes kills a pod after 30 s by default. */
const CLOSE_MS_MAX = 20_000
/** The maximum timer delay in Node. A timer with a longer delay fires immediately. */
const TIMER_MS_MAX = 2 ** 31 - 1

/** Validates the options. Throws TypeError or RangeError. */
export function checkWorkOptions(options: WorkOptions): void {
  checkOptions('Queue.work', options)
  const { concurrency = 1, attempts = 1, backoff = BACKOFF, timeoutMs = 1 } = options
  for (const [name, count] of Object.entries({ concurrency, attempts })) {
    if (!Number.isSafeInteger(count) || count < 1)
      throw new RangeError(`Invalid ${name} ${count}: it must be a positive integer`)
  }
  // The limit is half the maximum timer delay, because jitter can make a backoff longer than `maxMs`.
  const isPause = (ms: number): boolean => Number.isFinite(ms) && ms >= 0 && ms <= TIMER_MS_MAX / 2
  if (!isPause(backoff?.firstMs) || !isPause(backoff.maxMs))
    throw new RangeError('Invalid backoff: expected { firstMs, maxMs }, each from 0 ms to 12 days')
  if (!Number.isFinite(timeoutMs) || timeoutMs <= 0 || timeoutMs > TIMER_MS_MAX)
    throw new RangeError(`Invalid timeoutMs ${timeoutMs}: it must be a number from 1 to ${TIMER_MS_MAX}`)
}

export class Worker<Value> {
  readonly #parts: WorkerParts<Value>
  readonly #options: WorkOptions & { readonly attempts: number }
  readonly #consumer: ShareConsumer
  readonly #closing = new AbortController()
  /** Aborted when a handler throws a fatal error. */
  readonly #failing = new AbortController()
  /** Aborted to stop waiting for running handlers. */
  readonly #abandoning = new AbortController()
  /** Settles when the worker has left its group. */
  readonly ended: Promise<void>

  constructor(parts: WorkerParts<Value>, options: WorkOptions & { readonly attempts: number }) {
    this.#parts = parts
    this.#options = options
    const { client, queue } = parts
    this.#consumer = ShareConsumer.joinAsWorker(client, { group: queue, topics: [queue], recordsMax: RECORDS_MAX })
    // The consumer is removed from `client.parts`, because `kafka.close` must not make it leave the group while handlers are running.
    client.parts.delete(this.#consumer)
    client.parts.add(this)
    this.ended = this.#run()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const reason = new DisposedError('consumer')
    this.#closing.abort(reason)
    const timer = this.#parts.client.ports.timers.after(CLOSE_MS_MAX, () => this.#abandoning.abort(reason))
    // The error is ignored here, because it is reported to the caller of `work`.
    await this.ended.catch(() => {})
    timer.cancel()
  }

  async #run(): Promise<void> {
    const { client } = this.#parts
    const { concurrency = 1, backoff = BACKOFF, signal } = this.#options
    const closing = this.#closing.signal
    const handle = (record: ShareRecord): Promise<void> => this.#handle(record)
    const handling = this.#consumer.forEach(handle, {
      concurrency,
      backoffMs: (attempt) => backoffMs(attempt, { backoff, random: client.ports.random }),
      signal: AbortSignal.any([closing, this.#failing.signal, ...(signal === undefined ? [] : [signal])]),
    })
    try {
      await unlessAborted(handling, this.#abandoning.signal)
    } catch (error) {
      if (!closing.aborted || error !== closing.reason) throw error
    } finally {
      await this.#consumer.leave()
      client.parts.delete(this)
    }
  }

  /**
   * Runs one job. If this rejects, the job runs again after its backoff, and the failure counts as an attempt only if the job caused the
   * error.
   */
  async #handle(record: ShareRecord): Promise<void> {
    let isLast = record.deliveryCount >= this.#options.attempts
    try {
      const { error, value } = await this.#parts.decode(record)
      // A job that cannot be decoded is not retried, because it would fail again.
      isLast ||= error === null ? record.value === null : !isSchemaUnknown(error)
      if (error !== null) throw error
      if (record.value === null) throw new TypeError('The job has no value')
      await this.#attempt(record, value as Value)
    } catch (error) {
      // If the lock is lost, the broker redelivers the job to another worker, so this worker abandons the job.
      if (record.signal.aborted) throw error
      const blame = blameOf(error)
      if (blame === 'fatal') this.#failing.abort(error)
      if (!isLast || blame !== 'record') throw error
      await this.#deadLetter(record, error)
    }
  }

  async #attempt(record: ShareRecord, value: Value): Promise<void> {
    const { client, handler } = this.#parts
    const { timeoutMs } = this.#options
    if (timeoutMs === undefined) return void (await handler(new DeliveredJob(record, { value, timeout: null })))
    const timeout = new AbortController()
    const timer = client.ports.timers.after(timeoutMs, () =>
      timeout.abort(new DOMException(`The job did not finish within ${timeoutMs} ms`, 'TimeoutError')),
    )
    try {
      const job = new DeliveredJob(record, { value, timeout: timeout.signal })
      await unlessAborted(Promise.resolve(handler(job)), timeout.signal)
    } finally {
      timer.cancel()
    }
  }

  async #deadLetter(record: ShareRecord, cause: unknown): Promise<void> {
    const { client, producer, queue, deadTopic } = this.#parts
    const { partition, offset } = record
    const error = cause instanceof Error ? cause : new Error(messageOf(cause))
    client.events.emit({ type: 'job-dead', queue, partition, offset, error })
    await producer.send(deadTopic, toDeadLetter(record, { group: queue, error: cause })).catch(() => record.reject())
  }
}

/**
 * Whether decoding failed because the schema is unknown. That may be temporary, because a registry replica may not have a new schema yet.
 */
function isSchemaUnknown({ cause }: DecodingError): boolean {
  return cause instanceof Error && cause.cause instanceof SchemaRegistryError && cause.cause.code === 'unknown'
}

class DeliveredJob<Value> implements Job<Value> {
  readonly value: Value
  readonly headers: readonly RecordHeader[]
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly attempt: number
  readonly #record: ShareRecord
  readonly #timeout: AbortSignal | null
  /** Created lazily, because few handlers use the abort signal. */
  #signal: AbortSignal | null = null

  constructor(record: ShareRecord, { value, timeout }: { value: Value; timeout: AbortSignal | null }) {
    this.value = value
    this.headers = record.headers
    this.partition = record.partition
    this.offset = record.offset
    this.timestampMs = record.timestampMs
    this.attempt = record.deliveryCount
    this.#record = record
    this.#timeout = timeout
  }

  get signal(): AbortSignal {
    const { signal } = this.#record
    this.#signal ??= this.#timeout === null ? signal : AbortSignal.any([signal, this.#timeout])
    return this.#signal
  }
}
