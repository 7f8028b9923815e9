/**
 * The state machine of one partition of `__transaction_state`, with the transactional ids that hash to it. decisions.ts has the
 * rules for one id. This file turns its decisions into records, answers and timers.
 *
 * A transaction ends in two steps. First the decision is stored (PrepareCommit, PrepareAbort) and the producer gets its answer.
 * Then each partition gets a marker, which `onPrepared` starts to send, and `completed` stores that all of them are written.
 * The progress of the markers is not stored: a new coordinator sends all markers of a prepared transaction again, and a second
 * marker changes nothing in a partition.
 *
 * So the decision may stay the last record of its id for a while, although more has happened since. What a new coordinator finds
 * out from the answers to the markers needs no record of its own: that the transaction is complete, and that the next one has
 * begun at the same partitions (`beginNext`). A producer that writes one transaction after the other then waits for one record of
 * the coordinator in each of them. `STORED_AFTER_MS` later the state is stored all the same.
 *
 * The next transaction cannot end before all markers of the last one are written, and one of its partitions may be away for a week.
 * Readers of the others must not wait for that. So a transaction that has begun in this way loses its producer when its time is over
 * (`giveUpNext`): the decision is stored again with another producer id for what comes later, and markers abort what has begun.
 */

import { assert } from '@ottla/base/assert.ts'
import { type ErrorName, ProtocolError } from '@ottla/protocol/errors.ts'
import type { WithProbes } from '../../probes/probes.ts'
import {
  type Answer,
  answer,
  answerError,
  type CoordinatorRecord,
  type Machine,
  type Step,
  step,
  type Ticket,
  type TimerStart,
} from '../runtime/state-machine.ts'
import { StepRecords } from '../runtime/step-records.ts'
import {
  type AddPartitionsRequest,
  beginAt,
  complete,
  type Decision,
  type DecisionContext,
  decideAddPartitions,
  decideEnd,
  decideInitProducerId,
  type EndRequest,
  hasAll,
  type InitProducerIdRequest,
  mayBeginNext,
  type PartitionPlace,
  type ProducerIdAndEpoch,
  timedOut,
  verifyPartitions,
} from './decisions.ts'
import {
  assertChange,
  decodeTransactionRecord,
  isComplete,
  isPrepared,
  type Transaction,
  type TransactionVersion,
  transactionRecord,
  transactionTombstone,
} from './transaction.ts'

export interface TransactionSettings {
  /** The finalized level of the feature `transaction.version`. */
  readonly finalized: TransactionVersion
  /** `transaction.abort.timed.out.transaction.cleanup.interval.ms` */
  readonly timeoutCheckMs: number
  /** `transaction.remove.expired.transaction.cleanup.interval.ms` */
  readonly expiryCheckMs: number
  /** `transactional.id.expiration.ms` */
  readonly expirationMs: number
}

export interface TransactionMachineOptions extends WithProbes {
  readonly settings: () => TransactionSettings
  /**
   * The decision to end this transaction is replicated: its partitions get their markers now. May be called again while the
   * markers are being sent.
   */
  readonly onPrepared: (transaction: Transaction) => void
  /**
   * The time of the transaction that has begun behind this one is over, and markers of this one are still missing: `giveUpNext` is due. May
   * be called again.
   */
  readonly onNextOverdue: (transaction: Transaction) => void
}

/** See `Decision`: what the caller does before it asks again. */
export type Undecided = 'needs producer id' | 'markers under way'

/**
 * How often a prepared transaction is passed to the delivery of markers again: the first attempt may have timed out before the
 * decision was replicated.
 */
const PREPARED_AGAIN_MS = 5_000
/** After this time a transaction that is complete is stored as complete, so that its markers are not written again. */
const STORED_AFTER_MS = 500
/** `transaction.timeout.ms` of a two-phase commit, which the coordinator never ends. */
const NO_TIMEOUT_MS = 2_147_483_647

/** A transaction that has begun while markers of the one before are being written. */
interface NextTransaction {
  readonly places: readonly PartitionPlace[]
  readonly waitedMs: number
}

export class TransactionMachine implements Machine {
  readonly #options: TransactionMachineOptions
  readonly #transactions = new Map<string, Transaction>()
  /** By transactional id: the decision that is the last record, where `#transactions` has a later state. */
  readonly #stored = new Map<string, Transaction>()
  /** By transactional id. */
  readonly #begun = new Map<string, NextTransaction>()

