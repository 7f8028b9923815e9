/**
 * Makes the stream of a join wait for the backlog of its table. The waiting records stay in their topic, so a wait has no stored state.
 *
 * Invariant: a record is joined only after the table has applied the records that its source topics had when the record was fetched. The
 * wait is for offsets and not for event time, so a table without a backlog never holds up its stream. dsl/plan-waits.ts has the exceptions.
 */
import type { Scope } from '../operators/operator.ts'
import type { BacklogEnd } from '../topology.ts'
import type { Input } from './input.ts'

export interface WaitPlan {
  /** The input topic that waits. */
  readonly stream: string
  /** The input topic that it waits for. */
  readonly table: string
  /** Whether only the task's first record waits. */
  readonly isInitial: boolean
  /** The store of a versioned table, whose backlog is needed only as far as it can have versions of the record's time. */
  readonly versions?: string
}

export interface TaskWaits {
  readonly plans: readonly WaitPlan[]
  /** The inputs that are processed while an earlier record waits, because the end of the wait may depend on them. */
  readonly overtaking: ReadonlySet<string>
}

export class TableWait {
  readonly #scope: Scope
  readonly #plan: WaitPlan
  readonly #table: Input
  #end: BacklogEnd = { offset: 0 }
  /** The stream's records below this offset existed before `#end` was requested. */
  #coveredOffset = 0

  constructor(scope: Scope, { plan, table }: { plan: WaitPlan; table: Input }) {
    this.#scope = scope
    this.#plan = plan
    this.#table = table
  }

  /** Whether the next record of an input must wait. It has been decoded. */
  holds(input: Input): boolean {
    const { stream, isInitial, versions } = this.#plan
    if (input.topic !== stream || !input.hasEvent) return false
    if (versions !== undefined && input.peek()! < this.#scope.versions.get(versions)!.finalBeforeMs) return false
    const table = this.#table
    if (input.offset >= this.#coveredOffset) {
      this.#coveredOffset = isInitial ? Infinity : input.endOffset
      this.#end = this.#scope.context.backlogEndOf(table.topic)
    }
    return table.offset < this.#end.offset || (this.#end.hasEndMarkers === true && !table.hasEnded)
  }
}
