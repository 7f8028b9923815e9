/**
 * The cluster of one run of the `operator-mistakes` scenario. Clients produce to a local, a tiered and a diskless
 * topic, read them, and commit offsets. Nothing is old enough to expire, so every acknowledged record, offset and topic
 * must be there at the end.
 */
import type { LogLine } from '@ottla/base/testing/memory-logger.ts'
import type { Client } from '@ottla/client'
import { alterGroupOffsets, createTopics, listGroupOffsets } from '@ottla/client/admin'
import type { MetadataImage } from '@ottla/metadata'
import { RECOVERY_MS_MAX } from '../checkers/liveness.ts'
import { ClusterWatch } from '../checkers/watch.ts'
import { SimulatedCluster } from '../cluster.ts'
import { wholeLog } from '../final-checks.ts'
import { paceOf } from '../pace.ts'
import { Rest } from '../rest.ts'
import { restoreRecords } from '../restored-records.ts'
import type { Trial } from '../search/trial.ts'
import { disklessSettings, SETTINGS } from '../topics.ts'
import { OffsetRegister } from '../workloads/offset-register.ts'
import { ProduceAndRead } from '../workloads/produce-and-read.ts'
import type { TopicPartition } from '../workloads/workload.ts'

export const [LOCAL, TIERED, DISKLESS] = ['local', 'tiered', 'diskless'] as const

/** All topics have the default retention of seven days. */
const CONFIGS = {
  [LOCAL]: { 'internal.segment.bytes': '2000' },
  [TIERED]: { 'internal.segment.bytes': '2000', 'remote.storage.enable': 'true', 'local.retention.bytes': '1' },
  [DISKLESS]: { 'remote.storage.enable': 'true', 'diskless.enable': 'true' },
}
const TOPIC_PARTITIONS: readonly TopicPartition[] = Object.keys(CONFIGS).flatMap((topic) =>
  [0, 1].map((partition) => ({ topic, partition })),
)
/**
 * Groups that commit only before the mistake, or once during it. Consecutive names belong to different partitions of
 * the offsets topic.
 */
const IDLE_GROUPS = ['idle-1', 'idle-2']
const IDLE_OFFSET = 1

const FREQUENT_TASKS = {
  'log.initial.task.delay.ms': '500',
  'log.retention.check.interval.ms': '500',
  'offsets.retention.check.interval.ms': '500',
  // Without this setting, a wrong clock could not make offsets expire.
  'offsets.retention.minutes': '10080',
  // A restarted broker soon leads again, so it is a leader while the mistake lasts.
  'leader.imbalance.check.interval.seconds': '1',
}
const STEP_MS = 20
/**
 * The deadline for quiescence after the correction. Clients may need their timeouts after the cluster has recovered.
 */
const REST_MS_MAX = 3 * RECOVERY_MS_MAX

export async function commitIdleGroups(client: Client): Promise<void> {
  const offsets = [{ ...TOPIC_PARTITIONS[0]!, offset: IDLE_OFFSET }]
  for (const group of IDLE_GROUPS) await alterGroupOffsets(client, group, { offsets })
}

export class MistakeRun {
  readonly trial: Trial
  readonly cluster: SimulatedCluster
  /** The broker that the mistake affects. It is the preferred leader of each topic's first partition. */
  readonly id: number
  /** A client that no fault affects. */
  readonly client: Client
  readonly #traffic: ProduceAndRead
  readonly #rest: Rest
  readonly #register: OffsetRegister
  readonly #watch: ClusterWatch
  readonly #created: MetadataImage
  #linesSeen = 0
  #calmSinceMs: number | null = null

