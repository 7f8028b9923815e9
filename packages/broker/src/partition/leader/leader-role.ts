/**
 * A partition that this broker leads: appends what producers send, moves the high watermark, and proposes changes of the
 * in-sync set. The role goes on over several leader epochs, as long as this broker leads in each of them. What the leader
 * knows about its followers is reset with each epoch (leader-term.ts).
 *
 * `append` is check-then-act without an `await`: leadership, sequence and offset are decided in one go, the bytes reach
 * the file at the end of the turn, and one sync then serves all batches that need one.
 */

import { assert } from '@ottla/base/assert.ts'
import { deferred } from '@ottla/base/deferred.ts'
import type { Clock } from '@ottla/base/time/clock.ts'
import type { Timers } from '@ottla/base/time/timers.ts'
import { type ErrorName, ProtocolError } from '@ottla/protocol/errors.ts'
import {
  batchBaseOffset,
  batchLastOffset,
  batchLeaderEpoch,
  batchProducerEpoch,
  batchProducerId,
  batchSize,
} from '@ottla/protocol/records/batch.ts'
import { buildEndTransactionBatch, buildMirrorEndBatch } from '@ottla/protocol/records/batch-builder.ts'
import type { Scratch } from '@ottla/protocol/records/compression.ts'
import type { Log } from '../../log/log.ts'
import type { ProducerStates, SequenceCheck } from '../../log/producers/producer-state.ts'
import type { PartitionImage, Uuid } from '../../metadata/image/metadata-image.ts'
import type { BrokerSession } from '../../metadata/membership/broker-session.ts'
import type { WithProbes } from '../../probes/probes.ts'
import type { DisklessRecords } from '../diskless/diskless-records.ts'
import { unlessFailing } from '../storage/unless-failing.ts'
import { Acknowledgements } from './acknowledgements.ts'
import { type AppendRules, type BatchRefusal, refuse, type ValidBatch, validateBatch } from './batch-validation.ts'
import type { FetchWaiters } from './fetch-waiters.ts'
import type { HighWatermark } from './high-watermark.ts'
import type { ProposedIsr } from './isr-changes.ts'
import { type IsrProposal, type JoiningRules, type KnownBrokers, LeaderTerm } from './leader-term.ts'
import type {
  AppendAnswer,
  AppendRequest,
  AppendResult,
  FollowerProgress,
  TransactionMarker,
} from './partition-requests.ts'
import { type TransactionGuard, TransactionGuards } from './transaction-guards.ts'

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

export interface LeaderRules extends AppendRules {
  /** The topic is the copy of one in another cluster (`mirror.link`), so it takes no records of producers. */
  readonly isMirror: boolean
  readonly minInSyncReplicas: number
}

export interface LeaderRoleOptions {
  readonly topicId: Uuid
  readonly localBrokerId: number
  readonly image: PartitionImage
  readonly rules: LeaderRules
  readonly log: Log
  /** Where the partition begins: with tiered storage, that may be below the start of the log. */
  readonly logStartOffset: () => number
  readonly highWatermark: HighWatermark
  readonly fetches: FetchWaiters
  readonly cluster: LeaderCluster
  readonly clock: Clock
  readonly timers: Timers
  readonly scratch: Scratch
  /** Null if the log has the records themselves. */
  readonly diskless: DisklessRecords | null
  /** Why nothing can be appended now; null if it can. */
  readonly refusal: () => ErrorName | null
  /** An abort marker was appended because a transaction's own marker is missing: see `forgottenTransaction`. */
  readonly onLostMarker: (producerId: number) => void
}

const IS_MIRROR = 'The topic is a mirror of another cluster and read-only until it is promoted (ottla link promote)'

