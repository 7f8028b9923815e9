/**
 * Appends producers' batches and coordinators' transaction markers to a leader's log. Validates each batch and marker
 * against the topic's rules and the producer state. leader-role.ts decides when they are committed.
 *
 * `append` contains no `await` between its checks and the append, so leadership, sequence number and offset are decided
 * atomically. The bytes are written at the end of the event loop iteration, and one fsync then covers all batches that
 * need it.
 */
import { assert } from '@ottla/base'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock } from '@ottla/base/time'
import type { ErrorName } from '@ottla/protocol'
import { batchProducerEpoch, batchProducerId, buildEndTransactionBatch } from '@ottla/protocol/records'
import type { Log, ProducerStates, SequenceCheck } from '@ottla/storage'
import type { IndirectAppends, PartitionStorage } from '../partition-storage.ts'
import { BELOW_RESERVE_MESSAGE, type DiskReserve } from '../storage/disk-reserve.ts'
import { isStorageFailure, nullOnStorageFailure } from '../storage/storage-failures.ts'
import {
  type AppendRules,
  type BatchRejection,
  rejectBatch,
  type ValidBatch,
  validateBatch,
} from './batch-validation.ts'
import type { AckRequest, AppendOutcome, AppendRequest, AppendResult, TransactionMarker } from './partition-requests.ts'
import type { RejectedBatches } from './rejected-batches.ts'
import type { GuardTable, TransactionGuards } from './transaction-guards.ts'

export interface LeaderRules {
  /** The rules for the content of a batch. They are sent to the worker thread as a whole. */
  readonly append: AppendRules
  /** Whether the topic mirrors a topic in another cluster (`mirror.link`), and so rejects producers. */
  readonly isMirror: boolean
  readonly minInSyncReplicas: number
}

/** The part of `LeaderRole` that the append path needs. */
interface AppendingLeader {
  readonly rules: LeaderRules
  readonly leaderEpoch: number
  readonly epochStartOffset: number
  readonly isUnderMinIsr: boolean
  readonly isOver: boolean
  appended(request: AckRequest, baseOffset: number): void
  awaitAppended(request: AckRequest, lastOffset: number): void
}

/** The part of `Partition` that the append path needs. */
export interface AppendingPartition {
  readonly topicId: string
  readonly topicName: string
  readonly index: number
  readonly log: Log
  readonly storage: Pick<PartitionStorage, 'indirectAppends'>
  /** The error that currently prevents appends, or null. */
  readonly appendError: ErrorName | null
  readonly transactions: { reportLostMarker(producerId: number): void }
}

/** The part of `LeaderPorts` that the append path needs. */
export interface AppendPorts extends WithProbes {
  readonly clock: Clock
  readonly guardTable: GuardTable
  readonly rejectedBatches: RejectedBatches
}

interface LeaderAppendsOptions {
  readonly partition: AppendingPartition
  readonly ports: AppendPorts
  /** The reserve of the log's disk. Null if the partition may use it up. */
  readonly reserve: DiskReserve | null
}

const IS_MIRROR = 'The topic is a mirror of another cluster and read-only until it is promoted (ottla link promote)'

export class LeaderAppends {
  /**
   * Keeps a delayed batch from reopening a transaction that has ended, which would block `read_committed` consumers
   * (KIP-890).
   */
  readonly guards: TransactionGuards
  readonly #leader: AppendingLeader
  readonly #partition: AppendingPartition
  readonly #ports: AppendPorts
  readonly #reserve: DiskReserve | null
  readonly #log: Log
  readonly #indirect: IndirectAppends | null

  constructor(leader: AppendingLeader, { partition, ports, reserve }: LeaderAppendsOptions) {
    this.guards = ports.guardTable.forNewLeader()
    this.#leader = leader
    this.#partition = partition
    this.#ports = ports
    this.#reserve = reserve
    this.#log = partition.log
    this.#indirect = partition.storage.indirectAppends
  }

