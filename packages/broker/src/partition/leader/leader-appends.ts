/**
 * Appends to a leader's log what producers and transaction coordinators send: batches, and transaction markers. Checks each against the
 * topic's rules and the state of its producer. When it is committed is up to leader-role.ts.
 *
 * `append` is check-then-act without an `await`: leadership, sequence and offset are decided in one go, the bytes reach
 * the file at the end of the turn, and one sync then serves all batches that need one.
 */
import { assert, deferred } from '@ottla/base'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock } from '@ottla/base/time'
import type { ErrorName } from '@ottla/protocol'
import {
  batchProducerEpoch,
  batchProducerId,
  batchSize,
  buildEndTransactionBatch,
  type Scratch,
} from '@ottla/protocol/records'
import type { Log, ProducerStates, SequenceCheck } from '@ottla/storage'
import type { DisklessRecords } from '../storage/diskless-records.ts'
import { unlessFailing } from '../storage/unless-failing.ts'
import { type AppendRules, type BatchRefusal, refuse, type ValidBatch, validateBatch } from './batch-validation.ts'
import type { AppendAnswer, AppendRequest, AppendResult, TransactionMarker } from './partition-requests.ts'
import { type BatchSequence, RejectedBatches, sequenceOf } from './rejected-batches.ts'
import { TransactionGuards } from './transaction-guards.ts'

export interface LeaderRules extends AppendRules {
  /** The topic is the copy of one in another cluster (`mirror.link`), so it takes no records of producers. */
  readonly isMirror: boolean
  readonly minInSyncReplicas: number
}

/** What appends need from `LeaderRole`. */
interface AppendingLeader {
  readonly rules: LeaderRules
  readonly leaderEpoch: number
  readonly epochStartOffset: number
  readonly isUnderMinIsr: boolean
  readonly isOver: boolean
  appended(request: AppendRequest, baseOffset: number): Promise<void> | null
  whenRepeatedIsSafe(lastOffset: number, timeoutMs: number): Promise<void> | null
}

export interface LeaderAppendsOptions {
  readonly log: Log
  readonly cluster: WithProbes
  readonly clock: Clock
  readonly scratch: Scratch
  /** Null if the log has the records themselves. */
  readonly diskless: DisklessRecords | null
  /** Why nothing can be appended now; null if it can. */
  readonly refusal: () => ErrorName | null
  /** A batch was rejected after it had waited for the object store. A later role may lead by then. */
  readonly onRejected: (batch: BatchSequence, error: ErrorName) => void
  /** An abort marker was appended because a transaction's own marker is missing: see `forgottenTransaction`. */
  readonly onLostMarker: (producerId: number) => void
}

const IS_MIRROR = 'The topic is a mirror of another cluster and read-only until it is promoted (ottla link promote)'

export class LeaderAppends {
  readonly guards = new TransactionGuards()
  /** They end with the role: another leader may accept the retries. */
  readonly rejected: RejectedBatches
  readonly #leader: AppendingLeader
  readonly #log: Log
  readonly #probes: WithProbes['probes']
  readonly #clock: Clock
  readonly #scratch: Scratch
  readonly #diskless: DisklessRecords | null
  readonly #refusal: () => ErrorName | null
  readonly #onRejected: LeaderAppendsOptions['onRejected']
  readonly #onLostMarker: (producerId: number) => void

  constructor(leader: AppendingLeader, options: LeaderAppendsOptions) {
    this.#leader = leader
    this.#log = options.log
    this.#probes = options.cluster.probes
    this.#clock = options.clock
    this.rejected = new RejectedBatches(options.clock)
    this.#scratch = options.scratch
    this.#diskless = options.diskless
    this.#refusal = options.refusal
    this.#onRejected = options.onRejected
    this.#onLostMarker = options.onLostMarker
  }

