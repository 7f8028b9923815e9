/**
 * Runs one loaded machine on the partition that keeps its state: executes the steps that the machine returns. Owns the
 * order append, apply, answer, and everything that waits: answers, timers and background work.
 *
 * Answers and the high watermark. The state of a machine shows every record that was appended, committed or not. So
 * each answer, also to a request that only reads, waits until the high watermark has reached the end of its own
 * records, or the offset that its step names. An answer that has to wait is parked until everything is committed that
 * had been appended when it was decided.
 *
 * `committed-answers.ts` sends the answers, once it is sure that this broker was the coordinator when it decided them.
 *
 * After `commitTimeoutMs` a parked answer is rejected with COORDINATOR_NOT_AVAILABLE. The state stays as it is. Either
 * the records are committed later, or the log fails or this broker loses the lead. In the last two cases the machine is
 * unloaded, and the next coordinator knows only what its log has.
 *
 * While too few replicas are in sync nothing is committed. What happens to new records then is a setting, as the two
 * coordinators of Kafka differ:
 * - Groups: the records are appended, and no client is told of them. So sessions go on, and offsets that were committed by
 *   clients in such a time count when the replicas are back.
 * - Transactions: the records are refused, and so is every answer that would have to wait. The producer hears at once why it
 *   cannot go on, and not after its own time limit that nobody has answered.
 */
import { assert, deferred } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock, Job, SlicedJobs, Timers } from '@ottla/base/time'
import type { ImageChange } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { BatchBuilder, type Codec } from '@ottla/protocol/records'
import type { TransactionMarker } from '../../partition/leader/partition-requests.ts'
import type { Partition } from '../../partition/partition.ts'
import { CommittedAnswers } from './committed-answers.ts'
import { Deadlines } from './deadlines.ts'
import { ParkedAnswers, rejectAnswers } from './parked-answers.ts'
import { ParkedTimers } from './parked-timers.ts'
import {
  answer,
  answerError,
  type BackgroundWork,
  type CoordinatorRecord,
  type Machine,
  type Operation,
  type Step,
  type StepTransaction,
  step,
  type Ticket,
  type TimerStart,
} from './state-machine.ts'

/**
 * The step that a machine makes of a refusal may have records that are refused too. More refusals in a row are a bug.
 */
const REFUSALS_MAX = 3
/** For records that are too large without it. Those of a group's members are much alike, so groups with thousands of members fit. */
const CODEC_OF_LARGE: Codec = 'zstd'
/** Kafka's pause before the coordinator repeats a write of its own. */
const DUE_AGAIN_MS = 500

/** Larger than any sensible `max.message.bytes`. The log refuses batches above the limit of its topic. */
const BATCH_BYTES_MAX = 64 * 1024 * 1024
/** Memory that is kept between batches. Larger batches are rare, so their memory is freed. */
const KEPT_BUILDER_BYTES_MAX = 64 * 1024

/**
 * `resigned`: the runtime ended the runner. `lost`: the log is offline, or another broker leads the partition.
 * `broken`: the machine threw an error, so its state cannot be trusted.
 */
export type RunnerEnd = 'resigned' | 'lost' | 'broken'

export interface MachineRunnerOptions<M extends Machine> extends WithProbes {
  readonly partition: Partition
  readonly machine: M
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  readonly jobs: SlicedJobs
  readonly settings: () => {
    readonly commitTimeoutMs: number
    readonly codec: Codec
    readonly appendsUnderMinIsr: boolean
  }
  /** Called once. */
  readonly onEnd: (end: RunnerEnd) => void
}

export class MachineRunner<M extends Machine> {
  readonly machine: M
  readonly #options: MachineRunnerOptions<M>
  readonly #partition: Partition
  readonly #batchBuilder = new ReusableBatchBuilder()
  readonly #committed: CommittedAnswers
  readonly #parked: ParkedAnswers
  readonly #deadlines: Deadlines
  readonly #parkedTimers = new ParkedTimers()
  readonly #work = new Map<string, Job>()
  /** The machine has applied all records below this offset. */
  #stateEndOffset: number
  #hasEnded = false

