/**
 * A member of an application's group. It follows its coordinator, fetches its partitions from their leaders, and
 * commits its positions.
 */
import { systemClock, systemTimers } from '@ottla/base/time'
import type { BrokerConnection } from '@ottla/client/connection'
import { errorName } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { batchesIn, batchLastOffset } from '@ottla/protocol/records'
import { ClassicMember, ConsumerMember, RETRIABLE, type Tally } from '../load/group-member.ts'
import { checkCode, idle, type Link } from './links.ts'
import { BROKER_IDS } from './shape.ts'
import { BY_NAME, type Partition, type Topic } from './topic.ts'

export interface ConsumerOptions {
  readonly name: string
  readonly protocol: 'classic' | 'consumer'
  /** A fraction of each interval, which spreads the heartbeats and commits of the groups over it. */
  readonly phase: number
  readonly tally: Tally
}

const COMMIT_INTERVAL_MS = 5000
/** A consumer's default of 500 ms would spend the cores on empty responses. */
const FETCH_WAIT_MS = 10_000
const UNASSIGNED_POLL_MS = 500

export class Consumer {
  readonly #topic: Topic
  readonly #member: ClassicMember | ConsumerMember
  readonly #phase: number
  #coordinator: Link | null = null
  #isCoordinatorKnown = false

  constructor(topic: Topic, { protocol, ...options }: ConsumerOptions) {
    this.#topic = topic
    this.#phase = options.phase
    this.#member = new (protocol === 'classic' ? ClassicMember : ConsumerMember)({
      ...options,
      connection: { request: this.#askCoordinator },
      timers: systemTimers,
      nowMs: () => systemClock.monotonicMs(),
      group: topic.name,
      topic: topic.name,
      partitions: topic.partitions.length,
    })
  }

  start(): void {
    const fetching = BROKER_IDS.map((id) => this.#consume(this.#topic.newLink(id)))
    for (const work of [this.#member.join(), this.#commitAtIntervals(), ...fetching]) work.catch(this.#topic.onFailure)
  }

  stop(): void {
    this.#member.stop()
  }

  get coordinator(): Link | null {
    return this.#coordinator
  }

  get #owned(): Partition[] {
    return this.#member.partitions.map((index) => this.#topic.partitions[index]!)
  }

  /** Retries the request until a coordinator has answered it. */
  readonly #askCoordinator: BrokerConnection['request'] = (api, value, options) =>
    this.#topic.retry(async () => {
      // The producer's connections may be far behind this one in the `DialQueue`.
      const own = this.#coordinator?.isOpenOrOpening === true ? this.#coordinator : undefined
      if (!this.#isCoordinatorKnown) this.#useCoordinator(await this.#topic.findCoordinator(own))
      try {
        const response = await this.#coordinator!.request(api, value, options)
        const { errorCode = 0 } = response as { errorCode?: number }
        if (RETRIABLE.includes(errorName(errorCode))) checkCode(errorCode)
        return response
      } catch (error) {
        this.#isCoordinatorKnown = false
        throw error
      }
    })

  #useCoordinator(brokerId: number): void {
    this.#isCoordinatorKnown = true
    if (this.#coordinator?.brokerId === brokerId) return
    if (this.#coordinator !== null) this.#topic.dropLink(this.#coordinator)
    this.#coordinator = this.#topic.newLink(brokerId)
  }

  /** A commit that is rejected is not retried, because the next one replaces it. */
  async #commitAtIntervals(): Promise<void> {
    await idle(COMMIT_INTERVAL_MS * this.#phase)
    while (!this.#topic.signal.aborted) {
      if (this.#member.partitions.length > 0) await this.#commit()
      await idle(COMMIT_INTERVAL_MS)
    }
  }

  async #commit(): Promise<void> {
    const { name, onError } = this.#topic
    const offsets = new Map(this.#owned.map(({ index, position }) => [index, position]))
    const partitions = Array.from(offsets, ([partitionIndex, committedOffset]) => ({
      partitionIndex,
      committedOffset,
      committedMetadata: '',
    }))
    const { memberId, epoch } = this.#member
    const request = { groupId: name, memberId, generationIdOrMemberEpoch: epoch, topics: [{ name, partitions }] }
    const sentMs = systemClock.monotonicMs()
    const { topics } = await this.#askCoordinator(OffsetCommit, request, BY_NAME.offsets)
    for (const { partitionIndex, errorCode } of topics[0]!.partitions) {
      if (errorCode !== 0) {
        onError(errorName(errorCode))
        continue
      }
      const partition = this.#topic.partitions[partitionIndex]!
      partition.ledger.committed = Math.max(partition.ledger.committed, offsets.get(partitionIndex)!)
      partition.committedMs = sentMs
    }
  }

  /**
   * Fetches those of the member's partitions that the link's broker leads. Like Kafka's consumer, it updates the
   * leaders after an error.
   */
  async #consume(link: Link): Promise<void> {
    const topic = this.#topic
    const fetchOnce = async (): Promise<void> => {
      const partitions = this.#owned.filter(({ leader }) => leader === link.brokerId)
      if (partitions.length === 0) return await idle(UNASSIGNED_POLL_MS)
      const fetched = await topic.fetch(link, { partitions, offsetOf: (one) => one.position, waitMs: FETCH_WAIT_MS })
      for (const { partition, records } of fetched) {
        for (const batch of batchesIn(records))
          partition.position = Math.max(partition.position, batchLastOffset(batch, 0) + 1)
      }
    }
    while (!topic.signal.aborted) {
      let attempts = 0
      await topic.retry(async () => {
        if (attempts++ > 0) await topic.refresh()
        await fetchOnce()
      })
    }
  }
}
