/**
 * Opens the logs of this broker's partitions. Tracks the logs that are queued, being opened, or failed and awaiting a
 * retry. The open partitions are in the registry in partitions.ts. opening-rules.ts decides whether a log that has lost
 * records may go online.
 *
 * Logs are opened while other partitions are serving requests, so the image may change in the meantime. The logs of a
 * deleted topic and of a new topic with the same name are never open or opening at the same time: the new log waits
 * until the old log's directory has been renamed.
 */

import type { Random } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import type { WithProbes } from '@ottla/base/probes'
import { withTimeout } from '@ottla/base/time'
import type { PartitionImage, TopicImage, Uuid } from '@ottla/metadata'
import {
  type DelayedRemovals,
  fileNamesIn,
  LEADER_EPOCHS_NAME,
  type LogOptions,
  type Losses,
  type LossOutcome,
  type OffsetRange,
  PARTITION_METADATA_NAME,
  segmentOffsetsIn,
} from '@ottla/storage'
import { durableEndOf, type Held, hasJournalGap, keyOf, prepareOpened, topicAndIndexOf } from './held-partitions.ts'
import type { DirectoryHealth } from './maintenance/directory-health.ts'
import { mayStartEmpty } from './maintenance/lost-files.ts'
import {
  hasOtherCandidates,
  type LocalReplica,
  lacksAllSegments,
  mayReplaceLost,
  missingRecordsOf,
  type RecoveryOffsets,
  recoveryOffsetsOf,
  requiredOffsetOf,
  stoppedEpochOf,
} from './opening-rules.ts'
import { type ClosedReplica, Partition, type PartitionPorts } from './partition.ts'
import type { RemoteStorage } from './remote/remote-records.ts'
import { noteRemoteStart } from './remote/start-checkpoints.ts'
import type { DiskReserves } from './storage/disk-reserve.ts'
import { describeRanges } from './storage/gap-rules.ts'
import { failedEpochOf } from './storage/leading-epochs.ts'
import type { LogDirectory } from './storage/log-directories.ts'
import type { MissingDirectories } from './storage/missing-directories.ts'
import { OfflineLogs } from './storage/offline-logs.ts'
import { OpeningProgress } from './storage/opening-progress.ts'
import { directoryName, type PartitionDirectories } from './storage/partition-directories.ts'
import { remedyFor } from './storage/storage-failures.ts'
import type { TopicSettings } from './topic-rules.ts'

/** The metadata of a partition that has a replica on this broker. */
export interface Replica {
  readonly topic: TopicImage
  readonly image: PartitionImage
}

interface Opening {
  readonly replica: Replica
  readonly done: Promise<void>
  spansAbsence?: true
}

type PortsOfLogs = Pick<
  LogOptions,
  'disk' | 'clock' | 'timers' | 'syncs' | 'tail' | 'openSegments' | 'logger' | 'marks' | 'decoder' | 'producerBudget'
>

export interface LogOpenerOptions extends PortsOfLogs, WithProbes {
  readonly brokerId: number
  readonly random: Random
  readonly directories: readonly LogDirectory[]
  /** Returns the remote storage, or null if no object store is configured. */
  readonly remoteStorage?: () => RemoteStorage | null
}

