/**
 * Generates load on all partitions of a topic, with one producer per partition and one consumer, and tracks the
 * produced and consumed records.
 */
import { systemClock, systemTimers } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { waitUntil } from '../../support/wait-until.ts'

const PAUSE_MS = 5

export interface SpreadLoadOptions {
  readonly topic: string
  readonly partitions: number
  readonly recordBytes: number
  /** The interval between two records of a partition. Default: 5. */
  readonly pauseMs?: number
  /** Fills each partition first, without pauses. */
  readonly first?: { readonly records: number; readonly recordBytes: number }
}

export class SpreadLoad implements AsyncDisposable {
  /** The acknowledged values of each partition, in order. */
  readonly acknowledged: string[][]
  readonly read: string[][]
  /** How long each acknowledged send took. */
  readonly latenciesMs: number[] = []
  readonly #topic: string
  readonly #padding: string
  readonly #pauseMs: number
  readonly #first: NonNullable<SpreadLoadOptions['first']>
  readonly #producer: Producer
  readonly #stop = new AbortController()
  readonly #producing: Promise<unknown>
  readonly #consuming: Promise<void>
  /**
   * Whether the producers have finished. Until then, the consumer must keep reading, because in-flight records may be
   * acknowledged.
   */
  #isProduced = false

  constructor(client: Client, options: SpreadLoadOptions) {
    this.#topic = options.topic
    this.#padding = '.'.repeat(options.recordBytes)
    this.#pauseMs = options.pauseMs ?? PAUSE_MS
    this.#first = options.first ?? { records: 0, recordBytes: 0 }
    this.acknowledged = Array.from({ length: options.partitions }, () => [])
    this.read = Array.from({ length: options.partitions }, () => [])
    this.#producer = new Producer(client, { acks: 'all' })
    this.#producing = Promise.all(this.acknowledged.keys().map((partition) => this.#produce(partition)))
    this.#consuming = this.#consume(client)
    for (const one of [this.#producing, this.#consuming]) one.catch(() => {})
  }

  /** Resolves when this many additional records have been acknowledged in every partition. */
  async more(count: number): Promise<void> {
    const wanted = this.acknowledged.map(({ length }) => length + count)
    await waitUntil('more acknowledgements', async () => {
      const missing = this.acknowledged.filter(({ length }, i) => length < wanted[i]!).length
      return missing === 0 ? { found: true } : { missing: `${missing} partitions have too few acknowledged records` }
    })
  }

  /** Rejects if the broker rejected a record, or if an acknowledged record was not consumed. */
  async stop(): Promise<void> {
    this.#stop.abort(new Error('The load ends'))
    await this.#producing
    this.#isProduced = true
    await waitUntil('all acknowledged records to be consumed', async () => {
      const missing = this.acknowledged.filter(({ length }, i) => this.read[i]!.length < length).length
      return missing === 0 ? { found: true } : { missing: `${missing} partitions are not read to their end` }
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('The load ends'))
    await this.#producing.catch(() => {})
    await this.#producer[Symbol.asyncDispose]()
  }

  async #produce(partition: number): Promise<void> {
    const acknowledged = this.acknowledged[partition]!
    for (let i = 0; !this.#stop.signal.aborted; i++) {
      const startMs = systemClock.monotonicMs()
      const isFilling = i < this.#first.records
      const padding = isFilling ? '.'.repeat(this.#first.recordBytes) : this.#padding
      await this.#producer.send(this.#topic, { partition, value: `${i}${padding}` })
      this.latenciesMs.push(systemClock.monotonicMs() - startMs)
      acknowledged.push(`${i}`)
      if (!isFilling) await systemTimers.sleep(this.#pauseMs)
    }
  }

  async #consume(client: Client): Promise<void> {
    const assignments = this.read.map((_, partition) => ({ topic: this.#topic, partition, from: 'beginning' }) as const)
    await using consumer = await AssignedConsumer.open(client, { assignments })
    for await (const { value, partition } of consumer.records()) {
      this.read[partition]!.push(String(value).replace(/\.+$/, ''))
      const isOver = this.#isProduced && this.acknowledged.every(({ length }, i) => this.read[i]!.length >= length)
      if (isOver) return
    }
  }
}