  /** The machine must have applied the whole log. */
  constructor(options: MachineRunnerOptions<M>) {
    this.machine = options.machine
    this.#options = options
    this.#partition = options.partition
    this.#committed = new CommittedAnswers(options)
    this.#parked = new ParkedAnswers({
      ...options,
      send: (answers, decidedMs) => this.#committed.send(answers, decidedMs),
    })
    this.#deadlines = new Deadlines({
      ...options,
      onDue: (timer) => this.#handle('timer', () => dueAgain(timer.fire(this.#nowMs()), timer)),
    })
    this.#stateEndOffset = options.partition.logEndOffset
    this.#partition.waiters.add(this)
  }

  begin(): void {
    this.#handle('loaded', () => this.machine.loaded(this.#nowMs()))
  }

  imageChanged(change: ImageChange): void {
    this.#handle('image', () => this.machine.imageChanged(change, this.#nowMs()))
    if (this.#refusesWaiting) this.#parked.rejectAll('COORDINATOR_NOT_AVAILABLE')
  }

  notify(event: (machine: M, nowMs: number) => Step): void {
    this.#handle('event', () => event(this.machine, this.#nowMs()))
  }

  /**
   * Lets the machine handle a request, and carries out the step that it returns. The promise resolves when a step, this one or
   * a later one, has an answer to the ticket, and everything that the answer shows is committed. `key` names what the reply
   * is about; without it, it may be about the whole state.
   */
  ask<Reply>(operation: Operation<M, Reply>, key?: string): Promise<Reply> {
    const { promise, resolve, reject } = deferred<Reply>()
    const ticket: Ticket<Reply> = { resolve, reject }
    const handle = (): Step => {
      const decided = operation(this.machine, ticket, this.#nowMs())
      if (decided.records.length > 0) {
        // While nothing is committed, parked answers add up. The members of refused requests still count as alive.
        return this.#parked.isFull ? refusalOf(decided, 'COORDINATOR_NOT_AVAILABLE') : decided
      }
      if (key === undefined || decided.requiredHighWatermark !== null) return decided
      return { ...decided, requiredHighWatermark: this.machine.requiredHighWatermark?.(key) ?? null }
    }
    this.#handle('request', handle, ticket)
    return promise
  }

  /** The marker ends a transaction: the records that came in it count, or never will. Resolves once it is committed. */
  endTransaction(marker: TransactionMarker): Promise<null> {
    const { promise, resolve, reject } = deferred<null>()
    const ticket: Ticket<null> = { resolve, reject }
    const end = (): Step => {
      const error = this.#mark(marker)
      const given = error === null ? answer(ticket, null) : answerError(ticket, new ProtocolError(error))
      return step({ answers: [given] })
    }
    this.#handle('marker', end, ticket)
    return promise
  }

  #mark(marker: TransactionMarker): ErrorName | null {
    const result = this.#partition.transactions.end(marker, 'internal')
    if (result.kind === 'refused') return result.error
    const { producerId, outcome } = marker
    this.#appended(result.baseOffset + 1)
    this.machine.markerAppended({ producerId, outcome, endOffset: this.#stateEndOffset })
    return null
  }

  /** An error that the machine throws is a bug. The machine is unloaded then, because its state may be incomplete. */
  #handle(event: string, handle: () => Step, ticket: Pick<Ticket<never>, 'reject'> | null = null): void {
    if (this.#hasEnded) return
    try {
      this.machine.highWatermarkMoved(this.#partition.highWatermark)
      this.#execute(handle())
    } catch (error) {
      this.#options.logger.error(
        'Error in a coordinator partition: it is loaded again, unless it fails at once. Please report this error',
        { event, error },
      )
      ticket?.reject(new ProtocolError('UNKNOWN_SERVER_ERROR', undefined, { cause: error }))
      this.end('broken')
    }
  }

  /** Writes the records of the step, or of the steps that the machine makes of refusals. Then starts timers and answers. */
  #execute(first: Step): void {
    let next = first
    for (let refusals = 0; next.records.length > 0; refusals++) {
      const error = this.#writeOrReject(next)
      if (error === null) break
      if (isLoss(error)) return this.#lose(next)
      assert(refusals < REFUSALS_MAX, 'A machine may answer a refusal with records only a few times')
      next = refusalOf(next, mappedWriteError(error))
    }
    for (const key of next.cancelled) this.#cancelTimer(key)
    for (const timer of next.timers) this.#startTimer(timer, next)
    for (const work of next.work) this.#startWork(work)
    this.#answer(next)
  }

  /** Returns null if the records were appended and applied. */
  #writeOrReject(step: Step): ErrorName | null {
    try {
      return this.#write(step)
    } catch (error) {
      for (const { ticket } of step.answers) ticket.reject(new ProtocolError('UNKNOWN_SERVER_ERROR'))
      throw error
    }
  }

  #write(step: Step, codec = this.#options.settings().codec): ErrorName | null {
    const { records, transaction, areRecordsRepeatable } = step
    if (this.#refusesWaiting) return 'NOT_ENOUGH_REPLICAS'
    const timestampMs = this.#nowMs()
    const batch = this.#batchBuilder.build(records, { timestampMs, codec, transaction })
    if (batch === null) return 'MESSAGE_TOO_LARGE'
    const forgotten = transaction && this.#partition.transactions.forgotten(transaction)
    const refusal = forgotten && this.#mark(forgotten)
    if (refusal !== null) return refusal
    const place = { buffer: batch, at: 0, end: batch.length }
    const guard = transaction?.guard === undefined ? {} : { guard: transaction.guard }
    // `internal` asks for a sync as `acks=all` does, and returns no promise: `wake` is called when the records are committed.
    const acks = areRecordsRepeatable ? 0 : 'internal'
    const result = this.#partition.append({ ...place, acks, timeoutMs: Infinity, ...guard })
    if (result.kind === 'refused') {
      const mayFit = result.error === 'MESSAGE_TOO_LARGE' && codec !== CODEC_OF_LARGE
      return mayFit ? this.#write(step, CODEC_OF_LARGE) : result.error
    }
    assert(result.kind === 'appended', 'Internal topics are not diskless')
    this.#appended(result.baseOffset + records.length)
    const storedMs = result.logAppendTimeMs >= 0 ? result.logAppendTimeMs : timestampMs
    const origin = {
      timestampMs: storedMs,
      producerId: transaction?.producerId ?? -1,
      producerEpoch: transaction?.epoch ?? -1,
      baseOffset: result.baseOffset,
      endOffset: this.#stateEndOffset,
    }
    for (const record of records) this.machine.apply(record, origin)
    return null
  }

  #appended(endOffset: number): void {
    assert(endOffset > this.#stateEndOffset, 'The log has grown by what the coordinator has appended')
    this.#stateEndOffset = endOffset
    this.#options.probes?.reach('coordinator.appended')
  }

  /**
   * The log refused the records for good. The tickets of this step are rejected here; the machine answers its other
   * tickets when it is unloaded.
   */
  #lose(refused: Step): void {
    // A log that fails during the append has ended this runner already. An unloaded machine must not decide anything.
    const last = (this.#hasEnded ? null : refused.refused?.('NOT_COORDINATOR')) ?? step()
    for (const { ticket } of [...refused.answers, ...last.answers]) ticket.reject(new ProtocolError('NOT_COORDINATOR'))
    this.end('lost')
  }

  #startTimer(timer: TimerStart, step: Step): void {
    this.#parkedTimers.cancel(timer.key)
    if (timer.startsOnceCommitted !== true || this.#mayBeTold(step)) return this.#deadlines.start(timer)
    this.#deadlines.cancel(timer.key)
    this.#parkedTimers.park(timer, this.#stateEndOffset)
  }

  #cancelTimer(key: string): void {
    this.#deadlines.cancel(key)
    this.#parkedTimers.cancel(key)
  }

  #answer(step: Step): void {
    const { answers } = step
    if (answers.length === 0) return
    if (this.#refusesWaiting && !this.#mayBeTold(step)) return rejectAnswers(answers, 'COORDINATOR_NOT_AVAILABLE')
    if (this.#mayBeTold(step)) this.#committed.send(answers)
    else this.#parked.park(answers, this.#stateEndOffset, this.#options.settings().commitTimeoutMs)
  }

  /** Whether everything that the answers of the step show is committed. */
  #mayBeTold({ records, requiredHighWatermark }: Step): boolean {
    const neededOffset =
      records.length > 0 || requiredHighWatermark === null ? this.#stateEndOffset : requiredHighWatermark
    return this.#partition.highWatermark >= neededOffset
  }

  #startWork({ key, run }: BackgroundWork): void {
    this.#work.get(key)?.cancel()
    const job = this.#options.jobs.run(run(), {
      done: (finish) => {
        this.#work.delete(key)
        this.#handle('work', () => finish(this.#nowMs()))
      },
      failed: (error) =>
        this.#handle('work', () => {
          throw error
        }),
    })
    this.#work.set(key, job)
  }

  /**
   * Called by the partition when its high watermark has moved or when it has ended, perhaps in the middle of an append.
   */
  wake(): void {
    const { isLeader, isOffline, highWatermark } = this.#partition
    if (!isLeader || isOffline) return this.end('lost')
    for (const timer of this.#parkedTimers.passed(highWatermark)) this.#deadlines.start(timer)
    this.#parked.passed(highWatermark)
  }

  /** Whether everything that the machine shows is committed, and no other broker can know more. */
  get isCommitted(): boolean {
    return this.#partition.highWatermark >= this.#stateEndOffset && this.#committed.isSure
  }

  /** Whether nothing can be committed now, and clients are told so instead of waiting. */
  get #refusesWaiting(): boolean {
    return this.#partition.leaderRole?.isUnderMinIsr === true && !this.#options.settings().appendsUnderMinIsr
  }

  /** For tests and the simulator. */
  verify(): void {
    this.machine.verify()
    this.#deadlines.verify()
    assert(this.#stateEndOffset <= this.#partition.logEndOffset, 'The machine knows only what is in the log')
  }

  /** Answers all waiting requests with NOT_COORDINATOR. Idempotent. */
  end(end: RunnerEnd): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#partition.waiters.remove(this)
    this.#deadlines.clear()
    for (const job of this.#work.values()) job.cancel()
    this.#work.clear()
    this.#parked.rejectAll('NOT_COORDINATOR')
    this.#committed.rejectAll()
    this.#unloadMachine()
    this.#options.onEnd(end)
  }

  #unloadMachine(): void {
    try {
      for (const answer of this.machine.unloaded().answers) answer.give()
    } catch (error) {
      this.#options.logger.error(
        'Error while a coordinator partition was unloaded: its clients ask again. Please report this error',
        { error },
      )
    }
  }

  /** Wall-clock time, for records. Durations are measured by the timers. */
  #nowMs(): number {
    return this.#options.clock.wallMs()
  }
}