/** The part of the partition registry that the opener depends on. */
export interface LogOpenerHost {
  readonly partitionDirectories: PartitionDirectories
  readonly missing: MissingDirectories
  readonly removals: DelayedRemovals
  readonly health: DirectoryHealth
  readonly reserves: DiskReserves
  readonly ports: () => PartitionPorts
  readonly settings: () => TopicSettings
  /** The partition in the latest image; null if this broker has no replica of it. */
  readonly replicaOf: (topicId: Uuid, index: number) => Replica | null
  readonly heldAt: (topicId: Uuid, index: number) => Held | undefined
  /** See `Partitions`. */
  readonly isLost: (topicId: Uuid, index: number) => boolean
  /** See `FailedLogReports`. */
  readonly isLossReported: (topicId: Uuid, index: number) => boolean
  /** See `MissingRecords.refetchOffset`. */
  readonly refetchOffset: (replica: Replica, missing: readonly OffsetRange[]) => Promise<number | 'wait' | null>
  /** Called when the log has been opened. The new log replaces the failed log, if any. */
  readonly hold: (held: Held) => Promise<void>
  readonly discard: (held: readonly Held[]) => Promise<void>
  /** Called if the log could not be opened, and the partition is no longer assigned to this broker. */
  readonly discardUnopened: (topic: TopicImage, indexes: readonly number[]) => void
  /** Called when an open log has failed. */
  readonly onOffline: (partition: Partition) => void
  /** Called when a log has failed, or could not be opened. */
  readonly onFailed: () => void
}

/** The maximum number of concurrent log recoveries. Higher concurrency would only increase disk contention. */
const OPENING_MAX = 32
/** The disk watchdog does not see a prefetch, so it finds a hung disk only by the read that follows. */
const PREFETCH_MS_MAX = 1000
/**
 * The simulator's delay of a log, which stands for the queue of a large topic. It exceeds the time that a batch waits
 * for its log.
 */
const SLOW_OPENING_MS = 1_200

const LOST_REPLICA_REMEDY =
  'Its files were removed or damaged, and it will fetch the records from another replica that has them. Check the disk, unless the files were deleted by hand'
const SOLE_REPLICA_REMEDY =
  'Its files were removed, and it has no other replica. Stop the broker, put them back, and start it. If they are permanently lost, continue without them with "ottla topic alter TOPIC --set unclean.leader.election.enable=true"'

export class LogOpener implements AsyncDisposable {
  readonly #options: LogOpenerOptions
  readonly #host: LogOpenerHost
  /** The queue of logs to open, by topic id and index, in request order. */
  readonly #waiting = new Map<string, Replica>()
  /** The logs that are being opened, by directory name. */
  readonly #opening = new Map<string, Opening>()
  /** The logs that could not be opened or have since failed. */
  readonly #offline: OfflineLogs
  /**
   * The leader epoch in which each log failed to open at startup, or was closed by `reopen`. The log must not lead in
   * that epoch again: if it has lost its last batches, it would write other records at offsets that its followers
   * already have.
   */
  readonly #closedInEpoch = new Map<string, number>()
  /** The logs that are offline because they have lost durable records, by key, and whether any records remain. */
  readonly #withLostRecords = new Map<string, { readonly areSomeLeft: boolean }>()
  /** Set while the logs are being opened after an unclean shutdown. */
  #progress: OpeningProgress | null = null
  /** Whether every log in the initial metadata image has been opened or has failed to open. */
  #isStarted = false
  #isStopping = false
  /**
   * Whether the broker was stopped before all logs were opened. The shutdown is then not clean, or the next startup
   * would skip the recovery that those logs may still need.
   */
  #hasUnopenedLogs = false

  constructor(options: LogOpenerOptions, host: LogOpenerHost) {
    this.#options = options
    this.#host = host
    const { onFailed } = host
    this.#offline = new OfflineLogs({ ...options, onFailed, onDue: (keys) => void this.#openAgain(keys) })
  }

  /** The number of logs that have failed or could not be opened. */
  get offlineCount(): number {
    return this.#offline.count
  }

  /** The number of logs that are being opened, or are queued for that. */
  get pendingCount(): number {
    return this.#waiting.size + this.#opening.size
  }

  isOffline(topicId: Uuid, index: number): boolean {
    return this.#offline.has(keyOf(topicId, index))
  }

  /** Whether the log is not open because it has lost durable records. */
  hasLostRecords(topicId: Uuid, index: number): boolean {
    return this.#withLostRecords.has(keyOf(topicId, index))
  }

  isDamaged(topicId: Uuid, index: number): boolean {
    return this.#withLostRecords.get(keyOf(topicId, index))?.areSomeLeft === true
  }

