/**
 * One partition on this broker: its log, its state in the newest image, and its role. As the leader it appends what producers
 * send (`leaderRole`, leader/leader-role.ts). As a follower it takes over what its leader has (`followerRole`,
 * follower/follower-role.ts). Clients read from it in both roles, followers only from the leader; all wait here for more. Both roles
 * move the high watermark.
 */
import { assert } from '@ottla/base/assert.ts'
import type { Logger } from '@ottla/base/logging/logger.ts'
import type { Clock } from '@ottla/base/time/clock.ts'
import type { Timers } from '@ottla/base/time/timers.ts'
import { type ErrorName, ProtocolError } from '@ottla/protocol/errors.ts'
import { batchLeaderEpoch } from '@ottla/protocol/records/batch.ts'
import type { Scratch } from '@ottla/protocol/records/compression.ts'
import { Log, type LogOptions, type ReadLease, type TimestampOffset } from '../log/log.ts'
import type { RetainedSegment } from '../log/retention.ts'
import type { AbortedTransaction } from '../log/segment/transaction-index.ts'
import type { PartitionImage } from '../metadata/image/metadata-image.ts'
import type { FetchPosition, FollowedPartition } from './follower/followed-partition.ts'
import { type FollowerHost, FollowerRole, type FollowerWork } from './follower/follower-role.ts'
import { type BatchRefusal, refuse } from './leader/batch-validation.ts'
import { FetchWaiters } from './leader/fetch-waiters.ts'
import { HighWatermark } from './leader/high-watermark.ts'
import { type LeaderCluster, LeaderRole } from './leader/leader-role.ts'
import type { AppendAnswer, AppendRequest, PartitionListener, ReadRequest } from './leader/partition-requests.ts'
import { LOST_MARKER, MARKER_TIMEOUT_MS, PartitionTransactions } from './partition-transactions.ts'
import type { History, RemoteRecords, RemoteStorage, TieredPartition } from './remote/remote-records.ts'
import { Tiers } from './remote/tiers.ts'
import { LeadingEpochs, NEVER_FAILED } from './storage/leading-epochs.ts'
import { ReadFailures } from './storage/read-failures.ts'
import { RemovedDeletions, type ReplicaProcess } from './storage/removed-deletions.ts'
import type { TruncatedRecords } from './storage/truncated-records.ts'
import { unlessFailing } from './storage/unless-failing.ts'
import type { PartitionRules } from './topic-rules.ts'

export interface PartitionOptions {
  readonly topicId: string
  readonly topicName: string
  readonly image: PartitionImage
  readonly rules: PartitionRules
  readonly localBrokerId: number
  readonly clock: Clock
  readonly timers: Timers
  /** Shared with the broker's other partitions. */
  readonly scratch: Scratch
  /** The last high watermark that this replica knew. Default: the start of the log. */
  readonly highWatermark?: number
  /** See `DeletionBounds.endOffset`. Default: the end of the log. */
  readonly removedDeletionsEnd?: number | undefined
  /** See `DeletionBounds`. Default: 0. */
  readonly cleanOffset?: number | undefined
  /** Resolves when the new value is durable. Rejects with DiskError. */
  readonly saveCleanOffset: (offset: number) => Promise<void>
  readonly truncatedRecords: TruncatedRecords
  /** See `LogDirectoryCheckpoints.remoteStarts`. */
  readonly remoteStartOffset?: number | undefined
  /** Null without `remote.log.storage.system.enable`. */
  readonly remoteStorage?: RemoteStorage | null
  readonly cluster: PartitionCluster
  /**
   * The leader epoch in which the log failed before it was opened again, or in which the broker stopped. Default:
   * NEVER_FAILED.
   */
  readonly failedEpoch?: number
  /** The log is new, or was closed by a clean shutdown. */
  readonly isIntact?: boolean
  /** A write or sync has failed: the partition refuses everything from now on. Called once at most. */
  readonly onOffline?: (partition: Partition) => void
  readonly log: LogOptions
}

