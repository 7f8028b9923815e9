/**
 * One partition of a transaction is offline when the transaction commits. The producer tries to start another
 * transaction on the other partitions, and crashes. This must not block read_committed consumers of those partitions.
 * Runs after all faults have healed.
 */
import { type Random, seededRandom } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import type { ErrorName } from '@ottla/protocol'
import type { Events } from '../checkers/events.ts'
import { TransactionRequests } from './transaction-requests.ts'
import type { TopicPartition, Workload } from './workload.ts'

export interface OfflinePartitionOptions {
  readonly time: FakeTime
  readonly seed: number | string
  /** A client that is exempt from faults. */
  readonly client: Client
  readonly events: Events
  readonly log: (line: string) => void
  readonly brokers: readonly number[]
  /** Returns the time since which no fault has been active and all brokers have been serving, or null otherwise. */
  readonly calmSinceMs: () => number | null
  readonly leaderOf: (topicPartition: TopicPartition) => number
  /** Whether read_committed consumers can read to the end. */
  readonly isStable: (topicPartition: TopicPartition) => boolean
  /** Shuts the broker down cleanly. */
  readonly stop: (brokerId: number) => Promise<void>
  readonly start: (brokerId: number, options: { isDiskLost: boolean }) => Promise<void>
}

const OFFLINE: TopicPartition = { topic: 'away', partition: 0 }
const NEAR = 'near'
/** The minimum time without faults, which is long enough for clients and brokers to reconnect. */
const CALM_MS_MIN = 3_000
/**
 * The time for which consumers may be blocked. Writing the markers may require a coordinator failover and slow fsyncs.
 */
const HELD_UP_MS_MAX = 10_000
const POLL_MS = 100
const TIMEOUT_MS = 10_000

export class OfflinePartition implements Workload {
  readonly #options: OfflinePartitionOptions
  readonly #random: Random
  readonly #anomalies: string[] = []
  readonly #stop = new AbortController()
  #left = 'no partition has been taken offline yet'
  #running: Promise<void> = Promise.resolve()

  constructor(options: OfflinePartitionOptions) {
    this.#options = options
    this.#random = seededRandom(`away partition of ${options.seed}`)
  }

  quiesce(): void {
    this.#running = this.#run().catch((error: Error) => {
      this.#left = `a partition is offline: ${error.message}`
    })
  }

  unrest(): string | null {
    return this.#left === '' ? null : this.#left
  }

  check(): string[] {
    return this.#anomalies
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    await this.#running
  }

  async #run(): Promise<void> {
    const { time, calmSinceMs } = this.#options
    await this.#until(() => time.monotonicMs() - (calmSinceMs() ?? Number.POSITIVE_INFINITY) >= CALM_MS_MIN)
    if (this.#stop.signal.aborted) return
    await this.#leaveOneOut()
    this.#options.events.count('partition away')
    this.#left = ''
  }

  async #leaveOneOut(): Promise<void> {
    const { client, brokers, leaderOf, stop, start, log, time } = this.#options
    const offlineId = brokers[this.#random.below(brokers.length)]!
    // Make each broker lead one partition, so that one of the leaders is also the transaction coordinator.
    const assignments = brokers.map((id) => [id, ...brokers.filter((other) => other !== id)])
    const others = assignments.map((_, partition): TopicPartition => ({ topic: NEAR, partition }))
    const topicPartitions = [...others, OFFLINE]
    const configs = { 'min.insync.replicas': '1' }
    const topics = [
      { name: NEAR, assignments, configs },
      { name: OFFLINE.topic, assignments: [[offlineId]], configs },
    ]
    for (const { error } of await createTopics(client, topics, { timeoutMs: TIMEOUT_MS })) if (error) throw error
    const { signal } = this.#stop
    const requests = new TransactionRequests({
      client,
      clock: time,
      transactionalId: OFFLINE.topic,
      protocol: 2,
      leaderOf,
      signal,
    })
    const write = (topicPartition: TopicPartition, value: string) => () =>
      requests.produce(topicPartition, { values: [value], baseSequence: 0 })
    await this.#done(() => requests.begin(false))
    for (const topicPartition of topicPartitions) await this.#done(write(topicPartition, 'first'))
    log(`broker ${offlineId} stops before the commit of a transaction that includes its partition`)
    await stop(offlineId)
    await this.#until(() =>
      others.every((topicPartition) => leaderOf(topicPartition) >= 0 && leaderOf(topicPartition) !== offlineId),
    )
    const outcome = await this.#commit(requests)
    if (outcome === 'committed') await this.#beginNext(others.map((topicPartition) => write(topicPartition, 'second')))
    if (outcome !== 'unknown') await this.#watch(others)
    await start(offlineId, { isDiskLost: false })
    await this.#until(() =>
      topicPartitions.every(
        (topicPartition) => leaderOf(topicPartition) >= 0 && this.#options.isStable(topicPartition),
      ),
    )
  }

  /**
   * Commits the transaction. The outcome is unknown if the coordinator cannot store the decision, which can happen
   * because an operator may have reduced the transaction state partition to two replicas.
   */
  async #commit(requests: TransactionRequests): Promise<'committed' | 'aborted' | 'unknown'> {
    const { time } = this.#options
    const end = (isCommit: boolean) => requests.end(isCommit).catch(() => null)
    const endMs = time.monotonicMs() + TIMEOUT_MS
    let outcome: 'committed' | 'aborted' | 'unknown' = 'unknown'
    await this.#until(async () => {
      const error = await end(true)
      if (error === 'NONE') outcome = 'committed'
      // If the coordinator has moved to a broker whose clock is ahead, the transaction may have timed out.
      else if (error === 'PRODUCER_FENCED' && (await end(false)) === 'NONE') outcome = 'aborted'
      return outcome !== 'unknown' || time.monotonicMs() > endMs
    })
    return outcome
  }

  /**
   * Checks that no new transaction can begin, because a new transaction could not end before the offline partition has
   * received its marker.
   */
  async #beginNext(writes: readonly (() => Promise<ErrorName>)[]): Promise<void> {
    for (const write of writes) {
      if ((await write().catch(() => null)) !== 'NONE') continue
      this.#anomalies.push('held up: a transaction began while a marker of the previous transaction was missing')
    }
  }

  async #watch(topicPartitions: readonly TopicPartition[]): Promise<void> {
    const { time, isStable } = this.#options
    const endMs = time.monotonicMs() + HELD_UP_MS_MAX
    await this.#until(() => topicPartitions.every(isStable) || time.monotonicMs() > endMs)
    const blocked = topicPartitions
      .filter((topicPartition) => !isStable(topicPartition))
      .map(({ partition }) => partition)
    if (blocked.length === 0) return
    this.#anomalies.push(
      `held up: readers of partitions ${blocked.join(', ')} of "${NEAR}" wait for another partition that is offline`,
    )
  }

  async #done(attempt: () => Promise<ErrorName>): Promise<void> {
    await this.#until(async () => (await attempt().catch(() => null)) === 'NONE')
  }

  async #until(isSo: () => boolean | Promise<boolean>): Promise<void> {
    while (!this.#stop.signal.aborted && !(await isSo())) {
      await this.#options.time.sleep(POLL_MS, { signal: this.#stop.signal }).catch(() => undefined)
    }
  }
}
