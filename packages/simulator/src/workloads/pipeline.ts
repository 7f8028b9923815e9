/**
 * Pipelines batches to a partition without waiting for responses, and never retries. A broker handles the requests of a
 * connection in order, so the stored batches must have increasing offsets. Ottla's producer does not rely on this, but
 * other clients do.
 */
import { type Random, seededRandom } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import type { BrokerConnection } from '@ottla/client/connection'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import { pause } from './stale-request.ts'
import { nameOf, type TopicPartition, type Workload } from './workload.ts'

export interface PipelineOptions {
  readonly time: FakeTime
  readonly seed: number | string
  readonly client: Client
  readonly topicPartition: TopicPartition
  /** Returns the leader's id, or −1 if there is no leader. */
  readonly leaderOf: (topicPartition: TopicPartition) => number
}

/** A dedicated connection lane, which carries no other requests. */
const LANE = 'producer 1000'
const PAUSE_MS_MAX = 60
const BURST = 10
const BURST_PAUSE_MS_MAX = 1_500
const TIMEOUT_MS = 4_000
const BATCH_BYTES_MAX = 1_000
/** The last Produce version that identifies topics by name. */
const BY_NAME = { versionMax: 12 }

export class Pipeline implements Workload {
  readonly #options: PipelineOptions
  readonly #random: Random
  readonly #stop = new AbortController()
  readonly #anomalies: string[] = []
  readonly #running: Promise<void>
  /** The batches that were acknowledged on each connection. */
  readonly #stored = new WeakMap<BrokerConnection, { readonly number: number; readonly offset: number }[]>()
  #underWay = 0

  constructor(options: PipelineOptions) {
    this.#options = options
    this.#random = seededRandom(`pipeline of ${options.seed}`)
    this.#running = this.#run()
  }

  quiesce(): void {
    this.#stop.abort(new Error('The workload has stopped sending'))
  }

  unrest(): string | null {
    return this.#underWay === 0 ? null : `${this.#underWay} pipelined requests are still in flight`
  }

  check(): string[] {
    return this.#anomalies.slice(0, 3)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.quiesce()
    await this.#running
  }

  async #run(): Promise<void> {
    const { client, topicPartition, leaderOf } = this.#options
    const { signal } = this.#stop
    for (let number = 0; !signal.aborted; number++) {
      const pauseMsMax = number % BURST === 0 ? BURST_PAUSE_MS_MAX : PAUSE_MS_MAX
      await pause(client.ports.timers, 1 + this.#random.below(pauseMsMax), signal)
      const leader = leaderOf(topicPartition)
      const connection = leader < 0 ? null : await client.connections.to(leader, LANE).catch(() => null)
      if (connection !== null && !signal.aborted) void this.#send(connection, number)
    }
  }

  async #send(connection: BrokerConnection, number: number): Promise<void> {
    const { topicPartition, time } = this.#options
    const builder = new BatchBuilder({ bytesMax: BATCH_BYTES_MAX })
    builder.append({ timestampMs: time.wallMs(), key: null, value: Buffer.from(`${number}`) })
    const partitionData = [{ index: topicPartition.partition, records: Buffer.from(builder.build()) }]
    const request = { acks: -1, timeoutMs: TIMEOUT_MS, topicData: [{ name: topicPartition.topic, partitionData }] }
    this.#underWay++
    try {
      const { responses } = await connection.request(Produce, request, { timeoutMs: TIMEOUT_MS, ...BY_NAME })
      const { errorCode, baseOffset } = responses[0]!.partitionResponses[0]!
      if (errorCode === 0) this.#storedAt(connection, { number, offset: baseOffset })
    } catch {
      // The connection was lost, or the request timed out.
    } finally {
      this.#underWay--
    }
  }

  #storedAt(connection: BrokerConnection, stored: { readonly number: number; readonly offset: number }): void {
    const before = this.#stored.get(connection) ?? []
    const wrong = before.find(({ number, offset }) => number < stored.number !== offset < stored.offset)
    if (wrong !== undefined) {
      const [first, second] = [wrong, stored].map(({ number, offset }) => `${number} at ${offset}`)
      this.#anomalies.push(
        `reordered: ${nameOf(this.#options.topicPartition)} has the batches of a connection ${first}, ${second}`,
      )
    }
    this.#stored.set(connection, [...before, stored])
  }
}
