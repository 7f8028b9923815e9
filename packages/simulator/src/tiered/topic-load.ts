/**
 * One topic with one partition, and its clients: a producer, and a consumer that reads from the beginning or a random
 * offset.
 */
import type { Random } from '@ottla/base'
import type { Partition } from '@ottla/broker/testing/internals.ts'
import type { Client } from '@ottla/client'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import type { PartitionImage } from '@ottla/metadata'
import type { SimulatedCluster } from '../cluster.ts'
import type { Trial } from '../search/trial.ts'
import { type OffsetRange, type Reading, RecordHistory } from './record-history.ts'
import type { TopicPlan, UntieredMode } from './tiered-plan.ts'

const SEND_PAUSE_MS_MAX = 300
const READ_PAUSE_MS_MAX = 5000
const VALUE_BYTES_MIN = 100
const VALUE_BYTES_MAX = 1000
/** Twice the size of a record in the log, because retention estimates the size of a partial segment. */
const RETAINED_BYTES_MAX = 2400
/**
 * The producer of a compacted topic alternates between inserts and updates of one key. These are the average burst
 * lengths.
 */
const BURST_RECORDS = { inserts: 2, updates: 7 }

export interface TopicLoadOptions {
  readonly cluster: SimulatedCluster
  readonly trial: Trial
  readonly client: Client
  readonly plan: TopicPlan
}

export class TopicLoad {
  readonly name: string
  readonly id: string
  readonly plan: TopicPlan
  readonly history = new RecordHistory()
  /**
   * The topic's mode from the request that disables tiering until the response that confirms that tiering is enabled
   * again. Null at all other times.
   */
  untiered: UntieredMode | null
  wasTieringDisabled = false
  /**
   * The offset below which the operator has to delete records because objects were lost. Infinity means all records.
   */
  damagedTo = 0
  /** The segments whose objects a disaster has deleted. */
  readonly lostSegments: OffsetRange[] = []
  /** The highest leader epoch before a backup was restored. Clients ignore leaders with lower epochs. */
  forgottenEpoch = -1
  /** The keys of the segments that `ottla bucket rebuild` has listed. */
  readonly rebuiltKeys = new Set<string>()
  readonly #options: TopicLoadOptions
  readonly #producer: Producer
  readonly #random: Random
  readonly #consumers = new AbortController()
  #consuming: Promise<void> = Promise.resolve()
  #sent = 0
  #pendingSends = 0
  #localStartOffsetMax = 0
  #isReading = false
  #isUpdating = false
  #isStopped = false

  /** The topic must already exist. */
  constructor(name: string, options: TopicLoadOptions) {
    const { cluster, trial, client, plan } = options
    this.name = name
    this.id = cluster.image.topicsByName.get(name)!.id
    this.plan = plan
    this.untiered = plan.untiered?.mode ?? null
    this.#options = options
    this.#random = trial.random(`load of ${name}`)
    this.#producer = new Producer(client, { requestTimeoutMs: 2000, deliveryTimeoutMs: 10_000 })
  }

  get topicPartition(): { readonly topic: string; readonly partition: number } {
    return { topic: this.name, partition: 0 }
  }

  get state(): PartitionImage {
    return this.#options.cluster.image.topicsById.get(this.id)!.partitions[0]!
  }

  /** The number of records sent. Because the producer is idempotent, no offset can exceed this number. */
  get sent(): number {
    return this.#sent
  }

  get isProducing(): boolean {
    return this.#pendingSends > 0
  }

  get isReading(): boolean {
    return this.#isReading
  }

  /** Returns the broker's replica, or undefined if the broker is not serving or has no replica. */
  replica(id: number): Partition | undefined {
    const { cluster } = this.#options
    const broker = cluster.ids.includes(id) ? cluster.serving(id) : null
    return broker?.partitions().find(({ topicId }) => topicId === this.id)
  }

  /**
   * Requests a leader epoch above `forgottenEpoch`, and returns whether the partition has reached such an epoch. This
   * has the same effect on the clients as the restart that docs/operate/backup.md prescribes after a restore.
   */
  passForgottenEpoch(): boolean {
    const { leader, leaderEpoch } = this.state
    if (leaderEpoch > this.forgottenEpoch) return true
    this.replica(leader)?.epochs.needAbove(this.forgottenEpoch)
    return false
  }

