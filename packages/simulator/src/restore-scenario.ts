/**
 * The metadata store is restored from a snapshot, or replaced by an empty one, after topics, settings, partitions and
 * replicas have changed. The disks stay intact, and one producer keeps writing throughout. After
 * `ottla cluster recover`, every acknowledged change and record must exist, and no leader epoch or revision may be used
 * again.
 */

import type { Random } from '@ottla/base'
import { DAY_MS } from '@ottla/base/time'
import { RecoveryError, type RecoveryOptions, recover } from '@ottla/broker/recovery'
import { TIERED_BROKER } from '@ottla/broker/testing/tiered-broker.ts'
import type { Client } from '@ottla/client'
import {
  alterPartitionReassignments,
  createPartitions,
  createTopics,
  incrementalAlterConfigs,
} from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readTopic } from '@ottla/client/testing/whole-topic.ts'
import { HOLD_KEY, type MetadataImage, type MetadataStore } from '@ottla/metadata'
import { StoreView } from '@ottla/metadata/memory'
import { mistakeIn } from './checkers/log-lines.ts'
import { SimulatedCluster } from './cluster.ts'
import type { Scenario } from './search/scenario.ts'
import type { Trial } from './search/trial.ts'
import { Bucket } from './tiered/bucket.ts'

const SETTINGS = {
  ...TIERED_BROKER,
  'min.insync.replicas': '2',
  'log.initial.task.delay.ms': '500',
  'log.retention.check.interval.ms': '500',
  'broker.session.timeout.ms': '3000',
}
const SMALL_SEGMENTS = { 'internal.segment.bytes': '1000' }
const TIERED = { ...SMALL_SEGMENTS, 'remote.storage.enable': 'true', 'local.retention.bytes': '1' }
/** The topic whose retention is raised, and which then receives records that the earlier retention would delete. */
const AGED = 'aged'
/** The topic with one replica, which moves between brokers. */
const MOVED = 'moved'
const WAIT_MS = 60_000

export const RESTORE_SCENARIO: Scenario = {
  name: 'restored-metadata',
  summary: 'the metadata store is restored or emptied while the disks stay intact, and the cluster is recovered',
  faultsMs: 0,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    const twoDirectories = trial.has('two-directories') ? [2] : []
    const cluster = await SimulatedCluster.start({ seed: trial.seed, trial, settings: SETTINGS, twoDirectories })
    return await new RestoreRun(trial, cluster, await cluster.client({ isSteady: true })).run()
  },
}

class RestoreRun {
  readonly #trial: Trial
  readonly #cluster: SimulatedCluster
  readonly #client: Client
  readonly #random: Random
  readonly #producer: Producer
  readonly #anomalies: string[] = []
  /** The acknowledged number of partitions of each topic. */
  readonly #topics = new Map<string, number>()
  /** The acknowledged values, by `topic-partition@offset`. */
  readonly #records = new Map<string, string>()
  #pending: Promise<void>[] = []
  #retentionDays = 7
  #writes = 0
  /** The broker that is down for maintenance. */
  #down: number | null = null
  /** Whether the recovery has stopped for an operator's decision, which ends the run. */
  #isForked = false

  constructor(trial: Trial, cluster: SimulatedCluster, client: Client) {
    this.#trial = trial
    this.#cluster = cluster
    this.#client = client
    this.#random = trial.random('restore')
    this.#producer = new Producer(client)
  }