/** What a partition needs from the cluster and from its own broker. */
export interface PartitionCluster extends LeaderCluster {
  /** See `LogObserver`. */
  readonly lowerCheckpoints: (partition: Partition, offset: number) => Promise<void>
  readonly advanceLogStart: (partition: Partition, offset: number) => Promise<void>
  /** The log of a follower has a new start, and the leader does not know it yet. */
  readonly logStartMoved: (partition: Partition) => void
  /** The controller has to raise the leader epoch of a partition that this broker leads. */
  readonly epochNeeded: () => void
}

/** A `committed consumer` reads only below the last stable offset. */
export type Reader = 'consumer' | 'committed consumer' | 'follower'

const HOMELESS =
  'Cannot take records of a diskless topic, as this broker has no object store: start it with remote.log.storage.system.enable=true, and the object.store of the other brokers'

export class Partition implements FollowedPartition, TieredPartition {
  /** Bytes that producers have sent to this leader, and that consumers have read. For the metrics. */
  readonly traffic = { inBytes: 0, outBytes: 0 }
  readonly topicId: string
  readonly topicName: string
  readonly index: number
  readonly #localBrokerId: number
  readonly #clock: Clock
  readonly #timers: Timers
  readonly #logger: Logger
  readonly #scratch: Scratch
  readonly #cluster: PartitionCluster
  readonly #onOffline: (partition: Partition) => void
  readonly #log: Log
  readonly #highWatermark: HighWatermark
  readonly #fetches = new FetchWaiters()
  readonly epochs: LeadingEpochs
  readonly removedDeletions: RemovedDeletions
  readonly transactions = new PartitionTransactions(this)
  readonly #remoteStorage: RemoteStorage | null
  /** Null without tiered storage. */
  #tiers: Tiers | null = null
  #image: PartitionImage
  #rules: PartitionRules
  /** This broker does not hold the partition any more. */
  #isResigned = false
  #isOffline = false
  /** Null until a read has failed. */
  #readFailures: ReadFailures | null = null
  /** Set while this broker leads. */
  #leader: LeaderRole | null = null
  /** Set while another broker leads, or none. */
  #follower: FollowerRole | null = null
  readonly #followerWork: FollowerWork = { underWay: null, recoveredEpoch: null }
  /** The log was intact when it was opened, and the replica has been in the ISR or the ELR since. */
  #isIntact: boolean
  readonly #saveCleanOffset: PartitionOptions['saveCleanOffset']
  readonly #truncatedRecords: TruncatedRecords

  static async open(options: PartitionOptions): Promise<Partition> {
    const log = await Log.open(options.log)
    const partition = new Partition(options, log)
    log.observe({
      synced: () => partition.#leader?.synced(),
      failed: (error) => partition.#logFailed(error),
      lowerCheckpoints: (offset) => partition.#cluster.lowerCheckpoints(partition, offset),
    })
    return partition
  }

  private constructor(options: PartitionOptions, log: Log) {
    this.topicId = options.topicId
    this.topicName = options.topicName
    this.index = options.image.index
    this.#localBrokerId = options.localBrokerId
    this.#clock = options.clock
    this.#timers = options.timers
    this.#logger = options.log.logger
    this.#scratch = options.scratch
    this.#onOffline = options.onOffline ?? (() => {})
    this.#image = options.image
    this.#rules = options.rules
    this.#log = log
    this.#isIntact = options.isIntact === true && isTrusted(options.image, options.localBrokerId)
    this.#cluster = options.cluster
    this.#remoteStorage = options.remoteStorage ?? null
    // Recovery ended with a sync: everything that the only replica has is committed.
    const isAlone = options.image.replicas.length === 1
    const failed = options.failedEpoch ?? NEVER_FAILED
    this.epochs = new LeadingEpochs(options.image, { ofLog: log.leaderEpochs, failed })
    const { removedDeletionsEnd: endOffset = log.logEndOffset, cleanOffset = 0 } = options
    this.removedDeletions = new RemovedDeletions({ endOffset, cleanOffset })
    this.#saveCleanOffset = options.saveCleanOffset
    this.#truncatedRecords = options.truncatedRecords
    const known = Math.max(options.highWatermark ?? 0, log.logStartOffset)
    this.#highWatermark = new HighWatermark(log, isAlone ? log.logEndOffset : Math.min(known, log.logEndOffset))
    this.#openTiers(options.remoteStartOffset ?? null)
    // Unless the topic is new, these files may be from a backup.
    if (this.leaderEpoch > 0 || log.logEndOffset > 0) this.remote?.comparison.doubt()
    this.#takeRole()
  }

