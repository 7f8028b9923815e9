/**
 * Replicates a partition that this broker leads: tracks the followers, advances the high watermark, completes the
 * appends that wait for it, and proposes ISR changes. leader-appends.ts decides what is appended.
 *
 * The role spans several leader epochs, as long as this broker remains the leader. The follower state is reset with
 * each epoch (leader-epoch-state.ts).
 */
import { assert } from '@ottla/base'
import type { Timers } from '@ottla/base/time'
import type { PartitionImage, Uuid } from '@ottla/metadata'
import { errorWithoutStack } from '@ottla/protocol'
import type { Log } from '@ottla/storage'
import { canSpareSlowReplica, type Demotions } from '../../cluster/controller/demotions.ts'
import type { LinkCuts } from '../../cluster/controller/link-cuts.ts'
import type { BrokerSession } from '../../cluster/membership/broker-session.ts'
import type { ImageFreshness } from '../../cluster/membership/session-confirmation.ts'
import type { LeaderRecovery } from '../partition-storage.ts'
import type { DiskReserve } from '../storage/disk-reserve.ts'
import type { CopiedRange, RemovedTombstones, ReplicaProcess } from '../storage/removed-tombstones.ts'
import { nullOnStorageFailure } from '../storage/storage-failures.ts'
import { Acknowledgements } from './acknowledgements.ts'
import type { FetchWaiters } from './fetch-waiters.ts'
import type { HighWatermark } from './high-watermark.ts'
import type { ProposedIsr } from './isr-changes.ts'
import { type AppendingPartition, type AppendPorts, LeaderAppends, type LeaderRules } from './leader-appends.ts'
import { type IsrProposal, type JoiningRules, type KnownBrokers, LeaderEpochState } from './leader-epoch-state.ts'
import { LeadershipConfirmations } from './leadership-confirmations.ts'
import type { AckRequest, FollowerProgress } from './partition-requests.ts'
import { TransferHold } from './transfer-hold.ts'

/** Everything that a leader needs from outside its partition. All leaders of a broker share one such object. */
export interface LeaderPorts extends AppendPorts {
  readonly brokerId: number
  readonly timers: Timers
  readonly session: BrokerSession
  readonly imageFreshness: Pick<ImageFreshness, 'currentAtMs' | 'refresh'>
  readonly brokers: KnownBrokers
  /** Those of the latest image. */
  readonly demotions: () => Demotions | null
  /** See health/successor-request.ts. */
  readonly successorRequests: Readonly<Record<'slow' | 'hung', { readonly isOpen: boolean }>>
  readonly propose: (proposed: ProposedIsr) => void
  /** `replica.lag.time.max.ms` */
  readonly lagMaxMs: () => number
  /** Calls `recheck` after a short delay. Calls during the delay are coalesced. */
  readonly scheduleRecheck: (recheck: () => void) => void
}

/** The part of `Partition` that its leader needs. */
interface LedPartition extends AppendingPartition {
  readonly topicId: Uuid
  readonly image: PartitionImage
  readonly rules: LeaderRules
  /** The partition's start offset. It may be below that of the log: see `PartitionStorage`. */
  readonly logStartOffset: number
  readonly removedTombstones: RemovedTombstones
  readonly recovery: LeaderRecovery
  readonly waiters: FetchWaiters
}

interface LeaderRoleOptions {
  readonly ports: LeaderPorts
  readonly highWatermark: HighWatermark
  /** See `LeaderAppendsOptions`. */
  readonly reserve: DiskReserve | null
}

/** These are shared, because thousands of partitions can lose their leader in one turn of the event loop. */
const NOT_LEADER = errorWithoutStack('NOT_LEADER_OR_FOLLOWER')
const TIMED_OUT = errorWithoutStack('REQUEST_TIMED_OUT')