/**
 * Repeats a timer's event until the log takes its records, because no request would repeat it. Otherwise a member whose
 * session ends while too few replicas are in sync would keep its partitions for ever.
 */
export function dueAgain(due: Step, timer: TimerStart): Step {
  if (due.records.length === 0 || due.refused !== null) return due
  return {
    ...due,
    refused: (error) => ({
      ...refusalOf(due, error),
      timers: [{ ...timer, afterMs: DUE_AGAIN_MS, startsOnceCommitted: false }],
    }),
  }
}

/** The step to execute after the log refused the records of a step. */
function refusalOf({ refused, answers }: Step, error: ErrorName): Step {
  if (refused !== null) return refused(error)
  for (const { ticket } of answers) ticket.reject(new ProtocolError(error))
  return step()
}

/** The error that a client of a coordinator gets when its partition refuses records. */
export function mappedWriteError(error: ErrorName): ErrorName {
  switch (error) {
    case 'UNKNOWN_TOPIC_OR_PARTITION':
    case 'NOT_ENOUGH_REPLICAS':
    case 'NOT_ENOUGH_REPLICAS_AFTER_APPEND':
    case 'REQUEST_TIMED_OUT':
      return 'COORDINATOR_NOT_AVAILABLE'
    case 'NOT_LEADER_OR_FOLLOWER':
    case 'KAFKA_STORAGE_ERROR':
      return 'NOT_COORDINATOR'
    // The transaction that the records belong to has ended, or its producer was replaced.
    case 'INVALID_TXN_STATE':
    case 'INVALID_PRODUCER_EPOCH':
      return error
    default:
      // The coordinator made these records itself. The client cannot do anything about the error and should not try
      // again.
      return 'UNKNOWN_SERVER_ERROR'
  }
}

