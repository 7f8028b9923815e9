/** What the clients of one application share: the topic's metadata, its ledgers, and the set of their connections. */
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { Ledger } from './ledger.ts'
import { checkCode, type Dial, Link, type Retrying, retryAsClient } from './links.ts'
import { BROKER_IDS, PARTITIONS_PER_TOPIC } from './shape.ts'

export interface TopicOptions extends Retrying {
  readonly name: string
  readonly dial: Dial
  /** Called with an error that has ended one of the clients. */
  readonly onFailure: (error: unknown) => void
}

export interface Partition {
  readonly index: number
  readonly ledger: Ledger
  leader: number
  leaderEpoch: number
  /** The group's position. */
  position: number
  /** When the latest successful Produce and OffsetCommit requests were sent. */
  writtenMs: number
  committedMs: number
}

interface FetchOptions {
  readonly partitions: readonly Partition[]
  readonly offsetOf: (partition: Partition) => number
  readonly waitMs: number
}

/** The latest versions that identify topics by name. */
export const BY_NAME = { produce: { versionMax: 12 }, fetch: { versionMax: 12 }, offsets: { versionMax: 9 } }

const FETCH_BYTES_MAX = 1024 * 1024

export class Topic {
  readonly name: string
  readonly signal: AbortSignal
  readonly onError: (error: unknown) => void
  readonly onFailure: (error: unknown) => void
  readonly partitions: readonly Partition[]
  readonly links = new Set<Link>()
  /** The producer's connections, by broker id. They also carry the requests for metadata. */
  readonly producerLinks: ReadonlyMap<number, Link>
  readonly #dial: Dial
  #refreshing: Promise<void> | null = null
  #rotation = 0

  constructor({ name, dial, signal, onError, onFailure }: TopicOptions) {
    this.name = name
    this.signal = signal
    this.onError = onError
    this.onFailure = onFailure
    this.#dial = dial
    this.producerLinks = new Map(BROKER_IDS.map((id) => [id, this.newLink(id)]))
    this.partitions = Array.from({ length: PARTITIONS_PER_TOPIC }, (_, index) => ({
      index,
      ledger: new Ledger(),
      leader: BROKER_IDS[0]!,
      leaderEpoch: -1,
      position: 0,
      writtenMs: 0,
      committedMs: 0,
    }))
  }

  newLink(brokerId: number): Link {
    const link = new Link(brokerId, this.#dial)
    this.links.add(link)
    return link
  }

  dropLink(link: Link): void {
    link.drop()
    this.links.delete(link)
  }

  /** Prefers an open connection without a Produce request, which may be waiting for a dead follower. */
  anyLink(): Link {
    const all = [...this.producerLinks.values()]
    const open = all.filter(({ isOpen }) => isOpen)
    const links = [open.filter(({ isIdle }) => isIdle), open, all].find(({ length }) => length > 0)!
    return links[this.#rotation++ % links.length]!
  }

  /** Updates the leaders. Concurrent calls share one request. */
  async refresh(): Promise<void> {
    this.#refreshing ??= this.retry(async () => {
      const request = { topics: [{ name: this.name }], allowAutoTopicCreation: false }
      const [topic] = (await this.anyLink().request(Metadata, request)).topics
      checkCode(topic!.errorCode)
      for (const { partitionIndex, leaderId, leaderEpoch } of topic!.partitions) {
        const partition = this.partitions[partitionIndex]!
        if (leaderId < 0 || leaderEpoch < partition.leaderEpoch) continue
        partition.leader = leaderId
        partition.leaderEpoch = leaderEpoch
      }
    }).finally(() => {
      this.#refreshing = null
    })
    await this.#refreshing
  }

  /** Returns the id of the broker that coordinates the topic's group. */
  async findCoordinator(link = this.anyLink()): Promise<number> {
    const { coordinators } = await link.request(FindCoordinator, { coordinatorKeys: [this.name] })
    checkCode(coordinators[0]!.errorCode)
    return coordinators[0]!.nodeId
  }

  /** Rejects if any partition has an error. */
  async fetch(link: Link, options: FetchOptions) {
    const partitions = options.partitions.map((one) => ({
      partition: one.index,
      fetchOffset: options.offsetOf(one),
      partitionMaxBytes: FETCH_BYTES_MAX,
    }))
    const request = { maxWaitMs: options.waitMs, minBytes: 1, topics: [{ topic: this.name, partitions }] }
    const { errorCode, responses } = await link.request(Fetch, request, BY_NAME.fetch)
    checkCode(errorCode)
    return responses[0]!.partitions.map(({ partitionIndex, errorCode: code, records, highWatermark }) => {
      checkCode(code)
      return { partition: this.partitions[partitionIndex]!, records: records ?? Buffer.alloc(0), highWatermark }
    })
  }

  retry<T>(attempt: () => Promise<T>): Promise<T> {
    return retryAsClient(attempt, this)
  }
}