  private constructor(trial: Trial, parts: { cluster: SimulatedCluster; id: number; client: Client; steady: Client }) {
    const { cluster, id, client, steady } = parts
    const { time, ids: brokers } = cluster
    this.trial = trial
    this.cluster = cluster
    this.id = id
    this.client = steady
    this.#created = cluster.image
    this.#watch = new ClusterWatch(cluster, { events: trial, log: trial.log, strictTopics: [LOCAL] })
    this.#traffic = new ProduceAndRead({
      time,
      random: trial.random('traffic'),
      onExposed: (topicPartition, offset) => this.#watch.exposed(topicPartition, offset),
      pauseMsMax: 100,
      fetchWaitMs: 500,
    })
    // Only the time of their append protects the records of a backfill.
    const backfill = trial.has('backfill') && { timestampMs: 1 }
    this.#traffic.produce(client, { name: 'producer', acks: 'all', topicPartitions: TOPIC_PARTITIONS, ...backfill })
    this.#traffic.read(steady, { name: 'reader', topicPartitions: TOPIC_PARTITIONS })
    this.#rest = new Rest(cluster, this.#traffic, TOPIC_PARTITIONS)
    const leaderOf = (topicPartition: TopicPartition): number => this.#rest.leaderOf(topicPartition)
    const topicPartition = TOPIC_PARTITIONS[0]!
    this.#register = new OffsetRegister({ trial, time, first: client, steady, brokers, topicPartition, leaderOf })
  }

  static async start(
    trial: Trial,
    { isStandalone, configs: common }: { isStandalone: boolean; configs: { readonly [name: string]: string } },
  ): Promise<MistakeRun> {
    const ids = isStandalone ? [1] : [1, 2, 3]
    const hasJournal = trial.has('journal')
    const cluster = await SimulatedCluster.start({
      seed: trial.seed,
      trial,
      brokers: ids.length,
      twoDirectories: ids,
      checksClocks: true,
      hasJournal: () => hasJournal,
      pace: paceOf(trial.seed, null),
      settings: {
        ...SETTINGS,
        ...disklessSettings(trial.pick('early-merges', [600_000, 1_500])),
        ...FREQUENT_TASKS,
        'min.insync.replicas': isStandalone ? '1' : '2',
      },
    })
    const [client, steady] = [await cluster.client(), await cluster.client({ isSteady: true })]
    const id = ids[trial.random('mistaken broker').below(ids.length)]!
    const replicas = [id, ...ids.filter((other) => other !== id)]
    const assignments = [replicas, replicas.toReversed()]
    const topics = Object.entries(CONFIGS).map(([name, configs]) => ({
      name,
      configs: { ...configs, ...common },
      assignments,
    }))
    await cluster.time.until(createTopics(steady, topics))
    await cluster.time.until(commitIdleGroups(steady))
    return new MistakeRun(trial, { cluster, id, client, steady })
  }

  /** The anomalies so far. The first one ends the run. */
  get anomalies(): string[] {
    return this.#watch.anomalies
  }

  /** The log of the affected broker, across its restarts. */
  get lines(): readonly LogLine[] {
    return this.cluster.logger(this.id).lines
  }

  /** Lets the load run, and adds the affected broker's errors to the transcript. */
  async pass(forMs: number): Promise<void> {
    const { time } = this.cluster
    const endMs = time.monotonicMs() + forMs
    await this.#stepWhile(() => time.monotonicMs() < endMs)
    for (const { level, message } of this.lines.slice(this.#linesSeen))
      if (level === 'error') this.trial.log(`broker ${this.id} logs: ${message}`)
    this.#linesSeen = this.lines.length
    const acknowledged = this.#traffic.sent.filter(({ offset }) => offset !== null).length
    this.trial.log(`${acknowledged} of ${this.#traffic.sent.length} records are acknowledged`)
  }

  /**
   * Lets the load run until the condition holds, for at most the time that a recovery may take. Resolves to whether it
   * holds.
   */
  async passUntil(condition: () => boolean): Promise<boolean> {
    const { time } = this.cluster
    const endMs = time.monotonicMs() + RECOVERY_MS_MAX
    await this.#stepWhile(() => !condition() && time.monotonicMs() < endMs)
    return condition() || this.anomalies.length > 0
  }

  /** Stops the affected broker, unless it has exited. A broker that has not finished its startup is killed. */
  async stop(): Promise<void> {
    const { cluster, trial, id } = this
    if (!cluster.isRunning(id)) return
    const how = trial.pick('crash', ['shuts down', 'shuts down', 'is killed', 'loses power'])
    const isServing = cluster.serving(id) !== null
    trial.log(`broker ${id} ${isServing ? how : 'is killed'}`)
    if (isServing && how === 'shuts down') await cluster.stopBroker(id)
    else cluster.crashBroker(id, { power: isServing && how === 'loses power' })
  }

  /** Starts the affected broker, which must serve. */
  async restart(): Promise<void> {
    const { cluster, id } = this
    cluster.launchBroker(id).catch((error) => this.anomalies.push(`failed start: broker ${id}: ${error}`))
    await cluster.time.untilTrue(() => cluster.serving(id) !== null || this.anomalies.length > 0)
    this.trial.log(`broker ${id} has started`)
  }

  /**
   * Called after the correction. Waits until the cluster has converged under load, stops it, and returns all anomalies.
   */
  async finish(): Promise<string[]> {
    const { time } = this.cluster
    const endMs = time.monotonicMs() + REST_MS_MAX
    this.#calmSinceMs = time.monotonicMs()
    await this.pass(1_000)
    await this.#stepWhile(() => !this.#watch.isWhole && time.monotonicMs() < endMs)
    this.#traffic.endProducing()
    this.#register.quiesce()
    // The first reader may have read its records from a cache, before they were lost.
    this.#traffic.read(this.client, { name: 'late reader', topicPartitions: TOPIC_PARTITIONS })
    await this.#stepWhile(() => this.#rest.unrest() !== null && time.monotonicMs() < endMs)
    this.#watch.end()
    if (this.anomalies.length > 0) return this.anomalies
    const unrest = this.#rest.unrest()
    if (unrest !== null) return [`stuck: ${unrest}, ${REST_MS_MAX} ms after the correction`]
    this.trial.log('at rest')
    return [...(await this.#lostOffsets()), ...(await this.#stopAndCheck())]
  }

  async #stepWhile(isPending: () => boolean): Promise<void> {
    while (this.anomalies.length === 0 && isPending()) {
      await this.cluster.time.run(STEP_MS)
      this.anomalies.push(...this.#changedTopics(), ...this.#deletedRecords(), ...this.#register.check())
      this.#watch.inspect(this.#calmSinceMs)
    }
  }

  #changedTopics(): string[] {
    return Object.keys(CONFIGS).flatMap((name) => {
      const [before, now] = [this.#created, this.cluster.image].map(({ topicsByName }) => topicsByName.get(name))
      if (now?.id !== before!.id) return [`lost topic: "${name}" was deleted`]
      return `${[...now.configs]}` === `${[...before!.configs]}` ? [] : [`changed topic: "${name}" has other settings`]
    })
  }

  /** Checks followers too, because each may lead later. */
  #deletedRecords(): string[] {
    return this.cluster.ids.flatMap((id) =>
      [...(this.cluster.serving(id)?.partitions() ?? [])]
        .filter(({ topicName, logStartOffset }) => topicName in CONFIGS && logStartOffset > 0)
        .map(
          ({ topicName, index, logStartOffset }) =>
            `deleted: ${topicName}-${index} on broker ${id} starts at offset ${logStartOffset}`,
        ),
    )
  }

  async #lostOffsets(): Promise<string[]> {
    const listing = IDLE_GROUPS.map(async (group) => {
      const [committed] = await listGroupOffsets(this.client, group)
      return committed?.offset === IDLE_OFFSET ? [] : [`lost offset: group ${group} has ${committed?.offset ?? 'none'}`]
    })
    return (await this.cluster.time.until(Promise.all(listing))).flat()
  }

  async #stopAndCheck(): Promise<string[]> {
    const { cluster } = this
    for (const load of [this.#traffic, this.#register]) await cluster.time.until(load[Symbol.asyncDispose]())
    await cluster[Symbol.asyncDispose]()
    const inObjects = TOPIC_PARTITIONS.filter(({ topic }) => topic !== LOCAL)
    return [
      ...(await restoreRecords(cluster, inObjects)),
      ...TOPIC_PARTITIONS.flatMap((topicPartition) => wholeLog(cluster, topicPartition, this.#traffic)),
    ]
  }
}
