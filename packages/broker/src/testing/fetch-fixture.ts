/** For tests of fetches: the handler on one real partition, with a response budget that the test can inspect. */

import assert from 'node:assert/strict'
import { ByteBudget, seededRandom } from '@ottla/base'
import type { FileSender } from '@ottla/base/sending'
import type { BrokerConfig } from '@ottla/config'
import {
  type BrokerRegistration,
  emptyImage,
  type MetadataImage,
  type PartitionImage,
  type TopicImage,
} from '@ottla/metadata'
import { type ErrorName, errorName, type RequestOf, ZERO_UUID } from '@ottla/protocol'
import type { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { assignOffset } from '@ottla/protocol/records'
import { LogFixture, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { ClientActivity } from '../clients/client-activity.ts'
import { fetch } from '../handlers/01-fetch.ts'
import type { FetchResponse } from '../handlers/fetch/partition-result.ts'
import { FetchSessions } from '../handlers/fetch-session/fetch-sessions.ts'
import type { BrokerParts } from '../handlers/request/broker-parts.ts'
import { RejectedBatches } from '../partition/leader/rejected-batches.ts'
import type { Partition } from '../partition/partition.ts'
import { ClientQuotas } from '../quotas/client-quotas.ts'
import { contextOf } from './admin-fixture.ts'
import { agreeingTransactions } from './agreeing-transactions.ts'
import { brokerConfig } from './broker-fixture.ts'
import { memoryInspector } from './memory-inspector.ts'
import { LEADER, PartitionFixture } from './partition-fixture.ts'

export const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAABQ'
export const SHARE_BYTES = 10_000_000
const LONG_MAX = 0x7fff_ffff_ffff_ffffn

/** A live broker with one listener, PLAINTEXT at `b<id>:9092`. */
export function broker(id: number, fields: Partial<BrokerRegistration> = {}): BrokerRegistration {
  const listener = { name: 'PLAINTEXT', host: `b${id}`, port: 9092, securityProtocol: 'PLAINTEXT' } as const
  return {
    id,
    epoch: id,
    incarnation: `i${id}`,
    rack: null,
    listeners: [listener],
    fenced: false,
    directories: [],
    lostData: false,
    revision: id,
    ...fields,
  }
}

export interface FixtureOptions {
  readonly shareBytes?: number
  readonly tailBytesMax?: number
  readonly fileSender?: FileSender | undefined
  readonly image?: PartitionImage
  readonly brokers?: readonly BrokerRegistration[]
  readonly settings?: { readonly [name: string]: string }
}

export interface FetchParams {
  readonly version?: number
  readonly offset?: number
  /** The log end offset of a follower that has fsynced only up to `offset`. */
  readonly readOffset?: number
  readonly maxWaitMs?: number
  readonly minBytes?: number
  readonly maxBytes?: number
  readonly lastFetchedEpoch?: number
  readonly currentLeaderEpoch?: number
  readonly rack?: string
  readonly readCommitted?: boolean
  /** The follower's broker ID. Absent for a consumer. */
  readonly follower?: number
  /** The follower's high watermark. */
  readonly highWatermark?: bigint
  readonly sessionId?: number
  readonly sessionEpoch?: number
  /** How many partitions the request lists. All of them are served by the one real partition. */
  readonly partitions?: number
  /** The fetch offset of each listed partition. Default: `offset`. */
  readonly offsets?: readonly number[]
  /**
   * If true, sends an incremental fetch that lists no partitions, so that the partitions of the fetch session are used.
   */
  readonly namesNone?: boolean
}

/** Builds consumer and follower fetches as the protocol decodes them, and exposes their outcomes. */
export class FetchFixture {
  readonly log: LogFixture
  readonly share: ByteBudget
  partition!: Partition
  isHere = true
  /** Whether the broker has a session in the metadata store. If not, the session is immediately treated as expired. */
  hasSession = true
  /** See `ImageFreshness`. If null, the image is current whenever the broker has a session. */
  imageCurrentAtMs: number | null = null
  imageRefreshes = 0
  /** The number of times that a fetch has checked the partition. */
  checks = 0
  /** The ISRs that the partition has proposed. */
  readonly proposed: (readonly number[])[] = []
  /** Rejects the latest of them, as the controller would. */
  rejectProposal = (): void => {}
  /** The components of this broker that other handlers need. */
  readonly parts: Pick<
    BrokerParts,
    | 'brokerId'
    | 'image'
    | 'newestImage'
    | 'partitions'
    | 'clock'
    | 'timers'
    | 'leaderTransactions'
    | 'inspector'
    | 'clients'
  >
  readonly #options: FixtureOptions
  readonly #config: BrokerConfig
  #image: MetadataImage
  readonly #aborted = new AbortController()
  readonly #fetch: ReturnType<typeof fetch>

  private constructor(options: FixtureOptions) {
    this.#options = options
    this.share = new ByteBudget('replies', options.shareBytes ?? SHARE_BYTES)
    const { tailBytesMax = 100_000_000, fileSender } = options
    this.log = new LogFixture({ tailBytesMax, fileSender, replyBytes: this.share })
    this.#config = brokerConfig(options.settings)
    const { time } = this.log
    this.#image = this.#imageOf(options.image ?? LEADER)
    const partitions = {
      tombstoneBoundsOf: () => ({ endOffset: 0, cleanOffset: 0 }),
      find: () => {
        this.checks++
        return this.isHere ? this.partition : undefined
      },
      findClosed: () => undefined,
      isOffline: () => false,
      rejectedBatches: new RejectedBatches(time),
    }
    this.parts = {
      brokerId: 1,
      image: () => this.#image,
      newestImage: async () => this.#image,
      clock: time,
      timers: time,
      partitions: partitions as unknown as BrokerParts['partitions'],
      leaderTransactions: agreeingTransactions(time),
      inspector: memoryInspector(time),
      clients: new ClientActivity({ clock: time, image: () => this.#image }),
    }
    this.#fetch = fetch({
      ...this.parts,
      replyBytes: this.share,
      config: () => this.#config,
      quotas: new ClientQuotas({ windows: () => ({ windows: 11, windowMs: 1000 }) }),
      fetchSessions: new FetchSessions({
        clock: time,
        random: seededRandom('sessions'),
        slotsMax: 5,
        clusterPartitions: () => 0,
      }),
    })
  }

  static async open(options: FixtureOptions = {}): Promise<FetchFixture> {
    const fixture = new FetchFixture(options)
    const { partition } = await PartitionFixture.open({
      parts: fixture.log,
      topicId: TOPIC_ID,
      image: options.image ?? LEADER,
      config: fixture.#config,
      cluster: {
        lowerCheckpoints: async () => {},
        logStartMoved: () => {},
        epochNeeded: () => {},
        outOfSpace: () => {},
        demotions: () => null,
        brokers: { eligibleEpoch: (id) => (fixture.#image.brokers.get(id)?.fenced === false ? id : null) },
        propose: ({ proposal, withdraw }) => {
          fixture.proposed.push(proposal.isr.map(({ id }) => id))
          fixture.rejectProposal = withdraw
        },
        imageFreshness: {
          get currentAtMs() {
            return (
              fixture.imageCurrentAtMs ?? (fixture.hasSession ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY)
            )
          },
          refresh: () => void fixture.imageRefreshes++,
        },
        session: {
          epoch: 1,
          get isLive() {
            return fixture.hasSession
          },
          get isExpired() {
            return !fixture.hasSession
          },
        },
      },
    })
    fixture.partition = partition
    return fixture
  }

  async append(valueBytes: number, count = 1): Promise<void> {
    for (let i = 0; i < count; i++) {
      const buffer = testBatch({ valueBytes })
      this.partition.append({ buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 1000 })
    }
    await this.log.time.settle()
  }

  /**
   * Simulates a replica fetch from the leader: `count` batches from an offset (default: the log end offset), and the
   * leader's high watermark.
   */
  async follow(count: number, highWatermark: number, from = this.partition.logEndOffset): Promise<void> {
    const { partition } = this
    const batches = Array.from({ length: count }, (_, i) => {
      const buffer = testBatch()
      assignOffset(buffer, 0, from + i, partition.leaderEpoch)
      return buffer
    })
    const marks = { highWatermark, logStartOffset: 0 }
    if (count > 0) await this.log.finished(partition.followerRole.appendFetched(batches, marks))
    else partition.followerRole.observeLeader(marks)
    await this.log.time.settle()
  }

  /** Starts a fetch without waiting for its response. */
  begin(params: FetchParams = {}) {
    const { time } = this.log
    const { version = 12 } = params
    let release = (): void => {}
    const reply = this.#fetch.handle(
      {
        ...contextOf(version),
        receivedMs: time.monotonicMs(),
        closed: this.#aborted.signal,
        releaseAfterSend: (given) => {
          release = given
        },
      },
      requestOf(params),
    )
    const running = {
      release,
      response: undefined as FetchResponse | null | undefined,
      error: null as Error | null,
    }
    Promise.resolve(reply).then(
      (response) => {
        running.response = response
      },
      (error: Error) => {
        running.error = error
      },
    )
    return running
  }

  /** Simulates a broker that has lost its session and whose followers have not fetched for a second. */
  async abandon(): Promise<void> {
    this.hasSession = false
    await this.log.time.run(1001)
    this.partition.leaderRole?.sessionExpired()
  }

  /** Like `begin`, but returns the response, which must arrive without time advancing. */
  async fetch(params: FetchParams = {}) {
    const running = this.begin(params)
    await this.log.time.settle()
    assert.ok(running.response)
    const partition = running.response.responses[0]!.partitions[0]!
    const bytes = (partition.records as Buffer[]).reduce((sum, part) => sum + part.length, 0)
    return { ...running, partition, bytes }
  }

  async errorOf(params: FetchParams): Promise<ErrorName> {
    return errorName((await this.fetch(params)).partition.errorCode)
  }

  /** Publishes a newer partition state, as the controller does. */
  async publish(image: PartitionImage): Promise<void> {
    this.#image = this.#imageOf(image)
    this.partition.update(image)
    await this.log.time.settle()
  }

  /** Publishes a changed broker registration, with the partition unchanged. */
  publishBroker(broker: BrokerRegistration): void {
    this.#image = { ...this.#image, brokers: new Map([...this.#image.brokers, [broker.id, broker]]) }
  }

  close(): void {
    this.#aborted.abort()
  }

  #imageOf(image: PartitionImage): MetadataImage {
    const { brokers = [] } = this.#options
    const topic: TopicImage = {
      id: TOPIC_ID,
      name: 't',
      internal: false,
      configs: new Map(),
      partitions: [image],
      revision: 1,
    }
    return {
      ...emptyImage,
      brokers: new Map(brokers.map((broker) => [broker.id, broker])),
      topicsByName: new Map([['t', topic]]),
      topicsById: new Map([[TOPIC_ID, topic]]),
    }
  }
}

/** Returns the partition's response, or undefined while the fetch is waiting. */
export function responseOf({ response }: { readonly response: FetchResponse | null | undefined }) {
  return response?.responses[0]?.partitions[0]
}

function requestOf(params: FetchParams): RequestOf<typeof Fetch> {
  const { version = 12, maxWaitMs = 0, minBytes = 1, maxBytes = 50_000_000, follower = -1 } = params
  const partition = {
    partition: 0,
    fetchOffset: params.offset ?? 0,
    partitionMaxBytes: maxBytes,
    logStartOffset: 0,
    currentLeaderEpoch: params.currentLeaderEpoch ?? -1,
    lastFetchedEpoch: params.lastFetchedEpoch ?? -1,
    replicaDirectoryId: ZERO_UUID,
    cleanOffset: -1,
    firstOpenOffset: -1,
    readOffset: params.readOffset ?? -1,
    highWatermark: params.highWatermark ?? LONG_MAX,
  }
  const replicaState = { replicaId: follower, replicaEpoch: follower < 0 ? -1 : follower }
  const named = {
    topic: version < 13 ? 't' : '',
    topicId: version < 13 ? ZERO_UUID : TOPIC_ID,
    partitions: Array.from({ length: params.partitions ?? 1 }, (_, index) => ({
      ...partition,
      partition: index,
      fetchOffset: params.offsets?.[index] ?? partition.fetchOffset,
    })),
  }
  return {
    clusterId: null,
    replicaId: -1,
    replicaState,
    rackId: params.rack ?? '',
    sessionId: params.sessionId ?? 0,
    sessionEpoch: params.sessionEpoch ?? -1,
    maxWaitMs,
    minBytes,
    maxBytes,
    isolationLevel: params.readCommitted === true ? 1 : 0,
    forgottenTopicsData: [],
    topics: params.namesNone === true ? [] : [named],
    extendsLast: false,
  }
}