export class LeaderRole {
  readonly appends: LeaderAppends
  /**
   * Lets pending batches commit before a planned change of leader, so that producers do not retry and duplicate them.
   */
  readonly transferHold: TransferHold
  /**
   * Set while this leader asks to be replaced because its disk hangs. That disk may keep it from learning of its
   * successor, so it accepts no batches, and expects a new leader as if its session had expired.
   */
  isHandingOver = false
  readonly #partition: LedPartition
  readonly #ports: LeaderPorts
  readonly #log: Log
  readonly #highWatermark: HighWatermark
  readonly #acknowledgements: Acknowledgements
  #image: PartitionImage
  #rules: LeaderRules
  /**
   * Replaced in each leader epoch, because the followers may have truncated the records that they had confirmed in an
   * earlier one.
   */
  #epochState: LeaderEpochState
  /** Keeps a leader that was deposed without knowing it from returning stale offsets. Created on first use. */
  #confirmations: LeadershipConfirmations | null = null
  /** Whether this broker no longer hosts the partition. */
  #isResigned = false
  /**
   * Whether another broker has become the leader. A late fsync or fetch must then not commit records that the new
   * leader may lack.
   */
  #isOver = false
  /** The log end offset for which the followers' fetches were last woken. */
  #announcedOffset = -1
  /** The base offset of the last batch whose producer does not wait for the followers. */
  #lastUnawaitedOffset = -1
  #isYielding = false

