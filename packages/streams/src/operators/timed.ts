/**
 * The base of the operators that act on event time. It keeps the operator's watermark, which never decreases, and runs the work that is due
 * in slices. A commit between two slices is safe, because the remaining work is still in the store.
 *
 * Invariant: an operator that corrects its results emits them by the watermark, which passes idle inputs, but deletes state and rejects records
 * only by the settled time, which trails the watermark until every input has caught up, or by `correctionMs` at most.
 *
 *     key    value
 *     "w"    the watermark minus the grace period, so that a deployment with a longer grace period does not reopen closed windows
 *     "y"    `Unsettled`, while the settled time trails the watermark
 */
import { PAGE_ENTRIES } from '../encoding/keys.ts'
import type { Store } from '../topology.ts'
import type { Item, Receiver } from './item.ts'
import type { Scope } from './operator.ts'
import type { Schedule, Scheduled } from './schedule.ts'

const WATERMARK_KEY = 'w'
const UNSETTLED_KEY = 'y'

/** Both times are minus the grace period. An earlier release advances only "w" and deletes state by it, which voids this entry. */
type Unsettled = [watermarkMs: number, settledMs: number]

interface TimedOptions {
  readonly name: string
  readonly graceMs: number
  /** Whether the operator accepts the records of an idle input that the watermark has passed. Otherwise its settled time is its watermark. */
  readonly corrects: boolean
}

export abstract class TimedOperator {
  protected readonly scope: Scope
  protected readonly name: string
  protected readonly store: Store
  /**
   * The operator's watermark, which is never Infinity. At the end of a bounded run it advances only as far as the last result requires, so
   * that a later run can continue.
   */
  protected watermarkMs: number
  protected settledMs: number
  readonly #graceMs: number
  readonly #correctionMs: number
  #stored: { readonly watermarkMs: number; readonly settledMs: number }
  #inputMs = -Infinity
  #inputSettledMs = -Infinity
  #isEnding = false
  #idleAsOfMs: number | null = null

  constructor(scope: Scope, { name, graceMs, corrects }: TimedOptions) {
    this.#graceMs = graceMs
    this.#correctionMs = corrects ? scope.time.correctionMs : 0
    this.scope = scope
    this.name = name
    this.store = scope.store(name)
    const storedMs = (this.store.get(WATERMARK_KEY) as number | undefined) ?? -Infinity
    const unsettled = this.store.get(UNSETTLED_KEY) as Unsettled | undefined
    this.watermarkMs = storedMs + graceMs
    this.settledMs = (unsettled?.[0] === storedMs ? unsettled[1] : storedMs) + graceMs
    this.#stored = { watermarkMs: this.watermarkMs, settledMs: this.settledMs }
    this.reach(this.watermarkMs)
    scope.stage.flushes.push(() => this.#save())
  }

  advance(watermarkMs: number, idleAsOfMs: number | null, settledMs: number): void {
    this.#isEnding = watermarkMs === Infinity
    this.#idleAsOfMs = idleAsOfMs
    if (!this.#isEnding) {
      this.#inputMs = Math.max(this.#inputMs, watermarkMs)
      this.#inputSettledMs = Math.max(this.#inputSettledMs, settledMs)
      this.settledMs = Math.max(this.settledMs, settledMs)
    }
    this.reach(this.#inputMs)
    this.resume()
  }

  resume(): void {
    const timeMs = this.#isEnding ? Infinity : this.watermarkMs
    if (!this.expire(timeMs)) return void this.scope.deferred.add(this)
    // An operator with pending results is not reported as idle. Otherwise downstream operators would advance, and treat those results as
    // late.
    const idleAsOfMs = this.#idleAsOfMs === null || this.hasPendingResults() ? null : this.#idleAsOfMs
    this.forward(timeMs, idleAsOfMs, this.#isEnding ? Infinity : this.settledMs)
  }

  /** Advances an output that passes records through without delay. `watermarkMs` is ahead of the input after the grace period was raised. */
  protected forwardInputTime(next: Pick<Receiver, 'advance'>, idleAsOfMs: number | null): void {
    next.advance(this.#isEnding ? Infinity : this.#inputMs, idleAsOfMs, this.inputSettledMs)
  }

  protected get inputSettledMs(): number {
    return this.#isEnding ? Infinity : this.#inputSettledMs
  }

  /** Does one slice of the work that is due at `timeMs`. Returns whether none remains. */
  protected abstract expire(timeMs: number): boolean
  /** Forwards the watermark downstream, held back so that no future result is late. */
  protected abstract forward(timeMs: number, idleAsOfMs: number | null, settledMs: number): void
  protected abstract hasPendingResults(): boolean

  /** Processes one batch of the scheduled entries before `beforeMs`. Returns true if none remain. */
  protected takeDue(schedule: Schedule, beforeMs: number, act: (entry: Scheduled) => void): boolean {
    for (let count = 0; schedule.firstMs < beforeMs; count++) {
      if (count === PAGE_ENTRIES || this.scope.isSaturated) return false
      act(schedule.takeFirst())
    }
    return true
  }

  /**
   * Whether the end of a bounded run is closing a result far in the future. Such a result must not advance the watermark, or all records
   * of the next run would be late.
   */
  protected isFuture(startMs: number): boolean {
    return this.#isEnding && startMs > Math.max(this.scope.nowMs, this.#inputMs) + this.scope.time.futureMsMax
  }

  protected reach(timeMs: number): void {
    if (timeMs > this.watermarkMs) this.watermarkMs = timeMs
    this.settledMs = Math.max(this.settledMs, this.watermarkMs - (this.#isEnding ? 0 : this.#correctionMs))
  }

  /**
   * Returns the watermark that determines whether a record is late. The settled time exceeds the record's watermark only after an
   * input was idle or ended.
   */
  protected timeFor(item: Item): number {
    return Math.max(item.watermarkMs, this.settledMs)
  }

  protected reportLate(): void {
    this.scope.lateCount++
    this.scope.context.report({ type: 'late', source: this.name })
  }

  #save(): void {
    const { watermarkMs, settledMs, store } = this
    const stored = this.#stored
    if (watermarkMs === stored.watermarkMs && settledMs === stored.settledMs) return
    this.#stored = { watermarkMs, settledMs }
    const times: Unsettled = [watermarkMs - this.#graceMs, settledMs - this.#graceMs]
    store.put(WATERMARK_KEY, times[0])
    if (settledMs < watermarkMs) store.put(UNSETTLED_KEY, times)
    else if (stored.settledMs < stored.watermarkMs) store.delete(UNSETTLED_KEY)
  }
}
