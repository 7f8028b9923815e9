/**
 * Faults that leave the parts of a cluster with inconsistent histories: a backup is restored against a newer bucket,
 * the bucket or a manifest is rolled back, objects are lost, a broker is replaced while its old process keeps running,
 * or a clone of the cluster starts alongside it.
 */

import type { Client } from '@ottla/client'
import { deleteRecords, deleteTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { MANIFEST_NAME, parseObjectName, segmentInName } from '@ottla/storage/remote'
import type { SimulatedCluster } from '../cluster.ts'
import { copyOf, restore } from '../disk-copy.ts'
import type { Fault, FaultHost } from '../faults/fault.ts'
import { ProcessFaults } from '../faults/process-faults.ts'
import { DATA_DIRECTORY } from '../machine.ts'
import type { Trial } from '../search/trial.ts'
import { Bucket } from './bucket.ts'
import type { Operator } from './operator.ts'
import type { TopicLoad } from './topic-load.ts'

/** The age of the snapshot when the clone starts. */
const COPY_AGE_MS_MAX = 3000
const COPY_PAUSE_MS_MAX = 1000
const COPY_POLL_MS = 250
const COPY_REQUEST = { timeoutMs: 2000 }

/** The age of a backup when it is restored. */
const BACKUP_AGE_MS_MAX = 8000
/** The cluster needs this time to restart, and to upload records that the backup lacks. */
const STOPPED_BACKUP_AGE_MS_MIN = 3000
const BACKUP_MS = 500
const RESTORE_MS = 100
/** The number of replaced processes is limited, because each of them uses CPU time until the faults end. */
const OLD_PROCESSES_MAX = 2
const OUTAGE_AFTER_RESTORE_MS = 7000
const MANIFEST_LOSSES = ['manifest lost', 'manifest rolled back']

export class Disasters {
  readonly #host: FaultHost
  readonly #trial: Trial
  readonly #operator: Operator
  readonly #bucket: Bucket
  readonly #processes: ProcessFaults
  /** The topics that a replaced process led, with its leader epoch, and the objects at that time. */
  readonly #deposed: { topic: TopicLoad; leaderEpoch: number; keys: readonly string[] }[] = []
  #oldProcesses = 0
  #hasBackup = false
  #hasCopy = false

  constructor(host: FaultHost, { trial, operator }: { readonly trial: Trial; readonly operator: Operator }) {
    this.#host = host
    this.#trial = trial
    this.#operator = operator
    this.#bucket = new Bucket(host.cluster)
    this.#processes = new ProcessFaults(host, { losesDisks: true })
  }

  get all(): readonly Fault[] {
    const onTopic = (begin: (topic: TopicLoad) => Promise<void>) => (): void => {
      const { topics } = this.#operator
      if (topics.length > 0) void begin(this.#host.pick(topics))
    }
    const ofManifests: readonly Fault[] = [
      ['bucket-rollback', () => void this.#rollBackBucket()],
      ['manifest-rollback', onTopic((topic) => this.#rollBackManifest(topic))],
      ['lost-manifest', onTopic((topic) => this.#loseManifest(topic))],
    ]
    // With the production interval, an idle leader would not check its manifest even once during a run.
    const isChecked = this.#host.cluster.probes!.of(0, () => false).knob('remote.orphan-scan-interval-ms') !== undefined
    return [
      ...(isChecked ? ofManifests : []),
      ['restored-backup', () => (this.#trial.has('backup-while-stopped') ? this.#stopAndBackUp() : this.#backUp())],
      ['cluster-copy', () => this.#copyCluster()],
      ['replaced-process', (id) => this.#replaceProcess(id)],
      ['lost-object', onTopic((topic) => (topic.plan.isDiskless ? this.#loseShared() : this.#loseSegment(topic)))],
    ]
  }

  /**
   * Follows the manual's procedure. After the restore, no broker reports an unclean shutdown, and the elections are
   * clean.
   */
  #stopAndBackUp(): void {
    const { cluster, after, start, atTheEnd } = this.#host
    if (this.#hasBackup || cluster.ids.some((id) => cluster.serving(id) === null)) return
    let isEnded = false
    atTheEnd(() => {
      isEnded = true
    })
    for (const id of cluster.ids) {
      this.#processes.stop(id, () => {
        if (!isEnded && !cluster.ids.some((one) => cluster.isRunning(one))) this.#backUp(STOPPED_BACKUP_AGE_MS_MIN)
        after(BACKUP_MS, () => start(id))
      })
    }
  }

  /**
   * Takes a snapshot of all disks and of the metadata at one instant, and restores it later. The bucket is not
   * restored.
   */
  #backUp(ageMsMin = 0): void {
    const { cluster, random, log, after } = this.#host
    const { topics, deletions } = this.#operator
    if (
      this.#hasBackup ||
      topics.some(({ untiered }) => untiered !== null) ||
      !cluster.ids.every((id) => cluster.disk(id).exists(DATA_DIRECTORY))
    )
      return
    this.#hasBackup = true
    const disks = new Map(cluster.ids.map((id) => [id, copyOf(cluster.disk(id), DATA_DIRECTORY)]))
    const restoreMetadata = cluster.snapshotMetadata()
    const endOffsets = new Map(topics.map((topic) => [topic, topic.history.endOffset]))
    log('a backup of all disks and of the metadata is taken')
    const hasOutage = this.#trial.has('outage-after-restore', 3)
    after(ageMsMin + random.below(hasOutage ? BACKUP_AGE_MS_MAX / 2 : BACKUP_AGE_MS_MAX), () => {
      this.#hasBackup = false
      if (this.#operator.deletions !== deletions) return
      for (const [id, copy] of disks) {
        if (cluster.isRunning(id)) cluster.crashBroker(id, { power: false })
        cluster.replaceDisk(id)
        restore(cluster.disk(id), copy)
        cluster.disk(id).syncAll()
        after(RESTORE_MS, () => this.#host.start(id))
      }
      for (const topic of topics) topic.forgottenEpoch = Math.max(topic.forgottenEpoch, topic.state.leaderEpoch)
      restoreMetadata()
      this.#trial.count('cluster restored')
      if (hasOutage) this.#interruptStore()
      for (const [topic, endOffset] of endOffsets) void this.#keepAfterRestore(topic, endOffset)
    })
  }

  #interruptStore(): void {
    const { cluster, after, log } = this.#host
    cluster.objects.isDown = true
    const endMs = after(OUTAGE_AFTER_RESTORE_MS, () => {
      cluster.objects.isDown = false
    })
    log(`the object store is down until ${endMs}`)
  }

  #copyCluster(): void {
    // Do not combine this with a bucket rollback, which may revert the owner object.
    if (this.#hasCopy || this.#trial.features.has('disaster:bucket-rollback')) return
    this.#hasCopy = true
    void new ClusterCopy(this.#host).run(() =>
      this.#report('cluster copied', 'a clone of the cluster starts on the same bucket'),
    )
  }

  /** Records the restore in the topic's history: records that are in the backup or in the bucket must survive. */
  async #keepAfterRestore(topic: TopicLoad, backupEndOffset: number): Promise<void> {
    const prefix = this.#bucket.prefixOf(topic.id)
    const copiedEndOffset = (await this.#bucket.manifest(topic.id))?.segments.at(-1)?.endOffset ?? 0
    // Disabling tiering deletes the uploaded records, so the log does not continue after them. Enabling it again
    // changes the folder.
    const isUntiered = (): boolean =>
      this.#host.cluster.image.topicsById.get(topic.id)?.configs.get('remote.storage.enable') === 'false' ||
      this.#bucket.prefixOf(topic.id) !== prefix
    const happened = (event: string): boolean => this.#trial.counts.has(event)
    // If the newest segment is lost together with its manifest entry, nothing shows that its offsets were used.
    const isErased = (): boolean =>
      topic.damagedTo > backupEndOffset && topic.damagedTo >= copiedEndOffset && MANIFEST_LOSSES.some(happened)
    // Without the manifest, a rebuild cannot distinguish the late upload of a replaced process from the records that
    // followed it.
    const isMistaken = (): boolean => MANIFEST_LOSSES.some(happened) && this.#hasListedLateUpload(topic)
    const isHindered = (): boolean => isUntiered() || isErased() || isMistaken() || happened('bucket rolled back')
    topic.history.rollBack({ backupEndOffset, copiedEndOffset, isHindered })
    this.#report(
      'backup restored',
      `the backup has ${topic.name} up to offset ${backupEndOffset}, the bucket up to ${copiedEndOffset}`,
    )
  }

  #hasListedLateUpload(topic: TopicLoad): boolean {
    const epochOf = (key: string) => parseObjectName(key.replace(/.*\//, ''))?.leaderEpoch
    return this.#deposed
      .filter((one) => one.topic === topic)
      .some(({ leaderEpoch, keys }) =>
        [...topic.rebuiltKeys].some((key) => epochOf(key) === leaderEpoch && !keys.includes(key)),
      )
  }

  /**
   * Isolates a machine from everything except the bucket, and assigns its `node.id` to an empty machine
   * (docs/operate/production.md).
   */
  #replaceProcess(id: number): void {
    const { cluster, start, later, atTheEnd } = this.#host
    if (this.#oldProcesses === OLD_PROCESSES_MAX || cluster.serving(id) === null || !this.#processes.isSpare(id)) return
    this.#oldProcesses++
    for (const topic of this.#operator.topics) {
      const replica = topic.replica(id)
      if (replica?.isLeader !== true) continue
      const { leaderEpoch } = replica
      void this.#bucket
        .keys(this.#bucket.prefixOf(topic.id))
        .then((keys) => this.#deposed.push({ topic, leaderEpoch, keys }))
    }
    atTheEnd(cluster.replaceMachine(id))
    later(() => start(id), 1000)
    this.#report('process replaced', `the old process of broker ${id} keeps running, and reaches only the bucket`)
  }

  /** Rolls the bucket back, as a failover to a lagging replica of the bucket would. */
  async #rollBackBucket(): Promise<void> {
    const ageMs = this.#host.random.below(BACKUP_AGE_MS_MAX)
    const copy = await this.#bucket.copy()
    this.#host.after(ageMs, async () => {
      const newer = (await this.#bucket.keys()).filter((key) => !copy.has(key))
      for (const topic of this.#operator.topics) {
        const prefix = this.#bucket.prefixOf(topic.id)
        const names = newer.filter((key) => key.startsWith(prefix)).map((key) => key.slice(prefix.length))
        topic.lostSegments.push(...names.flatMap((name) => segmentInName(name) ?? []))
        topic.damagedTo = Number.POSITIVE_INFINITY
      }
      await Promise.all([this.#bucket.delete(newer), this.#bucket.write(copy)])
      this.#report('bucket rolled back', `by ${ageMs} ms`)
    })
  }

  /** Restores an older manifest. All segments stay intact, so no record may be lost. */
  async #rollBackManifest(topic: TopicLoad): Promise<void> {
    const ageMs = this.#host.random.below(BACKUP_AGE_MS_MAX)
    const copy = await this.#bucket.copy(this.#bucket.prefixOf(topic.id) + MANIFEST_NAME)
    if (copy.size === 0) return
    this.#host.after(ageMs, async () => {
      await this.#bucket.write(copy)
      this.#report('manifest rolled back', `for ${topic.name}, by ${ageMs} ms`)
    })
  }

  /** Deletes the manifest. All segments stay intact, so no record may be lost. */
  async #loseManifest(topic: TopicLoad): Promise<void> {
    const keys = await this.#bucket.keys(this.#bucket.prefixOf(topic.id) + MANIFEST_NAME)
    if (keys.length > 0) await this.#lose(keys[0]!, 'manifest lost')
  }

  async #loseSegment(topic: TopicLoad): Promise<void> {
    const { random } = this.#host
    const segments = (await this.#bucket.manifest(topic.id))?.segments ?? []
    if (segments.length === 0) return
    const { name, startOffset, endOffset } = segments[random.below(segments.length)]!
    topic.lostSegments.push({ startOffset, endOffset })
    topic.damagedTo = Math.max(topic.damagedTo, endOffset)
    await this.#lose(this.#bucket.prefixOf(topic.id) + name)
  }

  /** The key of a shared object does not identify the partitions that it contains. */
  async #loseShared(): Promise<void> {
    const { random } = this.#host
    const keys = await this.#bucket.keys(this.#bucket.sharedPrefix)
    if (keys.length === 0) return
    for (const topic of this.#operator.topics) if (topic.plan.isDiskless) topic.damagedTo = Number.POSITIVE_INFINITY
    await this.#lose(keys[random.below(keys.length)]!)
  }

  async #lose(key: string, event = 'object lost'): Promise<void> {
    await this.#bucket.delete([key])
    this.#report(event, key)
  }

  #report(event: string, details: string): void {
    this.#trial.count(event)
    this.#host.log(`${event}: ${details}`)
  }
}

/**
 * A clone runs alongside the cluster on the same bucket, as when a backup is restored for a test. Its users produce,
 * delete records and delete topics. None of this may cause data loss in the original.
 */
class ClusterCopy {
  readonly #host: FaultHost
  readonly #random: FaultHost['random']
  readonly #copy: SimulatedCluster
  #isEnded = false

  /** Takes the snapshot from which the clone starts. The clone stops when the faults end. */
  constructor(host: FaultHost) {
    this.#host = host
    this.#random = host.random
    this.#copy = host.cluster.copy('copy')
    host.atTheEnd(() => this.#end())
  }

  /** Resolves when the clone has stopped. */
  async run(onStarted: () => void): Promise<void> {
    const { cluster } = this.#host
    const { time, image } = cluster
    await time.sleep(this.#random.below(COPY_AGE_MS_MAX))
    // A clone that starts before the original has renewed the owner object is beyond the fault model.
    while (!this.#isEnded && !(await new Bucket(cluster).isAheadOf(image.history))) await time.sleep(COPY_POLL_MS)
    if (this.#isEnded) return
    for (const id of this.#copy.ids) this.#copy.launchBroker(id).catch(() => undefined)
    onStarted()
    await this.#use()
  }

  async #use(): Promise<void> {
    const { time, clients } = this.#copy
    while (!this.#isEnded && this.#copy.ids.some((id) => this.#copy.serving(id) === null))
      await time.sleep(COPY_POLL_MS)
    await using client = this.#isEnded ? null : await clients.open({ isSteady: true }).client.catch(() => null)
    while (client !== null && !this.#isEnded) {
      await this.#act(client).catch(() => undefined)
      await time.sleep(this.#random.below(COPY_PAUSE_MS_MAX))
    }
  }

  async #act(client: Client): Promise<void> {
    const names = [...this.#copy.image.topicsByName.keys()].filter((name) => !name.startsWith('__'))
    if (names.length === 0) return
    const topic = names[this.#random.below(names.length)]!
    const action = this.#random.below(6)
    if (action === 0) await deleteTopics(client, [topic], COPY_REQUEST)
    else if (action <= 2) await deleteRecords(client, [{ topic, partition: 0, beforeOffset: -1 }], COPY_REQUEST)
    else {
      await using producer = new Producer(client, { requestTimeoutMs: 1000, deliveryTimeoutMs: 2000 })
      for (let count = 0; count < 3; count++)
        await producer.send(topic, { partition: 0, key: 'copy', value: 'copy'.repeat(300) })
    }
  }

  #end(): void {
    const running = this.#copy.ids.filter((id) => this.#copy.isRunning(id))
    this.#isEnded = true
    for (const id of running) this.#copy.crashBroker(id, { power: false })
    if (running.length > 0) this.#host.log('the clone of the cluster stops')
  }
}