export class LeaderRole {
  readonly #topicId: Uuid
  readonly #localBrokerId: number
  readonly #log: Log
  readonly #logStartOffset: () => number
  readonly #highWatermark: HighWatermark
  readonly #fetches: FetchWaiters
  readonly #cluster: LeaderCluster
  readonly #clock: Clock
  readonly #scratch: Scratch
  readonly #diskless: DisklessRecords | null
  readonly #refusal: () => ErrorName | null
  readonly #onLostMarker: (producerId: number) => void
  readonly #acknowledgements: Acknowledgements
  readonly #guards = new TransactionGuards()
  #image: PartitionImage
  #rules: LeaderRules
  #term: LeaderTerm
  /** The promise of the turn's write that `advance` was hung on. */
  #watchedWrite: Promise<void> | null = null
  /** This broker does not hold the partition any more. */
  #isResigned = false
  /** Another broker leads. */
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
    this.#scratch = options.scratch
    this.#diskless = options.diskless
    this.#refusal = options.refusal
    this.#onLostMarker = options.onLostMarker
    this.#acknowledgements = new Acknowledgements(options)
    this.#image = options.image
    this.#rules = options.rules
    this.#term = this.#newTerm()
  }

  /** This broker leads in a new epoch too, or the log was cut after the election. The caller calls `advance` next. */
  beginTerm(image: PartitionImage): void {
    assert(!this.#isOver, 'A role that has ended does not begin again')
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

  get rules(): AppendRules {
    return this.#rules
  }

  get producersWaiting(): number {
    return this.#acknowledgements.count
  }

  append(request: AppendRequest): AppendAnswer {
    const refusal = this.#refusalOf(request)
    if (refusal !== null) return refusal
    const { buffer, at, end, inspection, acks } = request
    const nowMs = this.#clock.wallMs()
    const asked = { buffer, at, end, nowMs, scratch: this.#scratch, isInternal: acks === 'internal', inspection }
    const verdict = validateBatch(asked, this.#rules)
    if (verdict.kind === 'refused') return verdict
    return this.#diskless === null
      ? this.#appendValid(request, verdict, nowMs)
      : this.#store(this.#diskless, request, verdict)
  }

  #refusalOf({ acks }: AppendRequest): BatchRefusal | null {
    assert(!this.#isOver, 'Only the leader appends')
    if (this.#rules.isMirror) return refuse('POLICY_VIOLATION', IS_MIRROR)
    if (acks !== -1) return null
    const isUnderMinIsr = this.isUnderMinIsr || this.#cluster.probes?.buggify('leader.not-enough-replicas')
    return isUnderMinIsr ? refuse('NOT_ENOUGH_REPLICAS') : null
  }

  /** Appends a batch, or the reference to it. */
  #appendValid(
    request: AppendRequest,
    { buffer: batch, at, logAppendTimeMs }: ValidBatch,
    nowMs: number,
  ): AppendResult {
    const log = this.#log
    const sequence = unlessFailing(() => log.checkSequence(batch, at, nowMs))
    if (sequence === null) return refuse('KAFKA_STORAGE_ERROR')
    if (sequence.kind === 'duplicate') return this.#alreadyAppended(request, sequence)
    const producerId = batchProducerId(batch, at)
    if (producerId >= 0) {
      const guard = request.guard ?? null
      const refusal = this.#guards.check(batch, at, { producers: log.producers, guard })
      if (refusal !== null) return refuse(refusal)
    }
    // After the guards: Kafka checks the transaction before the sequence, and a duplicate before both.
    if (sequence.kind === 'error') return refuse(sequence.error)
    if (request.guard !== undefined) {
      const forgotten = forgottenTransaction(log.producers, { producerId, epoch: batchProducerEpoch(batch, at) })
      const ended = forgotten && this.appendMarker(forgotten, { acks: 'internal', timeoutMs: 0 })
      if (ended?.kind === 'refused') return ended
    }
    const { leaderEpoch } = this.#image
    const baseOffset = unlessFailing(() => log.append(batch, at, { leaderEpoch, appendTimeMs: nowMs }))
    // A full segment or a long turn makes the log use the disk at once, and that may fail.
    if (baseOffset === null || log.isOffline) return refuse('KAFKA_STORAGE_ERROR')
    if (baseOffset === this.#term.epochStartOffset) this.#cluster.probes?.reach('leader.first-append')
    if (request.guard !== undefined) this.#guards.begun(producerId, batchProducerEpoch(batch, at))
    return { kind: 'appended', baseOffset, logAppendTimeMs, whenSafe: this.#whenSafe(request, baseOffset) }
  }

  /**
   * Stores the records of a diskless partition, and then appends the reference to them. The log may have changed meanwhile, so everything
   * but the records themselves is checked then: leadership, sequence, transaction.
   */
  #store(objects: DisklessRecords, request: AppendRequest, { buffer, at, logAppendTimeMs }: ValidBatch): AppendAnswer {
    const { acks, timeoutMs, guard } = request
    const { promise: result, resolve } = deferred<AppendResult>()
    const append = (reference: Buffer): AppendResult => {
      const error = this.#isOver || this.#isResigned ? 'NOT_LEADER_OR_FOLLOWER' : this.#refusal()
      if (error !== null) return refuse(error)
      const later = { buffer: reference, at: 0, end: reference.length, acks, timeoutMs, guard }
      const refusal = this.#refusalOf(later)
      if (refusal !== null) return refusal
      const isEarly = unlessFailing(() => objects.isEarly(reference, this.#log.producers))
      if (isEarly === null) return refuse('KAFKA_STORAGE_ERROR')
      if (isEarly) return refuse('OUT_OF_ORDER_SEQUENCE_NUMBER')
      return this.#appendValid(
        later,
        { kind: 'valid', buffer: reference, at: 0, logAppendTimeMs },
        this.#clock.wallMs(),
      )
    }
    const isTaken = objects.store({
      bytes: buffer.subarray(at, at + batchSize(buffer, at)),
      answer: (outcome) =>
        resolve(outcome instanceof Error ? refuse('KAFKA_STORAGE_ERROR', outcome.message) : append(outcome)),
    })
    if (!isTaken) return refuse('KAFKA_STORAGE_ERROR', 'Too many records wait for the object store')
    return { kind: 'storing', result, whenRoom: objects.whenRoom }
  }

  /**
   * Appends a batch of the source cluster, with its offset and leader epoch. The caller has checked that it is whole. Refuses it with
   * UNKNOWN_LEADER_EPOCH until the partition has a later leader epoch than the batch: see `Partition.isBehindCopy`.
   */
  appendMirrored(batch: Buffer): BatchRefusal | null {
    const log = this.#log
    if (!this.#rules.isMirror) return refuse('NOT_LEADER_OR_FOLLOWER')
    if (batchLeaderEpoch(batch, 0) >= this.#image.leaderEpoch) return refuse('UNKNOWN_LEADER_EPOCH')
    const baseOffset = batchBaseOffset(batch, 0)
    const isBehindAll = baseOffset >= log.logEndOffset && batchLastOffset(batch, 0) >= baseOffset
    if (!isBehindAll) return refuse('CORRUPT_MESSAGE')
    unlessFailing(() => log.appendAsFollower(batch, 0))
    return this.#appendedInternally(batch, baseOffset)
  }

  /** Aborts the transactions that are open in the mirror, and ends the copy: the records of this cluster come next. */
  endMirror(): BatchRefusal | null {
    const log = this.#log
    if (!this.#rules.isMirror) return refuse('NOT_LEADER_OR_FOLLOWER')
    const open = unlessFailing(() => log.producers.described().filter((one) => one.currentTxnFirstOffset >= 0))
    if (open === null) return refuse('KAFKA_STORAGE_ERROR')
    const timestampMs = this.#clock.wallMs()
    const markers = open.map(({ producerId, producerEpoch, coordinatorEpoch }) =>
      buildEndTransactionBatch({ commit: false, producerId, producerEpoch, coordinatorEpoch, timestampMs }),
    )
    for (const batch of [...markers, buildMirrorEndBatch({ topicId: this.#topicId, timestampMs })]) {
      const place = { leaderEpoch: this.#image.leaderEpoch, appendTimeMs: timestampMs }
      const baseOffset = unlessFailing(() => log.append(batch, 0, place))
      const refusal = baseOffset === null ? refuse('KAFKA_STORAGE_ERROR') : this.#appendedInternally(batch, baseOffset)
      if (refusal !== null) return refusal
    }
    return null
  }

  #appendedInternally(buffer: Buffer, baseOffset: number): BatchRefusal | null {
    if (this.#log.isOffline) return refuse('KAFKA_STORAGE_ERROR')
    void this.#whenSafe({ buffer, at: 0, end: buffer.length, acks: 'internal', timeoutMs: 0 }, baseOffset)
    return null
  }

  /** See `PartitionTransactions.guard`. */
  guardTransaction(asked: TransactionGuard): TransactionGuard {
    return this.#guards.take(asked)
  }

  /**
   * Appends the marker that ends a producer's transaction here. A producer that has written nothing here gets one as well: its
   * epoch is known from then on, and fences the producer before it.
   */
  appendMarker(
    marker: TransactionMarker,
    { acks, timeoutMs }: Pick<AppendRequest, 'acks' | 'timeoutMs'>,
  ): AppendResult {
    const log = this.#log
    // The producer's batch was refused, so there is nothing to end.
    if (this.#rules.isMirror)
      return { kind: 'appended', baseOffset: log.logEndOffset, logAppendTimeMs: -1, whenSafe: null }
    if (acks === -1 && this.isUnderMinIsr) return refuse('NOT_ENOUGH_REPLICAS')
    const refusal = unlessFailing(() => markerError(log.producers, marker))
    if (refusal === null) return refuse('KAFKA_STORAGE_ERROR')
    if (refusal !== 'none') return refuse(refusal)
    const { producerId, epoch: producerEpoch, coordinatorEpoch, outcome } = marker
    const nowMs = this.#clock.wallMs()
    const isCommit = outcome === 'commit'
    const batch = buildEndTransactionBatch({
      commit: isCommit,
      producerId,
      producerEpoch,
      coordinatorEpoch,
      timestampMs: nowMs,
    })
    const { leaderEpoch } = this.#image
    const baseOffset = unlessFailing(() => log.append(batch, 0, { leaderEpoch, appendTimeMs: nowMs }))
    if (baseOffset === null || log.isOffline) return refuse('KAFKA_STORAGE_ERROR')
    this.#guards.ended(producerId, producerEpoch)
    this.#cluster.probes?.reach('transaction.marker-appended')
    const request = { buffer: batch, at: 0, end: batch.length, acks, timeoutMs }
    const whenSafe = this.#whenSafe(request, baseOffset)
    if (marker.replacesLost === true) this.#onLostMarker(producerId)
    // As if this were a retry, and a newer epoch had followed its first copy.
    if (acks === -1 && this.#cluster.probes?.buggify('transaction.marker-rejected')) {
      whenSafe?.catch(() => {})
      return refuse('INVALID_PRODUCER_EPOCH')
    }
    return { kind: 'appended', baseOffset, logAppendTimeMs: -1, whenSafe }
  }

  /**
   * A producer has sent a batch again that is in the log: nothing is written, and the answer is the same as to the first
   * copy.
   */
  #alreadyAppended(request: AppendRequest, batch: Extract<SequenceCheck, { kind: 'duplicate' }>): AppendResult {
    const { acks, timeoutMs } = request
    const whenWritten = acks === 1 && batch.lastOffset >= this.#log.writtenOffset ? this.#log.whenWritten() : null
    return {
      kind: 'appended',
      baseOffset: batch.baseOffset,
      logAppendTimeMs: this.#rules.timestampType === 'LogAppendTime' ? batch.appendTimeMs : -1,
      whenSafe: acks === -1 ? this.#whenRepeatedIsSafe(batch.lastOffset, timeoutMs) : whenWritten,
    }
  }

  /** See `Partition.whenSafe`. */
  whenAllIsSafe(timeoutMs: number): Promise<void> | null {
    return this.#whenRepeatedIsSafe(this.#log.logEndOffset - 1, timeoutMs)
  }

  #whenRepeatedIsSafe(lastOffset: number, timeoutMs: number): Promise<void> | null {
    return this.#acknowledgements.whenRepeatedIsSafe({ lastOffset, timeoutMs }, this.#log, this.#highWatermark.offset)
  }

  /** For a batch that was just appended. */
  #whenSafe(request: AppendRequest, baseOffset: number): Promise<void> | null {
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
    assert(!this.#isOver, 'Another broker leads after the end of the role')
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

/**
 * The marker that has to come before the first batch of the producer's transaction with this epoch; null if none has to. No coordinator
 * begins a transaction before all markers of the last one are written. So one that is still open has lost its marker, for example
 * to an unclean election. Its outcome is unknown here, and the marker of the next one must not decide it.
 */
export function forgottenTransaction(
  producers: ProducerStates,
  { producerId, epoch }: Pick<TransactionMarker, 'producerId' | 'epoch'>,
): TransactionMarker | null {
  const known = producers.epochsOf(producerId)
  const isForgotten = producers.isInTransaction(producerId) && known.epoch < epoch
  return isForgotten ? { ...known, producerId, outcome: 'abort', version: 0, replacesLost: true } : null
}

/** Kafka's rules for markers: see KIP-890 for version 2, in which a marker has an epoch of its own. */
function markerError(
  producers: ProducerStates,
  { producerId, epoch, coordinatorEpoch, version }: TransactionMarker,
): 'none' | 'INVALID_PRODUCER_EPOCH' | 'TRANSACTION_COORDINATOR_FENCED' {
  const known = producers.epochsOf(producerId)
  // A marker that was written already, and whose answer was lost, is written again: it ends nothing.
  const isRepeated = epoch === known.epoch && !producers.isInTransaction(producerId)
  const isOld = version >= 2 ? epoch <= known.epoch && !isRepeated : epoch < known.epoch
  if (isOld || epoch < 0) return 'INVALID_PRODUCER_EPOCH'
  return coordinatorEpoch < known.coordinatorEpoch ? 'TRANSACTION_COORDINATOR_FENCED' : 'none'
}
