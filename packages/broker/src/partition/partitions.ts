/**
 * The registry of all partitions that this broker hosts. It applies new images by adding, updating and removing
 * partitions. log-opener.ts opens their logs, and partition-directories.ts maps partitions to directories.
 */

import { basename } from 'node:path'
import { assert, LayeredMap } from '@ottla/base'
import { type Disk, DiskError } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import type { BrokerConfig } from '@ottla/config'
import { emptyImage, type MetadataImage, type PartitionImage, type TopicImage } from '@ottla/metadata'
import { DelayedRemovals, type LogDirectoryCheckpoints, type RememberedLog, stampOf } from '@ottla/storage'
import type { DirectoryMonitor } from './health/directory-state.ts'
import { MissingRecords } from './health/missing-records.ts'
import { SuccessorRequest } from './health/successor-request.ts'
import { SyncMeter } from './health/sync-meter.ts'
import { type Held, lowerCheckpoints, noteOffsets, topicAndIndexOf } from './held-partitions.ts'
import { RejectedBatches } from './leader/rejected-batches.ts'
import { GuardTable } from './leader/transaction-guards.ts'
import { LogOpener, type LogOpenerOptions, type Replica } from './log-opener.ts'
import { DeletionGate } from './maintenance/deletion-gate.ts'
import { DirectoryHealth } from './maintenance/directory-health.ts'
import { LogRetention } from './maintenance/log-retention.ts'
import { LostFiles, lostFileOf } from './maintenance/lost-files.ts'
import { ReplicaMoves } from './maintenance/replica-moves.ts'
import { Strays } from './maintenance/strays.ts'
import { isLogLost } from './opening-rules.ts'
import type { Partition, PartitionPorts } from './partition.ts'
import { saveRemoteStart } from './remote/start-checkpoints.ts'
import { enablesTiering } from './remote/tiering.ts'
import { failedLogs } from './replication/failed-log-reports.ts'
import { type ClusterPorts, Replication } from './replication/replication.ts'
import { DiskReserves } from './storage/disk-reserve.ts'
import type { LogDirectory } from './storage/log-directories.ts'
import { MissingDirectories } from './storage/missing-directories.ts'
import { type DeletedPartition, PartitionDirectories, type PartitionName } from './storage/partition-directories.ts'
import type { TombstoneBounds } from './storage/removed-tombstones.ts'
import { unlessRejected } from './storage/storage-failures.ts'
import { lineageOf, wasAbsent } from './storage/stray-rules.ts'
import { TopicSettings } from './topic-rules.ts'

export interface PartitionsOptions extends WithProbes, LogOpenerOptions {
  /** The log directory that also holds the cluster's metadata, if there is one. */
  readonly metadataDirectory?: LogDirectory | undefined
  readonly cluster: ClusterPorts
  /** Whether this broker had the replica when it last ran. */
  readonly wasReplica: (topicId: string, index: number) => boolean
  /** The limit of the `GuardTable`. */
  readonly guardedProducersMax?: number
  /** The limit of the `RejectedBatches`. */
  readonly rejectedBatchesMax?: number
  /** Called when every log directory has failed with a permanent error, or the metadata directory was emptied. */
  readonly onFailure: (error: unknown) => void
  /**
   * Called when a partition's log has been opened, in the same event loop iteration in which `find` starts to return
   * the partition.
   */
  readonly onOpened?: (partition: Partition) => void
  /** Called before a partition is removed, or closed to be moved. */
  readonly onGone?: (partition: Partition) => void
  /** Called for each log that the disposal has closed. */
  readonly onLogClosed?: () => void
}

/**
 * The maximum number of logs that are closed concurrently. They share their syncs, and hold no further descriptors
 * while they wait.
 */
const CLOSING_MAX = 128

