/**
 * Consumers that stall in the middle of a response, like a suspended or partitioned client, while large records arrive.
 * Each broker's cache of recent records must stay within its limit.
 */
import { type Random, seededRandom } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import type { Events } from '../checkers/events.ts'
import type { ClientHosts } from '../client-hosts.ts'
import type { TopicPartition, Workload } from './workload.ts'

export interface StoppedReadersOptions {
  readonly time: FakeTime
  readonly seed: number | string
  readonly events: Events
  readonly clients: ClientHosts
  readonly writer: Client
  /** The partition, which only this workload uses. */
  readonly topicPartition: TopicPartition
}

const RECORD_BYTES = 100_000
const WRITE_MS = 200
/** The response size, which exceeds what a connection can buffer. */
const REPLY_BYTES = 1_000_000
/** The maximum delay from the fetch request to the stall. It is short, so that the response is still in flight. */
const STOP_MS_MAX = 20
const STOPPED_MS_MAX = 15_000
const TIMEOUTS = { deliveryTimeoutMs: 5_000, requestTimeoutMs: 2_000 }

export class StoppedReaders implements Workload {
  readonly #options: StoppedReadersOptions
  readonly #random: Random
  readonly #calm = new AbortController()
  readonly #running: readonly Promise<void>[]

  constructor(options: StoppedReadersOptions) {
    this.#options = options
    this.#random = seededRandom(`stopped readers of ${options.seed}`)
    this.#running = [this.#keepWriting(), this.#keepStopping()]
  }

  quiesce(): void {
    this.#calm.abort()
  }

  unrest(): null {
    return null
  }

  check(): string[] {
    return []
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#calm.abort()
    await Promise.all(this.#running)
  }

  async #keepWriting(): Promise<void> {
    const { writer, topicPartition } = this.#options
    await using producer = new Producer(writer, { acks: 1, ...TIMEOUTS })
    const value = Buffer.alloc(RECORD_BYTES, 'x')
    while (!this.#calm.signal.aborted) {
      await producer.send(topicPartition.topic, { partition: topicPartition.partition, value }).catch(() => undefined)
      await this.#pause(WRITE_MS)
    }
  }

  /** Runs successive readers. Each reader crashes without closing its connection. */
  async #keepStopping(): Promise<void> {
    const { clients, events } = this.#options
    while (!this.#calm.signal.aborted) {
      const { host, client: opening } = clients.open({ signal: this.#calm.signal, isSteady: true })
      const client = await opening.catch(() => null)
      if (client !== null) {
        void this.#read(client).catch(() => undefined)
        await this.#pause(this.#random.below(STOP_MS_MAX))
        events.count('reader stopped')
        clients.pause(host)
        await this.#pause(this.#random.below(STOPPED_MS_MAX))
      }
      clients.crash(host)
    }
  }

  async #read(client: Client): Promise<void> {
    const assignments = [{ ...this.#options.topicPartition, from: 'beginning' } as const]
    const large = { fetchBytesMax: REPLY_BYTES, partitionBytesMax: REPLY_BYTES }
    const consumer = await AssignedConsumer.open(client, { assignments, ...large })
    for await (const _ of consumer.batches());
  }

  async #pause(delayMs: number): Promise<void> {
    await this.#options.time.sleep(delayMs, { signal: this.#calm.signal }).catch(() => undefined)
  }
}
