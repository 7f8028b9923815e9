/**
 * Simulates an operator of tiered and diskless topics, using the admin API: creates and deletes them, changes their
 * settings, moves their replicas and deletes records. The topic's history tracks which records each action may delete.
 */
import type { Random } from '@ottla/base'
import type { Client } from '@ottla/client'
import {
  alterPartitionReassignments,
  createTopics,
  deleteRecords,
  deleteTopics,
  electLeaders,
  incrementalAlterConfigs,
} from '@ottla/client/admin'
import type { SimulatedCluster } from '../cluster.ts'
import type { Trial } from '../search/trial.ts'
import { Bucket } from './bucket.ts'
import type { Configs, TieredPlan, TopicPlan, UntieredMode } from './tiered-plan.ts'
import { TopicLoad } from './topic-load.ts'

/** Configuration changes by name. A null value removes the setting. */
type Changes = { readonly [name: string]: string | null }

/** An action on one topic. */
export type Operation = readonly [name: string, run: (topic: TopicLoad, random: Random) => Promise<unknown>]

export interface OperatorOptions {
  readonly cluster: SimulatedCluster
  readonly trial: Trial
  readonly client: Client
  readonly plan: TieredPlan
}

const COPY_DISABLED = { 'remote.log.copy.disable': 'true', 'local.retention.bytes': null }
const COPY_ENABLED = { 'remote.log.copy.disable': null, 'local.retention.bytes': '3000' }
/** Configuration changes that lose no records. The broker rejects some of them, depending on the topic. */
const TOPIC_CHANGES: readonly Changes[] = [
  { 'local.retention.bytes': '1' },
  { 'local.retention.bytes': '10000' },
  { 'remote.copy.lag.ms': '4000' },
  { 'remote.copy.lag.ms': null },
  COPY_DISABLED,
  COPY_ENABLED,
  { 'diskless.enable': 'true' },
  { 'diskless.enable': 'false' },
]
const BROKER_CHANGES: readonly Changes[] = [
  { 'log.cleanup.policy': 'compact' },
  { 'log.cleanup.policy': 'delete' },
  { 'diskless.cache.bytes': '0' },
  { 'diskless.cache.bytes': null },
]
const DISABLED = { 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' }
/** Each mode sets `cleanup.policy` explicitly, because the brokers' default may change to `compact`. */
const UNTIERED: Readonly<Record<UntieredMode, Configs>> = {
  keep: { 'cleanup.policy': 'delete' },
  retention: { 'cleanup.policy': 'delete', 'retention.bytes': '3000' },
  compact: { 'cleanup.policy': 'compact' },
}
/** A delay that is longer than any successful upload takes. */
const DRAIN_MS = 6000
/** With these faults a request may get no response, and is retried only after its timeout. */
const HANGING_FAULTS = ['fault:failing-object-store', 'fault:object-store-outage']
const REQUEST_TIMEOUT_MS = 31_000
/**
 * The settings that are applied after the faults end. They make the brokers upload everything, so that reads are served
 * from the bucket.
 */
const FINAL = { 'remote.log.copy.disable': null, 'local.retention.bytes': '1', 'remote.copy.lag.ms': null }
const UNTIERED_MS_MAX = [500, 3000, 8000] as const
/** The number of records to wait for before tiering is disabled, so that the bucket has some segments. */
const RECORDS_BEFORE_DISABLING = 30
const DAMAGES = ['manifest lost', 'manifest rolled back', 'bucket rolled back', 'object lost', 'backup restored']
const REQUEST = { timeoutMs: 4000 }
const RETRY_BACKOFF_MS = 500

export class Operator {
  /** The topics that exist. */
  readonly topics: TopicLoad[] = []
  readonly deletedTopics: TopicLoad[] = []
  /**
   * Counts the actions that intentionally delete data or change the set of topics. Such an action invalidates earlier
   * backups.
   */
  deletions = 0
  readonly #options: OperatorOptions
  readonly #running = new Set<Promise<unknown>>()
  readonly #remedied = new WeakSet<Error>()
  #created = 0
  #isStopped = false
  /** The topics for which a request to disable tiering has an unknown outcome. */
  readonly #unconfirmed = new Map<TopicLoad, TopicLoad['untiered']>()

  constructor(options: OperatorOptions) {
    this.#options = options
  }

  get operations(): readonly Operation[] {
    const { isUnclean } = this.#options.plan
    const all: readonly Operation[] = [
      ['delete-records', (topic, random) => this.#deleteRecords(topic, random.below(topic.history.endOffset + 1))],
      ['reassignment', (topic, random) => this.#reassign(topic, this.#someBrokers(random, 2 + random.below(2)))],
      ['preferred-election', (topic, random) => this.moveLeader(topic, pick(random, topic.state.replicas))],
      ['topic-settings', (topic, random) => this.#changeSettings(topic, pick(random, TOPIC_CHANGES))],
      ['broker-settings', (_, random) => this.#configure('', pick(random, BROKER_CHANGES))],
      ['topic-replaced', (topic) => this.#replace(topic)],
      ['tiering-disabled', (topic, random) => this.#disableTiering(topic, random)],
    ]
    // If an unclean election happens while tiering is disabled, the log start offset is unpredictable.
    return all.filter(([name]) => !isUnclean || name !== 'tiering-disabled')
  }

  get isBusy(): boolean {
    return this.#running.size > 0
  }

  /** Runs the operation on a random topic. */
  begin([name, run]: Operation, random: Random): void {
    if (this.topics.length === 0 || this.#isStopped) return
    this.#options.trial.count(`operation:${name}`)
    this.#track(run(pick(random, this.topics), random))
  }

  /** Creates the topic at its planned time, and starts its clients. */
  schedule(plan: TopicPlan): void {
    this.#track(this.#options.cluster.time.sleep(plan.createdAfterMs).then(() => this.#create(plan)))
  }

  /** Stops the clients, and prevents new actions from starting. */
  stop(): void {
    this.#isStopped = true
    for (const topic of this.topics) topic.stop()
  }

  /**
   * Applies the final settings, and deletes the records whose objects were lost (docs/operate/tiered-storage.md).
   * Retries indefinitely.
   */
  async finish(): Promise<void> {
    await this.#retry(() => this.#configure('', { 'log.cleanup.policy': null }))
    for (const topic of this.topics) {
      await this.#retry(async () => topic.passForgottenEpoch())
      await this.#undoLateDisabling(topic)
      await this.#retry(() => this.#configure(topic.name, FINAL))
      await this.#retry(async () => {
        const leader = topic.replica(topic.state.leader)
        if (topic.damagedTo === 0) return true
        if (!leader) return false
        const endOffset = Math.min(topic.damagedTo, leader.logEndOffset)
        // DeleteRecords cannot pass the high watermark, which may not advance until the gap is deleted and the
        // followers catch up.
        const offset = Math.min(endOffset, leader.highWatermark)
        if (await this.#deleteRecords(topic, offset)) return offset === endOffset
        // After the loss of an object and a rollback of the manifest, the gap also covers intact objects. The leader
        // logs that `ottla bucket verify` must run, and that command asks for a rebuild.
        if (this.#options.trial.counts.has('manifest rolled back')) await this.#rebuild(topic)
        return false
      })
    }
  }

  /**
   * Runs the command that a stopped leader names, which `ottla topic describe` shows. Returns an anomaly for each stop
   * that no disaster explains, because the faults of the fault model must heal by themselves.
   */
  async remedyStops(): Promise<string[]> {
    const { cluster, trial } = this.#options
    const anomalies: string[] = []
    // Without a restore nobody claims the bucket, so a cluster that mistakes itself for a clone fails the final checks.
    if (trial.counts.has('cluster restored') && (await new Bucket(cluster).claim())) trial.log('the bucket is claimed')
    if (trial.counts.has('bucket rolled back') && (await new Bucket(cluster).initialize()))
      trial.log('the empty bucket is initialized')
    for (const topic of this.topics) {
      const error = topic.replica(topic.state.leader)?.tiering.remote?.lastError
      if (!error || this.#remedied.has(error)) continue
      // A manifest that lacks only the last upload shows as a gap, for which `ottla bucket verify` asks for a rebuild.
      // So does a lost manifest, once a leader whose log still had all offsets has written a new one.
      const isOutdated =
        error.message.includes('run "ottla bucket verify') &&
        topic.damagedTo === 0 &&
        (trial.counts.has('manifest rolled back') || trial.counts.has('manifest lost'))
      if (!isOutdated && !error.message.includes('run "ottla bucket rebuild')) continue
      this.#remedied.add(error)
      if (!DAMAGES.some((event) => trial.counts.has(event))) anomalies.push(`stopped: ${error.message}`)
      const [, offset] = /--discard-from (\d+)/.exec(error.message) ?? []
      if (offset === undefined) await this.#rebuild(topic)
      else await new Bucket(cluster).discard(topic.id, Number(offset))
    }
    return anomalies
  }

  async #rebuild(topic: TopicLoad): Promise<void> {
    const { cluster, trial } = this.#options
    const bucket = new Bucket(cluster)
    if (await bucket.rebuild(topic.id)) {
      topic.history.allowSkipping(topic.lostSegments)
      trial.log(`the manifest of ${topic.name} is rebuilt`)
      const segments = (await bucket.manifest(topic.id))?.segments ?? []
      for (const { name } of segments) topic.rebuiltKeys.add(bucket.prefixOf(topic.id) + name)
    }
    // The command saves a copy of a damaged manifest for the operator, and brokers do not delete it.
    await bucket.delete((await bucket.keys(bucket.prefixOf(topic.id))).filter((key) => key.endsWith('.damaged')))
  }

  /** Makes one attempt to move the leadership to this replica. */
  async moveLeader(topic: TopicLoad, leader: number): Promise<void> {
    const { replicas, removingReplicas = [], addingReplicas = [] } = topic.state
    if (addingReplicas.length > 0) return
    await this.#reassign(topic, [leader, ...replicas.filter((id) => id !== leader && !removingReplicas.includes(id))])
  }

  #track(running: Promise<unknown>): void {
    this.#running.add(running)
    void running.then(() => this.#running.delete(running))
  }

  async #retry(attempt: (attempts: number) => Promise<boolean>): Promise<void> {
    for (let attempts = 0; !(await attempt(attempts)); attempts++) {
      await this.#options.cluster.time.sleep(RETRY_BACKOFF_MS)
    }
  }

  async #create(plan: TopicPlan): Promise<void> {
    const { cluster, trial, client } = this.#options
    const name = `t${++this.#created}`
    const assignments = [this.#someBrokers(trial.random(`replicas of ${name}`), plan.replicationFactor)]
    this.deletions++
    await this.#retry(async (attempts) => {
      const tiering = plan.untiered === null ? tieredConfigs(plan, attempts) : UNTIERED[plan.untiered.mode]
      const entries = Object.entries({ ...plan.configs, ...tiering })
      const configs = Object.fromEntries(entries.filter((entry): entry is [string, string] => entry[1] !== null))
      await createTopics(client, [{ name, assignments, configs }], REQUEST).catch(() => [])
      return cluster.image.topicsByName.has(name)
    })
    this.deletions++
    const kind = plan.isDiskless ? 'diskless' : (plan.untiered?.mode ?? 'tiered')
    trial.log(`topic ${name} (${kind}) is created on ${assignments[0]}`)
    const topic = new TopicLoad(name, { ...this.#options, plan })
    this.topics.push(topic)
    if (!this.#isStopped) topic.start()
    const { untiered, replicaAddedAfterMs } = plan
    if (replicaAddedAfterMs !== null) cluster.time.after(replicaAddedAfterMs, () => this.#addReplica(topic))
    if (untiered !== null) await this.#enableTieringAfter(topic, () => cluster.time.sleep(untiered.forMs))
  }

  #addReplica(topic: TopicLoad): void {
    if (this.#isStopped || !this.topics.includes(topic)) return
    const { replicas } = topic.state
    const added = this.#options.cluster.ids.filter((id) => !replicas.includes(id)).slice(0, 1)
    this.#track(this.#reassign(topic, [...replicas, ...added]))
  }

  /** Deletes the topic, and creates a similar topic. */
  async #replace(topic: TopicLoad): Promise<void> {
    const { cluster, trial, client } = this.#options
    if (topic.untiered !== null || this.deletedTopics.length > 0) return
    this.topics.splice(this.topics.indexOf(topic), 1)
    this.deletedTopics.push(topic)
    this.deletions++
    topic.history.allowAnyDeletion()
    topic.stop()
    topic.abortReading()
    await this.#retry(async () => {
      await deleteTopics(client, [topic.name], REQUEST).catch(() => [])
      return !cluster.image.topicsById.has(topic.id)
    })
    trial.log(`topic ${topic.name} is deleted`)
    await this.#create({ ...topic.plan, untiered: null })
  }

  /**
   * Disables tiering, which deletes the records that are only in the bucket. Tiering is enabled again after a few
   * seconds.
   */
  async #disableTiering(topic: TopicLoad, random: Random): Promise<void> {
    const { trial, cluster } = this.#options
    if (topic.untiered !== null || topic.sent < RECORDS_BEFORE_DISABLING) return
    // Disabling tiering permits the loss of records that are only in the bucket, and so masks earlier losses.
    if (topic.wasTieringDisabled && !trial.has('tiering-disabled-again', 4)) return
    const mode = pick(random, ['keep', 'retention', 'compact'] as const)
    const forMs = random.below(pick(random, UNTIERED_MS_MAX))
    // The broker must reject this change for a diskless topic, so the change cannot justify any data loss in such a
    // topic.
    const disabled = { ...DISABLED, ...UNTIERED[mode] }
    if (topic.plan.isDiskless) return void (await this.#configure(topic.name, disabled))
    topic.untiered = mode
    topic.wasTieringDisabled = true
    this.deletions++
    const isDrained = !trial.has('tiering-switched-during-background-work', 1)
    if (isDrained) {
      await this.#retry(() => this.#configure(topic.name, { ...COPY_DISABLED, 'cleanup.policy': 'delete' }))
      await this.#drain(DRAIN_MS)
    }
    await this.#enableTieringAfter(topic, async () => {
      const isConfirmed = await this.#configure(topic.name, { ...disabled, ...(isDrained && COPY_ENABLED) })
      if (!isConfirmed) this.#unconfirmed.set(topic, mode)
      await (isDrained ? this.#awaitCleanup() : cluster.time.sleep(forMs))
    })
  }

  /** A request that has timed out may disable tiering after the request that enables it again. */
  async #undoLateDisabling(topic: TopicLoad): Promise<void> {
    const mode = this.#unconfirmed.get(topic)
    const configs = this.#options.cluster.image.topicsById.get(topic.id)?.configs
    if (mode === undefined || configs?.get('remote.storage.enable') !== 'false') return
    topic.untiered = mode
    await this.#enableTieringAfter(topic, async () => {})
  }

  /**
   * Faults can delay the deletion of a topic's objects indefinitely, so this method first waits for the faults to end.
   */
  async #awaitCleanup(): Promise<void> {
    await this.#retry(async () => this.#isStopped)
    await this.#drain(2 * DRAIN_MS)
  }

  #drain(forMs: number): Promise<void> {
    const { cluster, trial } = this.#options
    const mayHang = HANGING_FAULTS.some((feature) => trial.features.has(feature))
    return cluster.time.sleep(forMs + (mayHang ? REQUEST_TIMEOUT_MS : 0))
  }

  /** Without tiering, the partition's log start offset is the local log start offset of its leader. */
  async #enableTieringAfter(topic: TopicLoad, untiered: () => Promise<void>): Promise<void> {
    const endDeletions = topic.history.allowAnyDeletion()
    await untiered()
    await this.#retry((attempts) => this.#configure(topic.name, tieredConfigs(topic.plan, attempts)))
    endDeletions(topic.untiered === 'retention' ? topic.sent : topic.observeLocalStart())
    topic.untiered = null
    this.deletions++
  }

  async #changeSettings(topic: TopicLoad, changes: Changes): Promise<void> {
    if (topic.untiered === null) await this.#configure(topic.name, changes)
  }

  async #deleteRecords(topic: TopicLoad, beforeOffset: number): Promise<boolean> {
    const { client, trial } = this.#options
    const { history, topicPartition } = topic
    this.deletions++
    history.allowDeletion(beforeOffset)
    const [outcome] = await deleteRecords(client, [{ ...topicPartition, beforeOffset }], REQUEST).catch(() => [])
    this.deletions++
    const isDone = outcome?.error === null
    if (isDone) history.deletedTo = Math.max(history.deletedTo, beforeOffset)
    trial.log(`DeleteRecords of ${topic.name} below ${beforeOffset} ${isDone ? 'succeeds' : 'fails'}`)
    return isDone
  }

  #someBrokers(random: Random, count: number): number[] {
    return shuffled(random, this.#options.cluster.ids).slice(0, count)
  }

  /** Reassigns the partition, and elects the first replica if it is in the ISR. */
  async #reassign(topic: TopicLoad, replicas: readonly number[]): Promise<void> {
    const { client, trial } = this.#options
    const [outcome] = await alterPartitionReassignments(client, [{ ...topic.topicPartition, replicas }], REQUEST).catch(
      () => [],
    )
    if (outcome?.error === null) trial.log(`${topic.name} is reassigned to ${replicas}`)
    await electLeaders(client, 'preferred', { ...REQUEST, partitions: [topic.topicPartition] }).catch(() => [])
  }

  /**
   * Alters the configuration of the topic `name`, or of all brokers if `name` is empty. Resolves with true if the
   * change is confirmed.
   */
  async #configure(name: string, values: Changes): Promise<boolean> {
    const { client, trial } = this.#options
    const changes = Object.entries(values).map(([setting, value]) => {
      return { name: setting, operation: value === null ? 'delete' : 'set', value } as const
    })
    const resource = { type: name === '' ? 'broker' : 'topic', name } as const
    const [outcome] = await incrementalAlterConfigs(client, [{ resource, changes }], REQUEST).catch(() => [])
    const isDone = outcome?.error === null
    trial.log(`${name || 'all brokers'}: ${JSON.stringify(values)}${isDone ? '' : ' fails'}`)
    return isDone
  }
}

/** The first attempt omits the cleanup policy, so it fails while the brokers' default is `compact`. */
function tieredConfigs({ retentionBytes }: TopicPlan, attempts: number): Changes {
  return {
    'remote.storage.enable': 'true',
    'cleanup.policy': attempts === 0 ? null : 'delete',
    'retention.bytes': retentionBytes === null ? null : `${retentionBytes}`,
  }
}

function pick<T>(random: Random, items: readonly T[]): T {
  return items[random.below(items.length)]!
}

function shuffled(random: Random, ids: readonly number[]): number[] {
  const left = [...ids]
  return ids.map(() => left.splice(random.below(left.length), 1)[0]!)
}
