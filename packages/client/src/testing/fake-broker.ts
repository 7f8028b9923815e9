/**
 * A scripted broker for tests, on an in-memory network. The test provides a handler for each API, which returns a
 * response, null for no response, or 'hang-up' to close the connection. The broker uses the protocol package for
 * decoding and encoding, and records the requests. FakeLog behaves like a partition from a producer's point of view.
 */

import { seededRandom } from '@ottla/base'
import { type Connection, MemoryNetwork, type Network } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import {
  type AnyApi,
  decodeRequestBody,
  type ErrorName,
  encodeResponse,
  errorCode,
  Reader,
  type RequestOf,
  type ResponseInputOf,
  readRequestHeader,
} from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import {
  batchBaseSequence,
  batchLastSequence,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  readRecords,
} from '@ottla/protocol/records'
import { type Client, openClient } from '../client.ts'
import { FrameReader } from '../frame-reader.ts'

export type FakeResponse<A extends AnyApi> = ResponseInputOf<A> | null | 'hang-up'
type Handler = { api: AnyApi; respond: (request: unknown, version: number) => unknown }

export interface RecordedRequest {
  readonly name: string
  readonly version: number
  readonly value: unknown
}

export const TOPIC_ID = 'abcdefghijklmnopqrstuA'

export class FakeBroker {
  readonly requests: RecordedRequest[] = []
  /** The finalized feature levels by name. A connection reads them when it opens. */
  readonly features = new Map<string, number>()
  readonly #handlers = new Map<number, Handler>()
  readonly #connections = new Set<Connection>()
  #isHung = false
  readonly #ranges = new Map<number, readonly [number, number]>()

