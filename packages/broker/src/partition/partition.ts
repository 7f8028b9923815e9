/**
 * Manages the local replica of one partition, in the role that the latest image assigns: leader (leader/leader-role.ts)
 * or follower (follower/follower-role.ts). It owns the state that outlives a role, mainly the log and the high
 * watermark, and decides whether an append is currently possible.
 *
 * Everything else is a component, which callers reach through a field, such as `partition.reads` or
 * `partition.logStart`. A component declares the part of `Partition` that it needs. For an ordinary topic, `storage` is
 * just the log, and the calls of `tiering` have no effect on replication.
 */
import { assert } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import { isInternalTopic, type PartitionImage } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { Log, type LogOptions } from '@ottla/storage'
import type { FollowedPartition } from './follower/followed-partition.ts'
import { type FollowerHost, FollowerRole, type FollowerWork } from './follower/follower-role.ts'
import { BatchHold } from './leader/batch-hold.ts'
import { rejectBatch } from './leader/batch-validation.ts'
import { FetchWaiters } from './leader/fetch-waiters.ts'
import { HighWatermark } from './leader/high-watermark.ts'
import { isTrusted, type LeaderPorts, LeaderRole } from './leader/leader-role.ts'
import type { AppendOutcome, AppendRequest } from './leader/partition-requests.ts'
import { LogStart } from './log-start.ts'
import type { DeletionGate } from './maintenance/deletion-gate.ts'
import { PartitionReads } from './partition-reads.ts'
import type { LeaderRecovery, PartitionStorage } from './partition-storage.ts'
import { PartitionTransactions } from './partition-transactions.ts'
import { type ClosedTiering, Tiering, type TieringSetup } from './remote/tiering.ts'
import type { DiskReserve } from './storage/disk-reserve.ts'
import { type EpochPorts, LeadingEpochs, NEVER_FAILED } from './storage/leading-epochs.ts'
import { RemovedTombstones } from './storage/removed-tombstones.ts'
import { nullOnStorageFailure, remedyFor } from './storage/storage-failures.ts'
import type { TruncatedRecords } from './storage/truncated-records.ts'
import type { PartitionRules } from './topic-rules.ts'

export interface PartitionOptions extends TieringSetup {
  readonly topicId: string
  readonly topicName: string
  readonly image: PartitionImage
  readonly rules: PartitionRules
  readonly ports: PartitionPorts
  /** The last known high watermark of this replica. Default: the log start offset. */
  readonly highWatermark?: number
  /** See `TombstoneBounds.endOffset`. Default: the end of the log. */
  readonly removedTombstonesEnd?: number | undefined
  /** See `TombstoneBounds`. Default: 0. */
  readonly cleanOffset?: number | undefined
  /** Resolves when the new value is durable. Rejects with DiskError. */
  readonly saveCleanOffset: (offset: number) => Promise<void>
  readonly truncatedRecords: TruncatedRecords
  /** The reserve of the log's disk. Default: none. */
  readonly reserve?: DiskReserve
  /**
   * The leader epoch in which the log failed before it was reopened, or in which the broker stopped. Default:
   * NEVER_FAILED.
   */
  readonly failedEpoch?: number
  /** Whether the log is new, or was closed by a clean shutdown. */
  readonly isIntact?: boolean
  /** Whether the replica was assigned to this broker before the broker started, or its log has since failed. */
  readonly isReopened?: boolean
  /** Set if this process has just closed the log cleanly, to move it to another log directory. */
  readonly beforeMove?: ClosedReplica | undefined
  /** Called at most once, when a write or fsync has failed. The partition then rejects all requests. */
  readonly onOffline?: (partition: Partition) => void
  readonly log: LogOptions
}

/**
 * What a replica knew about its log when it was closed for a move. It still applies if the reopened log ends at the
 * same offset.
 */
export interface ClosedReplica extends ClosedTiering {
  readonly logEndOffset: number
  readonly highWatermark: number
  readonly failedEpoch: number
  readonly recoveredEpoch: number | null
  readonly isIntact: boolean
}

