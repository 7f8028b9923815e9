/**
 * Makes the stream of a join wait for the backlog of its table. The waiting records stay in their topic, so a wait has
 * no stored state.
 *
 * Invariant: a record is joined only after the table has applied the records that its source topics had when the record
 * was fetched. The wait is for offsets and not for event time, so a table without a backlog does not block its stream.
 */
import type { Epoch } from '../operators/barriers.ts'
import type { Scope } from '../operators/operator.ts'
import type { BacklogEnd } from '../topology.ts'
import type { Input } from './input.ts'

/** A wait is reported after this time. */
const REPORTED_WAIT_MS = 30_000

export interface WaitPlan {
  /** The input topic that waits. */
  readonly stream: string
  /** The topic that it waits for. */
  readonly table: string
  /** The name of the global table that reads this topic. Absent if the topic is an input of the task. */
  readonly global?: string
  /** Whether event time alone can send records to the join, so that the stream's watermarks wait too. */
  readonly isDelayed: boolean
  /** Whether changes reach the table only with the next barrier. */
  readonly isCoalesced: boolean
}

export interface TaskWaits {
  readonly plans: readonly WaitPlan[]
  /** The inputs that are processed while an earlier record waits, because the end of the wait may depend on them. */
  readonly overtaking: ReadonlySet<string>
}

export class TableWait {
  /** Null for a global table. */
  readonly #table: Input | null
  readonly #scope: Scope
  readonly #plan: WaitPlan
  /** Null while no wait is in progress. */
  #end: BacklogEnd | null = null
  /** The stream's records below this offset existed before the last end was requested. */
  #coveredOffset = 0
  /** Whether the operators have received the end of the table's input. */
  #hasTableEnded = false
  /** The epoch in which the table has reached `#end`. */
  #reachedIn: Epoch | null = null
  /** The wall-clock time at which the current wait is reported, or null if no record waits. */
  #reportsAtMs: number | null = null

  constructor(scope: Scope, { plan, table }: { plan: WaitPlan; table: Input | null }) {
    this.#table = table
    this.#scope = scope
    this.#plan = plan
    if (plan.isDelayed) this.#begin()
  }

  /** Whether the table has not reached the end of its backlog, which may still be on its way through a repartition. */
  get #isPending(): boolean {
    if (this.#end === null) return false
    const scope = this.#scope
    // A run that closes all windows emits their results after that offset.
    if (this.#table !== null && scope.closesAtEnd && !this.#hasTableEnded) return true
    if ((this.#table?.offset ?? 0) < this.#end.offset) return true
    this.#reachedIn ??= scope.epoch
    if (this.#plan.isCoalesced && scope.coalescingCount > 0 && this.#reachedIn === scope.epoch) return true
    this.#end = null
    return false
  }

  /** Whether the next record of an input must wait. It has been decoded. */
  holds(input: Input): boolean {
    if (input.topic !== this.#plan.stream || !(input.hasEvent || this.#plan.isDelayed)) return false
    if (input.offset >= this.#coveredOffset) {
      this.#coveredOffset = input.endOffset
      this.#begin()
    }
    const isHeld = this.#isPending
    const { nowMs, context } = this.#scope
    this.#reportsAtMs = isHeld ? (this.#reportsAtMs ?? nowMs + REPORTED_WAIT_MS) : null
    if (isHeld && nowMs >= this.#reportsAtMs!) {
      this.#reportsAtMs = Infinity
      context.report({ type: 'awaits-table', source: this.#plan.table })
    }
    return isHeld
  }

  /** Whether an input must not advance event time by being idle, or by ending. */
  holdsTime(input: Input, isTableBusy: boolean): boolean {
    return (
      this.#plan.isDelayed && input.topic === this.#plan.stream && (this.#isPending || (isTableBusy && input.hasEnded))
    )
  }

  /** Called after an input has passed its event time to the operators. */
  onTick(input: Input): void {
    if (input !== this.#table || this.#hasTableEnded === input.hasEnded) return
    this.#hasTableEnded = input.hasEnded
    this.#scope.context.wake()
  }

  /** Called after a barrier has started. */
  onBarrier(): void {
    if (this.#end !== null && this.#reachedIn?.next === this.#scope.epoch) this.#scope.context.wake()
  }

  #begin(): void {
    const { context } = this.#scope
    const { table, global } = this.#plan
    this.#end = global === undefined ? context.backlogEndOf(table) : context.globalEndOf(global)
    this.#reachedIn = null
  }
}