  constructor(options: TransactionMachineOptions) {
    this.#options = options
  }

  /** By transactional id. */
  get transactions(): ReadonlyMap<string, Transaction> {
    return this.#transactions
  }

  apply(record: CoordinatorRecord): void {
    const decoded = decodeTransactionRecord(record)
    if (decoded === null) return
    const { transactionalId, transaction } = decoded
    this.#stored.delete(transactionalId)
    this.#begun.delete(transactionalId)
    if (transaction === null) this.#transactions.delete(transactionalId)
    else this.#transactions.set(transactionalId, transaction)
  }

  /** The coordinator's own records are not part of a transaction. */
  markerAppended(): void {}

  highWatermarkMoved(): void {}

  loaded(): Step {
    const prepared = [...this.#transactions.values()].filter(isPrepared)
    return step({
      answers: prepared.map((transaction) => this.#handOn(transaction)),
      timers: [
        ...prepared.map((transaction) => this.#againLater(transaction)),
        this.#nextTimeouts(),
        this.#nextExpiry(),
      ],
    })
  }

  unloaded(): Step {
    return step()
  }

  imageChanged(): Step {
    return step()
  }

  verify(): void {
    for (const [transactionalId, transaction] of this.#transactions) {
      const { state, partitions } = transaction
      assert(transaction.transactionalId === transactionalId, `Transaction "${transactionalId}" is found by its id`)
      const isOpen = state === 'Ongoing' || isPrepared(transaction)
      assert(isOpen || partitions.size === 0, `Transaction "${transactionalId}" is ${state} without partitions`)
    }
    for (const [transactionalId, stored] of this.#stored) {
      const { state, partitions } = this.#transactions.get(transactionalId)!
      assert(isPrepared(stored), `Only after a decision may the state of "${transactionalId}" be without a record`)
      const isFound = state !== 'Ongoing' || hasAll(stored.partitions, partitions)
      assert(isFound, `A new coordinator asks all partitions of "${transactionalId}"`)
    }
    for (const transactionalId of this.#begun.keys()) {
      assert(isPrepared(this.#transactions.get(transactionalId)!), `"${transactionalId}" waits for markers`)
    }
  }

  initProducerId(
    request: InitProducerIdRequest & { readonly newProducerId: number | null },
    ticket: Ticket<ProducerIdAndEpoch | Undecided>,
    nowMs: number,
  ): Step {
    const context = this.#context(nowMs, request.newProducerId)
    return this.#carryOut(
      decideInitProducerId(this.#transactions.get(request.transactionalId), request, context),
      ticket,
    )
  }

  addPartitions(
    request: AddPartitionsRequest & { readonly transactionalId: string },
    ticket: Ticket<null | Undecided>,
    nowMs: number,
  ): Step {
    const { transactionalId } = request
    const present = this.#transactions.get(transactionalId)
    const decision = decideAddPartitions(present, request, { nowMs })
    // The leader that asks may append the first record when this coordinator has been replaced, and its successor has already asked that
    // partition whether the transaction has begun there. So the successor has to find it in the log.
    if (decision.kind === 'answered' && this.#stored.has(transactionalId))
      return this.#change(present!, [answer(ticket, null)])
    return this.#carryOut(decision, ticket)
  }

  /**
   * Begins the producer's next transaction at a partition of the last one, without a record. False where `addPartitions` has to store
   * it. The caller has found the marker of the last transaction in the partition, written by this coordinator in its present epoch.
   */
  beginNext(
    request: ProducerIdAndEpoch & PartitionPlace & { readonly transactionalId: string },
    nowMs: number,
  ): boolean {
    const { transactionalId } = request
    const present = this.#transactions.get(transactionalId)
    const last = this.#stored.get(transactionalId) ?? present
    if (present === undefined || last === undefined || !mayBeginNext(last, request)) return false
    if (last === present) this.nextBegun(present, [request])
    else this.#transactions.set(transactionalId, beginAt(present, [request], nowMs))
    return true
  }

  /** The next transaction has begun at these partitions, which have the marker of this one. */
  nextBegun(transaction: Transaction, places: readonly PartitionPlace[]): void {
    const { transactionalId } = transaction
    if (!this.#isPresent(transaction)) return
    const known = this.#begun.get(transactionalId) ?? { places: [], waitedMs: 0 }
    this.#begun.set(transactionalId, { ...known, places: [...known.places, ...places] })
  }

  /** Takes the producer id from the transaction that has begun behind this one. Does nothing if the markers of this one are written. */
  giveUpNext(
    { transaction, newProducerId }: { readonly transaction: Transaction; readonly newProducerId: number },
    ticket: Ticket<null>,
  ): Step {
    const answers = [answer(ticket, null)]
    if (!this.#isPresent(transaction) || !this.#begun.has(transaction.transactionalId)) return step({ answers })
    return this.#change({ ...transaction, nextProducerId: newProducerId }, answers)
  }

  /** Which partitions are in the producer's transaction; or why none can be. */
  verifyPartitions(
    request: ProducerIdAndEpoch & { readonly transactionalId: string },
  ): ReturnType<typeof verifyPartitions> {
    return verifyPartitions(this.#transactions.get(request.transactionalId), request)
  }

  end(
    request: EndRequest & { readonly transactionalId: string; readonly newProducerId: number | null },
    ticket: Ticket<ProducerIdAndEpoch | Undecided>,
    nowMs: number,
  ): Step {
    // The producer has begun this transaction before the last one was complete.
    if (this.#begun.has(request.transactionalId)) return step({ answers: [answer(ticket, 'markers under way')] })
    const context = this.#context(nowMs, request.newProducerId)
    return this.#carryOut(decideEnd(this.#transactions.get(request.transactionalId), request, context), ticket)
  }

  /**
   * All markers of this transaction are written. Does nothing if the transaction has changed since. After a power failure it may be
   * prepared again: then its markers are written again, before its producer can end the next.
   */
  completed(transaction: Transaction, ticket: Ticket<null>, nowMs: number): Step {
    const answers = [answer(ticket, null)]
    if (!this.#isPresent(transaction)) return step({ answers })
    const { transactionalId } = transaction
    const next = beginAt(complete(transaction, nowMs), this.#begun.get(transactionalId)?.places ?? [], nowMs)
    this.#begun.delete(transactionalId)
    this.#stored.set(transactionalId, transaction)
    this.#transactions.set(transactionalId, next)
    return step({ answers, timers: [this.#storedLater(transaction)], requiredHighWatermark: 0 })
  }

  #carryOut<Reply>(decision: Decision<Reply>, ticket: Ticket<Reply | Undecided>): Step {
    switch (decision.kind) {
      case 'refused':
        return step({ answers: [refusal(ticket, decision.error)] })
      case 'needs producer id':
      case 'markers under way':
        return step({ answers: [answer(ticket, decision.kind)] })
      case 'answered':
        return step({ answers: [answer(ticket, decision.reply)] })
      case 'changed': {
        const { next, reply } = decision
        assertChange(this.#transactions.get(next.transactionalId), next)
        const given = isError(reply) ? refusal(ticket, reply.error) : answer(ticket, reply)
        return this.#change(next, [given])
      }
    }
  }

  #change(next: Transaction, answers: readonly Answer[]): Step {
    if (!isPrepared(next)) return step({ records: [this.#record(next)], answers })
    // The transaction has no partitions, so it needs no markers.
    if (next.partitions.size === 0) return step({ records: [this.#record(complete(next, next.updatedMs))], answers })
    return step({
      records: [this.#record(next)],
      answers: [...answers, this.#handOn(next)],
      timers: [this.#againLater(next)],
    })
  }

  /** Whether this very state, which `onPrepared` has handed on, is still that of its id. An equal one may have been loaded since. */
  #isPresent(transaction: Transaction): boolean {
    return this.#transactions.get(transaction.transactionalId) === transaction
  }

  /**
   * As an answer, because answers are given once the records of their step are replicated. By then an earlier answer may have
   * had the markers written. Written again, they would end the next transaction of a producer that keeps its epoch.
   */
  #handOn({ transactionalId, producerId, nextProducerId, epoch, startMs }: Transaction): Answer {
    const resolve = (): void => {
      const present = this.#transactions.get(transactionalId)
      if (present === undefined || !isPrepared(present)) return
      // Below version 2 the next transaction may have the same epoch, but it began later.
      const isSame = present.producerId === producerId && present.epoch === epoch && present.startMs === startMs
      if (isSame && present.nextProducerId === nextProducerId) this.#options.onPrepared(present)
    }
    return answer({ resolve, reject: () => undefined }, null)
  }

  #againLater(transaction: Transaction): TimerStart {
    const fire = (): Step => {
      const present = this.#transactions.get(transaction.transactionalId)
      if (present === undefined || !isPrepared(present)) return step()
      this.#waitOn(present)
      return step({ answers: [this.#handOn(present)], timers: [this.#againLater(present)] })
    }
    return { key: againKey(transaction), afterMs: this.#preparedAgainMs, fire }
  }

  get #preparedAgainMs(): number {
    return this.#options.probes?.knob('transaction.prepared-again-ms') ?? PREPARED_AGAIN_MS
  }

  #waitOn(present: Transaction): void {
    const next = this.#begun.get(present.transactionalId)
    if (next === undefined || present.timeoutMs === NO_TIMEOUT_MS) return
    const waitedMs = next.waitedMs + this.#preparedAgainMs
    this.#begun.set(present.transactionalId, { ...next, waitedMs })
    if (waitedMs > present.timeoutMs) this.#options.onNextOverdue(present)
  }

  /** Stores what has happened since the decision, unless a later record has done so. */
  #storedLater({ transactionalId }: Transaction): TimerStart {
    const fire = (): Step => {
      if (!this.#stored.has(transactionalId)) return step()
      const present = this.#transactions.get(transactionalId)!
      // If a power failure takes the record, the decision is the last one again.
      return step({ records: [this.#record(present)], areRecordsRepeatable: isComplete(present) })
    }
    const afterMs = this.#options.probes?.knob('transaction.stored-after-ms') ?? STORED_AFTER_MS
    return { key: againKey({ transactionalId }), afterMs, fire }
  }

  #nextTimeouts(afterMs = this.#options.settings().timeoutCheckMs): TimerStart {
    return { key: 'timed out', afterMs, fire: (nowMs) => this.#abortTimedOut(nowMs) }
  }

  #abortTimedOut(nowMs: number): Step {
    const { finalized } = this.#options.settings()
    const records = new StepRecords()
    const prepared: Transaction[] = []
    for (const transaction of this.#transactions.values()) {
      const { state, startMs, timeoutMs } = transaction
      if (state !== 'Ongoing' || timeoutMs === NO_TIMEOUT_MS) continue
      // The clock was set back. Without a new start the transaction would stay open until the clock is where it was.
      const isFromFuture = startMs > nowMs
      if (!isFromFuture && startMs + timeoutMs >= nowMs) continue
      const next = isFromFuture ? { ...transaction, startMs: nowMs } : timedOut(transaction, { nowMs, finalized })
      assertChange(transaction, next)
      if (!records.take(this.#record(next))) break
      if (!isFromFuture) prepared.push(next)
    }
    return step({
      records: records.taken,
      answers: prepared.map((transaction) => this.#handOn(transaction)),
      timers: [...prepared.map((transaction) => this.#againLater(transaction)), this.#nextTimeouts(records.nextMs)],
      refused: () => step({ timers: [this.#nextTimeouts()] }),
    })
  }

  #nextExpiry(afterMs = this.#options.settings().expiryCheckMs): TimerStart {
    return { key: 'expired', afterMs, fire: (nowMs) => this.#removeExpired(nowMs) }
  }

  #removeExpired(nowMs: number): Step {
    const oldestMs = nowMs - this.#options.settings().expirationMs
    const records = new StepRecords()
    for (const transaction of this.#transactions.values()) {
      if (transaction.state === 'Ongoing' || isPrepared(transaction) || transaction.updatedMs > oldestMs) continue
      if (!records.take(transactionTombstone(transaction.transactionalId))) break
    }
    return step({
      records: records.taken,
      timers: [this.#nextExpiry(records.nextMs)],
      refused: () => step({ timers: [this.#nextExpiry()] }),
    })
  }

  #record(transaction: Transaction): CoordinatorRecord {
    return transactionRecord(transaction, this.#options.settings().finalized)
  }

  #context(nowMs: number, newProducerId: number | null): DecisionContext {
    return { nowMs, newProducerId, finalized: this.#options.settings().finalized }
  }
}

function againKey({ transactionalId }: Pick<Transaction, 'transactionalId'>): string {
  return `prepared ${transactionalId}`
}

function refusal<Reply>(ticket: Ticket<Reply>, error: ErrorName): Answer {
  return answerError(ticket as Ticket<never>, new ProtocolError(error))
}

function isError(reply: unknown): reply is { readonly error: ErrorName } {
  return typeof reply === 'object' && reply !== null && 'error' in reply
}