  static async start(network: Network, port: number): Promise<FakeBroker> {
    const broker = new FakeBroker()
    await network.listen({ host: '', port, accept: (connection) => broker.#accept(connection) })
    broker.on(ApiVersions, () => {
      const finalizedFeatures = [...broker.features].map(([name, level]) => {
        return { name, minVersionLevel: level, maxVersionLevel: level }
      })
      return { errorCode: 0, apiKeys: broker.#apiKeys(), finalizedFeatures, finalizedFeaturesEpoch: 1 }
    })
    return broker
  }

  /**
   * Sets the handler of an API. The first call also advertises the API, with the given version range or all versions.
   */
  on<A extends AnyApi>(
    api: A,
    respond: (request: RequestOf<A>, version: number) => FakeResponse<A> | Promise<FakeResponse<A>>,
    versions = api.versions,
  ): void {
    this.#handlers.set(api.key, { api, respond: respond as Handler['respond'] })
    this.#ranges.set(api.key, versions)
  }

  count(api: AnyApi): number {
    return this.requests.filter(({ name }) => name === api.name).length
  }

  /** Makes the broker accept requests without responding, like a hung process. */
  hang(): void {
    this.#isHung = true
    this.#connections.clear()
  }

  hangUp(): void {
    for (const connection of this.#connections) connection.destroy()
    this.#connections.clear()
  }

  #apiKeys() {
    return [...this.#ranges].map(([apiKey, [minVersion, maxVersion]]) => ({ apiKey, minVersion, maxVersion }))
  }

  #accept(connection: Connection): void {
    if (!this.#isHung) this.#connections.add(connection)
    let turn = Promise.resolve()
    const onFrame = (frame: Buffer): void => {
      turn = turn.then(() => this.#respond(connection, frame))
    }
    const frames = new FrameReader({ bytesMax: 64 * 1024 * 1024, onFrame })
    connection.handlers = { onData: (bytes) => frames.push(bytes), onClose: () => this.#connections.delete(connection) }
  }

  async #respond(connection: Connection, frame: Buffer): Promise<void> {
    const reader = new Reader(frame)
    const { apiKey, apiVersion, correlationId } = readRequestHeader(
      reader,
      (key) => this.#handlers.get(key)?.api.flexible,
    )
    const { api, respond } = this.#handlers.get(apiKey)!
    const isKnown = apiVersion <= this.#ranges.get(apiKey)![1]
    const value = isKnown ? decodeRequestBody(api, apiVersion, reader) : null
    this.requests.push({ name: api.name, version: apiVersion, value })
    const response = isKnown
      ? await respond(value, apiVersion)
      : { errorCode: errorCode('UNSUPPORTED_VERSION'), apiKeys: this.#apiKeys().filter((row) => row.apiKey === apiKey) }
    if (!this.#connections.has(connection) || response === null) return
    if (response === 'hang-up') connection.destroy()
    else
      connection.write(
        encodeResponse(api, isKnown ? apiVersion : 0, correlationId, response as ResponseInputOf<AnyApi>),
      )
  }
}

/**
 * A cluster of one broker on `broker:9092`, which leads all partitions of the topic `t`. See `FakeTime` for `isAlone`.
 */
export async function fakeCluster(options: { partitions?: number; isAlone?: boolean } = {}) {
  const time = new FakeTime(options)
  const network = new MemoryNetwork({ timers: time })
  const broker = await FakeBroker.start(network.join('broker'), 9092)
  broker.on(Metadata, ({ topics }) =>
    metadataResponse({ names: topics?.map(({ name }) => name ?? '') ?? ['t'], partitions: options.partitions ?? 1 }),
  )
  broker.on(InitProducerId, () => ({ errorCode: 0, producerId: 7, producerEpoch: 0 }))
  const ports = { network: network.join('client'), clock: time, timers: time, random: seededRandom(1) }
  const open = async (): Promise<Client> => await settled(time, openClient({ bootstrap: 'broker:9092', ports }))
  return { time, network, broker, ports, open }
}

export function metadataResponse(options: { names: readonly string[]; partitions: number; error?: ErrorName }) {
  const code = errorCode(options.error ?? 'NONE')
  const partitions = Array.from({ length: options.partitions }, (_, partitionIndex) => {
    return { errorCode: 0, partitionIndex, leaderId: 1, leaderEpoch: 0, replicaNodes: [1], isrNodes: [1] }
  })
  const topics = options.names.map((name) => {
    return {
      errorCode: name === 't' ? code : errorCode('UNKNOWN_TOPIC_OR_PARTITION'),
      name,
      topicId: TOPIC_ID,
      partitions: name === 't' ? partitions : [],
    }
  })
  return { brokers: [{ nodeId: 1, host: 'broker', port: 9092 }], controllerId: 1, clusterId: 'c', topics }
}

/** Runs all pending work, advancing the fake time by `forMs`. Throws if the promise has not settled by then. */
export async function settled<T>(time: FakeTime, promise: Promise<T>, forMs = 0): Promise<T> {
  // This prevents an unhandled rejection. The caller receives the error below, after the simulated time has elapsed.
  promise.catch(() => undefined)
  await time.run(forMs)
  return await time.until(promise, { withinMs: 0 })
}

/**
 * A fake partition log that validates sequence numbers and detects duplicates, as Kafka does for idempotent producers.
 */
export class FakeLog {
  readonly values: string[] = []
  readonly #known: { first: number; last: number; offset: number }[] = []
  #epoch = -1

  append(batch: Buffer): { error: ErrorName; baseOffset: number } {
    const first = batchBaseSequence(batch, 0)
    const last = batchLastSequence(batch, 0)
    const epoch = batchProducerEpoch(batch, 0)
    if (batchProducerId(batch, 0) >= 0) {
      const again =
        epoch === this.#epoch ? this.#known.find((one) => one.first === first && one.last === last) : undefined
      if (again !== undefined) return { error: 'NONE', baseOffset: again.offset }
      if (epoch < this.#epoch) return { error: 'INVALID_PRODUCER_EPOCH', baseOffset: -1 }
      const expected = epoch > this.#epoch ? 0 : this.#known.at(-1)!.last + 1
      // As in Kafka, an unknown producer may begin with any sequence.
      if (first !== expected && this.#epoch >= 0) return { error: 'OUT_OF_ORDER_SEQUENCE_NUMBER', baseOffset: -1 }
      if (epoch > this.#epoch) this.#known.length = 0
      this.#epoch = epoch
      this.#known.push({ first, last, offset: this.values.length })
      if (this.#known.length > 5) this.#known.shift()
    }
    const baseOffset = this.values.length
    for (const record of readRecords(batch)) this.values.push(String(record.value))
    if (this.values.length !== baseOffset + batchRecordCount(batch, 0))
      throw new Error('The record count of a batch does not match its header')
    return { error: 'NONE', baseOffset }
  }

  /** Forgets the producer, as a broker does after `producer.id.expiration.ms`. */
  expire(): void {
    this.#known.length = 0
    this.#epoch = -1
  }

  /** Simulates the loss of the last records and of their producer state. */
  forget(records: number): void {
    this.values.length -= records
    this.#known.pop()
  }
}
