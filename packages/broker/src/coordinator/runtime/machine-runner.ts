/**
 * Runs one loaded state machine on the partition that stores its state, by executing the steps that it returns. It
 * appends, applies and responds in that order, and owns all pending responses, timers and background work.
 *
 * A machine's state reflects every appended record, committed or not. Each response, even to a read-only request,
 * therefore waits until the high watermark has reached the end of its own records, or the offset that its step
 * specifies. A response that has to wait is parked until all records appended before the response was computed are
 * committed.
 *
 * `committed-responses.ts` then sends the responses. Without a live broker session, it first confirms that this broker
 * is still the coordinator.
 *
 * After `commitTimeoutMs`, a parked request fails with COORDINATOR_NOT_AVAILABLE. The state is not rolled back. Either
 * the records are committed later, or the log fails, or this broker loses leadership. In the last two cases the machine
 * is unloaded, and the next coordinator recovers only the state in its own log.
 *
 * While the partition is under min ISR, nothing is committed. A setting determines what happens to new records then,
 * because Kafka's two coordinators differ:
 * - Groups: the records are appended, but not exposed to any client. Sessions therefore continue, and offsets that
 *   clients commit during this time take effect once the replicas are back in sync.
 * - Transactions: the records are rejected, and so is every request whose response would have to wait. The producer
 *   gets the error immediately, instead of timing out.
 */

import { assert, deferred, type SharedLimit } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock, Job, Timers } from '@ottla/base/time'
import type { ImageChange } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { BatchBuilder, type Codec } from '@ottla/protocol/records'
import type { TransactionMarker } from '../../partition/leader/partition-requests.ts'
import type { Partition } from '../../partition/partition.ts'
import { CommittedResponses } from './committed-responses.ts'
import { Deadlines } from './deadlines.ts'
import type { CoordinatorEvent } from './events.ts'
import { ParkedResponses, rejectResponses } from './parked-responses.ts'
import { ParkedTimers } from './parked-timers.ts'
import {
  type BackgroundWork,
  type CoordinatorRecord,
  type Machine,
  type Operation,
  respond,
  respondWithError,
  type Step,
  type StepTransaction,
  step,
  type Ticket,
  type TimerStart,
} from './state-machine.ts'
import { isLoss, isStepCommitted, mappedWriteError } from './step-outcomes.ts'
import { UncommittedEvents } from './uncommitted-events.ts'

/**
 * The maximum number of consecutive rejections. The fallback step that a state machine returns after a rejection may be
 * rejected too, but exceeding this limit indicates a bug.
 */
const REJECTIONS_MAX = 3
/**
 * The codec for batches that are too large to append uncompressed. Member records compress well, so groups with
 * thousands of members fit.
 */
const CODEC_OF_LARGE: Codec = 'zstd'
/** Kafka's backoff before the coordinator retries one of its own writes. */
const RETRY_BACKOFF_MS = 500

/** This size exceeds any practical `max.message.bytes`. The log enforces the topic's actual limit. */
const BATCH_BYTES_MAX = 64 * 1024 * 1024
/** The maximum buffer size that is retained between batches. Larger batches are rare, so their memory is freed. */
const RETAINED_BUILDER_BYTES_MAX = 64 * 1024

/**
 * `resigned`: the runtime stopped the runner. `lost`: the log is offline, or another broker leads the partition.
 * `broken`: the machine threw an error, so its state cannot be trusted.
 */
export type RunnerEnd = 'resigned' | 'lost' | 'broken'

export interface MachineRunnerOptions<M extends Machine> extends WithProbes {
  readonly partition: Partition
  readonly machine: M
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  /** The limit on the parked responses of all partitions. */
  readonly allParked?: SharedLimit
  readonly settings: () => {
    readonly commitTimeoutMs: number
    readonly codec: Codec
    readonly appendsUnderMinIsr: boolean
  }
  /** Receives each event that has taken effect. */
  readonly onEvent?: ((event: CoordinatorEvent) => void) | undefined
  /** Called once. */
  readonly onEnd: (end: RunnerEnd) => void
}

