/**
 * Replicates a partition that this broker leads: tracks the followers, moves the high watermark, completes the appends that wait for
 * it, and proposes changes of the ISR. What is appended is up to leader-appends.ts.
 *
 * The role goes on over several leader epochs, as long as this broker leads in each of them. What the leader knows about its followers
 * is reset with each epoch (leader-epoch-state.ts).
 */
import { assert } from '@ottla/base'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock, Timers } from '@ottla/base/time'
import type { PartitionImage, Uuid } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { Log } from '@ottla/storage'
import type { BrokerSession } from '../../cluster/membership/broker-session.ts'
import type { CopiedRange, RemovedDeletions, ReplicaProcess } from '../storage/removed-tombstones.ts'
import { unlessFailing } from '../storage/unless-failing.ts'
import { Acknowledgements } from './acknowledgements.ts'
import type { FetchWaiters } from './fetch-waiters.ts'
import type { HighWatermark } from './high-watermark.ts'
import type { ProposedIsr } from './isr-changes.ts'
import { LeaderAppends, type LeaderAppendsOptions, type LeaderRules } from './leader-appends.ts'
import { type IsrProposal, type JoiningRules, type KnownBrokers, LeaderTerm } from './leader-epoch-state.ts'
import type { AppendRequest, FollowerProgress } from './partition-requests.ts'

/** What the leader of a partition needs from the cluster. */
export interface LeaderCluster extends WithProbes {
  readonly session: BrokerSession
  readonly brokers: KnownBrokers
  readonly propose: (proposed: ProposedIsr) => void
  /** `replica.lag.time.max.ms` */
  readonly lagMaxMs: () => number
  /** Calls `look` after a short time, once for all calls until then. */
  readonly lookAgainLater: (look: () => void) => void
}

export interface LeaderRoleOptions extends LeaderAppendsOptions {
  readonly topicId: Uuid
  readonly localBrokerId: number
  readonly image: PartitionImage
  readonly rules: LeaderRules
  readonly removedDeletions: RemovedDeletions
  /** Where the partition begins: with tiered storage, that may be below the start of the log. */
  readonly logStartOffset: () => number
  readonly highWatermark: HighWatermark
  readonly fetches: FetchWaiters
  readonly cluster: LeaderCluster
  readonly timers: Timers
}

export class LeaderRole {
  readonly appends: LeaderAppends
  readonly #topicId: Uuid
  readonly #localBrokerId: number
  readonly #log: Log
  readonly #logStartOffset: () => number
  readonly #highWatermark: HighWatermark
  readonly #fetches: FetchWaiters
  readonly #cluster: LeaderCluster
  readonly #clock: Clock
  readonly #removedDeletions: RemovedDeletions
  readonly #acknowledgements: Acknowledgements
  #image: PartitionImage
  #rules: LeaderRules
  #term: LeaderTerm
  /** The promise of the turn's write that `advance` was hung on. */
  #watchedWrite: Promise<void> | null = null
  /** This broker does not hold the partition any more. */
  #isResigned = false
  #isOver = false

  /** The caller calls `advance` next. */
  constructor(options: LeaderRoleOptions) {
    this.#topicId = options.topicId
    this.#localBrokerId = options.localBrokerId
    this.#log = options.log
    this.#logStartOffset = options.logStartOffset
    this.#highWatermark = options.highWatermark
    this.#fetches = options.fetches
    this.#cluster = options.cluster
    this.#clock = options.clock
    this.#removedDeletions = options.removedDeletions
    this.appends = new LeaderAppends(this, options)
    this.#acknowledgements = new Acknowledgements(options)
    this.#image = options.image
    this.#rules = options.rules
    this.#term = this.#newTerm()
  }

  /** This broker leads in a new epoch too, or the log was cut after the election. The caller calls `advance` next. */
  beginTerm(image: PartitionImage): void {
    assert(!this.#isOver, 'An ended leader role is not restarted')
    this.#image = image
    this.#term = this.#newTerm()
  }

  #newTerm(): LeaderTerm {
    const log = this.#log
    // The batches of a mirror keep the epochs that they have in the source cluster, which are lower.
    if (!this.#rules.isMirror) log.leaderEpochs.assign(this.#image.leaderEpoch, log.logEndOffset)
    // Records of earlier terms count once they are synced, whatever their `acks`.
    const isAllSynced = log.syncedOffset === log.logEndOffset
    if (!isAllSynced && log.isUsable) log.startSync()
    return new LeaderTerm(this.#image, {
      localId: this.#localBrokerId,
      localBrokerEpoch: this.#cluster.session.epoch,
      epochStartOffset: log.logEndOffset,
      nowMs: this.#clock.monotonicMs(),
    })
  }

