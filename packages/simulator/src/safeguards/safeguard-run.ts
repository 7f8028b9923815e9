/** The cluster of one run of `safeguards` or `stale-settings`, with a client and a topic of one partition. */
import type { Random } from '@ottla/base'
import type { Client } from '@ottla/client'
import { createTopics, electLeaders } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import type { PartitionImage } from '@ottla/metadata'
import { mistakeIn } from '../checkers/log-lines.ts'
import { storedOffsets } from '../checkers/replica-logs.ts'
import { SimulatedCluster } from '../cluster.ts'
import type { Trial } from '../search/trial.ts'

export const TOPIC_PARTITION = { topic: 'guarded', partition: 0 }

export const RECOVERY_TIMEOUT_MS = 20_000
export const TRANSACTION_TIMEOUT_MS = 5_000

const SETTINGS = {
  'log.cleaner.backoff.ms': '500',
  'log.initial.task.delay.ms': '500',
  'log.retention.check.interval.ms': '500',
  'unclean.recovery.timeout.ms': `${RECOVERY_TIMEOUT_MS}`,
  'transaction.max.timeout.ms': `${TRANSACTION_TIMEOUT_MS}`,
  'transaction.abort.timed.out.transaction.cleanup.interval.ms': '500',
  'transaction.state.log.num.partitions': '1',
  'transaction.state.log.replication.factor': '1',
  'transaction.state.log.min.isr': '1',
}

export class SafeguardRun implements AsyncDisposable {
  readonly trial: Trial
  readonly random: Random
  readonly cluster: SimulatedCluster
  readonly client: Client
  /** The values of the acknowledged records, in order. */
  readonly sent: string[] = []

  private constructor(trial: Trial, cluster: SimulatedCluster, client: Client) {
    this.trial = trial
    this.random = trial.random('safeguards')
    this.cluster = cluster
    this.client = client
  }

  static async start(trial: Trial): Promise<SafeguardRun> {
    const hasJournal = trial.has('journal')
    const options = { seed: trial.seed, trial, settings: SETTINGS, hasJournal: () => hasJournal }
    const cluster = await SimulatedCluster.start(options)
    return new SafeguardRun(trial, cluster, await cluster.client({ isSteady: true }))
  }

  get state(): PartitionImage {
    return this.cluster.image.topicsByName.get(TOPIC_PARTITION.topic)!.partitions[0]!
  }

  /** Returns the brokers in a random order. */
  shuffledIds(): [number, number, number] {
    const ranked = this.cluster.ids.map((id) => ({ id, rank: this.random.float() }))
    return ranked.sort((left, right) => left.rank - right.rank).map(({ id }) => id) as [number, number, number]
  }

  async createTopic(replicas: readonly number[], configs: Readonly<Record<string, string>> = {}): Promise<void> {
    await this.cluster.time.until(
      createTopics(this.client, [{ name: TOPIC_PARTITION.topic, assignments: [replicas], configs }]),
    )
  }

  /** Sends two to five records with the same key, each in its own batch. */
  async send(): Promise<void> {
    const { time } = this.cluster
    const producer = new Producer(this.client)
    for (let count = 2 + this.random.below(4); count > 0; count--) {
      const value = `value ${this.sent.length}`
      await time.until(producer.send(TOPIC_PARTITION.topic, { key: 'key', value }))
      this.sent.push(value)
    }
    await time.until(producer.close())
  }

  /** Restarts a broker with these settings in its file. */
  async restartWith(id: number, settings: Readonly<Record<string, string>>): Promise<void> {
    await this.cluster.stopBroker(id)
    this.cluster.override(id, { settings })
    await this.cluster.startBroker(id)
  }

  /** Leaves 4 % of the broker's disk free, which is room enough for a run. */
  nearlyFillDisk(id: number): void {
    const disk = this.cluster.disk(id)
    const space = disk.space.bind(disk)
    disk.space = (path) => {
      const { totalBytes } = space(path)
      return { totalBytes, usableBytes: Math.floor(totalBytes * 0.04) }
    }
  }

  /** The number of the topic's records on the broker's disk. */
  recordsOn(id: number): number {
    return storedOffsets(this.cluster.disk(id), TOPIC_PARTITION).size
  }

  /** Waits until all replicas are in sync, and makes the first one the leader. */
  async settle(): Promise<void> {
    const { time } = this.cluster
    await time.untilTrue(() => this.state.isr.length === this.state.replicas.length)
    await time.until(electLeaders(this.client, 'preferred', { partitions: [TOPIC_PARTITION] }))
    await time.run(1_000)
  }

  /** Reads the topic, and returns an anomaly unless it begins with these values. */
  async expect(values: readonly string[]): Promise<string[]> {
    const read = await this.cluster.time.until(readValues(this.client, TOPIC_PARTITION.topic))
    const lost = values.filter((value, index) => read[index] !== value)
    return lost.length === 0 ? [] : [`lost: ${lost.length} of ${values.length} acknowledged records, from "${lost[0]}"`]
  }

  /** Whether any broker has logged this event. */
  hasLogged(event: string): boolean {
    return this.#lines.some(({ fields }) => fields['event'] === event)
  }

  /** The logged programming errors. */
  get mistakes(): string[] {
    return this.#lines.flatMap((line) => mistakeIn(line) ?? []).map((mistake) => `mistake: ${mistake}`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster.time.until(this.client[Symbol.asyncDispose]())
    await this.cluster[Symbol.asyncDispose]()
  }

  get #lines() {
    return this.cluster.ids.flatMap((id) => this.cluster.logger(id).lines)
  }
}