export class MachineRunner<M extends Machine> {
  readonly machine: M
  readonly #options: MachineRunnerOptions<M>
  readonly #partition: Partition
  readonly #batchBuilder = new ReusableBatchBuilder()
  readonly #committed: CommittedResponses
  readonly #parked: ParkedResponses
  readonly #deadlines: Deadlines
  readonly #parkedTimers = new ParkedTimers()
  readonly #events = new UncommittedEvents()
  readonly #work = new Map<string, Job>()
  /** The state machine has applied all records below this offset. */
  #stateEndOffset: number
  #hasEnded = false

  /** The state machine must have applied the whole log. */
  constructor(options: MachineRunnerOptions<M>) {
    this.machine = options.machine
    this.#options = options
    this.#partition = options.partition
    this.#committed = new CommittedResponses(options)
    this.#parked = new ParkedResponses({
      ...options,
      send: (responses, decidedMs) => this.#committed.send(responses, decidedMs),
    })
    this.#deadlines = new Deadlines({
      ...options,
      onDue: (timer) => this.#handle('timer', () => retryTimerOnRejection(timer.fire(this.#nowMs()), timer)),
    })
    this.#stateEndOffset = options.partition.logEndOffset
    this.#partition.waiters.add(this)
  }

  begin(): void {
    this.#handle('loaded', () => this.machine.loaded(this.#nowMs()))
  }

  imageChanged(change: ImageChange): void {
    this.#handle('image', () => this.machine.imageChanged(change, this.#nowMs()))
    if (this.#rejectsWaiting) this.#parked.rejectAll('COORDINATOR_NOT_AVAILABLE')
  }

  notify(event: (machine: M, nowMs: number) => Step): void {
    this.#handle('event', () => event(this.machine, this.#nowMs()))
  }

  /**
   * Passes a request to the machine, and executes the step that it returns. The promise resolves when this step or a
   * later one responds to the ticket, and all state that the response reflects is committed. `key` identifies the state
   * that the response depends on; without a key, it may depend on the whole state.
   */
  submit<Reply>(operation: Operation<M, Reply>, key?: string): Promise<Reply> {
    const { promise, resolve, reject } = deferred<Reply>()
    const ticket: Ticket<Reply> = { resolve, reject }
    const handle = (): Step => {
      const decided = operation(this.machine, ticket, this.#nowMs())
      if (decided.records.length > 0) {
        // While nothing is committed, parked responses accumulate, so requests are rejected once their number reaches
        // the limit. A member whose request is rejected still has its session renewed.
        return this.#parked.isFull ? rejectionOf(decided, 'COORDINATOR_NOT_AVAILABLE') : decided
      }
      if (key === undefined || decided.requiredHighWatermark !== null) return decided
      return { ...decided, requiredHighWatermark: this.machine.requiredHighWatermark?.(key) ?? null }
    }
    this.#handle('request', handle, ticket)
    return promise
  }

  /** Resolves with true once it is confirmed that no other broker had taken over the partition before this call. */
  confirmLeadership(): Promise<boolean> {
    const { leaderRole } = this.#partition
    const { promise, resolve } = deferred<boolean>()
    if (leaderRole === null) resolve(false)
    else leaderRole.confirmLeadership(this.#options.clock.monotonicMs(), resolve)
    return promise
  }

  /** Appends the marker that commits or aborts a transaction's records. Resolves once the marker is committed. */
  endTransaction(marker: TransactionMarker): Promise<null> {
    const { promise, resolve, reject } = deferred<null>()
    const ticket: Ticket<null> = { resolve, reject }
    const end = (): Step => {
      const error = this.#mark(marker)
      const given = error === null ? respond(ticket, null) : respondWithError(ticket, new ProtocolError(error))
      return step({ responses: [given] })
    }
    this.#handle('marker', end, ticket)
    return promise
  }

  #mark(marker: TransactionMarker): ErrorName | null {
    const result = this.#partition.transactions.end(marker, 'internal')
    if (result.kind === 'rejected') return result.error
    const { producerId, outcome } = marker
    this.#appended(result.baseOffset + 1)
    this.machine.markerAppended({ producerId, outcome, endOffset: this.#stateEndOffset })
    return null
  }

  /**
   * An error thrown by the state machine is a bug. The state machine is then unloaded, because its state may be
   * incomplete.
   */
  #handle(trigger: string, handle: () => Step, ticket: Pick<Ticket<never>, 'reject'> | null = null): void {
    if (this.#hasEnded) return
    try {
      this.machine.highWatermarkMoved(this.#partition.highWatermark)
      this.#execute(handle())
    } catch (error) {
      this.#options.logger.error(
        'Unexpected error in a coordinator partition; the partition will be reloaded unless it was loaded recently. Please report this error',
        { event: 'coordinator.step-failed', trigger, error },
      )
      ticket?.reject(new ProtocolError('UNKNOWN_SERVER_ERROR', undefined, { cause: error }))
      this.end('broken')
    }
  }

  /**
   * Appends the records of the step, or of the fallback steps that the machine returns on rejection. Then starts timers
   * and sends responses.
   */
  #execute(first: Step): void {
    let next = first
    for (let rejections = 0; next.records.length > 0; rejections++) {
      const error = this.#writeOrReject(next)
      if (error === null) break
      if (isLoss(error)) return this.#lose(next)
      assert(rejections < REJECTIONS_MAX, 'A state machine must not keep writing new records after repeated rejections')
      next = rejectionOf(next, mappedWriteError(error))
    }
    for (const key of next.cancelled) this.#cancelTimer(key)
    for (const timer of next.timers) this.#startTimer(timer, next)
    for (const work of next.work) this.#startWork(work)
    if (next.events.length > 0) this.#events.add(next.events, next.records.length > 0 ? this.#stateEndOffset : 0)
    this.#reportEvents()
    this.#respond(next)
  }

  /** Events take the path of a response, because a deposed coordinator also sees its members' sessions expire. */
  #reportEvents(): void {
    if (this.#events.isEmpty) return
    const events = this.#events.passed(this.#partition.highWatermark)
    if (events.length === 0) return
    const resolve = (): void => {
      for (const event of events) this.#options.onEvent?.(event)
    }
    this.#committed.send([respond({ resolve, reject: () => undefined }, null)])
  }

  /** Appends and applies the step's records. Returns null on success, and otherwise the error. */
  #writeOrReject(step: Step): ErrorName | null {
    try {
      return this.#write(step)
    } catch (error) {
      for (const { ticket } of step.responses) ticket.reject(new ProtocolError('UNKNOWN_SERVER_ERROR'))
      throw error
    }
  }

  #write(step: Step, codec = this.#options.settings().codec): ErrorName | null {
    const { records, transaction, areRecordsRepeatable } = step
    if (this.#rejectsWaiting) return 'NOT_ENOUGH_REPLICAS'
    const timestampMs = this.#nowMs()
    const batch = this.#batchBuilder.build(records, { timestampMs, codec, transaction })
    if (batch === null) return 'MESSAGE_TOO_LARGE'
    const forgotten = transaction && this.#partition.transactions.forgotten(transaction)
    const rejection = forgotten && this.#mark(forgotten)
    if (rejection !== null) return rejection
    const range = { buffer: batch, at: 0, end: batch.length }
    const guard = transaction?.guard === undefined ? {} : { guard: transaction.guard }
    // `internal` requests an fsync, as `acks=all` does, but does not wait for it: `wake` is called when the records are
    // committed.
    const acks = areRecordsRepeatable ? 0 : 'internal'
    const result = this.#partition.append({ ...range, acks, timeoutMs: Infinity, ...guard })
    if (result.kind === 'rejected') {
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
    assert(endOffset > this.#stateEndOffset, 'An append by the coordinator must advance the end offset')
    this.#stateEndOffset = endOffset
    this.#options.probes?.reach('coordinator.appended')
  }

  /**
   * Called when the log has rejected the records permanently. This step's tickets are rejected here; the machine
   * completes its other tickets when it is unloaded.
   */
  #lose(rejected: Step): void {
    // If the log failed during the append, the failure has already stopped this runner. The unloaded state machine must
    // not be called again.
    const last = (this.#hasEnded ? null : rejected.rejected?.('NOT_COORDINATOR')) ?? step()
    for (const { ticket } of [...rejected.responses, ...last.responses])
      ticket.reject(new ProtocolError('NOT_COORDINATOR'))
    this.end('lost')
  }

  #startTimer(timer: TimerStart, step: Step): void {
    this.#parkedTimers.cancel(timer.key)
    if (timer.startsOnceCommitted !== true || this.#mayRespond(step)) return this.#deadlines.start(timer)
    this.#deadlines.cancel(timer.key)
    this.#parkedTimers.park(timer, this.#stateEndOffset)
  }

  #cancelTimer(key: string): void {
    this.#deadlines.cancel(key)
    this.#parkedTimers.cancel(key)
  }

  #respond(step: Step): void {
    const { responses } = step
    if (responses.length === 0) return
    if (this.#rejectsWaiting && !this.#mayRespond(step)) return rejectResponses(responses, 'COORDINATOR_NOT_AVAILABLE')
    if (this.#mayRespond(step)) this.#committed.send(responses)
    else this.#parked.park(responses, this.#stateEndOffset, this.#options.settings().commitTimeoutMs)
  }

  #mayRespond(step: Step): boolean {
    return isStepCommitted(step, { highWatermark: this.#partition.highWatermark, stateEndOffset: this.#stateEndOffset })
  }

  #startWork({ key, run }: BackgroundWork): void {
    this.#work.get(key)?.cancel()
    const job = this.#options.timers.scheduler.run('background', {
      slices: run(),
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
   * Called by the partition when its high watermark has advanced or when it has stopped, possibly in the middle of an
   * append.
   */
  wake(): void {
    const { isLeader, isOffline, highWatermark, leaderRole } = this.#partition
    if (!isLeader || isOffline) return this.end('lost')
    for (const timer of this.#parkedTimers.passed(highWatermark)) this.#deadlines.start(timer)
    this.#reportEvents()
    this.#parked.passed(highWatermark)
    // The followers have left for a leader that this broker may not learn of, so the parked requests could only time
    // out.
    if (leaderRole?.isAbandoned === true) this.#parked.rejectAll('COORDINATOR_NOT_AVAILABLE')
  }

  get parkedCount(): number {
    return this.#parked.count + this.#committed.unconfirmedCount
  }

  /** Whether the whole state is committed, and no other broker can have newer state. */
  get isCommitted(): boolean {
    return this.#partition.highWatermark >= this.#stateEndOffset && this.#committed.hasLease
  }

  /** Whether nothing can be committed now, and requests fail immediately instead of waiting. */
  get #rejectsWaiting(): boolean {
    return this.#partition.leaderRole?.isUnderMinIsr === true && !this.#options.settings().appendsUnderMinIsr
  }

  /** For tests and the simulator: asserts the invariants of the state machine and its timers. */
  verify(): void {
    this.machine.verify()
    this.#deadlines.verify()
    assert(
      this.#stateEndOffset <= this.#partition.logEndOffset,
      'The applied offset must not exceed the log end offset',
    )
  }

  /** Fails all pending requests with NOT_COORDINATOR. Idempotent. */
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
      for (const response of this.machine.unloaded().responses) response.give()
    } catch (error) {
      this.#options.logger.error(
        'Unexpected error while unloading a coordinator partition; its clients will retry. Please report this error',
        { event: 'coordinator.unload-failed', error },
      )
    }
  }

  /** Returns the wall-clock time, which is stored in records. Durations are measured by the timers instead. */
  #nowMs(): number {
    return this.#options.clock.wallMs()
  }
}