  get log(): Log {
    return this.#log
  }
  get image(): PartitionImage {
    return this.#image
  }
  get rules(): PartitionRules {
    return this.#rules
  }
  get isLeader(): boolean {
    return this.#image.leader === this.#localBrokerId && !this.#isResigned && !this.awaitsNewEpoch
  }
  /** The image names this broker as the leader, in an epoch in which it must not lead: see `LeadingEpochs`. */
  get awaitsNewEpoch(): boolean {
    return this.#image.leader === this.#localBrokerId && this.epochs.mustWait(this.#image)
  }
  /** The image names this broker as the leader, in no later epoch than those of the copied log. */
  get isBehindCopy(): boolean {
    return this.#image.leader === this.#localBrokerId && this.#image.leaderEpoch <= this.epochs.copied
  }
  get leaderEpoch(): number {
    return this.#image.leaderEpoch
  }
  /**
   * All replicas are in sync, also those that a reassignment adds. False while this broker has no session, as its image may be
   * old then.
   */
  get areAllInSync(): boolean {
    const { isr, replicas } = this.#image
    return isr.length === replicas.length && (replicas.length === 1 || !this.#cluster.session.isExpired)
  }
  /**
   * Null while another broker leads, or none. After `resign` it is still there, for requests that wait.
   */
  get leaderRole(): LeaderRole | null {
    return this.#leader
  }
  /** Only while another broker leads, or none. */
  get followerRole(): FollowerRole {
    assert(this.#follower !== null, 'Only a partition that is led elsewhere follows')
    return this.#follower
  }
  /** Records below it are visible to consumers. */
  get highWatermark(): number {
    return this.#highWatermark.offset
  }
  /** Records below it are visible to consumers with read_committed. */
  get lastStableOffset(): number {
    return unlessFailing(() => this.#log.lastStableOffset(this.highWatermark, { isExact: true })) ?? this.logStartOffset
  }
  /** As `lastStableOffset`, but reads nothing from the disk: transactions may be missing that were open at the last start. */
  get knownStableOffset(): number {
    return this.#log.lastStableOffset(this.highWatermark, { isExact: false })
  }
  /** With tiered storage, the log of this broker may begin later. */
  get logStartOffset(): number {
    return this.isTiered ? this.#tiers!.startOffset : this.#log.logStartOffset
  }
  /** With tiered storage: `logStartOffset`, or null while this replica does not know it. See `Tiers`. */
  get knownStartOffset(): number | null {
    return this.#tiers?.knownStartOffset ?? null
  }
  /** Whether `LogDirectoryCheckpoints.remoteStarts` keeps the start: also while tiering may still be enabled. */
  get hasRemoteStart(): boolean {
    return this.isTiered || this.#remoteStorage !== null
  }
  /** See `TieredPartition`. */
  get lowWatermark(): number {
    return this.leaderRole?.lowWatermark ?? -1
  }
  /** See `Tiers.isStartUnknown`. */
  get isStartUnknown(): boolean {
    return this.isTiered && this.#tiers!.isStartUnknown
  }
  /** `remote.storage.enable` */
  get isTiered(): boolean {
    return this.#rules.remote !== null
  }
  /** Null without tiered storage, and where this broker has no object store. */
  get remote(): RemoteRecords | null {
    return this.#tiers?.remote ?? null
  }
  get logEndOffset(): number {
    return this.#log.logEndOffset
  }
  /** The leader epoch of the last record; −1 if it is not known, or there are no records. */
  get lastRecordEpoch(): number {
    return this.#log.leaderEpochs.epochAt(this.logEndOffset - 1)
  }
  /** See follower/lost-records.ts; −1 if it is not known. */
  get recoveredEpoch(): number {
    return this.#followerWork.recoveredEpoch ?? -1
  }
  /** A write or sync failed: the log refuses everything. Its owner opens another one in its place. */
  get isOffline(): boolean {
    return this.#isOffline
  }
  /** Fetches that wait, and partitions of fetch sessions that are told of changes. */
  get fetchWaiters(): number {
    return this.#fetches.count
  }

  /** The state that the controller published. */
  update(image: PartitionImage): void {
    this.#isIntact &&= isTrusted(image, this.#localBrokerId)
    assert(image.index === this.index, 'A partition keeps its index')
    assert(image.leaderEpoch >= this.#image.leaderEpoch, 'Leader epochs rise')
    const isNewEpoch = image.leaderEpoch !== this.#image.leaderEpoch
    this.#image = image
    if (isNewEpoch) {
      this.#takeRole()
      if (this.isLeader) this.remote?.comparison.compareSoon()
      this.#fetches.wake()
      return
    }
    this.#fetches.changed()
    this.#leader?.update(image)
  }

  /** What the readers of this partition may see has changed. */
  rightsChanged(): void {
    this.#fetches.wake()
  }

  /** At the start, in each new leader epoch, and where the log was cut after the election. */
  #takeRole(): void {
    this.#cluster.probes?.reach(this.isLeader ? 'partition.leading' : 'partition.following')
    if (!this.isLeader) {
      this.#leader?.end()
      this.#leader = null
      this.#follower = new FollowerRole(this.#followerHost())
      return
    }
    this.#follower = null
    this.#followerWork.recoveredEpoch ??= this.#isIntact ? -1 : this.leaderEpoch
    // The copy of another log may have ended early. What comes from now on has all its deletions.
    this.removedDeletions.logEndsAt(this.#log.logEndOffset)
    if (this.#leader === null) {
      // The election may have been unclean.
      if (this.#image.isr.length === 1 && this.#image.replicas.length > 1) this.remote?.comparison.doubt()
      this.remote?.comparison.elected()
      this.#leader = this.#newLeader()
    } else this.#leader.beginTerm(this.#image)
    this.#leader.advance()
  }

  #newLeader(): LeaderRole {
    return new LeaderRole({
      topicId: this.topicId,
      localBrokerId: this.#localBrokerId,
      image: this.#image,
      rules: this.#rules,
      log: this.#log,
      logStartOffset: () => this.logStartOffset,
      highWatermark: this.#highWatermark,
      fetches: this.#fetches,
      cluster: this.#cluster,
      clock: this.#clock,
      timers: this.#timers,
      scratch: this.#scratch,
      diskless: this.#tiers?.diskless ?? null,
      refusal: () => this.refusal,
      onLostMarker: (producerId) => this.#reportLostMarker(producerId),
    })
  }

  /** Only once the abort is committed: a deposed leader lacks markers that its successor has, and its own appends are truncated. */
  #reportLostMarker(producerId: number): void {
    const fields = { topic: this.topicName, partition: this.index, producerId }
    this.whenSafe().then(
      () => this.#logger.error(LOST_MARKER, fields),
      () => {},
    )
  }

  #openTiers(startOffset: number | null): void {
    const { remote, deletesRemote } = this.#rules
    const isNeeded = remote !== null || deletesRemote
    this.remote?.close()
    this.#tiers = isNeeded ? new Tiers(this, { storage: this.#remoteStorage, startOffset }) : null
  }

  /** Whether the partition begins earlier than it did at the last call: after an unclean election. */
  takeLoweredStart(): boolean {
    return this.#tiers?.takeLowered() === true
  }

  /** See `TieredPartition`. */
  remoteStartsAt(offset: number): void {
    if (!this.isTiered) return
    this.#tiers!.advanceStart(offset)
    this.#logStartMoved()
  }

  /** See `TieredPartition`. */
  async beginBehind(history: History): Promise<void> {
    await this.#log.changes.truncateFullyAndStartAt(history.startOffset, history)
    this.#truncated()
  }

  #truncated(): void {
    this.#highWatermark.truncated()
    this.#tiers?.restarted()
    this.#fetches.changed()
    if (this.#leader === null) return
    this.remote?.comparison.elected()
    // This broker was elected meanwhile, or before: its epoch begins where the log ends now.
    assert(this.#leader.producersWaiting === 0, 'No producer waits for records that are cut')
    this.#takeRole()
  }

  #followerHost(): FollowerHost {
    const { topicId, topicName, index, leaderEpoch, removedDeletions } = this
    const start = (): number => this.logStartOffset
    const highWatermark = this.#highWatermark
    const rules = (): PartitionRules => this.#rules
    return {
      topicId,
      topicName,
      index,
      leaderEpoch,
      probes: this.#cluster.probes,
      log: this.#log,
      get logStartOffset() {
        return start()
      },
      historyBelow: (offset) => (this.isTiered && offset > 0 ? this.#tiers!.historyBelow(offset) : null),
      leaderStartsAt: (offset) => this.#tiers?.learnStart(offset),
      logger: this.#logger,
      work: this.#followerWork,
      get highWatermark() {
        return highWatermark.offset
      },
      advanceHighWatermark: (offset) => {
        if (highWatermark.advance(offset)) this.#fetches.wake()
      },
      truncated: () => this.#truncated(),
      advanceLogStart: (offset) => this.#cluster.advanceLogStart(this, offset),
      get rules() {
        return rules()
      },
      removedDeletions,
      saveCleanOffset: this.#saveCleanOffset,
      truncatedRecords: this.#truncatedRecords,
      follows: (role) => this.#follower === role && !this.#isResigned,
    }
  }

  /**
   * Whether the follower must copy this log from its start: it may have records whose deletions were removed here before it got
   * them. Replicas in sync and eligible leader replicas have all that is committed, and so all deletions. They must not begin anew:
   * they may be elected at any time.
   */
  hasRemovedDeletionsOf(replica: ReplicaProcess, position: FetchPosition): boolean {
    const { lastKnownElr = [] } = this.#image
    if (isTrusted(this.#image, replica.replicaId)) return false
    // The same holds for a replica in doubt that has lost nothing.
    if (lastKnownElr.includes(replica.replicaId) && position.fetchOffset >= this.highWatermark) return false
    return this.removedDeletions.areMissedBy(replica, position) || this.#hasMissedMarker(position)
  }

  /**
   * Whether a follower that is about to join the ISR has an open transaction that has ended in this log. Only then does the leader know
   * which transactions are open at the follower's offset.
   */
  #hasMissedMarker({ fetchOffset, firstOpenOffset = -1 }: FetchPosition): boolean {
    if (firstOpenOffset < 0 || firstOpenOffset >= this.removedDeletions.endOffset) return false
    if (fetchOffset < this.#leader!.joinOffset) return false
    return firstOpenOffset < (unlessFailing(() => this.#log.producers.firstOpenOffsetAt(fetchOffset)) ?? -1)
  }

  /** Whether the replica has all that is committed, as the leader knows it, or as this follower knows it of itself. */
  isNearlyInSync(replicaId: number): boolean {
    if (this.#follower !== null) return replicaId === this.#localBrokerId && this.#follower.hasCommitted
    return this.#leader!.isNearlyInSync(replicaId)
  }

  /** Hides the records below `offset`. The caller has saved the new start on disk before. */
  advanceLogStart(offset: number): void {
    this.#log.changes.advanceLogStartOffset(offset)
    if (this.isTiered) this.#tiers!.advanceStart(offset)
    this.#logStartMoved()
  }

  /** As `LogChanges.removeOldest`. */
  async removeOldestSegment(offset: number): Promise<RetainedSegment | null> {
    const { logStartOffset } = this
    const tiers = this.#tiers
    const removed = await this.#log.changes.removeOldest(offset)
    // The topic has become tiered meanwhile. The object store has no copy of what is removed, and never will.
    if (this.isTiered && this.#tiers !== tiers) this.#tiers!.advanceStart(this.#log.logStartOffset)
    if (this.logStartOffset > logStartOffset) this.#logStartMoved()
    return removed
  }

  #logStartMoved(): void {
    // The leader of a follower may have deleted records that this replica does not know to be committed.
    if (this.#highWatermark.advance(this.#log.logStartOffset)) this.#fetches.wake()
    this.#fetches.changed()
    if (this.#follower !== null) this.#cluster.logStartMoved(this)
  }

  configure(rules: PartitionRules, settings: LogOptions['settings']): void {
    const before = this.#rules
    this.#rules = rules
    this.#log.configure(settings)
    if (isTieredAs(before) !== isTieredAs(rules)) this.#tieringChanged()
    this.#leader?.configure(rules)
  }

  /** Before the first copy, and after the last one, the partition begins where the log does. */
  #tieringChanged(): void {
    const { logStartOffset } = this.#log
    this.#openTiers(logStartOffset)
    this.#log.leaderEpochs.truncateFromStart(logStartOffset)
    this.#logStartMoved()
  }

  /** FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH where a client's epoch differs from ours; −1 claims none. */
  checkLeaderEpoch(claimed: number): ErrorName | null {
    if (claimed < 0 || claimed === this.#image.leaderEpoch) return null
    return claimed < this.#image.leaderEpoch ? 'FENCED_LEADER_EPOCH' : 'UNKNOWN_LEADER_EPOCH'
  }

  /** Why nothing can be appended here now; null if it can. */
  get refusal(): 'NOT_LEADER_OR_FOLLOWER' | 'KAFKA_STORAGE_ERROR' | null {
    if (!this.isLeader) return 'NOT_LEADER_OR_FOLLOWER'
    if (this.isTiered && this.#tiers!.isEndUnknown) return 'NOT_LEADER_OR_FOLLOWER'
    if (this.#isOffline || this.#isHomeless) return 'KAFKA_STORAGE_ERROR'
    // This broker was elected while it cuts its log: what is in the log now may be gone in a moment.
    return this.#log.isUsable ? null : 'NOT_LEADER_OR_FOLLOWER'
  }

  /** A new leader compares its log with the object store, and will accept batches in a moment. This is true for seconds at most. */
  get isComparing(): boolean {
    return this.isTiered && this.isLeader && this.remote?.comparison.isRecent === true && this.#tiers!.isEndUnknown
  }

  /** Without an object store, this broker has no place for the records of a diskless partition. */
  get #isHomeless(): boolean {
    return this.#rules.isDiskless && this.#tiers?.diskless == null
  }

  append(request: AppendRequest): AppendAnswer {
    const refusal = this.refusal
    if (refusal === 'KAFKA_STORAGE_ERROR' && this.#isHomeless) return refuse(refusal, HOMELESS)
    if (refusal !== null) return refuse(refusal)
    const result = this.#leader!.append(request)
    if (result.kind !== 'refused') this.traffic.inBytes += request.end - request.at
    return result
  }

  /** As `LeaderRole.appendMirrored`. The controller raises the leader epoch where the batch needs a later one. */
  appendMirrored(batch: Buffer): BatchRefusal | null {
    const refusal = this.refusal
    if (refusal !== null) return refuse(refusal)
    const refused = this.#leader!.appendMirrored(batch)
    if (refused?.error === 'UNKNOWN_LEADER_EPOCH') {
      this.needsEpochAbove(batchLeaderEpoch(batch, 0))
    }
    return refused
  }

  /** The log, or the object store, has this leader epoch of another cluster, or of a later state of the metadata. */
  needsEpochAbove(epoch: number): void {
    this.epochs.willCopy(epoch)
    if (this.isBehindCopy) this.#cluster.epochNeeded()
  }

  /** As `LeaderRole.endMirror`. */
  endMirror(): BatchRefusal | null {
    const refusal = this.refusal
    return refusal === null ? this.#leader!.endMirror() : refuse(refusal)
  }

  /**
   * Resolves when everything that is in the log now is as safe as `acks=all` asks for. Rejects as the promises of `append`. The caller
   * has checked `refusal`.
   */
  async whenSafe(): Promise<void> {
    await this.#leader!.whenAllIsSafe(MARKER_TIMEOUT_MS)
  }

  /**
   * The new log start that a DeleteRecords request asks for: `offset`, or the high watermark for −1. Throws ProtocolError
   * OFFSET_OUT_OF_RANGE, NOT_LEADER_OR_FOLLOWER or KAFKA_STORAGE_ERROR.
   */
  deletionTarget(offset: number): number {
    const refusal = this.refusal
    if (refusal !== null) throw new ProtocolError(refusal)
    if (this.isStartUnknown) throw new ProtocolError('NOT_LEADER_OR_FOLLOWER')
    const target = offset === -1 ? this.highWatermark : offset
    if (target < 0 || target > this.highWatermark) throw new ProtocolError('OFFSET_OUT_OF_RANGE')
    return target
  }

  /** Called at every move of the high watermark until it is removed. */
  addListener(waiter: PartitionListener): void {
    this.#fetches.add(waiter)
  }

  removeListener(waiter: PartitionListener): void {
    this.#fetches.remove(waiter)
  }

  /**
   * Whole batches: for a consumer those below the high watermark, for a follower all. The caller has checked that the offset is
   * within the log.
   */
  read(request: ReadRequest, reader: Reader = 'consumer'): ReadLease | Promise<ReadLease> {
    const { maxOffset = Infinity } = request
    const read = { ...request, maxOffset: Math.min(maxOffset, this.readableEnd(reader)) }
    const isOwn = this.#tiers === null || (reader === 'follower' && !this.#tiers.isRemote(request.offset))
    return isOwn ? this.#log.read(read) : this.#tiers!.read(read)
  }

  /** As `Log.abortedTransactions`. */
  abortedTransactions(from: number, to: number): AbortedTransaction[] | Promise<AbortedTransaction[] | null> {
    return (this.#tiers?.isRemote(from) ? this.#tiers : this.#log).abortedTransactions(from, to)
  }

  /** As `Log.offsetForTimestamp`. */
  offsetForTimestamp(timestamp: number): Promise<TimestampOffset | null> {
    return (this.isTiered ? this.#tiers! : this.#log).offsetForTimestamp(timestamp)
  }

  /** As `Log.maxTimestampOffset`. */
  maxTimestampOffset(): Promise<TimestampOffset | null> {
    return (this.isTiered ? this.#tiers! : this.#log).maxTimestampOffset()
  }

  /** The end of the records that this reader may get. */
  readableEnd(reader: Reader): number {
    if (reader === 'follower') return this.#log.logEndOffset
    return reader === 'consumer' ? this.highWatermark : this.lastStableOffset
  }

  /** A read from the log's files has found damage, or the disk has failed. */
  readFailed(error: Error): void {
    const place = { topic: this.topicName, partition: this.index }
    this.#readFailures ??= new ReadFailures({ ...place, clock: this.#clock, logger: this.#logger })
    this.#readFailures.failed(error)
  }

  /**
   * Checks the invariants of the partition and its log, for tests. Does nothing while the log is being truncated, and after it has
   * failed. For the cost see `Log.verify`.
   */
  verify(): void {
    if (!this.#log.isUsable) return
    assert((this.#leader === null) !== (this.#follower === null), 'A partition has one role')
    this.#log.verify()
    this.#highWatermark.verify()
    assert(this.knownStableOffset <= this.highWatermark, 'What is stable is committed')
    this.#leader?.verify()
  }

  /**
   * The broker's session has expired; called again and again until there is a new one. Producers that wait for followers of an
   * abandoned leader get an error, so that they look for the new leader.
   */
  sessionExpired(): void {
    if (this.#leader?.isAbandoned !== true) return
    this.#leader.failProducers(new ProtocolError('REQUEST_TIMED_OUT'))
    this.#fetches.wake()
  }

  #logFailed(error: Error): void {
    this.#isOffline = true
    this.#cluster.probes?.reach('partition.log-failed')
    this.epochs.logFailed(this.#image)
    this.#logger.error(
      'A partition is offline on this broker, as its log has failed: look at the disk. It is opened again when disk and files are there',
      {
        topic: this.topicName,
        partition: this.index,
        error,
      },
    )
    this.#leader?.failProducers(new ProtocolError('KAFKA_STORAGE_ERROR', error.message))
    this.#fetches.wake()
    this.#onOffline(this)
  }

  /** Closes the files of a log that has failed, so that it can be opened again. Requests still get KAFKA_STORAGE_ERROR here. */
  async closeFailedLog(): Promise<void> {
    assert(this.#isOffline, 'Only a log that has failed is closed below its partition')
    await this.#log[Symbol.asyncDispose]()
  }

  /** This broker does not hold the partition any more: requests that wait here are answered with NOT_LEADER_OR_FOLLOWER. */
  resign(): void {
    this.#isResigned = true
    this.#leader?.resign()
    this.#fetches.wake()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.#isResigned) this.resign()
    await this.#log[Symbol.asyncDispose]()
  }
}

function isTieredAs({ remote, deletesRemote }: PartitionRules): string {
  return remote !== null ? 'tiered' : deletesRemote ? 'no longer tiered' : 'not tiered'
}

function isTrusted({ isr, elr = [] }: PartitionImage, brokerId: number): boolean {
  return isr.includes(brokerId) || elr.includes(brokerId)
}
