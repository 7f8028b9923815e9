/**
 * Treats a committed offset as a linearizable register. One client commits increasing offsets, and another fetches the
 * offset from every broker, including those that are not the coordinator. A successful response must contain an offset
 * no lower than the last one that was acknowledged before the request was sent. In half of the runs, the writer commits
 * only once per new coordinator, right after its election.
 */
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import { alterGroupOffsets } from '@ottla/client/admin'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { partitionOfKey } from '@ottla/protocol/persisted/key-partition.ts'
import type { Trial } from '../search/trial.ts'
import { SETTINGS } from '../topics.ts'
import { pause } from './stale-request.ts'
import type { TopicPartition, Workload } from './workload.ts'

export interface OffsetRegisterOptions {
  readonly trial: Trial
  readonly time: FakeTime
  /** The clients of the writer and of the reader. */
  readonly first: Client
  readonly steady: Client
  readonly brokers: readonly number[]
  readonly topicPartition: TopicPartition
  readonly leaderOf: (topicPartition: TopicPartition) => number
}

const GROUP = 'register'
const PAUSE_MS_MAX = 150
const TIMEOUT_MS = 1_000
/** The timeout is short, because a request that has been pending for longer is too old to reveal a stale response. */
const READ_TIMEOUT_MS = 300
/** The last OffsetFetch version that queries a single group. */
const VERSION_MAX = 7

export class OffsetRegister implements Workload {
  readonly #options: OffsetRegisterOptions
  readonly #calm = new AbortController()
  readonly #running: Promise<unknown>
  #confirmed = -1
  #anomaly: string | null = null

  constructor(options: OffsetRegisterOptions) {
    this.#options = options
    this.#running = Promise.all([this.#keepCommitting(), ...options.brokers.map((id) => this.#keepFetching(id))])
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

  async #keepCommitting(): Promise<void> {
    const { trial, time } = this.#options
    const [random, { signal }] = [trial.random('register'), this.#calm]
    const followsFailovers = trial.has('commit-after-failover')
    for (let offset = 0; !signal.aborted; offset++) {
      const id = followsFailovers ? this.#coordinatorId() : -1
      const committing = id < 0 ? this.#commit(offset) : this.#commitAt(id, offset)
      const isConfirmed = await committing.catch(() => false)
      if (isConfirmed) this.#confirmed = offset
      // Stay idle until the coordinator changes, because a deposed coordinator serves stale reads only while it has no
      // pending commit.
      do await pause(time, 1 + random.below(PAUSE_MS_MAX), signal)
      while (isConfirmed && id >= 0 && id === this.#coordinatorId() && !signal.aborted)
    }
  }

  /** Returns the coordinator according to the metadata store, or −1 if there is none. */
  #coordinatorId(): number {
    const partition = partitionOfKey(GROUP, Number(SETTINGS['offsets.topic.num.partitions']))
    return this.#options.leaderOf({ topic: '__consumer_offsets', partition })
  }

  async #commit(offset: number): Promise<boolean> {
    const { first, topicPartition } = this.#options
    const [outcome] = await alterGroupOffsets(first, GROUP, {
      offsets: [{ ...topicPartition, offset }],
      timeoutMs: TIMEOUT_MS,
    })
    return outcome?.error === null
  }

  async #commitAt(id: number, committedOffset: number): Promise<boolean> {
    const { first, topicPartition } = this.#options
    const connection = await first.connections.to(id, 'main', { signal: this.#calm.signal })
    const topics = [
      { name: topicPartition.topic, partitions: [{ partitionIndex: topicPartition.partition, committedOffset }] },
    ]
    const limits = { timeoutMs: TIMEOUT_MS, versionMax: VERSION_MAX }
    const response = await connection.request(OffsetCommit, { groupId: GROUP, memberId: '', topics }, limits)
    return response.topics[0]?.partitions[0]?.errorCode === 0
  }

  async #keepFetching(id: number): Promise<void> {
    const { trial, time } = this.#options
    const [random, { signal }] = [trial.random(`reader of broker ${id}`), this.#calm]
    while (!signal.aborted) {
      await this.#fetch(id).catch(() => undefined)
      await pause(time, 1 + random.below(PAUSE_MS_MAX), signal)
    }
  }

  async #fetch(id: number): Promise<void> {
    const { trial, steady, topicPartition } = this.#options
    const connection = await steady.connections.to(id, 'main', { signal: this.#calm.signal })
    const confirmed = this.#confirmed
    const request = {
      groupId: GROUP,
      topics: [{ name: topicPartition.topic, partitionIndexes: [topicPartition.partition] }],
    }
    const response = await connection.request(OffsetFetch, request, {
      timeoutMs: READ_TIMEOUT_MS,
      versionMax: VERSION_MAX,
    })
    const row = response.topics[0]?.partitions[0]
    if (response.errorCode !== 0 || row?.errorCode !== 0) return
    trial.count('offset fetched')
    if (row.committedOffset >= confirmed || this.#anomaly !== null) return
    this.#anomaly = `stale offset: broker ${id} returned ${row.committedOffset} after ${confirmed} was confirmed`
    trial.log(this.#anomaly)
  }
}
