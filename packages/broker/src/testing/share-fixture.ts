/**
 * Runs the share group handlers on real partitions of the topic `t`, with test consumers and a fake clock. It starts no
 * broker.
 */
import { ByteBudget } from '@ottla/base'
import {
  configKey,
  emptyImage,
  type MetadataImage,
  type PartitionImage,
  partitionCounter,
  type TopicImage,
} from '@ottla/metadata'
import { type AnyApi, errorName, type RequestInputOf, type ResponseOf } from '@ottla/protocol'
import type { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import type { ShareAcknowledge } from '@ottla/protocol/apis/79-share-acknowledge.ts'
import type { TestBatch } from '@ottla/storage/testing/log-fixture.ts'
import { ClientActivity } from '../clients/client-activity.ts'
import type { CoordinatorEvent } from '../coordinator/runtime/events.ts'
import { shareFetch } from '../handlers/78-share-fetch.ts'
import { shareAcknowledge } from '../handlers/79-share-acknowledge.ts'
import type { BrokerParts } from '../handlers/request/broker-parts.ts'
import type { ServedApi } from '../handlers/request/handler.ts'
import { ClientQuotas } from '../quotas/client-quotas.ts'
import { SessionCapacity } from '../quotas/session-capacity.ts'
import { ShareDelivery } from '../share-partition/share-delivery.ts'
import { call, type Denied } from './admin-fixture.ts'
import { brokerConfig } from './broker-fixture.ts'
import { LEADER, PartitionFixture } from './partition-fixture.ts'
import { ShareStates } from './share-states.ts'

const VERSION = 2
export const TOPIC = 'A'.repeat(22)
export const [GAP, ACCEPT, RELEASE, REJECT, RENEW] = [0, 1, 2, 3, 4]

/** An acknowledgement: the first offset, the last offset, and the acknowledgement types. */
export type Ack = readonly [first: number, last: number, ...types: number[]]

export interface ShareFixtureOptions {
  /** Settings of the group `g`. */
  readonly group?: { readonly [name: string]: string }
  readonly settings?: { readonly [name: string]: string }
  readonly image?: PartitionImage
  /** Settings of the topic. */
  readonly topic?: { readonly [name: string]: string }
}

export class ShareFixture {
  /** Partition 0 of the topic `t`. */
  readonly source: PartitionFixture
  readonly states = new ShareStates()
  readonly replyBytes = new ByteBudget('replies', 10_000_000)
  readonly shares: ShareDelivery
  readonly denied: Denied[number][] = []
  /** The offsets below which records were to be deleted. */
  readonly deletions: number[] = []
  readonly clients: ClientActivity
  readonly events: CoordinatorEvent[] = []
  /** The only partition of the topic `dlq.t`. */
  letters: PartitionFixture | null = null
  /** A hook that is awaited whenever the broker catches up with the metadata store. */
  catchUp: () => Promise<void> = async () => {}
  #image: MetadataImage
  readonly #handlers: { fetch: ReturnType<typeof shareFetch>; acknowledge: ReturnType<typeof shareAcknowledge> }

  private constructor(source: PartitionFixture, options: ShareFixtureOptions) {
    const { group = {}, settings = {}, image = LEADER, topic: configs = {} } = options
    this.source = source
    const { time } = source.parts
    const topic = {
      id: TOPIC,
      name: 't',
      internal: false,
      configs: new Map(Object.entries(configs)),
      partitions: [image],
      revision: 1,
    }
    this.#image = {
      ...emptyImage,
      features: { ...emptyImage.features, levels: new Map([['share.version', 1]]) },
      configs: new Map([[configKey('group', 'g'), { values: new Map(Object.entries(group)), revision: 1 }]]),
      topicsByName: new Map([['t', topic]]),
      topicsById: new Map([[TOPIC, topic]]),
    } as MetadataImage
    const config = brokerConfig(settings)
    const ports = { clock: time, timers: time, image: () => this.#image, config: () => config }
    this.clients = new ClientActivity(ports)
    const partitions = {
      find: (topicId: string, index: number) =>
        index > 0 ? undefined : topicId === TOPIC ? this.source.partition : this.letters?.partition,
      isOffline: () => false,
      deleteRecords: async (_: unknown, offset: number) => this.deletions.push(offset),
    } as unknown as BrokerParts['partitions']
    const { logger } = source.parts
    const lines = { send: () => Promise.reject(new Error('There is one broker')) }
    const controller = { createTopics: () => Promise.reject(new Error('The fixture creates no topics')) }
    this.shares = new ShareDelivery({
      ...ports,
      persister: this.states,
      onEvent: (event) => this.events.push(event),
      shareCapacity: new SessionCapacity(partitionCounter(ports.image)),
      newestImage: () => this.catchUp().then(ports.image),
      brokerId: 1,
      partitions,
      lines,
      controller,
      logger,
    })
    const parts = {
      ...ports,
      shareDelivery: this.shares,
      clients: this.clients,
      replyBytes: this.replyBytes,
      quotas: new ClientQuotas({ windows: () => ({ windows: 11, windowMs: 1000 }) }),
      partitions,
    }
    this.#handlers = { fetch: shareFetch(parts), acknowledge: shareAcknowledge(parts) }
  }

  static async open(options: ShareFixtureOptions = {}): Promise<ShareFixture> {
    const source = await PartitionFixture.open(options.image === undefined ? {} : { image: options.image })
    return new ShareFixture(source, options)
  }

  /** Adds a dead-letter topic. */
  async addLetters(configs: { readonly [name: string]: string }): Promise<void> {
    this.letters = await PartitionFixture.open({ parts: this.source.parts, directory: '/data/dlq.t-0' })
    const id = 'B'.repeat(22)
    const partitions = [LEADER]
    const topic = {
      id,
      name: 'dlq.t',
      internal: false,
      configs: new Map(Object.entries(configs)),
      partitions,
      revision: 1,
    }
    const { topicsById, topicsByName } = this.#image
    this.#image = {
      ...this.#image,
      topicsById: new Map([...topicsById, [id, topic]]),
      topicsByName: new Map([...topicsByName, ['dlq.t', topic]]),
    }
  }

  get time() {
    return this.source.parts.time
  }

  async produce(...batches: TestBatch[]): Promise<void> {
    for (const batch of batches) this.source.produce(1, batch)
    await this.time.settle()
  }

  consumer(memberId: string, groupId = 'g'): ShareClient {
    return new ShareClient(this, memberId, groupId)
  }

  /** Changes one topic setting. */
  configure(name: string, value: string): void {
    const topic = this.#image.topicsById.get(TOPIC)!
    this.#replace({ ...topic, configs: new Map([...topic.configs, [name, value]]) })
  }

  /** Replaces the settings of the group `g`. */
  configureGroup(group: { readonly [name: string]: string }): void {
    const configs = new Map([[configKey('group', 'g'), { values: new Map(Object.entries(group)), revision: 2 }]])
    this.#image = { ...this.#image, configs }
  }

  #replace(topic: TopicImage): void {
    this.#image = { ...this.#image, topicsById: new Map([[TOPIC, topic]]), topicsByName: new Map([['t', topic]]) }
  }

  /** Publishes a newer partition state, as the controller does. */
  async publish(image: PartitionImage): Promise<void> {
    this.#replace({ ...this.#image.topicsById.get(TOPIC)!, partitions: [image] })
    this.source.partition.update(image)
    await this.time.settle()
  }

  get handlers() {
    return this.#handlers
  }
}