  async run(): Promise<string[]> {
    const cluster = this.#cluster
    const trial = this.#trial
    await this.#create(AGED, { configs: SMALL_SEGMENTS })
    await this.#create(MOVED, { replicas: [1] })
    if (trial.has('tiered', 3)) await this.#create('tiered', { configs: TIERED })
    if (trial.has('diskless', 3))
      await this.#create('diskless', { configs: { 'remote.storage.enable': 'true', 'diskless.enable': 'true' } })
    for (let round = trial.pick('two-rounds', [1, 2]); round > 0 && this.#canContinue; round--) await this.#round()
    if (this.#canContinue) {
      await cluster.time.until(this.#producer[Symbol.asyncDispose]())
      await cluster.time.until(this.#client[Symbol.asyncDispose]())
      await cluster[Symbol.asyncDispose]()
    }
    const mistakes = cluster.ids.flatMap((id) => cluster.logger(id).lines.flatMap((line) => mistakeIn(line) ?? []))
    return [...this.#anomalies, ...mistakes.map((mistake) => `mistake: ${mistake}`)]
  }

  async #round(): Promise<void> {
    const cluster = this.#cluster
    for (let count = this.#random.below(3); count > 0; count--) await this.#step()
    const restore = cluster.snapshotMetadata()
    this.#trial.log('a snapshot of the metadata is taken')
    for (let count = this.#random.below(5); count > 0; count--) await this.#step()
    await this.#raiseRetention()
    await this.#writeAll()
    const without = await this.#lastMoment()
    const before = cluster.image
    const how = this.#oneOf(['emptied', 'restored', 'restored with a bumped revision'] as const)
    this.#trial.log(`the metadata store is ${how}`)
    if (how === 'emptied') cluster.emptyMetadata()
    else restore({ isBumped: how !== 'restored' })
    for (const id of cluster.ids) {
      cluster.slowSyncs(id)
      cluster.healToStore(id)
    }
    await this.#recover(without)
    if (this.#canContinue) await this.#check(before)
  }

  async #step(): Promise<void> {
    const steps = [this.#addTopic, this.#addPartition, this.#move, this.#raiseRetention, this.#restart, this.#stopOne]
    await this.#oneOf(steps).call(this)
    await this.#writeAll()
  }

  /** Ends the time before the disaster. Returns the brokers that the recovery gives up. */
  async #lastMoment(): Promise<number[]> {
    const cluster = this.#cluster
    const trial = this.#trial
    const { controllerId } = cluster.image
    const others = this.#running.filter((id) => id !== controllerId)
    if (this.#down === null && controllerId > 0 && trial.has('lone-controller', 4)) {
      trial.log(`only broker ${controllerId} reaches the store, elects new leaders, and crashes`)
      for (const id of others) cluster.partitionFromStore(id)
      await cluster.time.run(5_000)
      cluster.crashBroker(controllerId, { power: true })
      return [controllerId]
    }
    if (trial.has('lagging-brokers')) for (const id of others) cluster.partitionFromStore(id)
    if (trial.has('slow-disks')) for (const id of cluster.ids) cluster.slowSyncs(id, 200)
    await this.#raiseRetention(controllerId)
    const how = this.#oneOf(['keep running', 'lose power', 'are killed', 'shut down'] as const)
    trial.log(`the brokers ${how}`)
    for (const id of how === 'keep running' ? [] : this.#running) {
      if (how !== 'shut down') cluster.crashBroker(id, { power: how === 'lose power' })
      else await cluster.stopBroker(id)
    }
    return this.#down !== null && trial.has('absent-broker') ? [this.#down] : []
  }

  /**
   * Starts the brokers at random times, and runs the command at a random time. The brokers that it gives up start last.
   */
  async #recover(without: readonly number[]): Promise<void> {
    const cluster = this.#cluster
    const { time } = this.#cluster
    const launch = (id: number): void => {
      this.#trial.log(`broker ${id} starts`)
      cluster.launchBroker(id).catch((error) => this.#anomalies.push(`failed start: broker ${id}: ${error}`))
    }
    for (const id of cluster.ids)
      if (!cluster.isRunning(id) && !without.includes(id)) time.after(this.#random.below(3) * 1500, () => launch(id))
    await time.run(this.#random.below(6_000))
    const store = new StoreView(cluster.store)
    const { signal } = new AbortController()
    const options = {
      store,
      clock: time,
      timers: time,
      random: this.#random,
      signal,
      without,
      force: false,
      waitMs: WAIT_MS,
    }
    if (this.#trial.has('interrupted')) await this.#interrupted(options)
    const summary = await time.until(recover(options).catch(String), { withinMs: 2 * WAIT_MS })
    this.#trial.log(`recover: ${JSON.stringify(summary)}`)
    if (summary === null) this.#anomalies.push('no hold: the cluster has continued with the restored metadata')
    // A broker that was down since the snapshot cannot detect the restore. If it serves alone before the others start,
    // the command stops, and the operator must give up its disk.
    this.#isForked = String(summary).endsWith(` or --without ${this.#down}`)
    if (this.#isForked) return
    if (typeof summary === 'string') this.#anomalies.push(`not recovered: ${summary}`)
    // Produce while the brokers restart. The partitions of a broker that was given up have to wait for it.
    this.#write()
    await time.run(this.#random.below(6_000))
    for (const id of without) launch(id)
    this.#down = null
    await time.run(3_000)
    if (without.length > 0) await this.#claimBucket()
  }

  /** A broker that was given up may have written a position to the bucket that no other broker has stored. */
  async #claimBucket(): Promise<void> {
    const cluster = this.#cluster
    const bucket = new Bucket(cluster)
    for (let waitedMs = 0; waitedMs < WAIT_MS && (await bucket.isAheadOf(cluster.image.history)); waitedMs += 1_000) {
      if (await bucket.claim()) this.#trial.log('the bucket is claimed')
      await cluster.time.run(1_000)
    }
  }

  /**
   * Runs a recovery that dies in the middle of a commit. Only some of that commit's writes are applied, as if it had
   * been split.
   */
  async #interrupted(options: RecoveryOptions): Promise<void> {
    const { store } = options
    let commitsLeft = this.#random.below(2)
    const commit: MetadataStore['commit'] = async (request) => {
      if (commitsLeft-- > 0) return await store.commit(request)
      if (!request.deletes.includes(HOLD_KEY))
        await store.commit({ ...request, puts: request.puts.filter(() => this.#random.below(2) === 0) })
      throw new RecoveryError('The command is killed')
    }
    const dying = Object.assign(new StoreView(store), { commit })
    const { time } = this.#cluster
    const outcome = await time.until(recover({ ...options, store: dying }).catch(String), { withinMs: 2 * WAIT_MS })
    this.#trial.log(`recover: ${outcome}`)
    await time.run(1_000)
  }

  async #check(before: MetadataImage): Promise<void> {
    const cluster = this.#cluster
    const { image } = cluster
    const revisionOf = ({ revision, history }: MetadataImage) => revision + history.revisionOffset
    if (revisionOf(image) <= revisionOf(before)) this.#anomalies.push('reused revision: the revision has decreased')
    const retention = image.topicsByName.get(AGED)?.configs.get('retention.ms')
    if (retention !== String(this.#retentionDays * DAY_MS))
      this.#anomalies.push(`lost change: retention.ms is ${retention}, not ${this.#retentionDays} days`)
    for (const [name, count] of this.#topics) {
      const partitions = image.topicsByName.get(name)?.partitions ?? []
      if (partitions.length !== count)
        this.#anomalies.push(`lost change: ${name} has ${partitions.length} of ${count} partitions`)
      for (const { index, leaderEpoch } of partitions) {
        const used = before.topicsByName.get(name)!.partitions[index]!.leaderEpoch
        if (leaderEpoch <= used)
          this.#anomalies.push(`reused epoch: ${name}-${index} is in epoch ${leaderEpoch}, after ${used}`)
      }
    }
    if (this.#anomalies.length > 0) return
    await this.#untilInSync()
    await this.#writeAll()
    const found = new Map<string, string>()
    for (const name of this.#topics.keys()) {
      for (const { partition, offset, value } of await cluster.time.until(readTopic(this.#client, name)))
        found.set(`${name}-${partition}@${offset}`, String(value))
    }
    for (const [partitionName, value] of this.#records)
      if (found.get(partitionName) !== value) this.#anomalies.push(`lost: the acknowledged record at ${partitionName}`)
  }

  async #create(name: string, { replicas = [1, 2, 3], configs = {} }): Promise<void> {
    this.#trial.log(`topic ${name} is created`)
    await this.#accepted(createTopics(this.#client, [{ name, assignments: [replicas], configs }]))
    this.#topics.set(name, 1)
  }

  async #addTopic(): Promise<void> {
    await this.#create(`topic-${this.#topics.size}`, { replicas: [this.#oneOf(this.#running)] })
  }

  async #addPartition(): Promise<void> {
    const count = this.#topics.get(MOVED)! + 1
    this.#trial.log(`${MOVED} gets partition ${count - 1}`)
    await this.#accepted(createPartitions(this.#client, [{ name: MOVED, total: count }]))
    this.#topics.set(MOVED, count)
    // Each broker stores the change before it reports the partition, and a producer asks only one broker before it
    // rejects a record.
    await this.#cluster.time.run(500)
  }

  async #move(): Promise<void> {
    const replicasOf = () => this.#cluster.image.topicsByName.get(MOVED)!.partitions[0]!.replicas
    if (replicasOf()[0] === this.#down) return
    const replicas = [this.#oneOf(this.#running)]
    this.#trial.log(`${MOVED}-0 moves to broker ${replicas}`)
    await this.#accepted(alterPartitionReassignments(this.#client, [{ topic: MOVED, partition: 0, replicas }]))
    await this.#cluster.time.untilTrue(() => `${replicasOf()}` === `${replicas}`)
  }

  /** With `through`, the request goes to that broker, because the others may be unable to reach the store. */
  async #raiseRetention(through?: number): Promise<void> {
    const days = this.#retentionDays + 7
    this.#trial.log(`the retention of ${AGED} is raised to ${days} days`)
    const changes = [{ name: 'retention.ms', operation: 'set', value: String(days * DAY_MS) } as const]
    const { clients, time } = this.#cluster
    const client =
      through === undefined
        ? this.#client
        : await time.until(clients.open({ isSteady: true, brokerId: through }).client)
    await this.#accepted(incrementalAlterConfigs(client, [{ resource: { type: 'topic', name: AGED }, changes }]))
    this.#retentionDays = days
    if (client !== this.#client) void client[Symbol.asyncDispose]()
  }

  async #restart(): Promise<void> {
    const id = this.#down ?? this.#oneOf(this.#running)
    this.#trial.log(`broker ${id} restarts`)
    if (this.#down === null) await this.#cluster.stopBroker(id)
    this.#down = null
    await this.#cluster.startBroker(id)
    await this.#untilInSync()
  }

  async #stopOne(): Promise<void> {
    if (this.#down !== null) return
    const cluster = this.#cluster
    const id = this.#oneOf(this.#running)
    this.#trial.log(`broker ${id} stops`)
    await cluster.stopBroker(id)
    this.#down = id
    await cluster.time.untilTrue(
      () =>
        cluster.image.controllerId > 0 &&
        this.#partitions.every(({ isr, replicas }) => replicas.length === 1 || !isr.includes(id)),
    )
  }

  /** Sends a record to each partition. */
  #write(isSkipped: (topic: string, partition: number) => boolean = () => false): void {
    for (const [topic, count] of this.#topics) {
      for (let partition = 0; partition < count; partition++) {
        if (isSkipped(topic, partition)) continue
        const value = `value ${++this.#writes}`.padEnd(600, '.')
        const ageMs = topic === AGED ? (this.#retentionDays - 1) * DAY_MS : 0
        const sending = this.#producer.send(topic, {
          partition,
          value,
          timestampMs: this.#cluster.time.wallMs() - ageMs,
        })
        this.#pending.push(
          sending.then(
            ({ offset }) => {
              const partitionName = `${topic}-${partition}@${offset}`
              if (this.#records.has(partitionName)) this.#anomalies.push(`reused offset: ${partitionName}`)
              this.#records.set(partitionName, value)
            },
            (error) => void this.#anomalies.push(`failed send: ${topic}-${partition}: ${error}`),
          ),
        )
      }
    }
  }

  /** Writes to each partition, except those whose only replica is down. */
  async #writeAll(): Promise<void> {
    const cluster = this.#cluster
    const { topicsByName } = cluster.image
    for (let count = 0; count < 2; count++) {
      this.#write((topic, index) => `${topicsByName.get(topic)!.partitions[index]!.replicas}` === `${this.#down}`)
      await cluster.time.until(Promise.all(this.#pending.splice(0)))
    }
    await cluster.time.run(this.#random.below(1_500))
  }

  async #untilInSync(): Promise<void> {
    const cluster = this.#cluster
    const isInSync = () =>
      this.#partitions.every(({ leader, isr, replicas }) => leader > 0 && isr.length === replicas.length)
    await cluster.time.untilTrue(() => isInSync() && cluster.ids.every((id) => cluster.serving(id) !== null))
  }

  async #accepted(request: Promise<readonly { readonly error: Error | null }[]>): Promise<void> {
    const [outcome] = await this.#cluster.time.until(request)
    if (outcome!.error !== null) throw outcome!.error
  }

  get #canContinue(): boolean {
    return this.#anomalies.length === 0 && !this.#isForked
  }

  get #partitions() {
    return [...this.#cluster.image.topicsById.values()].flatMap(({ partitions }) => partitions)
  }

  get #running(): number[] {
    return this.#cluster.ids.filter((id) => id !== this.#down)
  }

  #oneOf<Value>(values: readonly Value[]): Value {
    return values[this.#random.below(values.length)]!
  }
}
