/**
 * Holds the events of steps until their records are committed, so that none reports what a failover can undo. Unlike
 * a response, an event has no timeout, because its records take effect however late they are committed.
 */
import type { CoordinatorEvent } from './events.ts'

/** The steps that may wait while nothing is committed. The events of further steps are dropped. */
export const UNCOMMITTED_STEPS_MAX = 10_000

export class UncommittedEvents {
  readonly #steps: { readonly events: readonly CoordinatorEvent[]; readonly endOffset: number }[] = []

  /** `endOffset` is 0 for a step without records, which waits only for the steps before it. */
  add(events: readonly CoordinatorEvent[], endOffset: number): void {
    if (this.#steps.length < UNCOMMITTED_STEPS_MAX) this.#steps.push({ events, endOffset })
  }

  get isEmpty(): boolean {
    return this.#steps.length === 0
  }

  /** Removes and returns the events that have taken effect, in their order. */
  passed(highWatermark: number): CoordinatorEvent[] {
    const waiting = this.#steps.findIndex(({ endOffset }) => endOffset > highWatermark)
    return this.#steps.splice(0, waiting < 0 ? this.#steps.length : waiting).flatMap(({ events }) => events)
  }
}