/**
 * Retries a timer's event until the log accepts its records, because no client retries a timer event. Otherwise, a
 * member whose session expires while the partition is under min ISR would keep its partitions indefinitely.
 */
export function retryTimerOnRejection(due: Step, timer: TimerStart): Step {
  if (due.records.length === 0 || due.rejected !== null) return due
  return {
    ...due,
    rejected: (error) => ({
      ...rejectionOf(due, error),
      timers: [{ ...timer, afterMs: RETRY_BACKOFF_MS, startsOnceCommitted: false }],
    }),
  }
}

/** Returns the step to execute after the log has rejected the records of a step. */
function rejectionOf({ rejected, responses }: Step, error: ErrorName): Step {
  if (rejected !== null) return rejected(error)
  for (const { ticket } of responses) ticket.reject(new ProtocolError(error))
  return step()
}

interface BatchOptions {
  readonly timestampMs: number
  readonly codec: Codec
  readonly transaction: StepTransaction | null
}

/** Builds the record batches of a state machine, one at a time, in a reusable buffer. */
class ReusableBatchBuilder {
  #builder: BatchBuilder | null = null
  #codec: Codec = 'none'

  /**
   * Builds one batch from all records. The buffer is valid until the next call. Returns null if the records do not fit
   * into one batch.
   */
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
    if (builder.sizeBytes > RETAINED_BUILDER_BYTES_MAX) this.#builder = null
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
