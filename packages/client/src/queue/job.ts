/** A job as a handler sees it: one attempt, with the state that the job's record carries. */
import type { RecordHeader } from '@ottla/protocol/records'
import type { ShareRecord } from '../consumer/share/share-record.ts'
import type { ProducerRecord } from '../producer/producer-record.ts'
import { jobHeader, withJobHeaders } from './job-headers.ts'

/** A job as it is passed to a queue handler. */
export interface Job<Value> {
  readonly value: Value
  readonly headers: readonly RecordHeader[]
  /** The job's partition. Together with `offset`, it identifies the job in its topic, as in the result of `add`. */
  readonly partition: number
  readonly offset: number
  /** When the job was added, in ms since the Unix epoch. */
  readonly timestampMs: number
  /** The attempt number, starting at 1. Includes deliveries to workers that crashed. */
  readonly attempt: number
  /**
   * Aborts after `timeoutMs`, when the job's lock is lost, or at the deadline of `kafka.close`. The handler should then
   * stop: whether it returns or throws, the job is not finished and has no result. An attempt that `kafka.close` has
   * aborted is not counted.
   */
  readonly signal: AbortSignal
}

/** A job, with everything that a handler can do with it. */
export interface ActiveJob<Value> extends Job<Value> {
  /** The job's topic, which depends on its priority. */
  readonly topic: string
  /** The `id` that was passed to `add`, or null. */
  readonly id: string | null
  /** If a schedule has added the job, the time of its slot in ms since the Unix epoch. Otherwise null. */
  readonly slotMs: number | null
  /**
   * Reports progress, as any JSON value, and resolves when it is stored. It need not be awaited. Throws TypeError if
   * the queue has no `result` format.
   */
  readonly progress: (progress: unknown) => Promise<void>
}

/** Returns the number of the attempt that this delivery is. */
export function attemptOf({ headers, deliveryCount }: ShareRecord): number {
  const earlier = Number(jobHeader(headers, 'attempts'))
  return deliveryCount + (Number.isSafeInteger(earlier) && earlier > 0 ? earlier : 0)
}

/** Returns the partition, offset and timestamp of the job's first record. */
export function originOf(record: ShareRecord): Pick<Job<unknown>, 'partition' | 'offset' | 'timestampMs'> {
  const origin = jobHeader(record.headers, 'origin')?.split(' ').map(Number)
  if (origin?.length !== 3 || !origin.every(Number.isSafeInteger)) return record
  return { partition: origin[0]!, offset: origin[1]!, timestampMs: origin[2]! }
}

/** Returns the record that continues a job at a later time, after the attempt of this delivery has failed. */
export function retryOf(record: ShareRecord, dueMs: number): ProducerRecord {
  const { partition, offset, timestampMs } = originOf(record)
  const state = {
    attempts: attemptOf(record),
    origin: `${partition} ${offset} ${timestampMs}`,
    deliverAt: Math.ceil(dueMs),
  }
  return { key: record.key, value: record.value, headers: withJobHeaders(record.headers, state) }
}

export class DeliveredJob<Value> implements ActiveJob<Value> {
  readonly value: Value
  readonly headers: readonly RecordHeader[]
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly attempt: number
  readonly #record: ShareRecord
  readonly #report: (record: ShareRecord, progress: unknown) => Promise<void>
  /** Created lazily, because few handlers use the abort signal. */
  #controller: AbortController | null = null

  constructor(
    record: ShareRecord,
    { value, report }: { value: Value; report: (record: ShareRecord, progress: unknown) => Promise<void> },
  ) {
    const { partition, offset, timestampMs } = originOf(record)
    this.value = value
    this.headers = record.headers
    this.topic = record.topic
    this.partition = partition
    this.offset = offset
    this.timestampMs = timestampMs
    this.attempt = attemptOf(record)
    this.#record = record
    this.#report = report
  }

  get id(): string | null {
    return jobHeader(this.headers, 'id')
  }

  get slotMs(): number | null {
    const slot = jobHeader(this.headers, 'slot')
    return slot === null ? null : Number(slot)
  }

  /** A getter, so that `progress` can be destructured. */
  get progress(): (progress: unknown) => Promise<void> {
    return (progress) => this.#report(this.#record, progress)
  }

  get signal(): AbortSignal {
    if (this.#controller !== null) return this.#controller.signal
    this.#controller = new AbortController()
    const { signal } = this.#record
    if (signal.aborted) this.abort(signal.reason)
    else signal.addEventListener('abort', () => this.abort(signal.reason), { once: true })
    return this.#controller.signal
  }

  abort(reason: unknown): void {
    this.#controller ??= new AbortController()
    this.#controller.abort(reason)
  }
}
