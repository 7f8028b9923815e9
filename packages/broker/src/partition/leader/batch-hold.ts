/**
 * Lets a move between log directories (maintenance/replica-moves.ts) hold back the producers of one partition. New
 * batches wait in handlers/produce/pending-partitions.ts. Batches that were admitted earlier are counted here until
 * they reach the log, so that the move, or a planned change of leader (transfer-hold.ts), can wait for them.
 */
import type { Clock } from '@ottla/base/time'

/**
 * How long a move may hold batches: half of the clients' default request timeout. If the log is still closed then, they
 * are rejected.
 */
const HOLD_MS_MAX = 15_000

export class BatchHold {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** Null while no move holds the partition's batches. */
  #endMs: number | null = null
  #admittedCount = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** Whether new batches must wait. */
  get isActive(): boolean {
    return this.#endMs !== null && this.#clock.monotonicMs() < this.#endMs
  }

  /** Whether a batch is waiting for its inspection, its transaction coordinator or its upload. */
  get hasAdmitted(): boolean {
    return this.#admittedCount > 0
  }

  begin(): void {
    this.#endMs = this.#clock.monotonicMs() + HOLD_MS_MAX
  }

  end(): void {
    this.#endMs = null
  }

  /**
   * Called for a batch that is appended later. The caller must call `settled` once it has been appended or rejected.
   */
  admitted(): void {
    this.#admittedCount++
  }

  settled(): void {
    this.#admittedCount--
  }
}
