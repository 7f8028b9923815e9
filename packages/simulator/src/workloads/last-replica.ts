/**
 * The last in-sync replica is lost, and an unclean election follows, through `unclean.leader.election.enable` or an
 * operator's command. The replica with the most records must be elected, so that a record is lost only if no live
 * replica has it. This workload stops brokers one by one, so it runs after all faults have healed.
 */
import { type Random, seededRandom } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import { createTopics, deleteRecords, electLeaders } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import type { Events } from '../checkers/events.ts'
import type { FinalLogs, TopicPartition, Workload } from './workload.ts'

export interface LastReplicaOptions {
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
  readonly inSync: (topicPartition: TopicPartition) => readonly number[]
  /** Shuts the broker down cleanly. */
  readonly stop: (brokerId: number) => Promise<void>
  /** Kills the broker, as `kill -9` does. */
  readonly kill: (brokerId: number) => void
  /** Returns the values of the records that the broker backed up before truncating them. */
  readonly savedValues: (brokerId: number, topicPartition: TopicPartition) => readonly string[]
  /** Starts the broker, with an empty disk if `isDiskLost` is set. */
  readonly start: (brokerId: number, options: { isDiskLost: boolean }) => Promise<void>
  /** Whether the cluster survives the loss of a disk. */
  readonly losesDisks: boolean
  /** Whether the workload calls DeleteRecords while only two replicas are running. */
  readonly deletesRecords: boolean
  /** The log start offset of the leader. */
  readonly logStartOffset: (topicPartition: TopicPartition) => number | null
}

const TOPIC_PARTITION: TopicPartition = { topic: 'last-replica', partition: 0 }
/** The minimum time without faults, which is long enough for clients and brokers to reconnect. */
const CALM_MS_MIN = 3_000
const POLL_MS = 100
const TIMEOUT_MS = 10_000
/**
 * With one broker left, the shared client's request for the new leader waits behind other loads' requests, which time
 * out one by one.
 */
const DELIVERY_TIMEOUT_MS = 30_000
/**
 * The delay between two broker restarts. It is shorter than the session timeout, which is how long an election waits
 * for a replica.
 */
const START_PAUSE_MS_MAX = 1_000
const TIMEOUTS = { deliveryTimeoutMs: DELIVERY_TIMEOUT_MS, requestTimeoutMs: 2_000 }

export class LastReplica implements Workload {
  readonly #options: LastReplicaOptions
  readonly #random: Random
  readonly #stop = new AbortController()
  /** The offset below which the cluster has confirmed the deletion of records. */
  #deletedTo = 0
  #finalStart = 0
  /** The last in-sync replica, if it has restarted with its disk intact. */
  #returned: number | null = null
  /** Whether an election failed with ELECTION_NOT_NEEDED while the stopped broker was still the leader. */
  #wasNotNeeded = false
  #left = 'the last in-sync replica has not been lost yet'
  #running: Promise<void> = Promise.resolve()

  constructor(options: LastReplicaOptions) {
    this.#options = options
    this.#random = seededRandom(`last replica of ${options.seed}`)
  }

