/**
 * For tests of Produce: the handler on broker 1, with real partitions of the topics `t` and `u` whose states the test
 * publishes.
 */
import { emptyImage, type MetadataImage, type PartitionImage, type TopicImage } from '@ottla/metadata'
import { errorName, type RequestInputOf, type ResponseOf } from '@ottla/protocol'
import type { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import { ClientActivity } from '../clients/client-activity.ts'
import type { LeaderTransactions } from '../coordinator/transaction/leader-transactions.ts'
import { produce } from '../handlers/00-produce.ts'
import type { BrokerParts } from '../handlers/request/broker-parts.ts'
import { RejectedBatches } from '../partition/leader/rejected-batches.ts'
import type { Partition } from '../partition/partition.ts'
import { call, type Denied } from './admin-fixture.ts'
import { agreeingTransactions } from './agreeing-transactions.ts'
import { broker } from './fetch-fixture.ts'
import { memoryInspector } from './memory-inspector.ts'
import { aloneInCluster } from './no-cluster.ts'
import { LEADER, PartitionFixture } from './partition-fixture.ts'

export const TOPIC_IDS: Readonly<Record<string, string>> = { t: 'AAAAAAAAAAAAAAAAAAAABQ', u: 'AAAAAAAAAAAAAAAAAAAABg' }

/** A partition's name, such as `t-0`, and its batch. */
export type NamedBatch = readonly [partition: string, records: Buffer]

export interface ProduceParams extends Partial<Omit<RequestInputOf<typeof Produce>, 'topicData'>> {
  readonly version?: number
  readonly denied?: Denied
}

export class ProduceFixture {
  readonly log = new LogFixture()
  leaderTransactions: LeaderTransactions = agreeingTransactions(this.log.time)
  readonly #rejectedBatches = new RejectedBatches(this.log.time)
  readonly #partitions = new Map<string, Partition>()
  readonly #states = new Map<string, PartitionImage>()
  readonly #session = { epoch: 1, isLive: true, isExpired: false }

  /** Opens the partitions, which must be numbered from 0 in each topic. By default, broker 1 is their only replica. */
  static async open(states: Readonly<Record<string, Partial<PartitionImage>>>): Promise<ProduceFixture> {
    const fixture = new ProduceFixture()
    const { log } = fixture
    for (const [name, state] of Object.entries(states)) {
      const { topic, index } = parsed(name)
      const image = { ...LEADER, index, ...state }
      const cluster = {
        ...aloneInCluster(log),
        rejectedBatches: fixture.#rejectedBatches,
        session: fixture.#session,
        propose: () => {},
      }
      const identity = { topicId: TOPIC_IDS[topic]!, topicName: topic, directory: `/data/${name}` }
      const { partition } = await PartitionFixture.open({ ...identity, parts: log, image, cluster })
      fixture.#partitions.set(name, partition)
      fixture.#states.set(name, image)
    }
    return fixture
  }

  partition(name: string): Partition {
    return this.#partitions.get(name)!
  }

  /** The log end offsets of all partitions. */
  get endOffsets(): number[] {
    return Array.from(this.#partitions.values(), ({ logEndOffset }) => logEndOffset)
  }

  /** Elects another leader. As on a broker, the partition learns of it just before the image is published. */
  elect(name: string, leader: number): void {
    const state = this.#states.get(name)!
    const next = { ...state, leader, leaderEpoch: state.leaderEpoch + 1, partitionEpoch: state.partitionEpoch + 1 }
    this.partition(name).update(next)
    this.#states.set(name, next)
  }

  /** Ends the broker's session. Its partitions are abandoned if their followers have not fetched for a second. */
  expireSession(): void {
    Object.assign(this.#session, { isLive: false, isExpired: true })
    for (const partition of this.#partitions.values()) partition.leaderRole?.sessionExpired()
  }

  /** Handles a request. Time advances only when the test advances it. */
  produce(batches: readonly NamedBatch[], params: ProduceParams = {}): Promise<ResponseOf<typeof Produce>> {
    const { version = 12, denied = [], ...fields } = params
    const topicData = Array.from(
      Map.groupBy(batches, ([name]) => parsed(name).topic),
      ([topic, own]) => ({
        ...(version < 13 ? { name: topic } : { topicId: TOPIC_IDS[topic]! }),
        partitionData: own.map(([name, records]) => ({ index: parsed(name).index, records })),
      }),
    )
    const request = { acks: -1, timeoutMs: 5000, ...fields, topicData }
    return call(this.#handler(), { version, request, denied })
  }

  /** Advances time until the response arrives, and returns each batch's base offset or error. */
  async outcomes(batches: readonly NamedBatch[], params: ProduceParams = {}): Promise<(number | string)[]> {
    return outcomesOf(await this.log.time.until(this.produce(batches, params)))
  }

  #handler() {
    const { time } = this.log
    const find = (topicId: string, index: number) =>
      this.#partitions.values().find((partition) => partition.topicId === topicId && partition.index === index)
    const partitions = {
      find,
      findClosed: () => undefined,
      isOffline: () => false,
      rejectedBatches: this.#rejectedBatches,
    }
    return produce({
      brokerId: 1,
      image: () => this.#image(),
      newestImage: async () => this.#image(),
      partitions: partitions as unknown as BrokerParts['partitions'],
      clock: time,
      timers: time,
      leaderTransactions: this.leaderTransactions,
      inspector: memoryInspector(time),
      clients: new ClientActivity({ clock: time, image: () => this.#image() }),
    })
  }

  #image(): MetadataImage {
    const topics = Array.from(
      Map.groupBy(this.#states, ([name]) => parsed(name).topic),
      ([name, states]): TopicImage => {
        const partitions = states.map(([, state]) => state)
        return { id: TOPIC_IDS[name]!, name, internal: false, configs: new Map(), partitions, revision: 1 }
      },
    )
    return {
      ...emptyImage,
      brokers: new Map([1, 2, 3].map((id) => [id, broker(id)])),
      topicsByName: new Map(topics.map((topic) => [topic.name, topic])),
      topicsById: new Map(topics.map((topic) => [topic.id, topic])),
    }
  }
}

export function entriesOf({ responses }: ResponseOf<typeof Produce>) {
  return responses.flatMap(({ partitionResponses }) => partitionResponses)
}

/** Returns each batch's base offset, or its error. An entry with both an error and an offset matches neither. */
export function outcomesOf(response: ResponseOf<typeof Produce>): (number | string)[] {
  return entriesOf(response).map(({ errorCode, baseOffset }) =>
    errorCode === 0 ? baseOffset : `${errorName(errorCode)}${baseOffset === -1 ? '' : ` at ${baseOffset}`}`,
  )
}

function parsed(name: string): { topic: string; index: number } {
  const [topic, index] = name.split('-')
  return { topic: topic!, index: Number(index) }
}
