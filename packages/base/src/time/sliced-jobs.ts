/**
 * Runs long jobs in short slices, so that the event loop can serve requests in between. In each event loop turn, all jobs share a few
 * milliseconds, and they run one slice each in round-robin order.
 */
import { deferred } from '../deferred.ts'
import type { Clock } from './clock.ts'
import type { Timers } from './timers.ts'

/**
 * The time budget per event loop turn, after which no new slice starts. A slice takes at most a few milliseconds, so a turn stays below 10
 * ms.
 */
const TURN_MS_MAX = 4

export interface JobEnd<Result> {
  readonly done: (result: Result) => void
  readonly failed: (error: unknown) => void
}

export interface Job {
  /** Cancels the job. No further slice runs, and neither `done` nor `failed` is called. Idempotent. */
  cancel(): void
}

export class SlicedJobs {
  readonly #clock: Clock
  readonly #timers: Timers
  /**
   * The queued jobs. The callers bound their number: there is one job for each state machine that is being loaded, and one for each key of
   * a state machine's background work.
   */
  readonly #jobs: SlicedJob[] = []
  #isTurnScheduled = false

  constructor(options: { readonly clock: Clock; readonly timers: Timers }) {
    this.#clock = options.clock
    this.#timers = options.timers
  }

  /**
   * Starts a job, in which each `yield` ends a slice. The first slice runs at the end of the current event loop iteration. `done` is
   * called directly after the last slice.
   */
  run<Result>(slices: Iterator<void, Result>, end: JobEnd<Result>): Job {
    const job = new SlicedJob(() => runNext(slices, end))
    this.#jobs.push(job)
    this.#scheduleTurn()
    return job
  }

  /** Like `run`, for a job that is never cancelled. Rejects if it fails. */
  finish<Result>(slices: Iterator<void, Result>): Promise<Result> {
    const { promise, resolve, reject } = deferred<Result>()
    this.run(slices, { done: resolve, failed: reject })
    return promise
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled) return
    this.#isTurnScheduled = true
    this.#timers.endOfTurn(this.#turn)
  }

  readonly #turn = (): void => {
    this.#isTurnScheduled = false
    const untilMs = this.#clock.monotonicMs() + TURN_MS_MAX
    while (this.#jobs.length > 0) {
      const job = this.#jobs.shift()!
      if (job.runSlice()) this.#jobs.push(job)
      if (this.#clock.monotonicMs() >= untilMs) break
    }
    if (this.#jobs.length > 0) this.#scheduleTurn()
  }
}

/** Runs the next slice of a job, and returns whether more slices remain. */
function runNext<Result>(slices: Iterator<void, Result>, end: JobEnd<Result>): boolean {
  let slice: IteratorResult<void, Result>
  try {
    slice = slices.next()
  } catch (error) {
    end.failed(error)
    return false
  }
  if (slice.done) end.done(slice.value)
  return !slice.done
}

class SlicedJob implements Job {
  #slice: (() => boolean) | null

  constructor(slice: () => boolean) {
    this.#slice = slice
  }

  runSlice(): boolean {
    return this.#slice?.() ?? false
  }

  cancel(): void {
    this.#slice = null
  }
}