  /** Returns the highest local log start offset that any call has observed on any replica. */
  observeLocalStart(): number {
    const offsets = this.#options.cluster.ids.map((id) => this.replica(id)?.log.logStartOffset ?? 0)
    this.#localStartOffsetMax = Math.max(this.#localStartOffsetMax, ...offsets)
    return this.#localStartOffsetMax
  }

  start(): void {
    void this.#produce()
    this.#consuming = this.#consume()
  }

  /** Prevents new sends and reads from starting. */
  stop(): void {
    this.#isStopped = true
  }

  abortReading(): void {
    this.#consumers.abort()
  }

  /** Resolves with whether the record was acknowledged. */
  async send(): Promise<boolean> {
    const number = this.#sent++
    const bytes = VALUE_BYTES_MIN + this.#random.below(VALUE_BYTES_MAX - VALUE_BYTES_MIN)
    const isSupersedable = this.#sharesKey()
    const value = paddedValue(number, bytes)
    const acknowledge = this.history.send({ name: nameOf(value), isSupersedable })
    const { retentionBytes } = this.plan
    if (retentionBytes !== null)
      this.history.allowDeletion(this.#sent - Math.floor(retentionBytes / RETAINED_BYTES_MAX))
    this.#pendingSends++
    const sending = this.#producer.send(this.name, {
      partition: 0,
      key: isSupersedable ? 'shared' : `${number}`,
      value,
    })
    const result = await sending.catch(() => null)
    this.#pendingSends--
    if (result !== null) acknowledge(result.offset!)
    return result !== null
  }

  #sharesKey(): boolean {
    const length = this.#isUpdating ? BURST_RECORDS.updates : BURST_RECORDS.inserts
    if (this.#random.below(length) === 0) this.#isUpdating = !this.#isUpdating
    return this.#isUpdating && this.untiered === 'compact' && this.#options.trial.has('compaction-before-tiering', 1)
  }

  /** Reads up to the current log end offset. With `rack`, the consumer prefers the replica in that rack. */
  async read(from: number | 'beginning', options: { signal: AbortSignal; rack?: string }): Promise<Reading> {
    const { signal, rack = '' } = options
    const assignments = [{ ...this.topicPartition, from, until: 'end' } as const]
    await using consumer = await AssignedConsumer.open(this.#options.client, { assignments, rack }, { signal })
    const reading = this.history.beginReading(consumer.positions[0]?.offset ?? 0)
    for await (const batch of consumer.batches({ signal })) {
      for (const { offset, value } of batch.records()) {
        this.history.read(reading, { offset, name: nameOf(String(value)) })
      }
    }
    return reading
  }

  async #produce(): Promise<void> {
    while (!this.#isStopped) {
      void this.send()
      await this.#options.cluster.time.sleep(this.#random.below(SEND_PAUSE_MS_MAX))
    }
  }

  async #consume(): Promise<void> {
    const { cluster, trial } = this.#options
    const random = trial.random(`consumer of ${this.name}`)
    const { signal } = this.#consumers
    for (;;) {
      await cluster.time.sleep(random.below(READ_PAUSE_MS_MAX), { signal }).catch(() => undefined)
      if (this.#isStopped) return
      const from = random.below(2) === 0 ? 'beginning' : random.below(this.history.endOffset + 1)
      const rack = trial.has('follower-fetching') ? rackOf(1 + random.below(cluster.ids.length)) : ''
      this.#isReading = true
      await this.read(from, { signal, rack }).catch((error: Error) => {
        trial.log(`a consumer of ${this.name} has failed: ${error.message}`)
      })
      this.#isReading = false
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stop()
    this.abortReading()
    await Promise.all([this.#consuming, this.#producer[Symbol.asyncDispose]()])
  }
}

export function rackOf(brokerId: number): string {
  return `rack-${brokerId}`
}

function paddedValue(number: number, bytes: number): string {
  return `${number} `.padEnd(bytes, '.')
}

/** Returns a name for an intact value, composed of its number and its size. */
function nameOf(value: string): string {
  const number = Number.parseInt(value, 10)
  return value === paddedValue(number, value.length) ? `${number}, ${value.length} bytes` : 'corrupt'
}