  append(request: AppendRequest): AppendOutcome {
    const rejection = this.checkSpace(request.end - request.at) ?? this.#rejectionOf(request)
    if (rejection !== null) return rejection
    const { buffer, at, end, inspection, acks } = request
    const nowMs = this.#ports.clock.wallMs()
    const toValidate = { buffer, at, end, nowMs, isInternal: acks === 'internal', inspection }
    const validated = validateBatch(toValidate, this.#leader.rules.append)
    if (validated.kind === 'rejected') return validated
    if (this.#indirect !== null) return this.#indirect(validated, this.#referenceAppender(request, validated))
    return this.#appendValid(request, validated, nowMs)
  }

  /** Returns the rejection of a new batch of this size while the disk is below its reserve, and otherwise null. */
  checkSpace(bytes: number): BatchRejection | null {
    return this.#reserve?.admitProduced(bytes) === false
      ? rejectBatch('KAFKA_STORAGE_ERROR', BELOW_RESERVE_MESSAGE)
      : null
  }

  #rejectionOf({ acks }: AppendRequest): BatchRejection | null {
    assert(!this.#leader.isOver, 'Cannot append because this broker is no longer the leader')
    if (this.#leader.rules.isMirror) return rejectBatch('POLICY_VIOLATION', IS_MIRROR)
    if (acks !== -1) return null
    const isUnderMinIsr = this.#leader.isUnderMinIsr || this.#ports.probes?.buggify('leader.not-enough-replicas')
    return isUnderMinIsr ? rejectBatch('NOT_ENOUGH_REPLICAS') : null
  }

  #appendValid(request: AppendRequest, batch: ValidBatch, nowMs: number): AppendResult {
    try {
      return this.#appendInSequence(request, batch, nowMs)
    } catch (error) {
      if (isStorageFailure(error)) return rejectBatch('KAFKA_STORAGE_ERROR')
      throw error
    }
  }

  /** Throws if the log fails. */
  #appendInSequence(
    request: AppendRequest,
    { buffer: batch, at, logAppendTimeMs }: ValidBatch,
    nowMs: number,
  ): AppendResult {
    const log = this.#log
    const sequence = log.checkSequence(batch, at)
    const producerId = batchProducerId(batch, at)
    const { rejectedBatches } = this.#ports
    const sent = request.waiter?.sent ?? null
    const overtaking =
      sequence.kind === 'error'
        ? rejectedBatches.holdBack(sent, this.#partition)
        : rejectedBatches.admit(sent, this.#partition)
    if (sequence.kind === 'duplicate') return this.#alreadyAppended(request, sequence)
    if (producerId >= 0) {
      const guard = request.guard ?? null
      const rejection = this.guards.check(batch, at, { producers: log.producers, guard })
      if (rejection !== null) return rejectOrHoldBack(rejection, overtaking)
    }
    // This check follows the guard check, to match Kafka's order: duplicate detection first, then transaction
    // verification, then sequence validation.
    if (sequence.kind === 'error') return rejectOrHoldBack(sequence.error, overtaking)
    if (overtaking !== null) return overtaking
    if (request.guard !== undefined) {
      const forgotten = forgottenTransaction(log.producers, { producerId, epoch: batchProducerEpoch(batch, at) })
      const ended = forgotten && this.appendMarker(forgotten, { acks: 'internal', timeoutMs: 0 })
      if (ended?.kind === 'rejected') return ended
    }
    const { leaderEpoch } = this.#leader
    const baseOffset = log.append(batch, at, { leaderEpoch, appendTimeMs: nowMs })
    // If the segment is full or many bytes are buffered, the log writes to the disk immediately, and that write may
    // have failed.
    if (log.isOffline) return rejectBatch('KAFKA_STORAGE_ERROR')
    if (baseOffset === this.#leader.epochStartOffset) this.#ports.probes?.reach('leader.first-append')
    if (request.guard !== undefined) this.guards.begun(producerId, batchProducerEpoch(batch, at))
    this.#leader.appended(request, baseOffset)
    return { kind: 'appended', baseOffset, logAppendTimeMs }
  }

  /**
   * Returns the last step of an indirect append. It does not refer to the batch, whose memory is reused in the
   * meantime.
   */
  #referenceAppender(request: AppendRequest, { logAppendTimeMs }: ValidBatch) {
    const { acks, timeoutMs, waiter, guard } = request
    return (reference: Buffer | Error): AppendResult => {
      const result =
        reference instanceof Error
          ? rejectBatch('KAFKA_STORAGE_ERROR', reference.message)
          : this.#appendLater(
              { buffer: reference, at: 0, end: reference.length, acks, timeoutMs, waiter, guard },
              logAppendTimeMs,
            )
      // The handler learns of the rejection too late: the producer's next batch may be appended right after this call.
      if (result.kind === 'rejected') this.#ports.rejectedBatches.add(waiter?.sent ?? null, result.error)
      return result
    }
  }

  /**
   * Appends a batch that was validated earlier. Leadership, the ISR, the sequence number and the transaction are
   * checked now.
   */
  #appendLater(request: AppendRequest, logAppendTimeMs: number): AppendResult {
    const error = this.#leader.isOver ? 'NOT_LEADER_OR_FOLLOWER' : this.#partition.appendError
    if (error !== null) return rejectBatch(error)
    const batch: ValidBatch = { kind: 'valid', buffer: request.buffer, at: request.at, logAppendTimeMs }
    return this.#rejectionOf(request) ?? this.#appendValid(request, batch, this.#ports.clock.wallMs())
  }

  /**
   * Appends the marker that ends a producer's transaction in this partition. A marker is appended even if the producer
   * has written nothing here, because it records the producer's epoch and so fences earlier epochs.
   */
  appendMarker(marker: TransactionMarker, request: AckRequest): AppendResult {
    const { acks, timeoutMs } = request
    const log = this.#log
    // A mirror rejects all batches from producers, so there is no transaction to complete.
    if (this.#leader.rules.isMirror) return { kind: 'appended', baseOffset: log.logEndOffset, logAppendTimeMs: -1 }
    if (acks === -1 && this.#leader.isUnderMinIsr) return rejectBatch('NOT_ENOUGH_REPLICAS')
    const rejection = nullOnStorageFailure(() => markerError(log.producers, marker))
    if (rejection === null) return rejectBatch('KAFKA_STORAGE_ERROR')
    if (rejection !== 'none') return rejectBatch(rejection)
    const { producerId, epoch: producerEpoch, coordinatorEpoch, outcome } = marker
    const nowMs = this.#ports.clock.wallMs()
    const isCommit = outcome === 'commit'
    const batch = buildEndTransactionBatch({
      commit: isCommit,
      producerId,
      producerEpoch,
      coordinatorEpoch,
      timestampMs: nowMs,
    })
    const { leaderEpoch } = this.#leader
    const baseOffset = nullOnStorageFailure(() => log.append(batch, 0, { leaderEpoch, appendTimeMs: nowMs }))
    if (baseOffset === null || log.isOffline) return rejectBatch('KAFKA_STORAGE_ERROR')
    this.guards.ended(producerId, producerEpoch)
    this.#ports.probes?.reach('transaction.marker-appended')
    // Simulates a retried marker that is rejected because a newer epoch was written after the original marker.
    const isRejected = acks === -1 && this.#ports.probes?.buggify('transaction.marker-rejected')
    this.#leader.appended(isRejected ? { acks, timeoutMs } : request, baseOffset)
    if (marker.replacesLost === true) this.#partition.transactions.reportLostMarker(producerId)
    return isRejected ? rejectBatch('INVALID_PRODUCER_EPOCH') : { kind: 'appended', baseOffset, logAppendTimeMs: -1 }
  }

  /** Handles a duplicate batch: nothing is written, and the response is the same as for the original. */
  #alreadyAppended(request: AppendRequest, batch: Extract<SequenceCheck, { kind: 'duplicate' }>): AppendResult {
    this.#leader.awaitAppended(request, batch.lastOffset)
    return {
      kind: 'appended',
      baseOffset: batch.baseOffset,
      logAppendTimeMs: this.#leader.rules.append.timestampType === 'LogAppendTime' ? batch.appendTimeMs : -1,
    }
  }
}

/**
 * Returns the abort marker that must precede the first batch of the producer's transaction with this epoch, or null if
 * none is needed. A coordinator never begins a transaction before all markers of the previous one are written. If the
 * previous transaction is still open in this log, its marker must therefore have been lost, for example in an unclean
 * election. That transaction's outcome is unknown here, and must not be decided by the marker of the next transaction.
 */
export function forgottenTransaction(
  producers: ProducerStates,
  { producerId, epoch }: Pick<TransactionMarker, 'producerId' | 'epoch'>,
): TransactionMarker | null {
  const known = producers.epochsOf(producerId)
  const isForgotten = producers.isInTransaction(producerId) && known.epoch < epoch
  return isForgotten ? { ...known, producerId, outcome: 'abort', version: 0, replacesLost: true } : null
}

/**
 * Validates a marker according to Kafka's rules. See KIP-890 for transaction version 2, in which each marker bumps the
 * producer epoch.
 */
function markerError(
  producers: ProducerStates,
  { producerId, epoch, coordinatorEpoch, version }: TransactionMarker,
): 'none' | 'INVALID_PRODUCER_EPOCH' | 'TRANSACTION_COORDINATOR_FENCED' {
  const known = producers.epochsOf(producerId)
  // A marker that is retried after a lost response is written again, and has no effect.
  const isRetry = epoch === known.epoch && !producers.isInTransaction(producerId)
  const isOld = version >= 2 ? epoch <= known.epoch && !isRetry : epoch < known.epoch
  if (isOld || epoch < 0) return 'INVALID_PRODUCER_EPOCH'
  return coordinatorEpoch < known.coordinatorEpoch ? 'TRANSACTION_COORDINATOR_FENCED' : 'none'
}

/** A batch that is out of order only because this broker has rejected an earlier one must be retried. */
function rejectOrHoldBack(error: ErrorName, heldBack: AppendResult | null): AppendResult {
  return heldBack !== null && error === 'OUT_OF_ORDER_SEQUENCE_NUMBER' ? heldBack : rejectBatch(error)
}