  append(request: AppendRequest): AppendAnswer {
    const refusal = this.#refusalOf(request)
    if (refusal !== null) return refusal
    const { buffer, at, end, inspection, acks } = request
    const nowMs = this.#clock.wallMs()
    const asked = { buffer, at, end, nowMs, scratch: this.#scratch, isInternal: acks === 'internal', inspection }
    const verdict = validateBatch(asked, this.#leader.rules)
    if (verdict.kind === 'refused') return verdict
    return this.#diskless === null
      ? this.#appendValid(request, verdict, nowMs)
      : this.#store(this.#diskless, request, verdict)
  }

  #refusalOf({ acks }: AppendRequest): BatchRefusal | null {
    assert(!this.#leader.isOver, 'Only the leader appends')
    if (this.#leader.rules.isMirror) return refuse('POLICY_VIOLATION', IS_MIRROR)
    if (acks !== -1) return null
    const isUnderMinIsr = this.#leader.isUnderMinIsr || this.#probes?.buggify('leader.not-enough-replicas')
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
      const refusal = this.guards.check(batch, at, { producers: log.producers, guard })
      if (refusal !== null) return refuse(refusal)
    }
    // After the guards: Kafka checks the transaction before the sequence, and a duplicate before both.
    if (sequence.kind === 'error') return refuse(sequence.error)
    if (producerId >= 0 && this.rejected.isOvertakenBy(batch, at, log.producers))
      return refuse('OUT_OF_ORDER_SEQUENCE_NUMBER')
    if (request.guard !== undefined) {
      const forgotten = forgottenTransaction(log.producers, { producerId, epoch: batchProducerEpoch(batch, at) })
      const ended = forgotten && this.appendMarker(forgotten, { acks: 'internal', timeoutMs: 0 })
      if (ended?.kind === 'refused') return ended
    }
    const { leaderEpoch } = this.#leader
    const baseOffset = unlessFailing(() => log.append(batch, at, { leaderEpoch, appendTimeMs: nowMs }))
    // A full segment or a long turn makes the log use the disk at once, and that may fail.
    if (baseOffset === null || log.isOffline) return refuse('KAFKA_STORAGE_ERROR')
    if (baseOffset === this.#leader.epochStartOffset) this.#probes?.reach('leader.first-append')
    if (request.guard !== undefined) this.guards.begun(producerId, batchProducerEpoch(batch, at))
    return { kind: 'appended', baseOffset, logAppendTimeMs, whenSafe: this.#leader.appended(request, baseOffset) }
  }

  /**
   * Stores the records of a diskless partition, and then appends the reference to them. The log may have changed meanwhile, so everything
   * but the records themselves is checked then: leadership, sequence, transaction.
   */
  #store(objects: DisklessRecords, request: AppendRequest, { buffer, at, logAppendTimeMs }: ValidBatch): AppendAnswer {
    const { acks, timeoutMs, guard } = request
    const { promise: result, resolve } = deferred<AppendResult>()
    const append = (reference: Buffer): AppendResult => {
      const error = this.#leader.isOver ? 'NOT_LEADER_OR_FOLLOWER' : this.#refusal()
      if (error !== null) return refuse(error)
      const later = { buffer: reference, at: 0, end: reference.length, acks, timeoutMs, guard }
      const refusal = this.#refusalOf(later)
      if (refusal !== null) return refusal
      return this.#appendValid(
        later,
        { kind: 'valid', buffer: reference, at: 0, logAppendTimeMs },
        this.#clock.wallMs(),
      )
    }
    const sequence = sequenceOf(buffer, at)
    const isTaken = objects.store({
      bytes: buffer.subarray(at, at + batchSize(buffer, at)),
      answer: (outcome) => {
        const appended = outcome instanceof Error ? refuse('KAFKA_STORAGE_ERROR', outcome.message) : append(outcome)
        if (appended.kind === 'refused') this.#onRejected(sequence, appended.error)
        resolve(appended)
      },
    })
    if (!isTaken) return refuse('KAFKA_STORAGE_ERROR', 'Too many records are waiting for upload to the object store')
    return { kind: 'storing', result, whenRoom: objects.whenRoom }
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
    if (this.#leader.rules.isMirror)
      return { kind: 'appended', baseOffset: log.logEndOffset, logAppendTimeMs: -1, whenSafe: null }
    if (acks === -1 && this.#leader.isUnderMinIsr) return refuse('NOT_ENOUGH_REPLICAS')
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
    const { leaderEpoch } = this.#leader
    const baseOffset = unlessFailing(() => log.append(batch, 0, { leaderEpoch, appendTimeMs: nowMs }))
    if (baseOffset === null || log.isOffline) return refuse('KAFKA_STORAGE_ERROR')
    this.guards.ended(producerId, producerEpoch)
    this.#probes?.reach('transaction.marker-appended')
    const request = { buffer: batch, at: 0, end: batch.length, acks, timeoutMs }
    const whenSafe = this.#leader.appended(request, baseOffset)
    if (marker.replacesLost === true) this.#onLostMarker(producerId)
    // As if this were a retry, and a newer epoch had followed its first copy.
    if (acks === -1 && this.#probes?.buggify('transaction.marker-rejected')) {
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
      logAppendTimeMs: this.#leader.rules.timestampType === 'LogAppendTime' ? batch.appendTimeMs : -1,
      whenSafe: acks === -1 ? this.#leader.whenRepeatedIsSafe(batch.lastOffset, timeoutMs) : whenWritten,
    }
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
