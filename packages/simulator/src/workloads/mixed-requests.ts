/**
 * Pipelines requests of several APIs on one connection, while a second connection appends records. A later response
 * must never show an older state than an earlier response, because clients use the last value that they receive.
 *
 * End offsets are compared within a leader epoch, because the high watermark of a new leader may be lower at first.
 */
import type { Random } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import type { BrokerConnection } from '@ottla/client/connection'
import type { Lane } from '@ottla/client/testing/internals.ts'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import type { Trial } from '../search/trial.ts'
import { pause } from './stale-request.ts'
import { nameOf, type TopicPartition, type Workload } from './workload.ts'

export interface MixedRequestsOptions {
  readonly trial: Trial
  readonly time: FakeTime
  readonly client: Client
  readonly topicPartition: TopicPartition
  /** Returns the leader's id, or −1 if there is no leader. */
  readonly leaderOf: (topicPartition: TopicPartition) => number
}

/** Dedicated connection lanes, which carry no other requests. */
const OBSERVER: Lane = 'reader 1001'
const WRITER: Lane = 'producer 1001'
const PAUSE_MS_MAX = 200
const BURST_MAX = 6
const FETCH_WAIT_MS = 150
const TIMEOUT_MS = 4_000
const BYTES_MAX = 1_000
/** Version 12 is the last version of Produce and Fetch that identifies topics by name. */
const CALL = { timeoutMs: TIMEOUT_MS, versionMax: 12 }
const LATEST = -1
const APIS = ['Produce', 'Fetch', 'ListOffsets', 'Metadata', 'ApiVersions'] as const

/** The partition state contained in a response. Absent or negative values mean unknown. */
interface Observation {
  readonly endOffset?: number
  readonly leaderEpoch?: number
  readonly featuresEpoch?: number
}

/** The highest values seen in the responses on one connection, keyed by a description of the value. */
type Highest = Map<string, { readonly value: number; readonly api: string }>

/** The parameters that all requests in a burst share. */
interface Burst {
  readonly connection: BrokerConnection
  /** The broker's current leader epoch. The broker rejects reads with any other epoch. */
  readonly leaderEpoch: number
  readonly fetchOffset: number
}

export class MixedRequests implements Workload {
  readonly #options: MixedRequestsOptions
  readonly #random: Random
  readonly #calm = new AbortController()
  readonly #highest = new WeakMap<BrokerConnection, Highest>()
  readonly #running: Promise<unknown>
  #anomaly: string | null = null

