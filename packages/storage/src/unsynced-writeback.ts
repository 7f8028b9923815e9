/**
 * Paces the writeback of batches that are acknowledged without an fsync (`acks=1`, `write.caching`), for the logs of
 * one log directory. Otherwise the fsync of a roll would find up to a whole dirty segment, and the fsyncs of other logs
 * would wait behind it.
 *
 * While no log of the directory waits for fsyncs, such a burst delays nobody, and the writeback is left to the kernel.
 */
import type { Writeback } from '@ottla/base/disk'
import type { Clock } from '@ottla/base/time'
import type { Segment } from './segment/segment.ts'

/** A step ends at a multiple of this, so it also spares the page that the next append changes. */
export const WRITEBACK_STEP_BYTES = 1024 * 1024
/** How long the pacing lasts after an fsync. By default, consumers commit their offsets twice in this time. */
export const PACED_MS = 10_000

export class UnsyncedWriteback {
  readonly #writeback: Writeback
  readonly #clock: Clock
  #pacedUntilMs = Number.NEGATIVE_INFINITY

  constructor(writeback: Writeback, clock: Clock) {
    this.#writeback = writeback
    this.#clock = clock
  }

  /** Called when a log without `write.caching` has become durable. */
  synced(): void {
    this.#pacedUntilMs = this.#clock.monotonicMs() + PACED_MS
  }

  /**
   * Called when the segment has grown from the size `from`, and no fsync has been requested. A step that is refused is
   * not repeated.
   */
  written(segment: Segment, from: number): void {
    const span = { from: stepStartOf(from), to: stepStartOf(segment.writtenBytes) }
    const isDue = span.to > span.from && this.#clock.monotonicMs() < this.#pacedUntilMs
    if (isDue) this.#writeback.start(segment.file, span)
  }
}

function stepStartOf(position: number): number {
  return position - (position % WRITEBACK_STEP_BYTES)
}