/** Whether the partition refuses all further records of this tenure. */
export function isLoss(error: ErrorName): boolean {
  return mappedWriteError(error) === 'NOT_COORDINATOR'
}

interface BatchOptions {
  readonly timestampMs: number
  readonly codec: Codec
  readonly transaction: StepTransaction | null
}

/** Builds the record batches of a machine, one at a time, in memory that it uses again. */
class ReusableBatchBuilder {
  #builder: BatchBuilder | null = null
  #codec: Codec = 'none'

  /** One batch of all records. The buffer is valid until the next call. Null if the records do not fit into a batch. */
  build(records: readonly CoordinatorRecord[], { timestampMs, codec, transaction }: BatchOptions): Buffer | null {
    const builder = this.#empty(codec)
    for (const { key, value } of records) if (!builder.append({ timestampMs, key, value })) return this.#tooLarge()
    const batch =
      transaction === null
        ? builder.build()
        : builder.build({
            producerId: transaction.producerId,
            producerEpoch: transaction.epoch,
            transactional: true,
          })
    if (builder.sizeBytes > KEPT_BUILDER_BYTES_MAX) this.#builder = null
    return batch
  }

  #empty(codec: Codec): BatchBuilder {
    if (this.#builder === null || this.#codec !== codec) {
      this.#builder = new BatchBuilder({ bytesMax: BATCH_BYTES_MAX, codec })
      this.#codec = codec
    }
    this.#builder.reset()
    return this.#builder
  }

  #tooLarge(): null {
    this.#builder = null
    return null
  }
}