  offlineKeys(): string[] {
    return this.#offline.keys()
  }

  /** Whether every log of this broker was opened, and none has failed since. */
  get areAllOpen(): boolean {
    return this.#isStarted && !this.#hasUnopenedLogs && this.#offline.count === 0
  }

  /** Queues the log for opening. The caller must then call `openNext`. */
  add(replica: Replica): void {
    const opening = this.#opening.get(nameOf(replica))
    // If the log is already being opened, it is not queued again: the current attempt, or the subsequent `#requeue`,
    // applies the latest image.
    if (opening === undefined || keyOfReplica(opening.replica) !== keyOfReplica(replica)) {
      this.#waiting.set(keyOfReplica(replica), replica)
    }
  }

  /** Starts logging the recovery progress, which continues until `started` is called. */
  showProgress(): void {
    this.#progress = OpeningProgress.begin({ ...this.#options, total: this.#waiting.size })
  }

  /** Called when every log in the initial metadata image has been opened or has failed to open. */
  started(): void {
    this.#progress?.[Symbol.dispose]()
    this.#isStarted = true
    for (const key of this.offlineKeys()) {
      const replica = this.#host.replicaOf(...topicAndIndexOf(key))
      if (replica !== null) this.#closedInEpoch.set(key, failedEpochOf(replica.image))
    }
    this.#host.missing.started()
  }

