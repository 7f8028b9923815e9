/**
 * The interface for timers and for callbacks at the end of the current event loop turn. node-timers.ts implements it
 * for production, and fake-time.ts for tests and the simulator.
 */
import { deferred } from '../deferred.ts'
import type { Scheduler } from './scheduler.ts'

export interface Timers {
  /**
   * Shares the time of this event loop. All work of a broker that can be long, or can arrive in bursts, goes through
   * it.
   */
  readonly scheduler: Scheduler
  /** Calls `callback` once, after `delayMs` (at least 0). The timer does not keep the process alive. */
  after(delayMs: number, callback: () => void): Timer
  /**
   * Calls `callback` after all input that is ready in this event loop turn has been read.
   * Callbacks run in the order in which they were added.
   */
  endOfTurn(callback: () => void): void
  /**
   * Calls `callback` after all pending promise callbacks have run, but before more input is read. As a result,
   * responses that become ready together are sent together.
   */
  soon(callback: () => void): void
  /**
   * Resolves after `delayMs`. Rejects with the signal's reason if the signal aborts. Keeps the process alive, because a
   * caller waits for it.
   */
  sleep(delayMs: number, options?: { signal?: AbortSignal }): Promise<void>
}

export interface Timer {
  /** Cancels the timer, so that its callback is never called. Idempotent. */
  cancel(): void
}

/** A helper for implementing `Timers.sleep`. `after` starts the timer that ends the sleep. */
export async function sleepWith(after: (wake: () => void) => Timer, signal: AbortSignal | undefined): Promise<void> {
  signal?.throwIfAborted()
  const { promise, resolve, reject } = deferred<void>()
  const timer = after(resolve)
  const abort = () => reject(signal?.reason)
  signal?.addEventListener('abort', abort, { once: true })
  try {
    await promise
  } finally {
    timer.cancel()
    signal?.removeEventListener('abort', abort)
  }
}

/** Resolves after all pending input has been read. Long work in a broker yields to the scheduler instead. */
export function nextTurn(timers: Pick<Timers, 'endOfTurn'>): Promise<void> {
  const { promise, resolve } = deferred<void>()
  timers.endOfTurn(resolve)
  return promise
}

export interface PauseOptions {
  readonly timers: Pick<Timers, 'sleep'>
  /** Aborting this signal ends the pause early. */
  readonly signal: AbortSignal
}

/**
 * Resolves after `delayMs`, or immediately when the signal aborts. Never rejects: the calling loop checks its own
 * signal.
 */
export async function pause(delayMs: number, { timers, signal }: PauseOptions): Promise<void> {
  await timers.sleep(delayMs, { signal }).catch(() => undefined)
}
