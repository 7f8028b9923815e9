/**
 * For tests: runs a group machine as the runtime does, over a log that may be only partly committed. Each response is
 * sent when the state that it reflects is committed. At that moment, the response is compared with a second machine
 * that has applied only the committed records.
 */
import type { Random } from '@ottla/base'
import { ProtocolError } from '@ottla/protocol'
import { ParkedTimers } from '../../runtime/parked-timers.ts'
import type {
  CoordinatorRecord,
  Operation,
  PendingResponse,
  Step,
  Ticket,
  TimerStart,
} from '../../runtime/state-machine.ts'
import type { GroupMachine } from '../group-machine.ts'
import { newGroupMachine, START_MS, TestEnvironment } from './transcript.ts'

interface Batch {
  readonly records: readonly CoordinatorRecord[]
  readonly timestampMs: number
  readonly endOffset: number
}

interface Parked {
  readonly responses: readonly PendingResponse[]
  readonly endOffset: number
  readonly deadlineMs: number
}

const COMMIT_TIMEOUT_MS = 5000

export class CommittedLog {
  readonly environment = new TestEnvironment()
  nowMs = START_MS
  /** The current coordinator. */
  machine: GroupMachine
  /** A reference state machine that has applied each committed batch exactly once. */
  readonly truth: GroupMachine
  /** Called for each committed batch, after `truth` has applied it. */
  onCommitted: () => void = () => {}
  /** While true, the high watermark does not advance. */
  isHeld = false
  readonly #random: Random
  readonly #timers = new Map<string, { readonly atMs: number; readonly start: TimerStart }>()
  #parkedTimers = new ParkedTimers()
  #batches: Batch[] = []
  #parked: Parked[] = []
  #committed = 0
  /** The high watermark as seen by the current coordinator, which lags the actual high watermark after an election. */
  #highWatermark = 0

  constructor(random: Random) {
    this.#random = random
    this.machine = this.#newMachine()
    this.truth = this.#newMachine()
    this.#run(this.machine.loaded(this.nowMs))
  }

  get endOffset(): number {
    return this.#batches.at(-1)?.endOffset ?? 0
  }

  submit<Reply>(groupId: string, operation: Operation<GroupMachine, Reply>, caller: Ticket<Reply>): void {
    this.#handle(() => {
      const decided = operation(this.machine, caller, this.nowMs)
      if (decided.records.length > 0 || decided.requiredHighWatermark !== null) return decided
      return { ...decided, requiredHighWatermark: this.machine.requiredHighWatermark(groupId) }
    })
  }

  /** Commits all or part of the log. */
  commit(): void {
    if (this.isHeld) return
    const upTo = this.#batches.filter(({ endOffset }) => endOffset > this.#committed)
    for (const batch of upTo.slice(0, 1 + this.#random.below(upTo.length + 1))) {
      this.truth.highWatermarkMoved(batch.endOffset)
      for (const record of batch.records) this.truth.apply(record, origin(batch))
      this.#committed = batch.endOffset
      this.onCommitted()
    }
    this.#highWatermark = this.#committed
    for (const start of this.#parkedTimers.passed(this.#committed)) this.#startTimer(start, 0)
    while (this.#parked.length > 0 && this.#parked[0]!.endOffset <= this.#highWatermark) {
      for (const response of this.#parked.shift()!.responses) response.give()
    }
  }

  /**
   * Elects another broker as coordinator. It has all committed records and possibly some uncommitted ones, and has not
   * learned the high watermark yet.
   */
  failOver(): void {
    for (const response of this.machine.unloaded().responses) response.give()
    this.#rejectParked('NOT_COORDINATOR', Infinity)
    const committedCount = this.#batches.filter(({ endOffset }) => endOffset <= this.#committed).length
    this.#batches.length = committedCount + this.#random.below(this.#batches.length - committedCount + 1)
    this.#timers.clear()
    this.#parkedTimers = new ParkedTimers()
    this.#highWatermark = this.#random.below(this.#committed + 1)
    this.machine = this.#newMachine()
    this.machine.highWatermarkMoved(this.#highWatermark)
    for (const batch of this.#batches) for (const record of batch.records) this.machine.apply(record, origin(batch))
    this.#handle(() => this.machine.loaded(this.nowMs))
  }

  advance(ms: number): void {
    const untilMs = this.nowMs + ms
    for (;;) {
      const due = [...this.#timers.values()].filter(({ atMs }) => atMs <= untilMs).sort((a, b) => a.atMs - b.atMs)[0]
      if (due === undefined) break
      this.#timers.delete(due.start.key)
      this.nowMs = Math.max(this.nowMs, due.atMs)
      this.#rejectParked('COORDINATOR_NOT_AVAILABLE', this.nowMs)
      this.#handle(() => due.start.fire(this.nowMs))
    }
    this.nowMs = untilMs
    this.#rejectParked('COORDINATOR_NOT_AVAILABLE', this.nowMs)
  }

  #newMachine(): GroupMachine {
    return newGroupMachine(this.environment, { expiryCheckIntervalMs: () => 600_000 })
  }

  #handle(event: () => Step): void {
    this.machine.highWatermarkMoved(this.#highWatermark)
    this.#run(event())
    this.machine.verify()
  }

  #run({ records, cancelled, timers, responses, requiredHighWatermark }: Step): void {
    if (records.length > 0) {
      const batch = { records, timestampMs: this.nowMs, endOffset: this.endOffset + records.length }
      this.#batches.push(batch)
      for (const record of records) this.machine.apply(record, origin(batch))
    }
    for (const key of cancelled) {
      this.#timers.delete(key)
      this.#parkedTimers.cancel(key)
    }
    const needed = records.length > 0 || requiredHighWatermark === null ? this.endOffset : requiredHighWatermark
    for (const start of timers) this.#startTimer(start, needed)
    if (responses.length === 0) return
    if (needed <= this.#highWatermark) for (const response of responses) response.give()
    else this.#parked.push({ responses, endOffset: this.endOffset, deadlineMs: this.nowMs + COMMIT_TIMEOUT_MS })
  }

  #startTimer(start: TimerStart, needed: number): void {
    this.#parkedTimers.cancel(start.key)
    this.#timers.set(start.key, { atMs: this.nowMs + start.afterMs, start })
    if (start.startsOnceCommitted !== true || needed <= this.#highWatermark) return
    this.#timers.delete(start.key)
    this.#parkedTimers.park(start, this.endOffset)
  }

  #rejectParked(error: 'NOT_COORDINATOR' | 'COORDINATOR_NOT_AVAILABLE', untilMs: number): void {
    while (this.#parked.length > 0 && this.#parked[0]!.deadlineMs <= untilMs) {
      for (const { ticket } of this.#parked.shift()!.responses) ticket.reject(new ProtocolError(error))
    }
  }
}

function origin({ timestampMs, records, endOffset }: Batch) {
  return { timestampMs, producerId: -1, producerEpoch: -1, baseOffset: endOffset - records.length, endOffset }
}
