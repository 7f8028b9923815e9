/**
 * Lets schedules follow the clock of a test cluster in the same process. The application creates its client from an
 * address alone, so the two meet on a `node:diagnostics_channel`. Without a test cluster, the channel has no
 * subscriber.
 */

export const TEST_CLOCK_CHANNEL = 'ottla:test-clock'

/** The message that the schedules of a queue publish when the first of them starts. */
export interface ClockFollower {
  /** HOST:PORT of the client's brokers. */
  readonly addresses: readonly string[]
  /** Aborts when the client has closed. */
  readonly closed: AbortSignal
  /** Sets how far the brokers' clock is ahead of the client's. */
  skipTo(skippedMs: number): void
  /** Resolves when each schedule is stored and its due slots have their jobs, or when that keeps failing. */
  caughtUp(): Promise<void>
}
