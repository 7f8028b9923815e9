/**
 * Paces the writeback of segments whose batches are durable only in the journal. A checkpoint would otherwise write all
 * of them at once, and the journal's own fsyncs would wait behind that burst.
 *
 * After each group, the pacer starts the writeback of about as many bytes as the group had. Where that is unavailable,
 * it flushes one log at a time instead. No decision depends on the pacer: a checkpoint flushes every log, whatever the
 * pacer has done.
 */
import { renewedIfEmpty } from '@ottla/base'
import type { Writeback } from '@ottla/base/disk'

/** An fsync also commits the file system's metadata, so it takes a larger step. */
const FLUSH_STEP_FACTOR = 4

export interface PacedLog {
  /** The number of journaled bytes in the segment file for which neither a writeback nor an fsync has been started. */
  readonly dirtyBytes: number
  /** Returns false if the writeback was refused. */
  startWriteback(writeback: Writeback): boolean
  flush(): Promise<void>
}

export class WritebackPacer {
  readonly #writeback: Writeback | undefined
  readonly #stepBytes: number
  /** The logs that have reached the step, in that order. */
  #due = new Set<PacedLog>()
  #isFlushing = false

  constructor(writeback: Writeback | undefined, stepBytes: number) {
    this.#writeback = writeback
    this.#stepBytes = stepBytes
  }

  /** Called when a group with entries of these logs has become durable. */
  groupEnded(logs: readonly PacedLog[], groupBytes: number): void {
    for (const log of logs) if (log.dirtyBytes >= this.#stepBytes) this.#due.add(log)
    if (this.#due.size === 0) return
    let budget = groupBytes
    for (const log of this.#due) {
      if (budget <= 0) return
      this.#due.delete(log)
      budget -= this.#writeBack(log)
    }
    this.#due = renewedIfEmpty(this.#due)
  }

  /**
   * Returns the number of bytes whose writeback has started. A log that is skipped becomes due again with its next
   * group.
   */
  #writeBack(log: PacedLog): number {
    const bytes = log.dirtyBytes
    if (bytes < this.#stepBytes) return 0
    if (this.#writeback !== undefined && log.startWriteback(this.#writeback)) return bytes
    if (this.#isFlushing || bytes < this.#stepBytes * FLUSH_STEP_FACTOR) return 0
    this.#isFlushing = true
    void log.flush().then(() => {
      this.#isFlushing = false
    })
    return bytes
  }
}