  quiesce(): void {
    this.#running = this.#run().catch((error: Error) => {
      this.#left = `the loss of the last in-sync replica could not be simulated: ${error.message}`
    })
  }

  unrest(): string | null {
    return this.#left === '' ? null : this.#left
  }

  check(logs: FinalLogs): string[] {
    if (this.#wasNotNeeded) return ['election skipped: ELECTION_NOT_NEEDED for a partition whose leader has stopped']
    const values = new Set(logs(TOPIC_PARTITION).records.map(({ value }) => value))
    const gone = ['of all', 'of two'].slice(this.#deletedTo).filter((value) => !values.has(value))
    if (this.#finalStart < this.#deletedTo) {
      return [
        `deletion undone: after an unclean election the log starts at ${this.#finalStart}, not at ${this.#deletedTo}`,
      ]
    }
    if (
      this.#returned !== null &&
      !this.#options.savedValues(this.#returned, TOPIC_PARTITION).includes('of the last')
    ) {
      return [`truncated without a copy: broker ${this.#returned} had the committed record "of the last"`]
    }
    return gone.map((value) => `unclean loss: the record "${value}" is missing, although a live replica had it`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    await this.#running
  }

  async #run(): Promise<void> {
    const { time, calmSinceMs } = this.#options
    const isCalm = (): boolean => time.monotonicMs() - (calmSinceMs() ?? Number.POSITIVE_INFINITY) >= CALM_MS_MIN
    await this.#until(isCalm)
    if (this.#stop.signal.aborted) return
    await this.#loseLast()
    this.#options.events.count('last replica lost')
    this.#left = ''
  }

  async #loseLast(): Promise<void> {
    const { client, brokers, losesDisks, leaderOf, inSync, stop, start, time, log } = this.#options
    const [least, most, last] = brokers.toSorted(() => this.#random.below(3) - 1) as [number, number, number]
    const isByCommand = this.#random.below(2) === 0
    const isDiskLost = losesDisks && this.#random.below(2) === 0
    const configs = { 'min.insync.replicas': '1', 'unclean.leader.election.enable': String(!isByCommand) }
    const assignments = [brokers.toSorted(() => this.#random.below(3) - 1)]
    const [made] = await createTopics(client, [{ name: TOPIC_PARTITION.topic, assignments, configs }], {
      timeoutMs: TIMEOUT_MS,
    })
    if (made?.error != null) throw made.error
    log(`brokers ${least}, ${most} and ${last} stop one after another`)
    await using producer = new Producer(client, TIMEOUTS)
    const send = (value: string) => producer.send(TOPIC_PARTITION.topic, { partition: 0, value })
    await send('of all')
    await stop(least)
    const { offset } = await send('of two')
    if (this.#options.deletesRecords) await this.#deleteBelow(offset! + this.#random.below(2))
    await stop(most)
    await send('of the last')
    // Either stop the broker cleanly, or kill it so that its checkpointed high watermark is stale.
    if (this.#random.below(2) === 0) await stop(last)
    else this.#options.kill(last)
    const returning = [least, most, ...(isDiskLost ? [last] : [])].toSorted(() => this.#random.below(3) - 1)
    for (const id of returning) {
      await start(id, { isDiskLost: id === last })
      await time.sleep(this.#random.below(START_PAUSE_MS_MAX))
    }
    if (isByCommand) await this.#until(async () => await this.#elect(last))
    await this.#until(() => leaderOf(TOPIC_PARTITION) >= 0)
    log(`broker ${leaderOf(TOPIC_PARTITION)} leads ${TOPIC_PARTITION.topic} after an unclean election`)
    if (!isDiskLost) await start(last, { isDiskLost })
    if (!isDiskLost) this.#returned = last
    // Wait for a full ISR, because only then do all replicas have the leader's records.
    await this.#until(() => inSync(TOPIC_PARTITION).length === brokers.length)
    this.#finalStart = this.#options.logStartOffset(TOPIC_PARTITION) ?? 0
  }

  async #deleteBelow(beforeOffset: number): Promise<void> {
    const [done] = await deleteRecords(this.#options.client, [{ ...TOPIC_PARTITION, beforeOffset }], {
      timeoutMs: TIMEOUT_MS,
    })
    if (done?.error !== null) throw done?.error
    this.#deletedTo = done.logStartOffset
  }

  async #elect(stopped: number): Promise<boolean> {
    const { client, leaderOf } = this.#options
    const elections = electLeaders(client, 'unclean', { partitions: [TOPIC_PARTITION], timeoutMs: TIMEOUT_MS })
    const [done] = await elections.catch(() => [])
    this.#wasNotNeeded ||= done?.error?.error === 'ELECTION_NOT_NEEDED' && leaderOf(TOPIC_PARTITION) === stopped
    return done?.error === null
  }

  async #until(isSo: () => boolean | Promise<boolean>): Promise<void> {
    while (!this.#stop.signal.aborted && !(await isSo())) {
      await this.#options.time.sleep(POLL_MS, { signal: this.#stop.signal }).catch(() => undefined)
    }
  }
}