/** Everything that a partition needs from its broker. All partitions of a broker share one such object. */
export interface PartitionPorts extends LeaderPorts, EpochPorts {
  /** See `LogObserver`. */
  readonly lowerCheckpoints: (partition: Partition, offset: number) => Promise<void>
  readonly advanceLogStart: (partition: Partition, offset: number) => Promise<void>
  /** See `Partition.reportExpired`. */
  readonly onExpired?: (partition: Partition, endOffset: number) => void
  readonly deletionGate: Pick<DeletionGate, 'permits'>
  /** Called when a follower has a new log start offset that it has not reported to the leader yet. */
  readonly logStartMoved: (partition: Partition) => void
  /** Called when a follower has no disk space for fetched records, so that producers must not wait for it. */
  readonly outOfSpace: () => void
}

export class Partition implements FollowedPartition {
  readonly topicId: string
  readonly topicName: string
  readonly index: number
  readonly log: Log
  readonly reads: PartitionReads
  readonly transactions: PartitionTransactions
  readonly logStart: LogStart
  readonly tiering: Tiering
  /**
   * Keeps a reopened log from leading in its old leader epoch, in which it could reuse offsets that its followers
   * already have.
   */
  readonly epochs: LeadingEpochs
  readonly waiters = new FetchWaiters()
  /**
   * Delays producers during a move between disks. An error instead would make those without idempotence write
   * duplicates.
   */
  readonly batchHold: BatchHold
  /**
   * Detects a replica that has missed a tombstone which compaction has since removed, and so would resurrect the
   * deleted key.
   */
  readonly removedTombstones: RemovedTombstones
  /** Backs up records before a truncation, because they may be the last copy if the leader's disk has lost them. */
  readonly truncatedRecords: Pick<TruncatedRecords, 'save'>
  /**
   * The counters of produced and consumed bytes, and of the requests that carried them, for the metrics and
   * DescribeLoad.
   */
  readonly traffic = { inBytes: 0, outBytes: 0, requests: 0 }
  /** `RetentionDecision.isBehind` of the last check. For a tiered partition, only its leader decides. */
  isRetentionBehind = false
  readonly #ports: PartitionPorts
  readonly #logger: Logger
  readonly #saveCleanOffset: PartitionOptions['saveCleanOffset']
  readonly #onOffline: (partition: Partition) => void
  /**
   * Rejects producers before the disk is full, so that commits and deletions still work. Null for the internal topics.
   */
  readonly #reserve: DiskReserve | null
  readonly #highWatermark: HighWatermark
  #image: PartitionImage
  #rules: PartitionRules
  /**
   * Whether this broker no longer hosts the partition. `#image` may still name it as the leader, but it must accept no
   * more batches.
   */
  #isResigned = false
  /**
   * Whether a write or fsync has failed. Never reset, because a later fsync can succeed although the kernel has dropped
   * the data.
   */
  #isOffline = false
  /** Whether this replica is in the ISR. Otherwise its high watermark may be arbitrarily old. */
  get isInIsr(): boolean {
    return this.#image.isr.includes(this.#ports.brokerId)
  }
  /** The leader role; null while this broker is not the leader. */
  #leader: LeaderRole | null = null
  /** The follower role; null while this broker is the leader. */
  #follower: FollowerRole | null = null
  /**
   * Outlives each follower role, so that the next role does not append while a truncation by the previous one is in
   * progress.
   */
  readonly #followerWork: FollowerWork = { inFlight: null, recoveredEpoch: null }
  /**
   * Whether the log was intact when it was opened, and the replica has been in the ISR or the ELR since. Otherwise it
   * may be elected without some committed records, and its followers must back up what they truncate
   * (follower/lost-records.ts).
   */
  #isIntact: boolean

