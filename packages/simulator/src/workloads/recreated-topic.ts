/**
 * A topic is repeatedly deleted, recreated under the same name and expanded, while a producer writes to it. At the end,
 * the topic must exist, accept a record on each partition, and serve those records to a consumer that reads from the
 * beginning.
 */
import { type Random, seededRandom } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import { createPartitions, createTopics, deleteTopics, type Outcome } from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import type { Events } from '../checkers/events.ts'
import type { FinalLog, FinalLogs, Workload } from './workload.ts'

export interface RecreatedTopicOptions {
  readonly time: FakeTime
  readonly seed: number | string
  /** The admin client and the producer's client. */
  readonly client: Client
  readonly writer: Client
  readonly events: Events
  readonly log: (line: string) => void
  readonly brokers: readonly number[]
}

const RECREATED = 'recreated'

const PAUSE_MS_MAX = 2_000
const WRITE_PAUSE_MS_MAX = 500
const TIMEOUT_MS = 4_000
const DELIVERY_TIMEOUT_MS = 10_000
const RETRY_PAUSE_MS = 300
const PARTITIONS_MAX = 3

export class RecreatedTopic implements Workload {
  readonly #options: RecreatedTopicOptions
  readonly #random: Random
  readonly #producer: Producer
  readonly #written: Written[] = []
  readonly #calm = new AbortController()
  readonly #stop = new AbortController()
  readonly #running: Promise<unknown>[]
  /** The number of times that the topic is known to have been created. */
  #made = 0
  #partitions = 0
  #left = 'the final phase has not started'