  /** A new image of the same leader epoch. */
  update(image: PartitionImage): void {
    this.#image = image
    this.#term.update(image, this.#clock.monotonicMs())
    this.advance()
  }

  configure(rules: LeaderRules): void {
    const wasMirror = this.#rules.isMirror
    this.#rules = rules
    if (wasMirror && !rules.isMirror) this.#log.leaderEpochs.assign(this.#image.leaderEpoch, this.#log.logEndOffset)
    // A smaller min.insync.replicas may have been all that the high watermark waited for.
    this.advance()
  }

  /** This broker has followers, and its session has expired: the controller may have elected one of them. */
  get mayHaveNewLeader(): boolean {
    return !this.#term.isAlone && this.#cluster.session.isExpired
  }

  /**
   * There may be a new leader, and not all in-sync followers fetch from this one any more. They do so until they know of a new
   * leader, so clients are told to look for one.
   */
  get isAbandoned(): boolean {
    return this.mayHaveNewLeader && !this.#term.isFollowed(this.#clock.monotonicMs())
  }

  /**
   * Whether this broker led the partition at a time of the monotonic clock. Without a session it knows this only once all
   * replicas that could lead have confirmed it: see `LeaderTerm.wasLeaderAt`.
   */
  wasLeaderAt(ms: number): boolean {
    return this.#term.isAlone || this.#cluster.session.isLive || this.#term.wasLeaderAt(ms)
  }