  constructor(options: MixedRequestsOptions) {
    this.#options = options
    this.#random = options.trial.random('mixed requests')
    this.#running = Promise.all([
      this.#repeat(OBSERVER, (connection, id) => this.#sendBurst(connection, id)),
      this.#repeat(WRITER, (connection) => this.#produce(connection)),
    ])
  }

  quiesce(): void {
    this.#calm.abort()
  }

  unrest(): null {
    return null
  }

  check(): string[] {
    return this.#anomaly === null ? [] : [this.#anomaly]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#calm.abort()
    await this.#running
  }

  async #repeat(lane: Lane, send: (connection: BrokerConnection, brokerId: number) => Promise<unknown>): Promise<void> {
    const { time, client, topicPartition, leaderOf } = this.#options
    const { signal } = this.#calm
    while (!signal.aborted) {
      const id = leaderOf(topicPartition)
      const connection = id < 0 ? null : await client.connections.to(id, lane, { signal }).catch(() => null)
      // Ignore errors, because faults close connections and make requests time out.
      if (connection !== null) await send(connection, id).catch(() => undefined)
      await pause(time, 1 + this.#random.below(PAUSE_MS_MAX), signal)
    }
  }

  async #sendBurst(connection: BrokerConnection, brokerId: number): Promise<void> {
    const { leaderId, leaderEpoch = -1 } = (await this.#metadata(connection)) ?? {}
    if (leaderId !== brokerId) return
    const { endOffset: fetchOffset = 0 } = await this.#listOffsets({ connection, leaderEpoch })
    const apis = Array.from(
      { length: 2 + this.#random.below(BURST_MAX - 1) },
      () => APIS[this.#random.below(APIS.length)]!,
    )
    const burst = { connection, leaderEpoch, fetchOffset }
    const responses = await Promise.all(apis.map((api) => this.#send(api, burst).catch((): Observation => ({}))))
    for (const [i, seen] of responses.entries()) {
      const from = { connection, api: apis[i]! }
      this.#observe(`end offset in leader epoch ${leaderEpoch}`, seen.endOffset, from)
      this.#observe('leader epoch', seen.leaderEpoch, from)
      this.#observe('epoch of the features', seen.featuresEpoch, from)
    }
  }

  #observe(what: string, value: number | undefined, from: { connection: BrokerConnection; api: string }): void {
    if (value === undefined || value < 0) return
    const { trial, topicPartition } = this.#options
    const highest: Highest = this.#highest.get(from.connection) ?? new Map()
    this.#highest.set(from.connection, highest)
    const before = highest.get(what)
    if (before === undefined || value >= before.value) highest.set(what, { value, api: from.api })
    else if (this.#anomaly === null) {
      this.#anomaly = `older response: ${from.api} has ${value} after ${before.api} had ${before.value} as the ${what} of ${nameOf(topicPartition)}`
      trial.log(this.#anomaly)
    }
  }

  async #send(api: (typeof APIS)[number], burst: Burst): Promise<Observation> {
    const { connection } = burst
    switch (api) {
      case 'Produce':
        return await this.#produce(connection)
      case 'Fetch':
        return await this.#fetch(burst)
      case 'ListOffsets':
        return await this.#listOffsets(burst)
      case 'Metadata':
        return { leaderEpoch: (await this.#metadata(connection))?.leaderEpoch ?? -1 }
      case 'ApiVersions': {
        const request = { clientSoftwareName: 'simulator', clientSoftwareVersion: '1' }
        const response = await connection.request(ApiVersions, request, { ...CALL, versionMax: 4 })
        return { featuresEpoch: Number(response.finalizedFeaturesEpoch) }
      }
    }
  }

  async #produce(connection: BrokerConnection): Promise<Observation> {
    const { topicPartition, time } = this.#options
    const builder = new BatchBuilder({ bytesMax: BYTES_MAX })
    builder.append({ timestampMs: time.wallMs(), key: null, value: Buffer.from(`${time.monotonicMs()}`) })
    const partitionData = [{ index: topicPartition.partition, records: Buffer.from(builder.build()) }]
    const request = { acks: -1, timeoutMs: TIMEOUT_MS, topicData: [{ name: topicPartition.topic, partitionData }] }
    const { responses } = await connection.request(Produce, request, CALL)
    const { errorCode, baseOffset } = responses[0]!.partitionResponses[0]!
    return errorCode === 0 ? { endOffset: baseOffset + 1 } : {}
  }

  async #fetch({ connection, leaderEpoch: currentLeaderEpoch, fetchOffset }: Burst): Promise<Observation> {
    const { topic, partition } = this.#options.topicPartition
    const topics = [
      { topic, partitions: [{ partition, currentLeaderEpoch, fetchOffset, partitionMaxBytes: BYTES_MAX }] },
    ]
    const request = { maxWaitMs: FETCH_WAIT_MS, minBytes: 1, maxBytes: BYTES_MAX, topics }
    const row = (await connection.request(Fetch, request, CALL)).responses[0]!.partitions[0]!
    return row.errorCode === 0 ? { endOffset: row.highWatermark } : { leaderEpoch: row.currentLeader.leaderEpoch }
  }

  async #listOffsets({ connection, leaderEpoch }: Omit<Burst, 'fetchOffset'>): Promise<Observation> {
    const { topic: name, partition: partitionIndex } = this.#options.topicPartition
    const topics = [{ name, partitions: [{ partitionIndex, currentLeaderEpoch: leaderEpoch, timestamp: LATEST }] }]
    const row = (await connection.request(ListOffsets, { replicaId: -1, topics }, CALL)).topics[0]!.partitions[0]!
    return row.errorCode === 0 ? { endOffset: row.offset, leaderEpoch: row.leaderEpoch } : {}
  }

  async #metadata(connection: BrokerConnection) {
    const { topic: name, partition } = this.#options.topicPartition
    const { topics } = await connection.request(Metadata, { topics: [{ name }], allowAutoTopicCreation: false }, CALL)
    return topics[0]?.partitions.find(({ partitionIndex }) => partitionIndex === partition)
  }
}