  /** The caller must call `advance` next. */
  constructor(partition: LedPartition, { ports, highWatermark, reserve }: LeaderRoleOptions) {
    this.appends = new LeaderAppends(this, { partition, ports, reserve })
    this.transferHold = new TransferHold(ports.clock)
    this.#partition = partition
    this.#ports = ports
    this.#log = partition.log
    this.#highWatermark = highWatermark
    this.#acknowledgements = new Acknowledgements({
      log: partition.log,
      leader: this,
      clock: ports.clock,
      timers: ports.timers,
    })
    this.#image = partition.image
    this.#rules = partition.rules
    this.#epochState = this.#newEpochState()
  }

  /**
   * Called when this broker remains the leader in a new epoch, or the log was truncated after the election. The caller
   * must call `advance` next.
   */
  beginEpoch(image: PartitionImage): void {
    assert(!this.#isOver, 'Cannot begin a leader epoch because this broker is no longer the leader')
    this.#image = image
    this.#epochState = this.#newEpochState()
  }

  #newEpochState(): LeaderEpochState {
    const log = this.#log
    // A mirror assigns no leader epoch, because its batches retain their lower epochs from the source cluster.
    if (!this.#rules.isMirror) log.leaderEpochs.assign(this.#image.leaderEpoch, log.logEndOffset)
    // Records of earlier epochs can be committed only once they are fsynced, regardless of their `acks`.
    const isAllSynced = log.syncedOffset === log.logEndOffset
    if (!isAllSynced && log.isUsable) log.startSync()
    return new LeaderEpochState(this.#image, {
      localId: this.#ports.brokerId,
      localBrokerEpoch: this.#ports.session.epoch,
      epochStartOffset: log.logEndOffset,
      nowMs: this.#ports.clock.monotonicMs(),
    })
  }

  /** Applies a new image with the same leader epoch. */
  update(image: PartitionImage): void {
    this.#image = image
    this.#epochState.update(image, this.#ports.clock.monotonicMs())
    this.advance()
  }

  configure(rules: LeaderRules): void {
    const wasMirror = this.#rules.isMirror
    this.#rules = rules
    if (wasMirror && !rules.isMirror) this.#log.leaderEpochs.assign(this.#image.leaderEpoch, this.#log.logEndOffset)
    // A lower min.insync.replicas may unblock the high watermark.
    this.advance()
  }

  /**
   * Whether the controller may have elected a follower as the new leader, because this broker's session has expired, or
   * it hands over.
   */
  get mayHaveNewLeader(): boolean {
    return !this.#epochState.isAlone && (this.#ports.session.isExpired || this.isHandingOver)
  }

  /**
   * Whether a new leader may have been elected, and an in-sync follower has stopped fetching from this broker.
   * Followers stop fetching when they discover a new leader, so in this state the broker forces clients to refresh
   * their metadata.
   */
  get isAbandoned(): boolean {
    return this.mayHaveNewLeader && !this.#epochState.isFollowed(this.#ports.clock.monotonicMs())
  }

  /**
   * Whether a consumer may read or wait at this offset. Committed records are the same on every leader. A consumer may
   * wait for the next ones as long as all in-sync followers fetch from this broker, as they do while the metadata store
   * is down. Only a new leader can judge an offset beyond the high watermark.
   */
  servesConsumerAt(offset: number): boolean {
    const highWatermark = this.#highWatermark.offset
    return offset < highWatermark || !(offset === highWatermark ? this.isAbandoned : this.mayHaveNewLeader)
  }

  /** Returns the offset below which batches satisfy `acks=1`. */
  acksOneOffset(): number {
    const { releasedOffset } = this.#log
    if (releasedOffset <= this.#highWatermark.offset || !this.#acknowledgesOnlyCommitted) return releasedOffset
    // This leader is not notified if it keeps the leadership, and the high watermark may never advance.
    this.#ports.scheduleRecheck(this.#recheckAcksOne)
    return this.#highWatermark.offset
  }

  readonly #recheckAcksOne = (): void => this.#acknowledgements.written()

  /**
   * Whether `acks=1` waits for the high watermark, because a successor may already lead, and is sure to have only the
   * committed records. Below the minimum ISR nothing can be committed, but no replica is demoted either.
   */
  get #acknowledgesOnlyCommitted(): boolean {
    const { slow, hung } = this.#ports.successorRequests
    const mayBeDemoted = slow.isOpen && canSpareSlowReplica(this.#image, this.#rules.minInSyncReplicas)
    const mayBeReplaced = this.#isYielding || mayBeDemoted || hung.isOpen || this.#checkTransfer() === 'unknown'
    return mayBeReplaced && !this.#epochState.isAloneInSync && !this.isUnderMinIsr
  }

  /** A hold ends by time, so only a later image shows that its transfer has failed. Requests one if necessary. */
  #checkTransfer(): 'none' | 'unknown' {
    const { imageFreshness } = this.#ports
    if (!this.transferHold.hasEndedAfter(imageFreshness.currentAtMs)) return 'none'
    imageFreshness.refresh()
    return 'unknown'
  }

  /** Whether this leader holds its lease, which rules out a failover to another replica. */
  get hasLease(): boolean {
    return this.#epochState.isAlone || this.#ports.session.isLive
  }

  /**
   * Whether it is already proven that no other broker had taken over by the given monotonic time
   * (leadership-confirmations.ts).
   */
  wasLeaderAt(ms: number): boolean {
    if (this.#isOver || this.#isResigned) return false
    return this.#epochState.followersConfirmSince(ms) || this.#ports.imageFreshness.currentAtMs >= ms
  }

  /**
   * Calls `done` with true as soon as `wasLeaderAt(ms)` is true, possibly synchronously, or with false on a timeout or
   * a leader change.
   */
  confirmLeadership(ms: number, done: (isConfirmed: boolean) => void): void {
    if (this.#isOver || this.#isResigned) return done(false)
    if (this.wasLeaderAt(ms)) return done(true)
    this.#confirmations ??= new LeadershipConfirmations({
      wasLeaderAt: (sinceMs) => this.wasLeaderAt(sinceMs),
      refreshImage: () => this.#ports.imageFreshness.refresh(),
      clock: this.#ports.clock,
      timers: this.#ports.timers,
    })
    this.#confirmations.add(ms, done)
    this.#partition.waiters.wakeFollowers()
  }

  /**
   * A follower's fetch helps to confirm leadership only if it is sent after this time; −Infinity if no confirmation is
   * needed.
   */
  get confirmationNeededMs(): number {
    return this.#confirmations?.neededMs ?? Number.NEGATIVE_INFINITY
  }

  /** In-sync followers that have not fetched for a second, while uncommitted records exist. */
  get unresponsiveFollowers(): readonly number[] {
    if (this.#highWatermark.offset === this.#log.logEndOffset) return []
    return this.#epochState.unresponsiveFollowers(this.#ports.clock.monotonicMs())
  }

  /** Whether some records from before the election are not yet known to be committed. */
  get lagsBehindElection(): boolean {
    return this.#highWatermark.offset < this.#epochState.epochStartOffset
  }

  /** The offset that a follower must reach before it may join the ISR. */
  get joinOffset(): number {
    return Math.max(this.#highWatermark.offset, this.#epochState.epochStartOffset)
  }

  /** The lowest log start offset of all live or electable replicas; −1 while any of them is unknown. */
  get lowWatermark(): number {
    return this.#epochState.lowWatermark(this.#partition.logStartOffset, this.#ports.brokers)
  }

  /** Whether too few replicas are in sync to commit anything. */
  get isUnderMinIsr(): boolean {
    return this.#epochState.isUnderMinIsr(this.#rules.minInSyncReplicas)
  }

  get rules(): LeaderRules {
    return this.#rules
  }

  get leaderEpoch(): number {
    return this.#image.leaderEpoch
  }

  /** The log end offset when this leader epoch began. */
  get epochStartOffset(): number {
    return this.#epochState.epochStartOffset
  }

  /** Whether the role has ended because another broker has become the leader. */
  get isOver(): boolean {
    return this.#isOver
  }

  get producersWaiting(): number {
    return this.#acknowledgements.count
  }

  /** Whether an ISR change may still be committed that the image does not show yet. */
  get hasProposal(): boolean {
    return this.#epochState.hasProposal
  }

  /** Must be called for each appended batch. Notifies the request's waiter when the batch satisfies its `acks`. */
  appended(request: AckRequest, baseOffset: number): void {
    if (request.acks === 0 || request.acks === 1) this.#lastUnawaitedOffset = baseOffset
    // Without followers, the fsync alone commits this batch, so no write callback is needed.
    const isCommittedBySync = request.acks === -1 && !this.#log.isCaching
    if (!isCommittedBySync || !this.#epochState.isAlone) this.#log.reportWrite()
    this.#acknowledgements.appended(request, baseOffset)
  }

  /**
   * Notifies the request's waiter when the records up to `lastOffset`, which are already in the log, satisfy its
   * `acks`.
   */
  awaitAppended(request: AckRequest, lastOffset: number): void {
    this.#acknowledgements.duplicate(request, { lastOffset, highWatermark: this.#highWatermark.offset })
  }

  /** Called when the log has written the batches of one event loop iteration. */
  written(): void {
    // Advance the high watermark before acknowledging, so that an acknowledged record is already readable.
    this.#advance()
    this.#acknowledgements.written()
  }

  /** Called when the log is durable up to its `syncedOffset`. */
  synced(): void {
    this.#acknowledgements.synced()
    this.#advance()
    // With `flush.messages`, `acks=1` waits for the fsync too.
    this.#acknowledgements.written()
  }

  /**
   * Advances the high watermark as far as the ISR allows, and completes the requests that were waiting for the new
   * value. Called after every event that may advance a leader's high watermark:
   * 1. a write has completed (`written`),
   * 2. an fsync has completed (`synced`),
   * 3. a follower has fetched, and so confirmed its offset (`observeFollower`),
   * 4. a new image, possibly with a different ISR (`update`),
   * 5. a new leader epoch (`Partition.#takeRole`),
   * 6. the controller has rejected a proposed ISR (`#propose`),
   * 7. the topic's settings have changed (`configure`),
   * 8. the leader's recovery has ended (`LeaderRecovery`).
   * It is also called by `scheduleRecheck`, in case a joining follower has failed or the comparison has timed out.
   */
  readonly advance = (): void => {
    this.#announcedOffset = -1
    this.#advance()
  }

  /**
   * Like `advance`, for the first three events, after which a follower's fetch finds nothing new unless the log has
   * grown.
   */
  #advance(): void {
    // A truncation that this replica began as a follower may still remove records. The leader epoch state is reset when
    // the truncation completes.
    if (this.#isOver || this.#log.changes.isTruncating) return
    const epochState = this.#epochState
    if (!epochState.isAlone) {
      if (this.#announcedOffset !== this.#log.logEndOffset) this.#partition.waiters.wakeFollowers()
      this.#announcedOffset = this.#log.logEndOffset
      // Without a live session, committing is safe only if other in-sync replicas have confirmed the records, which
      // then survive any election. A leader that is the only ISR member could commit records that a new leader does not
      // have.
      if (!this.#ports.session.isLive && epochState.isAloneInSync) return
    }
    const { writtenOffset, isCaching } = this.#log
    const syncedOffset = isCaching ? writtenOffset : this.#log.syncedOffset
    const own = { writtenOffset, syncedOffset, firstUnsyncedAcksAll: this.#acknowledgements.firstUnsyncedAcksAll }
    const next = this.#cappedByJoiningReplicas(epochState.highWatermark(own, this.#rules.minInSyncReplicas))
    // The recovery may still discard the log's tail. It calls `advance` when it ends.
    if (this.#partition.recovery.isActive) return
    if (!this.#highWatermark.advance(next)) return
    this.#acknowledgements.committed(next)
    this.#partition.waiters.committed()
    this.#acknowledgements.written()
  }

  /**
   * Limits the next high watermark to the offset of a follower that is about to join the ISR, which could otherwise
   * never catch up.
   */
  #cappedByJoiningReplicas(next: number): number {
    if (next <= this.#highWatermark.offset || !this.#epochState.isAnyOutOfSync) return next
    const joined = this.#epochState.endOfJoiners(this.#joiningRules)
    // Schedule a recheck, because no fetch will call `advance` if the follower fails or stops fetching.
    if (joined < next) this.#ports.scheduleRecheck(this.advance)
    return Math.min(next, joined)
  }

  get #joiningRules(): JoiningRules {
    const { brokers, lagMaxMs, clock } = this.#ports
    const eligibleEpoch = (id: number): number | null => (this.#isDemoted(id) ? null : brokers.eligibleEpoch(id))
    return { brokers: { eligibleEpoch }, lagMaxMs: lagMaxMs(), nowMs: clock.monotonicMs() }
  }

  #isDemoted(replicaId: number): boolean {
    const { minInSyncReplicas } = this.#rules
    const { topicId } = this.#partition
    return (
      this.#ports.demotions()?.isKeptOutOfIsr(replicaId, { topicId, state: this.#image, minInSyncReplicas }) === true
    )
  }

  /**
   * Records a follower's fetch, which confirms that it has fsynced everything below `syncedOffset`. The high watermark
   * may advance, and the follower may join the ISR. Returns false if the sender is not a replica, or is an earlier
   * incarnation of a replica.
   */
  observeFollower(progress: FollowerProgress): boolean {
    const epochState = this.#epochState
    // Copy the fields one by one, because a spread is slow and this runs for each partition of each replica fetch.
    const { replicaId, brokerEpoch, readOffset, syncedOffset, logStartOffset, sentAfterMs, claim } = progress
    const leaderEndOffset = this.#log.logEndOffset
    const nowMs = this.#ports.clock.monotonicMs()
    // A DeleteRecords request waits for the followers' start offsets, and is woken with their fetches.
    if (logStartOffset !== epochState.logStartOffsetOf(replicaId)) this.#announcedOffset = -1
    const observed = epochState.observeFetch({
      replicaId,
      brokerEpoch,
      readOffset,
      syncedOffset,
      logStartOffset,
      sentAfterMs,
      claim,
      leaderEndOffset,
      nowMs,
    })
    if (observed === 'rejected') return false
    if (observed === 'moved') this.#advance()
    this.#confirmations?.check()
    const own = { highWatermark: this.#highWatermark.offset, logStartOffset: this.#partition.logStartOffset }
    if (epochState.mayJoin(replicaId, own, this.#ports.brokers) && !this.#isDemoted(replicaId)) {
      this.#ports.probes?.reach('isr.expansion-proposed')
      this.#propose(epochState.proposeWith(replicaId))
    }
    return true
  }

  /** Whether any out-of-sync replica has made progress recently. */
  get isAnyCatchingUp(): boolean {
    return this.#epochState.isAnyCatchingUp(
      this.#ports.clock.monotonicMs(),
      this.#ports.probes?.knob('cleaner.catch-up-pause-ms'),
    )
  }

  /**
   * Whether a further fetch can change nothing: the follower is caught up, and it is in the ISR, proposed for it, or
   * fenced. Its fetch session is notified when the high watermark advances, and when a proposal is accepted or
   * rejected.
   */
  isFollowerIdle(replicaId: number, { isFenced }: { readonly isFenced: boolean }): boolean {
    if (this.#epochState.syncedOffsetOf(replicaId) !== this.#log.logEndOffset) return false
    return isFenced || this.#epochState.isInMaximalIsr(replicaId)
  }

  /** Whether the follower has all committed records, or will be in sync after one more fetch. */
  isNearlyInSync(replicaId: number): boolean {
    const epochState = this.#epochState
    return (
      epochState.syncedOffsetOf(replicaId) >= this.#highWatermark.offset ||
      epochState.isJoining(replicaId, this.#joiningRules)
    )
  }

  /**
   * Whether the follower must fetch this log from its start, because its log may differ in a way that leader epochs do
   * not reveal. For example, the leader may have removed tombstones before they were replicated. This is never true for
   * ISR and ELR members: they have all committed records, including all tombstones, and must not reset their logs
   * because they may be elected at any time.
   */
  needsReset(replica: ReplicaProcess, position: CopiedRange): boolean {
    const { lastKnownElr = [] } = this.#image
    if (isTrusted(this.#image, replica.replicaId)) return false
    // The same applies to a member of the last known ELR that has all committed records.
    if (lastKnownElr.includes(replica.replicaId) && position.readOffset >= this.#highWatermark.offset) return false
    if (this.#hasUnverifiedStart(replica, position)) return true
    return this.#partition.removedTombstones.areMissedBy(replica, position) || this.#hasMissedMarker(position)
  }

  /**
   * Whether the follower arrives with an empty log that starts after this log. It has no epoch to compare, and its
   * start offset may predate an unclean election. If it were elected, it would then delete the new records below that
   * offset. Only its first fetch is checked, because its own retention may empty its log while it catches up.
   */
  #hasUnverifiedStart({ replicaId }: ReplicaProcess, { readOffset, logStartOffset }: CopiedRange): boolean {
    const isFirstFetch = this.#epochState.syncedOffsetOf(replicaId) < 0
    return isFirstFetch && readOffset === logStartOffset && logStartOffset > this.#partition.logStartOffset
  }

  /**
   * Whether a follower that is about to join the ISR has an open transaction that has already ended in this log. Only
   * such a follower is checked, because the leader cannot determine which transactions are open at the fetch offset of
   * a follower that lags further behind.
   */
  #hasMissedMarker({ readOffset, firstOpenOffset = -1 }: CopiedRange): boolean {
    if (firstOpenOffset < 0 || firstOpenOffset >= this.#partition.removedTombstones.endOffset) return false
    if (readOffset < this.joinOffset) return false
    return firstOpenOffset < (nullOnStorageFailure(() => this.#log.producers.firstOpenOffsetAt(readOffset)) ?? -1)
  }

  /** Returns the in-sync followers that can serve a consumer from this offset, most caught-up first. */
  followersWith(offset: number): number[] {
    return this.#epochState.followersWith(offset)
  }

  /** Proposes removing any lagging followers from the ISR. */
  dropLaggingFollowers(configuredLagMs: number): void {
    const { probes } = this.#ports
    const lagMaxMs = probes?.buggify('isr.no-lag-allowed') ? 0 : configuredLagMs
    const nowMs = this.#ports.clock.monotonicMs()
    const proposal = this.#epochState.proposeWithoutLagging({
      leaderEndOffset: this.#log.logEndOffset,
      nowMs,
      lagMaxMs,
    })
    if (!proposal) return
    probes?.reach('isr.shrink-proposed')
    this.#propose(proposal)
  }

  /** Proposes removing one demoted follower from the ISR. The next image shows whether a second one may follow. */
  dropDemotedFollower(): void {
    const demoted = this.#image.isr.find((id) => id !== this.#ports.brokerId && this.#isDemoted(id))
    if (demoted !== undefined && !this.hasProposal) this.#propose(this.#epochState.proposeWithout(demoted))
  }

  /** Whether a follower that cannot reach this broker may take over, because it lacks no acknowledged record. */
  get isYielding(): boolean {
    return this.#isYielding
  }

  /** Yields the partition, or else does without the followers that are cut off. Null: no link is cut any more. */
  adaptToCuts(cuts: LinkCuts | null): void {
    const { minInSyncReplicas } = this.#rules
    const partition = { topicId: this.#partition.topicId, state: this.#image, minInSyncReplicas }
    const losesNothing = this.#isYielding || this.#lastUnawaitedOffset < this.#highWatermark.offset
    this.#isYielding = losesNothing && cuts?.shouldYield(partition) === true
    if (cuts !== null && !this.#isYielding) this.#dropCutFollower(cuts.dispensableFollowers(partition))
  }

  /**
   * Proposes removing one of these followers, without waiting for `replica.lag.time.max.ms`. A follower that fetches
   * again stays, although its report may not have been withdrawn yet.
   */
  #dropCutFollower(dispensable: readonly number[]): void {
    if (dispensable.length === 0 || this.hasProposal) return
    const unresponsive = this.#epochState.unresponsiveFollowers(this.#ports.clock.monotonicMs())
    const cut = dispensable.find((id) => unresponsive.includes(id) || this.#epochState.syncedOffsetOf(id) < 0)
    if (cut !== undefined) this.#propose(this.#epochState.proposeWithout(cut))
  }

  #propose(proposal: IsrProposal): void {
    const { index, leaderEpoch } = this.#image
    const epochState = this.#epochState
    const isSameEpoch = (): boolean => !this.#isOver && this.#epochState === epochState
    this.#ports.propose({
      topicId: this.#partition.topicId,
      index,
      leaderEpoch,
      proposal,
      // Stop retrying if the partition has since been deleted or reassigned, because no later image will contain the
      // outcome.
      isCurrent: () => !this.#isResigned && isSameEpoch() && epochState.isCurrent(proposal),
      withdraw: () => {
        epochState.withdraw(proposal)
        if (isSameEpoch()) this.advance()
      },
    })
  }

  /** Checks the invariants of the replica state and the waiting producers, for tests. */
  verify(): void {
    assert(!this.#isOver, 'The leader role must not have ended')
    this.#epochState.verify(this.#log.logEndOffset)
    this.#acknowledgements.verify(this.#highWatermark.offset)
  }

  /**
   * Called repeatedly while `mayHaveNewLeader`. Fails the pending produce requests if the followers have stopped
   * fetching from this leader, so that the producers discover the new leader.
   */
  sessionExpired(): void {
    if (!this.isAbandoned) return
    this.failProducers(TIMED_OUT)
    this.#partition.waiters.wake()
  }

  /** Fails the producers that wait for an acknowledgement. */
  failProducers(error: Error): void {
    this.#acknowledgements.fail(error)
  }

  /** Called when this broker no longer hosts the partition. */
  resign(): void {
    this.#isResigned = true
    this.failProducers(NOT_LEADER)
    this.#confirmations?.failAll()
  }

  /**
   * Called when another broker has become the leader. This replica must not acknowledge records that the new leader may
   * lack.
   */
  end(): void {
    this.#isOver = true
    this.failProducers(NOT_LEADER)
    this.#confirmations?.failAll()
  }
}

/** Whether the replica is in the ISR or the ELR, and so has all committed records. */
export function isTrusted({ isr, elr = [] }: PartitionImage, brokerId: number): boolean {
  return isr.includes(brokerId) || elr.includes(brokerId)
}