  /** Resolves when every log that was added so far has been opened or has failed to open. */
  async opened(): Promise<void> {
    while (this.#opening.size > 0) await Promise.all(Array.from(this.#opening.values(), ({ done }) => done))
  }

  /** Called when an open log has failed. It is reopened after a backoff. */
  failed(topicId: Uuid, index: number): void {
    if (!this.#isStopping) this.#offline.failed(keyOf(topicId, index))
  }

  /** Called when the partition's log is open, possibly after a failure. */
  markOnline({ topicId, topicName, index, logEndOffset }: Partition): void {
    const key = keyOf(topicId, index)
    if (!this.#offline.has(key)) return
    this.#offline.markOnline(key)
    this.#options.logger.info('A partition is online again', {
      event: 'partition.online',
      topic: topicName,
      partition: index,
      logEndOffset,
    })
  }

  /**
   * Called when the partition is removed. Returns true if its log had not been opened yet, and no attempt to open it is
   * in progress.
   */
  forget(topic: TopicImage, index: number): boolean {
    const key = keyOf(topic.id, index)
    const wasAwaited = this.#waiting.delete(key) || this.#offline.has(key)
    this.#offline.remove(key)
    this.#closedInEpoch.delete(key)
    this.#withLostRecords.delete(key)
    this.#host.missing.remove(key)
    return wasAwaited && !this.isOpening(topic, index)
  }

  isOpening({ id, name }: TopicImage, index: number): boolean {
    const opening = this.#opening.get(directoryName({ topicName: name, index }))
    return opening !== undefined && keyOfReplica(opening.replica) === keyOf(id, index)
  }

  noteAbsence(): void {
    for (const opening of this.#opening.values()) opening.spansAbsence = true
  }

  /** Whether the log is being opened, and the broker has been absent (`wasAbsent`) since the attempt began. */
  spansAbsence(partition: Pick<Partition, 'topicName' | 'index'>): boolean {
    return this.#opening.get(directoryName(partition))?.spansAbsence === true
  }

  openNext(): void {
    for (const [key, replica] of this.#waiting) {
      if (this.#opening.size >= OPENING_MAX) return
      const name = nameOf(replica)
      if (this.#opening.has(name)) continue
      this.#waiting.delete(key)
      this.#opening.set(name, { replica, done: this.#openAndContinue(replica) })
    }
  }

  /**
   * Opens a log again once `close` has resolved. A leader continues in its epoch. If this attempt fails, the log is
   * treated like any other that has failed in this epoch. The log counts as being opened from now on, so changes to the
   * image are applied afterwards. It is not opened if `close` resolves to null.
   */
  reopen(replica: Replica, close: () => Promise<ClosedReplica | null>): Promise<void> {
    this.#closedInEpoch.set(keyOfReplica(replica), failedEpochOf(replica.image))
    const done = close().then((closed) => (closed ? this.#openAndContinue(replica, closed) : this.#continue(replica)))
    this.#opening.set(nameOf(replica), { replica, done })
    return done
  }

  async #openAndContinue(replica: Replica, beforeMove?: ClosedReplica): Promise<void> {
    const { disk, timers } = this.#options
    if (!this.#isStarted && disk.prefetch !== undefined)
      await withTimeout(() => this.#prefetch(replica), { timers, timeoutMs: PREFETCH_MS_MAX })
    // Opening a small log never yields to the event loop. Without this wait, a topic with a thousand partitions would
    // block the event loop for a second.
    await timers.scheduler.next('requests')
    if (this.#isStarted && this.#options.probes?.buggify('broker.log-opens-slowly')) await timers.sleep(SLOW_OPENING_MS)
    await this.#open(replica, beforeMove).catch((error) => this.#handleOpenFailure(replica, error))
    this.#continue(replica)
  }

  /**
   * Recovery reads these files on the event loop. They are seldom cached, so the disk would serve only one log at a
   * time.
   */
  async #prefetch(replica: Replica): Promise<void> {
    const { disk, directories } = this.#options
    for (const { path } of directories.filter(({ wasCleanlyStopped }) => !wasCleanlyStopped)) {
      for (const file of [PARTITION_METADATA_NAME, LEADER_EPOCHS_NAME])
        await disk.prefetch!(`${path}/${nameOf(replica)}/${file}`)
    }
  }

  #continue(replica: Replica): void {
    this.#opening.delete(nameOf(replica))
    this.#requeue(replica)
    this.#progress?.opened()
    this.openNext()
  }

  /**
   * Queues the log again if necessary. The replica may have been removed while its log was opening, and then reassigned
   * to this broker while the log was being discarded. In that case `add` did not queue it, because this attempt was
   * still in progress.
   */
  #requeue({ topic, image }: Replica): void {
    const key = keyOf(topic.id, image.index)
    const newest = this.#host.replicaOf(topic.id, image.index)
    const isOpen = this.#host.heldAt(topic.id, image.index) !== undefined
    if (newest !== null && !isOpen && !this.#offline.has(key) && !this.#isStopping) this.#waiting.set(key, newest)
  }

  /** Handles a log that could not be opened. Other partitions are not affected. */
  #handleOpenFailure(replica: Replica, error: unknown): void {
    const { topic, image } = replica
    if (this.#host.replicaOf(topic.id, image.index) === null) return this.#host.discardUnopened(topic, [image.index])
    this.#offline.failed(keyOfReplica(replica))
    const ifLost = image.replicas.length === 1 ? SOLE_REPLICA_REMEDY : LOST_REPLICA_REMEDY
    const remedy = this.#host.isLost(topic.id, image.index) ? ifLost : remedyFor(error)
    this.#options.logger.error(
      `Cannot open a partition's log, so the partition is offline on this broker; retrying. ${remedy}`,
      { event: 'log.open-failed', name: nameOf(replica), error },
    )
  }

  /**
   * Retries opening failed logs. A log is not retried until its directory is writable, because recovery may read a lot
   * of data.
   */
  async #openAgain(keys: readonly string[]): Promise<void> {
    const { health, heldAt, replicaOf } = this.#host
    const failures = await Promise.all(this.#options.directories.map((directory) => health.probe(directory)))
    // A topic metadata change may have caused a log to be opened in the meantime. During shutdown, offline logs are not
    // reopened.
    for (const key of keys.filter((one) => !this.#isStopping && this.#offline.has(one))) {
      const [topicId, index] = topicAndIndexOf(key)
      const replica = replicaOf(topicId, index)
      const directory = heldAt(topicId, index)?.directory
      if (replica === null) this.#offline.remove(key)
      else if (directory?.isOffline ?? failures.every((failed) => failed)) this.#offline.failed(key)
      else if (!this.#mayOpen(replica)) this.#offline.failed(key)
      else this.add(replica)
    }
    this.openNext()
  }

  #mayOpen(replica: Replica): boolean {
    const { topic, image } = replica
    if (this.#isMissing(replica)) return false
    return !this.#host.isLost(topic.id, image.index) || this.#mayReplace(replica)
  }

  #mayReplace(replica: Replica): boolean {
    const { topic, image } = replica
    const { mayLoseRecords } = this.#host.settings().rules(topic)
    const wasOpen = this.#host.heldAt(topic.id, image.index) !== undefined
    return mayReplaceLost(this.#local(replica), { wasOpen, mayLoseRecords })
  }

  #local({ topic, image }: Replica): LocalReplica {
    return { image, brokerId: this.#options.brokerId, isReported: this.#host.isLossReported(topic.id, image.index) }
  }

  /** Whether the only copy of the partition's records may be in a log directory that was missing at startup. */
  #isMissing({ topic, image }: Replica): boolean {
    const { missing, partitionDirectories, settings } = this.#host
    if (!missing.isAny || partitionDirectories.has({ topicName: topic.name, index: image.index })) return false
    const { mayLoseRecords } = settings().rules(topic)
    const name = directoryName({ topicName: topic.name, index: image.index })
    return missing.mayHave(keyOf(topic.id, image.index), { name, image, mayLoseRecords })
  }

  async #open(replica: Replica, beforeMove: ClosedReplica | undefined): Promise<void> {
    const { topic, image } = replica
    if (this.#isMissing(replica)) return this.#offline.failed(keyOfReplica(replica))
    const { disk, random } = this.#options
    const { partitionDirectories, heldAt, settings } = this.#host
    const segmentJitter = random.float()
    const partitionName = { topicName: topic.name, index: image.index }
    const held = heldAt(topic.id, image.index)
    // The log summary from the last clean shutdown is invalid after a failure.
    const shutdownSummary =
      held === undefined ? partitionDirectories.cleanShutdownSummary(partitionName, topic.id) : null
    const directory =
      shutdownSummary?.directory ??
      (await partitionDirectories.place(partitionName, {
        topicId: topic.id,
        mayStartEmpty: this.#mayReplace(replica),
      }))
    const path = `${directory.path}/${directoryName(partitionName)}`
    const { recoveryPoints, logStarts, highWatermarks, cleanerOffsets, removedTombstones, cleanOffsets, remoteStarts } =
      directory.checkpoints
    const isAsFound = partitionDirectories.isUnchangedSinceStartup(partitionName)
    const cleanShutdown = directory.wasCleanlyStopped && isAsFound
    if (isAsFound && !cleanShutdown) await directory.syncFoundNames()
    const failed = held?.partition
    // Close the failed log first, so that two logs never use the same directory. Until the failed log is closed, a
    // pending truncation may still lower the checkpoints.
    await failed?.closeFailedLog()
    const compactedOffset = cleanerOffsets.get(topic.name, image.index) ?? 0
    const highWatermark = highWatermarks.get(topic.name, image.index) ?? 0
    const offsets = recoveryOffsetsOf(failed, {
      recoveryPoint: recoveryPoints.get(topic.name, image.index),
      logStartOffset: logStarts.get(topic.name, image.index),
    })
    // The checkpoints of another log directory, or of Kafka, may not have the start of a log that was closed cleanly.
    const startOffset = cleanShutdown ? logStarts.get(topic.name, image.index) : offsets.logStartOffset
    if (shutdownSummary === null) this.#assertSomeSegment(replica, { path, ...offsets })
    const lostSegment = this.#discardedOffsetOf(replica)
    const opening = Partition.open({
      ...partitionName,
      topicId: topic.id,
      image,
      rules: settings().rules(topic),
      ports: this.#host.ports(),
      onOffline: this.#host.onOffline,
      failedEpoch:
        failed?.epochs.failed ??
        stoppedEpochOf(image, {
          isStarted: this.#isStarted,
          stoppedIn: this.#closedInEpoch.get(keyOfReplica(replica)),
        }),
      highWatermark: (failed ?? beforeMove)?.highWatermark ?? highWatermark,
      // A log that was created after the last checkpoint may have been replicated from a compacted log, so any of its
      // tombstones may be missing. Earlier versions did not record this offset, and may have removed tombstones
      // anywhere in the compacted range.
      removedTombstonesEnd:
        failed?.removedTombstones.endOffset ??
        (highWatermark > 0 ? (removedTombstones.get(topic.name, image.index) ?? compactedOffset) : undefined),
      cleanOffset: failed?.removedTombstones.cleanOffset ?? cleanOffsets.get(topic.name, image.index),
      saveCleanOffset: (offset) => {
        cleanOffsets.set(topic.name, image.index, offset)
        return cleanOffsets.flush()
      },
      truncatedRecords: directory.truncatedRecords,
      reserve: this.#host.reserves.of(directory),
      isIntact: (cleanShutdown || this.#isStarted) && !this.isOffline(topic.id, image.index),
      isReopened: !this.#isStarted || this.isOffline(topic.id, image.index),
      beforeMove,
      remoteStartOffset: remoteStarts.get(topic.name, image.index),
      hasEarlierTier: directory.checkpoints.hasEarlierTier({ topic: topic.name, partition: image.index }, topic.tierId),
      remoteStorage: this.#options.remoteStorage?.() ?? null,
      log: {
        ...this.#options,
        removals: this.#host.removals,
        directory: path,
        settings: settings().log(topic, segmentJitter),
        remembered: shutdownSummary?.summary ?? null,
        onChecked: (bytes) => this.#progress?.checked(bytes),
        cleanShutdown,
        isDirectoryDurable: isAsFound,
        ...offsets,
        lostSegment,
        recorded: {
          startOffset,
          mayBeImported: image.replicas.length === 1 && failed === undefined,
          atShutdown: partitionDirectories.outdatedSummary(partitionName),
        },
        onLosses: (losses) => this.#decideOn(losses, replica),
        isReplicated: hasOtherCandidates(this.#local(replica)),
        compactedOffset,
        rewriteFrom: failed?.log.flushedOffset ?? null,
        journal: directory.journal,
        writeback: directory.writeback,
      },
    })
    const partition = await opening.catch(async (error: unknown) => {
      // The partition was removed while its log was opening, so this attempt must discard its directory.
      if (held !== undefined && this.#host.replicaOf(topic.id, image.index) === null) await this.#host.discard([held])
      throw error
    })
    try {
      if (shutdownSummary === null) {
        this.#assertNoLostRecords(
          replica,
          { partition, directory, segmentJitter },
          requiredOffsetOf(failed, beforeMove),
        )
        await prepareOpened(disk, { partition, directory, segmentJitter })
      }
      if (partition.tiering.isEnabled) noteRemoteStart({ partition, directory })
    } catch (error) {
      await partition[Symbol.asyncDispose]()
      throw error
    }
    partitionDirectories.opened(partitionName)
    this.#host.missing.remove(keyOf(topic.id, image.index))
    await this.#host.hold({ partition, directory, segmentJitter })
  }

  /** Throws DiskError if the log must stay offline because it has lost durable records. */
  #assertNoLostRecords(replica: Replica, held: Held, requiredOffset: number): void {
    const { logStartOffset, logEndOffset } = held.partition.log
    const key = keyOfReplica(replica)
    this.#withLostRecords.delete(key)
    const missing = missingRecordsOf(this.#local(replica), {
      logStartOffset,
      logEndOffset,
      checkpointedEnd: durableEndOf(held),
      requiredOffset,
      hasJournalGap: () => hasJournalGap(this.#options.disk, held),
    })
    if (missing === null) return
    this.#withLostRecords.set(key, missing)
    const { durableEnd } = missing
    const known =
      durableEnd === null ? 'past its current end offset according to the journal' : `up to offset ${durableEnd}`
    throw new DiskError(`Records are missing: the log was durable ${known}, but ends at ${logEndOffset}`, 'EIO')
  }

  /** Throws DiskError if a sole replica must wait for its files. */
  #assertSomeSegment(replica: Replica, log: RecoveryOffsets & { readonly path: string }): void {
    const { disk } = this.#options
    if (replica.image.replicas.length > 1 || !disk.exists(log.path) || this.#mayReplace(replica)) return
    if (!lacksAllSegments(segmentOffsetsIn(fileNamesIn(disk, log.path)), log)) return
    const error = new DiskError(`The partition's files are missing: "${log.path}" has no segment`, 'ENOENT')
    this.#keepOffline(replica, { error, areSomeLeft: false })
  }

  /**
   * Returns the offset after which an unreadable log must be fetched again, or null. Throws DiskError if the log must
   * wait.
   */
  #discardedOffsetOf(replica: Replica): number | null {
    const damage = this.#host.heldAt(replica.topic.id, replica.image.index)?.partition.reads.damage
    if (damage?.stage !== 'discarded') return null
    const local = this.#local(replica)
    const error = new DiskError(`The records at offset ${damage.offset} cannot be read`, 'EIO')
    if (!mayStartEmpty(replica.image, local)) this.#keepOffline(replica, { error, areSomeLeft: true })
    // Recovery moves aside the segments after the lost offset, which must include the damaged one.
    return hasOtherCandidates(local) ? damage.segmentOffset - 1 : null
  }

  /**
   * Decides what happens to a log whose segments are missing. Rejects with DiskError if it must wait.
   *
   * With other replicas, it waits until the controller has recorded the loss, so that a whole replica leads. A sole
   * replica serves the rest, unless it does not know its end, because it would then use offsets twice.
   */
  async #decideOn({ missing, lostEnd, areSomeLeft }: Losses, replica: Replica): Promise<LossOutcome> {
    const lost = describeRanges(lostEnd === null ? missing : [...missing, lostEnd])
    const error = new DiskError(`Records are missing: no segment has the offsets ${lost}`, 'ENOENT')
    const wait = (): never => this.#keepOffline(replica, { error, areSomeLeft })
    if (replica.image.replicas.length === 1) {
      if (lostEnd === null) return {}
      if (lostEnd.to < Infinity) return { continueAt: lostEnd.to }
      return this.#mayReplace(replica) ? {} : wait()
    }
    if (!mayStartEmpty(replica.image, this.#local(replica))) return wait()
    const refetchFrom = await this.#host.refetchOffset(replica, missing)
    if (refetchFrom === 'wait') return wait()
    return refetchFrom === null ? {} : { refetchFrom }
  }

  #keepOffline(replica: Replica, { error, areSomeLeft }: { error: DiskError; areSomeLeft: boolean }): never {
    this.#withLostRecords.set(keyOfReplica(replica), { areSomeLeft })
    throw error
  }

  /** Called at the start of shutdown: failed logs are no longer retried. */
  stop(): void {
    this.#isStopping = true
    this.#progress?.[Symbol.dispose]()
  }

  /** Resolves when no log is being opened. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.stop()
    this.#offline[Symbol.dispose]()
    this.#hasUnopenedLogs = this.#waiting.size > 0
    this.#waiting.clear()
    await this.opened()
  }
}

function keyOfReplica({ topic, image }: Replica): string {
  return keyOf(topic.id, image.index)
}

function nameOf({ topic, image }: Replica): string {
  return directoryName({ topicName: topic.name, index: image.index })
}