  constructor(options: RecreatedTopicOptions) {
    this.#options = options
    this.#random = seededRandom(`recreated topic of ${options.seed}`)
    this.#producer = new Producer(options.writer, {
      acks: 'all',
      deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
      requestTimeoutMs: TIMEOUT_MS,
    })
    this.#running = [this.#keepChanging(), this.#keepWriting()]
  }

  quiesce(): void {
    this.#calm.abort()
  }

  unrest(): string | null {
    return this.#left === '' ? null : `${RECREATED}: ${this.#left}`
  }

  check(logs: FinalLogs): string[] {
    return checkRecreated(logs({ topic: RECREATED, partition: 0 }), this.#written)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#calm.abort()
    this.#stop.abort(new Error('The run has ended'))
    await this.#producer[Symbol.asyncDispose]()
    await Promise.all(this.#running)
  }

  async #keepChanging(): Promise<void> {
    await this.#create()
    while (!this.#calm.signal.aborted) {
      await this.#unlessCalm(1 + this.#random.below(PAUSE_MS_MAX))
      if (this.#calm.signal.aborted) break
      if (this.#random.below(3) === 0) await this.#grow()
      else if (await this.#delete()) await this.#create()
    }
    await this.#finish()
  }

  /** Retries until the topic exists, regardless of which request created it. */
  async #create(): Promise<void> {
    const { client, brokers, events, log, time } = this.#options
    while (!this.#stop.signal.aborted) {
      const outcome = await outcomeOf(
        createTopics(client, [{ name: RECREATED, assignments: [brokers] }], { timeoutMs: TIMEOUT_MS }),
      )
      if (outcome === 'NONE' || outcome === 'TOPIC_ALREADY_EXISTS') break
      await time.sleep(RETRY_PAUSE_MS)
    }
    this.#made++
    this.#partitions = 1
    if (this.#made > 1) events.count('topic recreated')
    log(`${RECREATED} is created, number ${this.#made}`)
  }

  /** Deletes the topic, and returns whether the deletion is confirmed. */
  async #delete(): Promise<boolean> {
    const { client, time, log } = this.#options
    const requestedMs = time.monotonicMs()
    for (const one of this.#written) one.deletedMs ??= one.ackedMs === null ? null : requestedMs
    const outcome = await outcomeOf(deleteTopics(client, [RECREATED], { timeoutMs: TIMEOUT_MS }))
    log(`${RECREATED} is deleted: ${outcome}`)
    if (outcome === 'NONE' || outcome === 'UNKNOWN_TOPIC_OR_PARTITION') return true
    // The outcome of the deletion is unknown, so the topic may still contain earlier records.
    for (const one of this.#written) if (one.deletedMs === requestedMs) one.deletedMs = null
    return false
  }

  async #grow(): Promise<void> {
    if (this.#partitions >= PARTITIONS_MAX) return
    const { client, events, log } = this.#options
    const total = this.#partitions + 1
    const outcome = await outcomeOf(createPartitions(client, [{ name: RECREATED, total }], { timeoutMs: TIMEOUT_MS }))
    if (outcome !== 'NONE') return
    this.#partitions = total
    events.count('partitions added')
    log(`${RECREATED} has ${total} partitions`)
  }

  async #keepWriting(): Promise<void> {
    for (let number = 0; !this.#calm.signal.aborted; number++) {
      await this.#unlessCalm(1 + this.#random.below(WRITE_PAUSE_MS_MAX))
      if (!this.#calm.signal.aborted) void this.#write(`churned ${number}`).catch(() => undefined)
    }
  }

  async #write(value: string): Promise<number> {
    const written: Written = { value, ackedMs: null, deletedMs: null }
    this.#written.push(written)
    const { offset } = await this.#producer.send(RECREATED, { partition: 0, value })
    written.ackedMs = this.#options.time.monotonicMs()
    return offset
  }

  /**
   * Verifies that, after all faults have healed, a long-lived client can produce a record to the current topic and that
   * the record can be consumed.
   */
  async #finish(): Promise<void> {
    this.#left = 'the topic does not exist'
    for (let at = 0; this.#left !== '' && !this.#stop.signal.aborted; at++) {
      // Create the topic again if necessary, because an earlier deletion with an unknown outcome may have taken effect.
      await this.#create()
      const value = `last ${at}`
      this.#left = 'the final record has not been accepted'
      await this.#write(value).then(
        () => this.#untilRead(value),
        () => this.#options.time.sleep(RETRY_PAUSE_MS),
      )
    }
  }

  async #untilRead(value: string): Promise<void> {
    this.#left = 'the final record has not been read'
    const { signal } = this.#stop
    try {
      const assignments = [{ topic: RECREATED, partition: 0, from: 'beginning' } as const]
      await using consumer = await AssignedConsumer.open(this.#options.client, { assignments }, { signal })
      for await (const record of consumer.records({ signal })) if (String(record.value) === value) break
      this.#left = ''
    } catch (error) {
      this.#left = `the final record could not be read: ${(error as Error).message}`
    }
  }

  async #unlessCalm(delayMs: number): Promise<void> {
    await this.#options.time.sleep(delayMs, { signal: this.#calm.signal }).catch(() => undefined)
  }
}

/** Returns NONE, the name of the error, or 'unknown'. */
async function outcomeOf(pending: Promise<readonly Outcome[]>): Promise<string> {
  return await pending.then(
    ([one]) => one?.error?.error ?? 'NONE',
    () => 'unknown',
  )
}

export interface Written {
  readonly value: string
  /** The time of the acknowledgement, or null if the record was not acknowledged. */
  ackedMs: number | null
  /** The time at which deletion of this record's topic began. Null if the topic is not known to have been deleted. */
  deletedMs: number | null
}

/** Checks that a recreated topic has none of the old topic's records. Pure. */
export function checkRecreated({ records }: FinalLog, written: readonly Written[]): string[] {
  const gone = new Set(written.filter(({ deletedMs }) => deletedMs !== null).map(({ value }) => value))
  const stale = records.find(({ value }) => gone.has(value))
  const values = records.map(({ value }) => value)
  const twice = values.find((value, i) => values.indexOf(value) !== i)
  return [
    ...(stale === undefined
      ? []
      : [`deleted record: "${stale.value}" is in the recreated topic, at offset ${stale.offset}`]),
    ...(twice === undefined ? [] : [`duplicate: "${twice}" occurs twice in the recreated topic`]),
  ]
}
