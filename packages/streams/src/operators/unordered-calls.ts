/**
 * Calls a handler, and forwards each result as soon as it is known. A barrier does not wait for the calls in flight.
 * Their records are stored instead, as in Flink's asynchronous operator, and the calls are repeated after a restart.
 *
 *     key                         value
 *     "q" key id END sequence     the `StoredRecord` of a call that was unfinished at the last barrier, encoded as text
 *
 * Invariant: at each barrier, every earlier record has either its result in the output or itself in the store, and
 * never both. The output watermark does not pass a record until its result is forwarded.
 */
import type { RecordHeader } from '@ottla/protocol/records'
import { END, keyId, prefixRange, scan, TIME_LENGTH, timeAt, timeKey } from '../encoding/keys.ts'
import { decodeValue, encodeValue } from '../encoding/values.ts'
import type { Store, StoreDefinition, StoreKey } from '../topology.ts'
import { type Failure, failureOf } from './attempts.ts'
import { Calls } from './calls.ts'
import type { InputTime } from './combined-time.ts'
import type { Origin } from './errors.ts'
import type { Item, Receiver } from './item.ts'
import type { Scope } from './operator.ts'
import type { CallingOptions } from './stateless.ts'

const RECORDS = 'q'
const NO_TIME: InputTime = { watermarkMs: -Infinity, idleAsOfMs: null }

type StoredRecord = Omit<Item, 'signal'>

interface Job {
  readonly item: Item
  readonly storeKey: StoreKey
  /** The encoded record, or null once it is stored. */
  text: string | null
  /** The time of the input just before the record. */
  readonly before: InputTime
}

interface UnorderedOptions<Result> extends CallingOptions<Result> {
  readonly store: StoreDefinition
  /** Receives a record that cannot be stored. Null if such a record is an error. */
  readonly divert: ((failure: Failure) => void) | null
}

export class UnorderedCalls<Result> implements Receiver {
  readonly #scope: Scope
  readonly #store: Store
  readonly #options: UnorderedOptions<Result>
  readonly #next: Pick<Receiver, 'advance'>
  readonly #calls: Calls<Job, Result>
  /** The unfinished jobs in input order. */
  readonly #jobs = new Set<Job>()
  #time = NO_TIME
  /** Null until the stored calls are resumed. */
  #nextSequence: number | null = null

  constructor(scope: Scope, options: UnorderedOptions<Result>) {
    const { stage } = scope
    this.#scope = scope
    this.#store = scope.store(options.store.name)
    this.#options = options
    this.#next = options.next
    this.#calls = new Calls<Job, Result>(scope, {
      concurrency: options.concurrency,
      isUnordered: true,
      idOf: ({ item }) => options.idOf(item),
      subjectOf: ({ item }) => item,
      call: ({ item }) => options.call(item),
      deliver: (job, result) => {
        options.deliver(job.item, result)
        this.#finish(job)
      },
    })
    stage.flushes.push(() => this.#save())
    // Before a shutdown or a rebalance the calls may finish, so that they are not repeated. The operator's gate holds
    // later records.
    stage.hold = (pass) => (stage.epoch.isFinal ? this.#calls.afterEarlier(pass) : pass())
  }

  push(item: Item): void {
    this.#resume()
    this.#scope.current = item
    const { store, divert } = this.#options
    let job: Job
    try {
      const storeKey = RECORDS + keyId(item.key) + END + timeKey(this.#nextSequence!++)
      // Every record is encoded, so that it does not depend on timing whether a value that cannot be stored is
      // rejected.
      job = { item, storeKey, text: encodeValue(storedRecordOf(item)), before: this.#time }
      if (divert !== null) this.#scope.checkStorable(store, [storeKey, job.text])
    } catch (error) {
      if (divert === null) throw error
      return divert(failureOf(item, error))
    }
    this.#jobs.add(job)
    this.#calls.submit(job)
  }

  advance(watermarkMs: number, idleAsOfMs: number | null): void {
    this.#resume()
    this.#time = { watermarkMs, idleAsOfMs }
    if (this.#jobs.size === 0) this.#next.advance(watermarkMs, idleAsOfMs)
  }

  #resume(): void {
    if (this.#nextSequence !== null) return
    const { signal } = this.#scope.context
    const jobs = Array.from(scan(this.#store, prefixRange(RECORDS)), ([storeKey, text]): Job => {
      const item = { ...(decodeValue(text as string) as StoredRecord), signal }
      return { item, storeKey, text: null, before: NO_TIME }
    }).sort((left, right) => sequenceOf(left) - sequenceOf(right))
    this.#nextSequence = jobs.length === 0 ? 0 : sequenceOf(jobs.at(-1)!) + 1
    for (const job of jobs) this.#jobs.add(job)
    for (const job of jobs) this.#calls.submit(job)
  }

  #finish(job: Job): void {
    this.#jobs.delete(job)
    if (job.text === null) this.#store.delete(job.storeKey)
    const [oldest] = this.#jobs
    const { watermarkMs, idleAsOfMs } = oldest?.before ?? this.#time
    this.#next.advance(watermarkMs, idleAsOfMs)
  }

  #save(): void {
    for (const job of this.#jobs) {
      if (job.text !== null) this.#store.put(job.storeKey, job.text)
      job.text = null
    }
  }
}

function sequenceOf({ storeKey }: Job): number {
  return timeAt(storeKey, storeKey.length - TIME_LENGTH)
}

/** The origin and the headers may be parts of a fetched record, so only their own fields are copied. */
function storedRecordOf({ key, value, timestampMs, watermarkMs, headers, origin }: Item): StoredRecord {
  const { topic, partition, offset, isDerived } = origin
  const position: Origin = isDerived ? { topic, partition, offset, isDerived } : { topic, partition, offset }
  const copied = headers.map((header): RecordHeader => ({ key: header.key, value: header.value }))
  return { key, value, timestampMs, watermarkMs, headers: copied, origin: position }
}