/** The records that a consumer has received from the partition. */
export interface Delivered {
  readonly error: string
  /** The acquired ranges, each as `first-last xCount`. */
  readonly acquired: readonly string[]
  readonly acknowledged: string
  readonly bytes: number
}

class ShareClient {
  readonly #fixture: ShareFixture
  readonly #memberId: string
  readonly #groupId: string
  readonly #connection = new AbortController()
  epoch = 0

  constructor(fixture: ShareFixture, memberId: string, groupId: string) {
    this.#fixture = fixture
    this.#memberId = memberId
    this.#groupId = groupId
  }

  /** Sends a fetch without waiting for its response. */
  send(
    request: Partial<RequestInputOf<typeof ShareFetch>> = {},
    acks: readonly Ack[] = [],
  ): Promise<ResponseOf<typeof ShareFetch>> {
    const epoch = this.epoch
    this.epoch = epoch === -1 ? 0 : epoch + 1
    const partitions = [{ partitionIndex: 0, acknowledgementBatches: acks.map(batchOf) }]
    const plain = { maxWaitMs: 1, minBytes: 1, maxBytes: 1_000_000, maxRecords: 500, batchSize: 500 }
    return this.#call(this.#fixture.handlers.fetch, {
      ...plain,
      groupId: this.#groupId,
      memberId: this.#memberId,
      shareSessionEpoch: epoch,
      topics: [{ topicId: TOPIC, partitions }],
      forgottenTopicsData: [],
      ...request,
    })
  }

  async fetch(request: Partial<RequestInputOf<typeof ShareFetch>> = {}, acks: readonly Ack[] = []): Promise<Delivered> {
    return deliveredOf(await this.#fixture.time.until(this.send(request, acks)))
  }

  async acknowledge(...acks: readonly Ack[]): Promise<string> {
    const epoch = this.epoch
    this.epoch = epoch === -1 ? 0 : epoch + 1
    const partitions = [{ partitionIndex: 0, acknowledgementBatches: acks.map(batchOf) }]
    const request: RequestInputOf<typeof ShareAcknowledge> = {
      groupId: this.#groupId,
      memberId: this.#memberId,
      shareSessionEpoch: epoch,
      isRenewAck: acks.some(([, , ...types]) => types.includes(RENEW)),
      topics: [{ topicId: TOPIC, partitions }],
    }
    const reply = await this.#fixture.time.until(this.#call(this.#fixture.handlers.acknowledge, request))
    return errorName(reply.errorCode || (reply.responses[0]?.partitions[0]?.errorCode ?? 0))
  }

  /** Closes the connection without ending the session. */
  async die(): Promise<void> {
    this.#connection.abort()
    await this.#fixture.time.settle()
  }

  #call<A extends AnyApi>(served: ServedApi<A>, request: RequestInputOf<A>): Promise<ResponseOf<A>> {
    const { time, denied } = this.#fixture
    const client = { closed: this.#connection.signal, receivedMs: time.monotonicMs() }
    return call(served, { version: VERSION, request, denied, client })
  }
}

export function deliveredOf({ errorCode, responses }: ResponseOf<typeof ShareFetch>): Delivered {
  const row = responses[0]?.partitions[0]
  return {
    error: errorName(errorCode || (row?.errorCode ?? 0)),
    acquired: (row?.acquiredRecords ?? []).map(
      ({ firstOffset, lastOffset, deliveryCount }) => `${firstOffset}-${lastOffset} x${deliveryCount}`,
    ),
    acknowledged: errorName(row?.acknowledgeErrorCode ?? 0),
    bytes: row?.records?.length ?? 0,
  }
}

function batchOf([firstOffset, lastOffset, ...acknowledgeTypes]: Ack) {
  return { firstOffset, lastOffset, acknowledgeTypes }
}
