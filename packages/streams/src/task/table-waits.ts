/**
 * Makes the stream of a join wait for the backlog of its table. The waiting records stay in their topic, so a wait has no stored state.
 *
 * Invariant: a record that waits is joined only after the table has applied what it needs of the records that the table's source topics had
 * when it was fetched. The wait is for offsets and not for event time, so a table without a backlog does not hold up its stream.
 */
import type { Scope } from '../operators/operator.ts'
import type { BacklogEnd } from '../topology.ts'
import type { Input } from './input.ts'

/** A record whose event time is more recent is live, unless it was there when the task started. */
const LIVE_AGE_MS_MAX = 60_000

export interface WaitPlan {
  /** The input topic that waits. */
  readonly stream: string
  /** The input topic that it waits for. */
  readonly table: string
  /** Which records wait: the first of the task, those that are not live, or all. */
  readonly records: 'first' | 'backlog' | 'all'
  /**
   * What they need of the backlog: all of it, or its next record, to be merged with it by event time. With `nothing`, its end is found
   * only to count the missed rows.
   */
  readonly needs: 'all' | 'next' | 'nothing'
  /** The store of a versioned table, whose backlog is needed only as far as it can have versions of the record's time. */
  readonly versions: string | undefined
}

export interface TaskWaits {
  readonly plans: readonly WaitPlan[]
  /** The inputs that are processed while an earlier record waits, because the end of the wait may depend on them. */
  readonly overtaking: ReadonlySet<string>
}

export class TableWait {
  readonly table: Input
  readonly #scope: Scope
  readonly #plan: WaitPlan
  #end: BacklogEnd | null = null
  /** The stream's records below this offset existed before `#end` was requested. */
  #coveredOffset = 0

  constructor(scope: Scope, { plan, table }: { plan: WaitPlan; table: Input }) {
    this.table = table
    this.#scope = scope
    this.#plan = plan
  }

  /** Whether the table has not reached the end of its backlog, which may still be on its way through a repartition. */
  get isPending(): boolean {
    const end = this.#end
    return end !== null && (this.table.offset < end.offset || (end.hasEndMarkers === true && !this.table.hasEnded))
  }

  /** Whether the next record of an input must wait. It has been decoded. */
  holds(input: Input): boolean {
    const { stream, needs, versions } = this.#plan
    if (input.topic !== stream || !input.hasEvent) return false
    if (versions !== undefined && input.peek()! < this.#scope.versions.get(versions)!.finalBeforeMs) return false
    if (this.#needsNewEnd(input)) {
      this.#coveredOffset = input.endOffset
      this.#end = this.#scope.context.backlogEndOf(this.table.topic)
    }
    return this.isPending && (needs === 'all' || (needs === 'next' && this.table.queuedCount === 0))
  }

  #needsNewEnd(input: Input): boolean {
    const { records } = this.#plan
    if (this.#end === null) return true
    if (records === 'first' || input.offset < this.#coveredOffset) return false
    return records === 'all' || input.peek()! < this.#scope.nowMs - LIVE_AGE_MS_MAX
  }
}