export class Partitions implements AsyncDisposable {
  readonly #options: PartitionsOptions
  readonly #directories: PartitionDirectories
  /** The log directories that were missing at startup. The broker sets them before the first image. */
  readonly missing: MissingDirectories
  readonly #removals: DelayedRemovals
  /** Applies retention, and counts the deleted segments and bytes. */
  readonly retention: LogRetention
  /** Receives the calls of `Partition.reportExpired`. */
  onExpired: (partition: Partition, endOffset: number) => void = () => {}
  readonly guardTable: GuardTable
  readonly rejectedBatches: RejectedBatches
  readonly #deletionGate: DeletionGate
  readonly #replication: Replication
  readonly #ports: PartitionPorts
  readonly #held = new Map<string, (Held | undefined)[]>()
  /** The replicas that are being closed for a move. Compaction and retention may still be working on them. */
  readonly #closing = new Map<Partition, Held>()
  /** The replica that a move has closed, until its log has been reopened. Replicas move one at a time. */
  #closedForMove: Partition | null = null
  #image: MetadataImage | null = null
  /** Whether the latest image has changes for which this broker `wasAbsent`. */
  #wasAbsent = false
  #config: BrokerConfig | null = null
  #topicSettings: TopicSettings | null = null
  readonly #opener: LogOpener
  /** Writes the checkpoints of the log directories. */
  readonly health: DirectoryHealth
  readonly syncMeters: ReadonlyMap<LogDirectory, SyncMeter>
  /** The state of each log directory. `DiskWatch` adds them, so a standalone broker has none. */
  readonly monitors = new Map<LogDirectory, DirectoryMonitor>()
  /** `DiskWatch` updates them. */
  readonly successorRequests: Readonly<Record<'slow' | 'hung', SuccessorRequest>>
  readonly lostFiles: LostFiles
  readonly missingRecords: MissingRecords
  readonly reserves: DiskReserves
  readonly moves: ReplicaMoves
  readonly strays: Strays
  #disposing: Promise<void> | null = null
  #closedCleanly = false

