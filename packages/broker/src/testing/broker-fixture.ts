/**
 * Starts a whole broker for a test, with an in-memory disk and network. Time advances only when the test advances it. A
 * restarted broker reuses the disk and metadata of the previous instance.
 */
import assert from 'node:assert/strict'
import { seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { MemoryNetwork } from '@ottla/base/network'
import type { ObjectStore } from '@ottla/base/objects'
import type { FileSender } from '@ottla/base/sending'
import type { FakeKerberos } from '@ottla/base/testing/fake-kerberos.ts'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import type { Clock, Timers } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import { type MemoryContent, MemoryStore, memoryContent, StoreView } from '@ottla/metadata/memory'
import { type ErrorName, errorName, type RequestInputOf, type ResponseOf } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { BatchBuilder, type BatchFields, type Codec, type NewRecord } from '@ottla/protocol/records'
import { Broker } from '../broker.ts'
import { configFor, type HttpServices } from '../start-options.ts'
import { loadedApis } from './loaded-apis.ts'
import { RawClient } from './raw-client.ts'

export const NOW_MS = 1_700_000_000_000
const BROKER_HOST = 'broker'
const PORT = 9092

export type Settings = { readonly [name: string]: string }
export type ProduceReply = ResponseOf<typeof Produce>['responses'][number]['partitionResponses'][number]
export type FetchReply = ResponseOf<typeof Fetch>['responses'][number]['partitions'][number]
export type FetchInput = RequestInputOf<typeof Fetch>

export interface TestBatch extends BatchFields {
  readonly codec?: Codec
  readonly records?: readonly Partial<NewRecord>[]
}

/** Builds a batch, by default of one record, timestamped with the fixture's start time. */
export function batchOf({ codec = 'none', records = [{}], ...fields }: TestBatch = {}): Buffer {
  const builder = new BatchBuilder({ codec, bytesMax: Number.MAX_SAFE_INTEGER })
  for (const record of records) builder.append({ timestampMs: NOW_MS, key: 'k', value: 'v', ...record })
  return Buffer.from(builder.build(fields))
}

/** A broker configuration with these settings, for fixtures of a single component. */
export function brokerConfig(settings: Settings = {}): BrokerConfig {
  return configFor({ settings }).config
}

export interface BrokerFixtureOptions {
  readonly settings?: Settings
  /** The broker's disk, on which the test may call `holdSyncs` and inject faults. */
  readonly disk?: MemoryDisk
  readonly time?: FakeTime
  /** The broker's own view of `time`, for a test that stalls the broker. */
  readonly process?: Clock & Timers
  readonly content?: MemoryContent
  /** The metadata store that the brokers of one cluster share. It replaces `content`. */
  readonly store?: MemoryStore
  /** The memory limit that the broker sees. */
  readonly memoryBytes?: number
  /** The object store that the `object.store` setting refers to. */
  readonly objects?: ObjectStore
  /** A shared network, for fixtures that connect to each other. Such fixtures must also share `time`. */
  readonly network?: MemoryNetwork
  /** The broker's host name on the in-memory network. */
  readonly host?: string
  /** Whether the broker opens its HTTP endpoint, which uses a real port on 127.0.0.1. Default: false. */
  readonly hasHttp?: boolean
  readonly services?: HttpServices
  /** With it, fetches send ranges of files. */
  readonly fileSender?: FileSender
  /** Whether bursts of fsyncs share a sync of the whole disk. Default: false. */
  readonly hasSyncfs?: boolean
  /** The files of certificates and keys. Default: those of the machine. */
  readonly certificateFiles?: MemoryDisk
  readonly kerberos?: FakeKerberos
  /** Brokers with the same seed generate the same IDs. */
  readonly seed?: number
}

export interface ConnectOptions {
  /** The client's host name on the in-memory network. */
  readonly host?: string
  readonly clientId?: string
  /**
   * If set, a response may require simulated time to advance, and must be awaited with `time.until`. Otherwise a
   * response must arrive without time advancing.
   */
  readonly allowsDelay?: boolean
  /** Whether 0 ms timers fire while the client waits for a response. */
  readonly firesDueTimers?: boolean
}

export class BrokerFixture implements AsyncDisposable {
  readonly time: FakeTime
  readonly network: MemoryNetwork
  readonly disk: MemoryDisk
  readonly logger = new MemoryLogger()
  readonly content: MemoryContent
  readonly objects: ObjectStore
  readonly #settings: Settings
  readonly #host: string
  #broker: Broker | null = null

  private constructor(options: BrokerFixtureOptions) {
    this.time = options.time ?? new FakeTime({ wallMs: NOW_MS })
    this.network = options.network ?? new MemoryNetwork({ timers: this.time })
    this.#host = options.host ?? BROKER_HOST
    this.disk = options.disk ?? new MemoryDisk({ random: seededRandom(1), clock: this.time })
    this.content = options.content ?? memoryContent()
    this.objects = options.objects ?? new MemoryObjectStore({ clock: this.time })
    this.#settings = options.settings ?? {}
  }

  static async start(options: BrokerFixtureOptions = {}): Promise<BrokerFixture> {
    await loadedApis()
    const fixture = new BrokerFixture(options)
    const { time, disk, logger, network, content, objects } = fixture
    const { fileSender, certificateFiles, kerberos } = options
    const ports = {
      clock: options.process ?? time,
      timers: options.process ?? time,
      random: seededRandom(options.seed ?? 2),
      logger,
      disk,
      network: network.join(fixture.#host),
      openStore: async () => (options.store ? new StoreView(options.store) : new MemoryStore({ content })),
      openObjects: async () => objects,
      ...(certificateFiles && { certificateFiles }),
      ...(fileSender && { openFileSender: () => ({ sender: fileSender }) }),
      ...(options.hasSyncfs && { openFileSystemSync: (path: string) => disk.openFileSystemSync(path) }),
      ...(kerberos && { openGssapi: async () => kerberos.open() }),
    }
    const { memoryBytes = 2 ** 34 } = options
    const starting = Broker.start({
      storage: 'memory',
      ...('listeners' in fixture.#settings ? {} : { port: PORT }),
      settings: fixture.#settings,
      ...(options.hasHttp && { http: { host: '127.0.0.1', port: 0 } }),
      ...(options.services && { services: options.services }),
      ports: { ...ports, memoryBytesMax: () => memoryBytes },
    })
    fixture.#broker = await fixture.time.until(starting)
    return fixture
  }

  get broker(): Broker {
    return this.#broker!
  }

  /** Stops this broker and starts a new one with the same disk and address. */
  async restart(more: { readonly fileSender?: FileSender } = {}): Promise<BrokerFixture> {
    await this[Symbol.asyncDispose]()
    const { disk, time, content, network, objects } = this
    const same = { objects, disk, time, content, network, host: this.#host, settings: this.#settings }
    return BrokerFixture.start({ ...same, ...more })
  }

  async connect(options: ConnectOptions = {}): Promise<RawClient> {
    const { host = 'client', clientId, allowsDelay = false, firesDueTimers = false } = options
    const pump = allowsDelay ? undefined : () => (firesDueTimers ? this.time.run(0) : this.time.settle())
    const dial = async () => {
      const connection = await this.network.join(host).connect({ host: this.#host, port: PORT, timeoutMs: 1000 })
      return new RawClient(connection, { ...(pump && { pump }), ...(clientId === undefined ? {} : { clientId }) })
    }
    return this.time.until(dial())
  }

  /** Creates a topic and returns its ID. */
  async createTopic(
    client: RawClient,
    name: string,
    options: { partitions?: number; configs?: Settings } = {},
  ): Promise<string> {
    const { partitions = 1, configs = {} } = options
    const reply = await client.request(CreateTopics, 7, {
      topics: [
        {
          name,
          numPartitions: partitions,
          replicationFactor: 1,
          assignments: [],
          configs: Object.entries(configs).map(([key, value]) => ({ name: key, value })),
        },
      ],
      timeoutMs: 1000,
    })
    const [topic] = reply.topics
    assert.equal(topic!.errorCode, 0, `${topic!.errorMessage}`)
    return topic!.topicId
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.time.until(this.broker[Symbol.asyncDispose]())
  }
}

export interface ProduceOptions {
  readonly version?: number
  readonly acks?: number
  readonly topic?: string
  readonly partition?: number
  readonly timeoutMs?: number
}

export function produceRequest(records: Buffer | null, options: ProduceOptions = {}): RequestInputOf<typeof Produce> {
  const { acks = -1, topic = 't', partition = 0, timeoutMs = 1000 } = options
  return { acks, timeoutMs, topicData: [{ name: topic, partitionData: [{ index: partition, records }] }] }
}

/** Produces one batch, by topic name, and returns the partition's response. */
export async function produceOne(
  client: RawClient,
  records: Buffer | null,
  options: ProduceOptions = {},
): Promise<ProduceReply> {
  const reply = await client.request(Produce, options.version ?? 12, produceRequest(records, options))
  return reply.responses[0]!.partitionResponses[0]!
}

/** Produces the batch and returns the name of the error code. */
export async function produceError(
  client: RawClient,
  records: Buffer | null,
  options: ProduceOptions = {},
): Promise<ErrorName> {
  return errorName((await produceOne(client, records, options)).errorCode)
}

export interface FetchOptions extends Partial<Omit<FetchInput, 'topics'>> {
  readonly version?: number
  readonly topic?: string
  readonly partition?: number
  readonly offset?: number
  readonly partitionMaxBytes?: number
  readonly currentLeaderEpoch?: number
  readonly lastFetchedEpoch?: number
}

/** Builds a fetch request for one partition, by topic name. By default it does not wait. */
export function fetchRequest(options: FetchOptions = {}): FetchInput {
  const { topic = 't', partition = 0, offset = 0, partitionMaxBytes = 1_000_000, version, ...rest } = options
  const { currentLeaderEpoch = -1, lastFetchedEpoch = -1, ...request } = rest
  const fetchPartition = { partition, fetchOffset: offset, partitionMaxBytes, currentLeaderEpoch, lastFetchedEpoch }
  return { maxWaitMs: 0, minBytes: 1, topics: [{ topic, partitions: [fetchPartition] }], ...request }
}

export async function fetchOne(client: RawClient, options: FetchOptions = {}): Promise<FetchReply> {
  const reply = await client.request(Fetch, options.version ?? 12, fetchRequest(options))
  return reply.responses[0]!.partitions[0]!
}