  static async open(options: PartitionOptions): Promise<Partition> {
    const { image, rules } = options
    // A mirror has the offsets and leader epochs of its source.
    const expected = rules.isMirror ? null : { leaderEpochMax: image.leaderEpoch, hasGaps: rules.compacted }
    const log = await Log.open({ ...options.log, expected })
    const partition = new Partition(options, log)
    log.observe({
      written: () => partition.#leader?.written(),
      synced: () => partition.#leader?.synced(),
      failed: (error) => partition.#logFailed(error),
      lowerCheckpoints: (offset) => partition.#ports.lowerCheckpoints(partition, offset),
      reads: partition.reads,
    })
    return partition
  }

  private constructor(options: PartitionOptions, log: Log) {
    const { image, ports } = options
    this.topicId = options.topicId
    this.topicName = options.topicName
    this.index = image.index
    this.log = log
    this.#ports = ports
    this.#logger = options.log.logger
    this.#saveCleanOffset = options.saveCleanOffset
    this.#onOffline = options.onOffline ?? (() => {})
    this.#reserve = isInternalTopic(options.topicName) ? null : (options.reserve ?? null)
    this.#image = image
    this.#rules = options.rules
    this.#isIntact = options.isIntact === true && isTrusted(image, ports.brokerId)
    this.batchHold = new BatchHold(ports.clock)
    this.reads = new PartitionReads(this, { clock: ports.clock, logger: this.#logger })
    this.transactions = new PartitionTransactions(this, this.#logger)
    this.logStart = new LogStart(this, () => this.#logStartMoved())
    const resumed = options.beforeMove?.logEndOffset === log.logEndOffset ? options.beforeMove : undefined
    const failed = resumed?.failedEpoch ?? options.failedEpoch ?? NEVER_FAILED
    this.epochs = new LeadingEpochs(this, { ports, ofLog: log.leaderEpochs, failed })
    const { removedTombstonesEnd: endOffset = log.logEndOffset, cleanOffset = 0 } = options
    this.removedTombstones = new RemovedTombstones({ endOffset, cleanOffset })
    this.truncatedRecords = {
      save: (log, what) => options.truncatedRecords.save(log, { ...what, references: this.tiering.diskless }),
    }
    this.#highWatermark = this.#initialHighWatermark(options)
    this.tiering = this.#newTiering(options)
    this.tiering.open(options)
    if (resumed !== undefined) this.#resume(resumed)
    this.#takeRole()
  }

  #initialHighWatermark({ image, rules, highWatermark = 0 }: PartitionOptions): HighWatermark {
    const { log } = this
    // Recovery ended with an fsync, so all records of a sole replica are committed. A tiered log must first agree with
    // its manifest.
    const isAlone = image.replicas.length === 1 && rules.remote === null
    const known = Math.max(highWatermark, log.logStartOffset)
    return new HighWatermark(log, isAlone ? log.logEndOffset : Math.min(known, log.logEndOffset))
  }

  #newTiering({ image, ports, isReopened }: PartitionOptions): Tiering {
    const isNew = isReopened !== true && image.leaderEpoch === 0 && this.logEndOffset === 0
    return new Tiering(this, {
      brokerId: ports.brokerId,
      isNew: isNew && isTrusted(image, ports.brokerId),
      highWatermark: this.#highWatermark,
      clock: ports.clock,
      advanceLogStart: (offset) => ports.advanceLogStart(this, offset),
      onStartMoved: () => this.#logStartMoved(),
      onTruncated: () => this.#truncated(),
    })
  }

  #resume(closed: ClosedReplica): void {
    assert(this.highWatermark >= closed.highWatermark, 'A move must not lower the high watermark')
    this.#followerWork.recoveredEpoch = closed.recoveredEpoch
    this.#isIntact = closed.isIntact
    this.tiering.resume(closed)
  }

  /** The state for the instance that replaces this one after a move. Valid once the log has been closed cleanly. */
  get closedState(): ClosedReplica {
    const { logEndOffset, highWatermark } = this
    const { recoveredEpoch } = this.#followerWork
    const failedEpoch = this.epochs.failed
    const isIntact = this.#isIntact
    return { logEndOffset, highWatermark, failedEpoch, recoveredEpoch, isIntact, ...this.tiering.closedState }
  }

  get image(): PartitionImage {
    return this.#image
  }
  get rules(): PartitionRules {
    return this.#rules
  }
  get isLeader(): boolean {
    return this.#image.leader === this.#ports.brokerId && !this.#isResigned && !this.epochs.awaitsBump
  }
  get leaderEpoch(): number {
    return this.#image.leaderEpoch
  }
  /**
   * Whether all replicas are in sync, including those that a reassignment adds. False while this broker has no session,
   * because its image may be stale.
   */
  get areAllInSync(): boolean {
    const { isr, replicas } = this.#image
    return isr.length === replicas.length && (replicas.length === 1 || !this.#ports.session.isExpired)
  }
  /**
   * The leader role; null while this broker is not the leader. It remains set after `resign`, because pending requests
   * still use it.
   */
  get leaderRole(): LeaderRole | null {
    return this.#leader
  }
  /** The follower role. Must not be accessed while this broker is the leader. */
  get followerRole(): FollowerRole {
    assert(this.#follower !== null, 'The follower role must not be accessed while this broker is the leader')
    return this.#follower
  }
  /** Records below this offset are visible to consumers. */
  get highWatermark(): number {
    return this.#highWatermark.offset
  }
  /** Records below this offset are visible to read_committed consumers. */
  get lastStableOffset(): number {
    return (
      nullOnStorageFailure(() => this.log.lastStableOffset(this.highWatermark, { isExact: true })) ??
      this.logStartOffset
    )
  }
  /**
   * Like `lastStableOffset`, but reads nothing from disk, so it may miss transactions that were open at the last
   * startup.
   */
  get knownStableOffset(): number {
    return this.log.lastStableOffset(this.highWatermark, { isExact: false })
  }
  /** Where the partition's records are. A change of the topic's settings may replace the object. */
  get storage(): PartitionStorage {
    return this.tiering.storage
  }
  get recovery(): LeaderRecovery {
    return this.storage.recovery
  }
  /** The partition's start offset. The log may start at a higher offset: see `PartitionStorage`. */
  get logStartOffset(): number {
    return this.storage.startOffset
  }
  get logEndOffset(): number {
    return this.log.logEndOffset
  }
  /** The recovered epoch (see follower/lost-records.ts), or −1 if it is unknown. */
  get recoveredEpoch(): number {
    return this.#followerWork.recoveredEpoch ?? -1
  }
  /**
   * Whether a write or fsync has failed. The log then rejects all requests, and the partition registry later reopens
   * it.
   */
  get isOffline(): boolean {
    return this.#isOffline
  }

  /** Applies the partition state that the controller has published. */
  update(image: PartitionImage): void {
    this.#isIntact &&= isTrusted(image, this.#ports.brokerId)
    assert(image.index === this.index, 'The partition index must not change')
    assert(image.leaderEpoch >= this.#image.leaderEpoch, 'The leader epoch must not decrease')
    const isNewEpoch = image.leaderEpoch !== this.#image.leaderEpoch
    const hasCaughtUp = this.#follower?.hasCaughtUp === true
    this.tiering.imageChanges({ before: this.#image, after: image, hasCaughtUp })
    // If the metadata watch was compacted, the image may skip leader epochs, in which another broker may have been the
    // leader and committed records.
    const hasSkipped = image.leaderEpoch > this.#image.leaderEpoch + 1
    this.#image = image
    if (isNewEpoch) {
      if (hasSkipped && this.recovery.isActive) this.#endLeaderRole()
      this.#takeRole()
      this.tiering.epochBegan()
      this.waiters.wake()
      return
    }
    this.waiters.changed()
    this.#leader?.update(image)
  }

  /**
   * Becomes leader or follower, according to the image. Called at construction, in each new leader epoch, and if the
   * log was truncated after the election.
   */
  #takeRole(): void {
    this.#ports.probes?.reach(this.isLeader ? 'partition.leading' : 'partition.following')
    this.tiering.roleBegins()
    if (!this.isLeader) {
      this.#endLeaderRole()
      this.#follower = new FollowerRole(new Partition.#FollowerHost(this))
      return
    }
    this.#follower = null
    this.#followerWork.recoveredEpoch ??= this.#isIntact ? -1 : this.leaderEpoch
    // Cap the tombstone bounds at the log end offset, which may still be below the bounds. No tombstones can be missing
    // among the records appended from now on.
    this.removedTombstones.logEndsAt(this.log.logEndOffset)
    if (this.#leader === null) this.#leader = this.#newLeader()
    else this.#leader.beginEpoch(this.#image)
    this.#leader.advance()
  }

  #endLeaderRole(): void {
    this.#leader?.end()
    this.#leader = null
  }

  #newLeader(): LeaderRole {
    return new LeaderRole(this, { ports: this.#ports, highWatermark: this.#highWatermark, reserve: this.#reserve })
  }

  #truncated(): void {
    this.#highWatermark.truncated()
    this.storage.logTruncated()
    this.waiters.changed()
    if (this.#leader === null) return
    // This broker was elected during or before the truncation, so its leader epoch starts at the new log end offset.
    assert(this.#leader.producersWaiting === 0, 'No produce request may be waiting when the log is truncated')
    this.#takeRole()
  }

  /**
   * The partition as its follower role sees it. This is a class, because V8 stores an object literal with getters as a
   * hash table, and a follower reads it many times for each partition of each fetch.
   */
  static readonly #FollowerHost = class implements FollowerHost {
    readonly topicId: string
    readonly topicName: string
    readonly index: number
    readonly leaderEpoch: number
    readonly log: Log
    readonly probes: FollowerHost['probes']
    readonly work: FollowerWork
    readonly #partition: Partition

    constructor(partition: Partition) {
      this.topicId = partition.topicId
      this.topicName = partition.topicName
      this.index = partition.index
      this.leaderEpoch = partition.leaderEpoch
      this.log = partition.log
      this.probes = partition.#ports.probes
      this.work = partition.#followerWork
      this.#partition = partition
    }

    get storage(): PartitionStorage {
      return this.#partition.storage
    }
    get rules(): PartitionRules {
      return this.#partition.#rules
    }
    get highWatermark(): number {
      return this.#partition.highWatermark
    }
    get removedTombstones(): RemovedTombstones {
      return this.#partition.removedTombstones
    }
    get truncatedRecords(): Pick<TruncatedRecords, 'save'> {
      return this.#partition.truncatedRecords
    }
    get logger(): Logger {
      return this.#partition.#logger
    }

    advanceHighWatermark(offset: number): void {
      if (this.#partition.#highWatermark.advance(offset)) this.#partition.waiters.wake()
    }
    truncated(): void {
      this.#partition.#truncated()
    }
    advanceLogStart(offset: number): Promise<void> {
      return this.#partition.#ports.advanceLogStart(this.#partition, offset)
    }
    saveCleanOffset(offset: number): Promise<void> {
      return this.#partition.#saveCleanOffset(offset)
    }
    admit(bytes: number): boolean {
      return this.#partition.#reserve?.admitReplicated(bytes) ?? true
    }
    outOfSpace(): void {
      this.#partition.#ports.outOfSpace()
    }
    follows(role: FollowerRole): boolean {
      return this.#partition.#follower === role && !this.#partition.#isResigned
    }
  }

  /** Whether the replica has all committed records, as seen by the leader, or by the follower itself. */
  isNearlyInSync(replicaId: number): boolean {
    if (this.#follower !== null) return replicaId === this.#ports.brokerId && this.#follower.hasCommitted
    return this.#leader!.isNearlyInSync(replicaId)
  }

  /** Leaves the deletion of the expired records below `endOffset` to the rules' `retainingGroup`. */
  reportExpired(endOffset: number): void {
    if (this.isLeader) this.#ports.onExpired?.(this, endOffset)
  }

  /** See `DeletionGate.permits`. */
  mayDelete(sinceMs: number): Promise<boolean> {
    return this.#ports.deletionGate.permits(this.log.directory, sinceMs)
  }

  #logStartMoved(): void {
    // On a follower, the leader may have deleted records that are still above this replica's high watermark.
    if (this.#highWatermark.advance(this.log.logStartOffset)) this.waiters.wake()
    this.waiters.changed()
    if (this.#follower !== null) this.#ports.logStartMoved(this)
  }

  configure(rules: PartitionRules, settings: LogOptions['settings']): void {
    const before = this.#rules
    this.#rules = rules
    this.log.configure(settings)
    this.tiering.rulesChanged(before)
    this.#leader?.configure(rules)
  }

  /**
   * Returns FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH if a client's epoch differs from the current one. −1 skips the
   * check.
   */
  checkLeaderEpoch(claimed: number): ErrorName | null {
    if (claimed < 0 || claimed === this.#image.leaderEpoch) return null
    return claimed < this.#image.leaderEpoch ? 'FENCED_LEADER_EPOCH' : 'UNKNOWN_LEADER_EPOCH'
  }

  /** The error that currently prevents appends, or null. */
  get appendError(): 'NOT_LEADER_OR_FOLLOWER' | 'KAFKA_STORAGE_ERROR' | null {
    if (!this.isLeader || this.recovery.blocksRequest()) return 'NOT_LEADER_OR_FOLLOWER'
    if (this.#leader?.isHandingOver) return 'NOT_LEADER_OR_FOLLOWER'
    if (this.#isOffline || this.storage.appendProblem !== null) return 'KAFKA_STORAGE_ERROR'
    // This broker was elected while truncating its log, so the current records may still be removed.
    return this.log.isUsable ? null : 'NOT_LEADER_OR_FOLLOWER'
  }

  append(request: AppendRequest): AppendOutcome {
    const appendError = this.appendError
    const problem = appendError === 'KAFKA_STORAGE_ERROR' ? this.storage.appendProblem : null
    if (problem !== null) return rejectBatch('KAFKA_STORAGE_ERROR', problem)
    const result = appendError === null ? this.#leader!.appends.append(request) : rejectBatch(appendError)
    if (result.kind !== 'rejected') {
      this.traffic.inBytes += request.end - request.at
      this.traffic.requests++
    }
    return result
  }

  /**
   * Checks the invariants of the partition and its log, for tests. Does nothing while the log is being truncated, and
   * after it has failed. For the cost, see `Log.verify`.
   */
  verify(): void {
    if (!this.log.isUsable) return
    assert((this.#leader === null) !== (this.#follower === null), 'A partition must be either a leader or a follower')
    this.log.verify()
    this.#highWatermark.verify()
    assert(this.knownStableOffset <= this.highWatermark, 'The last stable offset must not exceed the high watermark')
    this.#leader?.verify()
  }

  #logFailed(error: Error): void {
    this.#isOffline = true
    this.#ports.probes?.reach('partition.log-failed')
    this.epochs.logFailed()
    this.#logger.error(
      `A partition is offline on this broker because its log has failed. ${remedyFor(error)}; the log is reopened when the disk and its files are available`,
      {
        event: 'partition.offline',
        topic: this.topicName,
        partition: this.index,
        error,
      },
    )
    this.#leader?.failProducers(new ProtocolError('KAFKA_STORAGE_ERROR', error.message))
    this.waiters.wake()
    this.#onOffline(this)
  }

  /** Closes the files of a failed log, so that it can be reopened. Requests still fail with KAFKA_STORAGE_ERROR. */
  async closeFailedLog(): Promise<void> {
    assert(this.#isOffline, 'Only a failed log may be closed while its partition is still open')
    await this.log[Symbol.asyncDispose]()
  }

  /** Called when this broker no longer hosts the partition. Waiting requests fail with NOT_LEADER_OR_FOLLOWER. */
  resign(): void {
    this.#isResigned = true
    this.#leader?.resign()
    this.waiters.wake()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.#isResigned) this.resign()
    await this.log[Symbol.asyncDispose]()
  }
}