  constructor(options: PartitionsOptions) {
    this.guardTable = new GuardTable(options.guardedProducersMax)
    this.#options = options
    this.#removals = new DelayedRemovals(options)
    const isCordoned = ({ path }: LogDirectory): boolean => this.#config?.isCordoned(path) === true
    this.reserves = new DiskReserves({
      ...options,
      configuredBytes: () => this.#config!.int('log.disk.reserve.bytes'),
      onLow: () => this.#removals.skipDelays(),
    })
    const deleteDelayMs = (): number => this.#config!.int('log.segment.delete.delay.ms')
    const isLow = (directory: LogDirectory): boolean => this.reserves.of(directory).isLow
    this.#directories = new PartitionDirectories({
      ...options,
      removals: this.#removals,
      isCordoned,
      isLow,
      deleteDelayMs,
      lineage: () => lineageOf(this.#image!),
      onStray: () => this.strays.changed(),
    })
    const { confirm, hasAllDefaults, confirmByPeers } = options.cluster
    this.strays = new Strays({
      ...options,
      removals: this.#removals,
      image: () => this.#image ?? emptyImage,
      confirm,
      deleteDelayMs,
    })
    this.moves = new ReplicaMoves({
      ...options,
      partitionDirectories: this.#directories,
      reserves: this.reserves,
      config: () => this.#config!,
      isAssigned: (topicId, index) => this.#replicaOf(topicId, index) !== null,
      heldAt: (topicId, index) => this.#held.get(topicId)?.[index],
      reopen: (held, whileClosed) => this.#reopen(held, whileClosed),
    })
    this.missing = new MissingDirectories(options)
    const held = (): Iterable<Held> => this.#allHeld()
    this.#deletionGate = new DeletionGate({
      ...options,
      confirm: async () => (await confirm()) && (await hasAllDefaults()),
      confirmByPeers,
    })
    this.retention = new LogRetention({ ...options, held })
    this.health = new DirectoryHealth({ ...options, held })
    this.syncMeters = new Map(options.directories.map((one) => [one, new SyncMeter(one.path, options)]))
    this.missingRecords = new MissingRecords({ ...options, held })
    this.lostFiles = new LostFiles({
      ...options,
      held,
      onEmptied: (directory) => void this.health.probe(directory),
      onInterval: () => this.missingRecords.check(),
    })
    this.#opener = new LogOpener(options, {
      partitionDirectories: this.#directories,
      missing: this.missing,
      removals: this.#removals,
      health: this.health,
      reserves: this.reserves,
      ports: () => this.#ports,
      settings: () => this.#settings,
      replicaOf: (topicId, index) => this.#replicaOf(topicId, index),
      heldAt: (topicId, index) => this.#held.get(topicId)?.[index],
      isLost: (topicId, index) => this.isLost(topicId, index),
      isLossReported: (topicId, index) => this.#replication.failedLogReports.isLossReported(topicId, index),
      refetchOffset: ({ topic, image }, missing) =>
        this.missingRecords.refetchOffset({ topicId: topic.id, image, missing }),
      hold: (one) => this.#hold(one),
      discard: (gone) => this.#discard(gone),
      discardUnopened: (topic, indexes) => this.#discardUnopened(topic, indexes),
      onOffline: (partition) => this.#wentOffline(partition),
      onFailed: () => this.#replication.failedLogReports.logFailed(),
    })
    this.#replication = new Replication({
      ...options,
      image: () => this.#image!,
      config: () => this.#config!,
      all: () => this.all(),
      failedLogs: () => failedLogs(this.#opener.offlineKeys(), this),
      isLost: (topicId, index) => this.isLost(topicId, index),
    })
    this.rejectedBatches = new RejectedBatches(options.clock, {
      entriesMax: options.rejectedBatchesMax,
      producerExpirationMs: () => this.#config!.producerIdExpirationMs,
    })
    const requestOptions = { imageFreshness: options.cluster.imageFreshness, clock: options.clock }
    this.successorRequests = { slow: new SuccessorRequest(requestOptions), hung: new SuccessorRequest(requestOptions) }
    this.#ports = {
      ...this.#replication.ports,
      successorRequests: this.successorRequests,
      brokerId: options.brokerId,
      clock: options.clock,
      timers: options.timers,
      probes: options.probes,
      guardTable: this.guardTable,
      rejectedBatches: this.rejectedBatches,
      deletionGate: this.#deletionGate,
      lowerCheckpoints: (partition, offset) => lowerCheckpoints(this.#heldOf(partition), offset),
      onExpired: (partition, endOffset) => this.onExpired(partition, endOffset),
      advanceLogStart: async (partition, offset) => void (await this.#advanceLogStart(partition, offset)),
    }
  }

  get directories(): readonly LogDirectory[] {
    return this.#options.directories
  }

  /** Whether the disposal has begun. */
  get isClosing(): boolean {
    return this.#disposing !== null
  }

  /**
   * Whether every log was opened and closed without an error, and so is complete on disk. Valid only after disposal.
   */
  get closedCleanly(): boolean {
    return this.#closedCleanly
  }

  /**
   * Returns the partition, or undefined if this broker has no replica of the partition, or has not opened its log yet.
   */
  find(topicId: string, index: number): Partition | undefined {
    return this.#held.get(topicId)?.[index]?.partition
  }

  /**
   * Returns the closed partition while a move switches it to another log directory. Its waiters are woken when the
   * switch has ended.
   */
  findClosed(topicId: string, index: number): Partition | undefined {
    const closed = this.#closedForMove
    return closed?.topicId === topicId && closed.index === index ? closed : undefined
  }

  /**
   * Whether this broker has a replica whose log failed or could not be opened. Requests fail with KAFKA_STORAGE_ERROR.
   */
  isOffline(topicId: string, index: number): boolean {
    return this.#opener.isOffline(topicId, index)
  }

  /**
   * Whether the log is offline because its files, or some of its durable records, are lost. The replacement log will
   * lack those records.
   */
  isLost(topicId: string, index: number): boolean {
    const topic = this.#image?.topicsById.get(topicId)
    return isLogLost(this.find(topicId, index), {
      hasLostRecords: this.#opener.hasLostRecords(topicId, index),
      lacksSegment: ({ log }) => lostFileOf(log, this.#options.disk) !== null,
      lacksDirectory: () => topic !== undefined && this.#directories.misses({ topicName: topic.name, index }),
    })
  }

  /** Whether the log is lost, but still has some of its records. */
  isDamaged(topicId: string, index: number): boolean {
    return this.#opener.isDamaged(topicId, index)
  }

  get offlineCount(): number {
    return this.#opener.offlineCount
  }

  /** See `LogOpener.pendingCount`. */
  get openingCount(): number {
    return this.#opener.pendingCount
  }

  offline(): [topicId: string, index: number][] {
    return this.#opener.offlineKeys().map(topicAndIndexOf)
  }

  *all(): Generator<Partition> {
    for (const held of this.#held.values()) for (const one of held) if (one) yield one.partition
  }

  /** The replication quotas of this broker as a leader and as a follower. */
  get quotas(): Replication['quotas'] {
    return this.#replication.quotas
  }

  /** The number of deleted files and directories that await removal. */
  get removalCount(): number {
    return this.#removals.count
  }

  heldIn(directory: LogDirectory): Partition[] {
    return [...this.#allHeld()].filter((held) => held.directory === directory).map(({ partition }) => partition)
  }

  /**
   * Applies a new image synchronously. New logs are opened later; see `opened`. The caller must verify before the first
   * image that the log directories belong to this broker, because the directories of deleted partitions are removed
   * from them. Only the first call can throw DiskError.
   */
  publish(image: MetadataImage, config: BrokerConfig): void {
    const before = this.#image
    const settings = new TopicSettings(config)
    const settingsChanged = this.#config !== config
    if (before === null) {
      this.#directories.scan()
      for (const error of this.directories.flatMap(({ checkpoints }) => checkpoints.damages)) {
        this.#options.logger.error(
          'A checkpoint file is corrupt. Its offsets are recovered from the logs, so startup will take longer',
          { event: 'checkpoint.corrupt', error },
        )
      }
    }
    this.#image = image
    this.#config = config
    this.#topicSettings = settings
    const known = before?.topicsById ?? emptyImage.topicsById
    const changed = LayeredMap.changedKeys(known, image.topicsById)
    this.#wasAbsent = wasAbsent(this.#options.brokerId, { before: before ?? image, image })
    if (this.#wasAbsent) this.#opener.noteAbsence()
    for (const id of changed) this.#removeMissing(known.get(id), image.topicsById.get(id))
    const deleted = [...changed].filter((id) => !image.topicsById.has(id))
    this.rejectedBatches.forgetTopics(new Set(deleted.flatMap((id) => known.get(id)?.name ?? [])))
    for (const id of settingsChanged ? image.topicsById.keys() : changed) {
      const topic = image.topicsById.get(id)
      if (topic !== undefined) this.#update(topic, settingsChanged ? undefined : known.get(id))
    }
    if (before === null) this.#opener.showProgress()
    this.#opener.openNext()
    this.#replication.published()
    this.moves.published()
    // The replicas of an absent broker have not followed the new lineage.
    if (!this.#wasAbsent) this.#directories.noteLineage()
  }

  get #settings(): TopicSettings {
    assert(this.#topicSettings !== null, 'A metadata image must be published before topic settings are used')
    return this.#topicSettings
  }

  /** Resolves when every partition that was published so far has been opened or has failed to open. */
  opened(): Promise<void> {
    return this.#opener.opened()
  }

  /** Renames directories that no partition uses. Called once all logs in the initial metadata image are open. */
  async renameStrays(): Promise<void> {
    await this.#directories.renameStrays((id) => this.#image!.topicsById.has(id))
    for (const directory of this.directories) directory.remembered = new Map()
    this.#opener.started()
    this.moves.resume()
    this.#directories.noteLineage()
    this.strays.start()
  }

  /** See `ReplicaMoves.request`. */
  move(partition: Partition, destination: LogDirectory): Promise<void> {
    return this.moves.request(this.#heldOf(partition), destination)
  }

  /** Chooses the log directory for a replica that this broker does not host yet. */
  prefer(partition: PartitionName, directory: LogDirectory): void {
    this.#directories.prefer(partition, directory)
  }

  /** Executes DeleteRecords. Resolves to the new log start offset when it is durable. Throws ProtocolError. */
  async deleteRecords(partition: Partition, offset: number): Promise<number> {
    return this.#advanceLogStart(partition, partition.logStart.deletionTarget(offset))
  }

  #advanceLogStart(partition: Partition, target: number): Promise<number> {
    return this.retention.advanceStart(this.#heldOf(partition), target)
  }

  /**
   * Starts to apply retention: first after `log.initial.task.delay.ms`, then every `log.retention.check.interval.ms`.
   */
  keepRetention(config: BrokerConfig): void {
    const initialDelayMs = config.int('log.initial.task.delay.ms')
    this.retention.start({ initialDelayMs, intervalMs: config.retentionCheckIntervalMs })
  }

  /** Starts no further deletions. */
  stopDeleting(): void {
    this.retention.stop()
    this.strays[Symbol.dispose]()
    this.#deletionGate[Symbol.dispose]()
  }

  isMoving(partition: Partition): boolean {
    return this.moves.has(partition)
  }

  directoryOf(partition: Partition): LogDirectory {
    return this.#heldOf(partition).directory
  }

  /** The checkpoints of the partition's log directory. */
  checkpointsOf(partition: Partition): LogDirectoryCheckpoints {
    return this.#heldOf(partition).directory.checkpoints
  }

  /**
   * Returns the tombstone bounds for a follower that starts to replicate the log now. Tombstones below the cleaner
   * offset may be removed while the follower is replicating.
   */
  tombstoneBoundsOf(partition: Partition): TombstoneBounds {
    const compactedOffset = this.checkpointsOf(partition).cleanerOffsets.get(partition.topicName, partition.index) ?? 0
    const { endOffset, cleanOffset } = partition.removedTombstones
    return { endOffset: Math.max(compactedOffset, endOffset), cleanOffset: Math.max(compactedOffset, cleanOffset) }
  }

  *#allHeld(): Generator<Held> {
    for (const held of this.#held.values()) for (const one of held) if (one) yield one
  }

  #heldOf(partition: Partition): Held {
    const held = this.#closing.get(partition) ?? this.#held.get(partition.topicId)?.[partition.index]
    assert(
      held?.partition === partition,
      `Partition ${partition.topicName}-${partition.index} must be hosted by this broker`,
    )
    return held
  }

  /** Applies a topic's image to its partitions. `known` is the previously applied topic image. */
  #update(topic: TopicImage, known: TopicImage | undefined): void {
    const areSettingsKnown = known?.configs === topic.configs
    for (const image of topic.partitions) {
      const held = this.#held.get(topic.id)?.[image.index]
      if (areSettingsKnown && held !== undefined && known.partitions[image.index] === image) continue
      if (!image.replicas.includes(this.#options.brokerId)) this.#removePartition(topic, image.index)
      else if (held === undefined) this.#opener.add({ topic, image })
      else {
        this.#replication.isrChangeLog.observe(topic.name, held.partition.image, image)
        this.#applyImage(held, topic, image)
        this.#replication.update(held.partition)
        this.#configure(held, topic)
      }
    }
  }

  /**
   * Applies the changes in a specific order. Tiering is enabled before the new leader epoch is applied, because an
   * election may otherwise commit the tail of a log that has yet to agree with the manifest. The other settings are
   * applied after the epoch, because a deposed leader would otherwise commit its tail under a lower
   * `min.insync.replicas`.
   */
  #applyImage(held: Held, topic: TopicImage, image: PartitionImage): void {
    const { partition } = held
    const { remote, isDiskless, deletesRemote, tierId } = this.#settings.rules(topic)
    if (enablesTiering(partition.rules, { remote, tierId }) && image.leaderEpoch > partition.leaderEpoch) {
      const rules = { ...partition.rules, remote, isDiskless, deletesRemote, tierId }
      partition.configure(rules, { ...partition.log.settings, retainsEarlierEpochs: true })
      saveRemoteStart(held)
    }
    partition.update(image)
  }

  #configure(held: Held, topic: TopicImage): void {
    const { partition, segmentJitter } = held
    const before = partition.rules
    partition.configure(this.#settings.rules(topic), this.#settings.log(topic, segmentJitter))
    if (enablesTiering(before, partition.rules)) saveRemoteStart(held)
  }

  #wentOffline(partition: Partition): void {
    const { topicId, index } = partition
    this.#replication.update(partition)
    if (this.#held.get(topicId)?.[index] !== undefined) this.#opener.failed(topicId, index)
  }

  /** Adds a newly opened log to the registry. The image may have changed while it was opening. */
  async #hold(held: Held): Promise<void> {
    const { partition } = held
    const replica = this.#replicaOf(partition.topicId, partition.index)
    if (replica === null) return this.#discard([held])
    const { topic, image } = replica
    const partitions = this.#held.get(topic.id) ?? []
    this.#held.set(topic.id, partitions)
    // Fail the requests that are still waiting on the replaced, failed partition instance, so that clients retry them.
    this.#resign(partitions[partition.index]?.partition)
    partitions[partition.index] = held
    this.#replication.failedLogReports.logOpened(partition.topicId, partition.index)
    if (partition.isOffline) return this.#wentOffline(partition)
    this.#opener.markOnline(partition)
    this.#applyImage(held, topic, image)
    this.#configure(held, topic)
    this.#replication.update(partition)
    this.#options.onOpened?.(partition)
  }

  /** See `ReplicaMovesOptions`. */
  #reopen(held: Held, whileClosed: () => Promise<void>): Promise<void> | null {
    const { partition } = held
    const { topicId, index, log } = partition
    const replica = this.#replicaOf(topicId, index)
    const isOpen = this.#held.get(topicId)?.[index] === held && log.isUsable && !partition.epochs.awaitsBump
    if (replica === null || !isOpen || this.#opener.isOpening(replica.topic, index)) return null
    delete this.#held.get(topicId)![index]
    this.#closing.set(partition, held)
    this.#closedForMove = partition
    this.#options.onGone?.(partition)
    const reopening = this.#opener.reopen(replica, async () => {
      // A sole replica first commits what its coordinator has appended, so that the waiting requests succeed.
      if (replica.image.replicas.length === 1) await unlessRejected(log.whenSynced())
      this.#resign(partition)
      await unlessRejected(partition[Symbol.asyncDispose]())
      this.#closing.delete(partition)
      if (partition.isOffline) {
        // The log is recovered like any other that has failed.
        await this.#hold(held)
        return null
      }
      noteOffsets(held)
      await whileClosed()
      return partition.closedState
    })
    return reopening.finally(() => {
      this.#closedForMove = null
      partition.waiters.wake()
    })
  }

  /** The partition in the latest image; null if this broker is not one of its replicas. */
  #replicaOf(topicId: string, index: number): Replica | null {
    const topic = this.#image?.topicsById.get(topicId)
    const image = topic?.partitions[index]
    return image?.replicas.includes(this.#options.brokerId) ? { topic: topic!, image } : null
  }

  #removeMissing(known: TopicImage | undefined, topic: TopicImage | undefined): void {
    if (known === undefined) return
    if (topic === undefined) this.#removeTopic(known)
    // Restored metadata may predate the creation of some partitions.
    else for (const { index } of known.partitions.slice(topic.partitions.length)) this.#removePartition(known, index)
  }

  #removeTopic(topic: TopicImage): void {
    const held = this.#held.get(topic.id) ?? []
    this.#held.delete(topic.id)
    const unopened = topic.partitions.map(({ index }) => index).filter((index) => this.#opener.forget(topic, index))
    this.#discardUnopened(
      topic,
      unopened.filter((index) => held[index] === undefined),
    )
    for (const one of held) one?.partition.resign()
    const gone = held
      .filter((one) => one !== undefined)
      .filter((one) => !this.#opener.isOpening(topic, one.partition.index))
    if (gone.length > 0) void this.#discard(gone)
  }

  /** Called if this broker no longer has a replica of the partition, or never had one. */
  #removePartition(topic: TopicImage, index: number): void {
    const isUnopened = this.#opener.forget(topic, index)
    const held = this.#held.get(topic.id)?.[index]
    if (held === undefined) {
      if (isUnopened) this.#discardUnopened(topic, [index])
      return
    }
    delete this.#held.get(topic.id)![index]
    // If a failed log is being reopened, `LogOpener` discards it afterwards.
    if (this.#opener.isOpening(topic, index)) this.#resign(held.partition)
    else void this.#discard([held])
  }

  /**
   * Discards partitions whose logs were never opened, for example because the disk was full. Their directories are
   * found by name.
   */
  #discardUnopened(topic: TopicImage, indexes: readonly number[]): void {
    const gone = this.#directories.find(topic, indexes)
    if (gone.length > 0) void this.#removeDirectories(gone)
  }

  #resign(partition: Partition | undefined): void {
    if (partition === undefined) return
    partition.resign()
    this.#replication.remove(partition)
  }

  #discard(held: readonly Held[]): Promise<void> {
    for (const { partition } of held) {
      this.#resign(partition)
      this.#options.onGone?.(partition)
    }
    const gone = held.map((one) => ({ ...one, log: one.partition.log }))
    return this.#removeDirectories(gone)
  }

  #removeDirectories(gone: readonly DeletedPartition[]): Promise<void> {
    const delayMs = this.#config!.int('log.segment.delete.delay.ms')
    const isStray = this.#wasAbsent || gone.some(({ partition }) => this.#opener.spansAbsence(partition))
    return this.#directories.remove(gone, { delayMs, isStray })
  }

  /** Closes every log cleanly, then writes the checkpoints. Idempotent. */
  [Symbol.asyncDispose](): Promise<void> {
    this.#disposing ??= this.#close()
    return this.#disposing
  }

  async #close(): Promise<void> {
    this.#opener.stop()
    this.stopDeleting()
    this.lostFiles[Symbol.dispose]()
    this.reserves[Symbol.dispose]()
    this.health[Symbol.dispose]()
    await Promise.all([this.moves[Symbol.asyncDispose](), this.#replication[Symbol.asyncDispose]()])
    await this.#opener[Symbol.asyncDispose]()
    await this.#directories.closed()
    await this.retention[Symbol.asyncDispose]()
    for (const partition of this.all()) partition.resign()
    const wereClosed = await closePartitions(this.all(), this.#options)
    await this.#removals[Symbol.asyncDispose]()
    await this.health.tryCheckpoint()
    const hasFailed = Array.from(this.all()).some((partition) => partition.isOffline)
    // A log that was never opened in this run might not have been closed cleanly by the previous process.
    this.#closedCleanly = this.#opener.areAllOpen && wereClosed && !hasFailed
    if (this.#closedCleanly) rememberLogs({ ...this.#options, removals: this.#removals }, [...this.#allHeld()])
  }
}

/** Closes a bounded number of partitions at a time. Returns false if any of them could not be closed. */
async function closePartitions(partitions: Iterator<Partition>, options: PartitionsOptions): Promise<boolean> {
  const closed = await Promise.all(Array.from({ length: CLOSING_MAX }, () => closeEach(partitions, options)))
  return closed.every((wereClosed) => wereClosed)
}

/** Closes partitions sequentially. Several concurrent calls share the iterator. */
async function closeEach(
  partitions: Iterator<Partition>,
  { logger, onLogClosed }: PartitionsOptions,
): Promise<boolean> {
  let wereClosed = true
  for (let next = partitions.next(); !next.done; next = partitions.next()) {
    try {
      await next.value[Symbol.asyncDispose]()
    } catch (error) {
      logger.error('Failed to close a log; it will be recovered at the next startup. Check the disk', {
        event: 'log.close-failed',
        error,
      })
      wereClosed = false
    }
    onLogClosed?.()
  }
  return wereClosed
}

interface HeldLog {
  readonly partition: Partition
  readonly directory: LogDirectory
}

interface RememberOptions {
  readonly disk: Disk
  readonly directories: readonly LogDirectory[]
  readonly logger: Logger
  readonly removals: DelayedRemovals
}

/**
 * Writes the log summaries at a clean shutdown, so that the next start does not need to read the logs' files. All logs
 * must be closed, and their checkpoints written.
 */
function rememberLogs({ disk, directories, logger, removals }: RememberOptions, closed: readonly HeldLog[]): void {
  try {
    for (const directory of directories) {
      // If a log still has files to delete, the next start reads its directory and removes them.
      const its = closed.filter((one) => one.directory === directory && !removals.hasLeft(one.partition.log.directory))
      directory.remember(its.map(({ partition }) => remembered(disk, partition)).filter((log) => log !== null))
    }
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
    // A failure here only slows down the next startup.
    logger.warn('Cannot write the log summaries. The next startup will take longer, but no data is lost', {
      event: 'log.summaries-write-failed',
      error,
    })
  }
}

/**
 * Returns the log's summary, or null if the files on disk do not match its state. In that case the next startup reads
 * the files.
 */
function remembered(disk: Disk, { topicId, log }: Partition): RememberedLog | null {
  const { summary } = log
  const stamp = summary && stampOf(disk, log.directory, summary)
  return stamp && { name: basename(log.directory), topicId, summary: summary!, stamp }
}