  /** In-sync followers that have not fetched for a second, while records wait to be committed. */
  get silentFollowers(): readonly number[] {
    if (this.#highWatermark.offset === this.#log.logEndOffset) return []
    return this.#term.silentFollowers(this.#clock.monotonicMs())
  }

  /** Whether some records that were here at the election are not known to be committed yet. */
  get lagsBehindElection(): boolean {
    return this.#highWatermark.offset < this.#term.epochStartOffset
  }

  /** A follower that has fetched up to this offset may join the ISR. */
  get joinOffset(): number {
    return Math.max(this.#highWatermark.offset, this.#term.epochStartOffset)
  }

  /** The lowest log start of all replicas that are live or can be elected; −1 while the start of one of them is not known. */
  get lowWatermark(): number {
    return this.#term.lowWatermark(this.#logStartOffset(), this.#cluster.brokers)
  }

  /** Whether too few replicas are in sync to commit anything. */
  get isUnderMinIsr(): boolean {
    return this.#term.isUnderMinIsr(this.#rules.minInSyncReplicas)
  }

  get rules(): LeaderRules {
    return this.#rules
  }

  get leaderEpoch(): number {
    return this.#image.leaderEpoch
  }

  /** The end of the log when this leader epoch began. */
  get epochStartOffset(): number {
    return this.#term.epochStartOffset
  }

  /** Another broker leads. */
  get isOver(): boolean {
    return this.#isOver
  }

  get producersWaiting(): number {
    return this.#acknowledgements.count
  }

  /** When the records up to `lastOffset`, which are in the log already, are as safe as `acks=all` asks for; null if they are. */
  whenRepeatedIsSafe(lastOffset: number, timeoutMs: number): Promise<void> | null {
    return this.#acknowledgements.whenRepeatedIsSafe({ lastOffset, timeoutMs }, this.#log, this.#highWatermark.offset)
  }

  /** Must be called for each appended batch. Settles when it is as safe as its `acks` ask for; null if the sender does not wait. */
  appended(request: AppendRequest, baseOffset: number): Promise<void> | null {
    // Without followers nothing depends on the write of a batch that is committed by its sync.
    const isCommittedBySync = request.acks === -1 && !this.#log.isCaching
    if (!isCommittedBySync || !this.#term.isAlone) this.#advanceWhenWritten()
    return this.#acknowledgements.whenSafe(request, baseOffset, this.#log)
  }

  #advanceWhenWritten(): void {
    const written = this.#log.whenWritten()
    if (this.#watchedWrite === written) return
    this.#watchedWrite = written
    // Before the producer's own reaction to the write: a producer that has its answer finds the record. If the write fails, the log
    // reports that to the partition.
    written.then(this.advance, () => {})
  }

  /** The log is durable up to its `syncedOffset`. */
  synced(): void {
    this.#acknowledgements.synced(this.#log.syncedOffset)
    this.advance()
  }

  /**
   * Moves the high watermark as far as the in-sync replicas allow, and answers the requests that waited for that. Everything
   * that may move the high watermark of a leader calls it:
   * 1. a write of the log has ended (`#advanceWhenWritten`),
   * 2. a sync of the log has ended (`synced`),
   * 3. a follower has fetched, and so confirmed what it has (`observeFollower`),
   * 4. a new image, perhaps with another in-sync set (`update`),
   * 5. a new leader epoch (`Partition.#takeRole`),
   * 6. the controller has refused a proposed in-sync set (`#propose`),
   * 7. the topic's settings have changed (`configure`),
   * and `lookAgainLater`, for a follower that was waited for and may have died.
   */
  readonly advance = (): void => {
    // A truncation that this replica began as a follower may still remove records. The term begins again after it.
    if (this.#isOver || this.#log.changes.isTruncating) return
    const term = this.#term
    if (!term.isAlone) {
      this.#fetches.wakeFollowers()
      // What other in-sync replicas have confirmed outlives any election. A leader that is alone in sync and has no session
      // could commit records that a new leader does not have.
      if (!this.#cluster.session.isLive && term.isAloneInSync) return
    }
    const { writtenOffset, isCaching } = this.#log
    const syncedOffset = isCaching ? writtenOffset : this.#log.syncedOffset
    const own = { writtenOffset, syncedOffset, firstUnsyncedAcksAll: this.#acknowledgements.firstUnsyncedAcksAll }
    const next = this.#withoutLosingJoiners(term.highWatermark(own, this.#rules.minInSyncReplicas))
    if (!this.#highWatermark.advance(next)) return
    this.#acknowledgements.committed(next)
    this.#fetches.wake()
  }

  /**
   * The next high watermark. It waits for a follower that is about to join the in-sync set, which could otherwise never
   * catch up.
   */
  #withoutLosingJoiners(next: number): number {
    if (next <= this.#highWatermark.offset || !this.#term.isAnyOutOfSync) return next
    const joined = this.#term.endOfJoiners(this.#joiningRules)
    // The follower may die or stop to fetch. Then no fetch of it calls `advance`.
    if (joined < next) this.#cluster.lookAgainLater(this.advance)
    return Math.min(next, joined)
  }

  get #joiningRules(): JoiningRules {
    const { brokers, lagMaxMs } = this.#cluster
    return { brokers, lagMaxMs: lagMaxMs(), nowMs: this.#clock.monotonicMs() }
  }

  /**
   * A follower has fetched from this leader, and so confirmed that it has synced everything below its fetch offset. The high
   * watermark may move, and the follower may join the in-sync set. False: the sender is no replica, or an earlier incarnation of
   * one.
   */
  observeFollower(progress: FollowerProgress): boolean {
    const [term, { replicaId }] = [this.#term, progress]
    const now = { leaderEndOffset: this.#log.logEndOffset, nowMs: this.#clock.monotonicMs() }
    const observed = term.observeFetch({ ...progress, ...now })
    if (observed === 'refused') return false
    if (observed === 'moved') this.advance()
    const own = { highWatermark: this.#highWatermark.offset, logStartOffset: this.#logStartOffset() }
    if (term.mayJoin(replicaId, own, this.#cluster.brokers)) {
      this.#cluster.probes?.reach('isr.expansion-proposed')
      this.#propose(term.proposeWith(replicaId))
    }
    return true
  }

  /** Whether a replica out of sync has got further lately. */
  get isAnyCatchingUp(): boolean {
    return this.#term.isAnyCatchingUp(
      this.#clock.monotonicMs(),
      this.#cluster.probes?.knob('cleaner.catch-up-pause-ms'),
    )
  }

  /**
   * Whether the follower is in sync and has everything, and everything is committed. Then neither broker has anything new
   * for the other.
   */
  isDoneWith(replicaId: number): boolean {
    const { logEndOffset } = this.#log
    if (this.#highWatermark.offset !== logEndOffset) return false
    return this.#term.isr.includes(replicaId) && this.#term.syncedOffsetOf(replicaId) === logEndOffset
  }

  /** Whether the follower has all that is committed, or will be in sync after one more fetch. */
  isNearlyInSync(replicaId: number): boolean {
    const term = this.#term
    return term.syncedOffsetOf(replicaId) >= this.#highWatermark.offset || term.isJoining(replicaId, this.#joiningRules)
  }

  /**
   * Whether the follower must copy this log from its start: it may have records whose deletions were removed here before it got
   * them. Replicas in sync and eligible leader replicas have all that is committed, and so all deletions. They must not begin anew:
   * they may be elected at any time.
   */
  hasRemovedDeletionsOf(replica: ReplicaProcess, position: CopiedRange): boolean {
    const { lastKnownElr = [] } = this.#image
    if (isTrusted(this.#image, replica.replicaId)) return false
    // The same holds for a replica in doubt that has lost nothing.
    if (lastKnownElr.includes(replica.replicaId) && position.fetchOffset >= this.#highWatermark.offset) return false
    return this.#removedDeletions.areMissedBy(replica, position) || this.#hasMissedMarker(position)
  }

  /**
   * Whether a follower that is about to join the ISR has an open transaction that has ended in this log. Only then does the leader know
   * which transactions are open at the follower's offset.
   */
  #hasMissedMarker({ fetchOffset, firstOpenOffset = -1 }: CopiedRange): boolean {
    if (firstOpenOffset < 0 || firstOpenOffset >= this.#removedDeletions.endOffset) return false
    if (fetchOffset < this.joinOffset) return false
    return firstOpenOffset < (unlessFailing(() => this.#log.producers.firstOpenOffsetAt(fetchOffset)) ?? -1)
  }

  /** In-sync followers that can serve a reader from this offset on, the best first. */
  followersWith(offset: number): number[] {
    return this.#term.followersWith(offset)
  }

  /** Proposes the in-sync set without the followers that lag, where there are any. */
  dropLateFollowers(configuredLagMs: number): void {
    const { probes } = this.#cluster
    const lagMaxMs = probes?.buggify('isr.no-lag-allowed') ? 0 : configuredLagMs
    const nowMs = this.#clock.monotonicMs()
    const proposal = this.#term.proposeWithoutLate({ leaderEndOffset: this.#log.logEndOffset, nowMs, lagMaxMs })
    if (!proposal) return
    probes?.reach('isr.shrink-proposed')
    this.#propose(proposal)
  }

  #propose(proposal: IsrProposal): void {
    const { index, leaderEpoch } = this.#image
    const term = this.#term
    const isSameTerm = (): boolean => !this.#isOver && this.#term === term
    this.#cluster.propose({
      topicId: this.#topicId,
      index,
      leaderEpoch,
      proposal,
      // No image will ever show the outcome for a partition that was deleted or moved away meanwhile.
      isCurrent: () => !this.#isResigned && isSameTerm() && term.isCurrent(proposal),
      withdraw: () => {
        term.withdraw(proposal)
        if (isSameTerm()) this.advance()
      },
    })
  }

  /** Checks what the leader knows of its replicas and its producers, for tests. */
  verify(): void {
    assert(!this.#isOver, 'The leader role has not ended')
    this.#term.verify(this.#log.logEndOffset)
    this.#acknowledgements.verify(this.#highWatermark.offset, this.#log)
  }

  /** Producers that wait for `acks=all` get the error. */
  failProducers(error: Error): void {
    this.#acknowledgements.fail(error)
  }

  /** This broker does not hold the partition any more. */
  resign(): void {
    this.#isResigned = true
    this.failProducers(new ProtocolError('NOT_LEADER_OR_FOLLOWER'))
  }

  /** Another broker leads: this replica must not acknowledge what it has and the new leader may not have. */
  end(): void {
    this.#isOver = true
    this.failProducers(new ProtocolError('NOT_LEADER_OR_FOLLOWER'))
  }
}

/** Whether the replica is in the ISR or the ELR, and so has all committed records. */
export function isTrusted({ isr, elr = [] }: PartitionImage, brokerId: number): boolean {
  return isr.includes(brokerId) || elr.includes(brokerId)
}
