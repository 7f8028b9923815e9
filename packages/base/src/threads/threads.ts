/**
 * The interface for jobs that would block the event loop for too long. A job is a generator that does one short step at
 * a time, so that it can be throttled and stopped between steps. node-threads.ts runs jobs in a worker thread with its
 * own Disk. event-loop-threads.ts runs them on the event loop, for in-memory disks and for tests.
 */
import type { BlockingDisk } from '../disk/disk.ts'

/** The result of one step: its cost for rate limiting, and a report to the owner of the job. */
export interface JobStep<Report> {
  /** The cost of the step, in the same unit as `costPerSecondMax`. */
  readonly cost: number
  readonly report?: Report
}

/**
 * The function that implements a job. Its input, reports and result are copied between threads, so they must be plain
 * data.
 */
export type JobFunction<Input, Report, Result> = (
  input: Input,
  ports: JobPorts,
) => Generator<JobStep<Report>, Result, void>

/** The dependencies that are available to a job in its thread. */
export interface JobPorts {
  readonly disk: BlockingDisk
}

/** A job is an exported function of a module, so that another thread can import it. */
export interface ThreadJob<Input, Report, Result> {
  /** The module's `import.meta.url`. */
  readonly moduleUrl: string
  readonly exportName: string
  readonly run: JobFunction<Input, Report, Result>
}

export interface RunOptions<Report> {
  readonly onReport: (report: Report) => void
  /** Stops the job between two steps; its `finally` blocks run. */
  readonly signal: AbortSignal
  /** The rate limit. Infinity for no limit. */
  readonly costPerSecondMax: number
}

export interface Threads extends AsyncDisposable {
  /**
   * Runs one job at a time; later jobs wait. Resolves after `onReport` has been called for all reports. Rejects with
   * JobStoppedError once an aborted job has stopped, and with JobError if the job or its thread failed.
   */
  run<Input, Report, Result>(
    job: ThreadJob<Input, Report, Result>,
    input: Input,
    options: RunOptions<Report>,
  ): Promise<Result>
}

/** Thrown if a job is stopped by its abort signal. */
export class JobStoppedError extends Error {
  override readonly name = 'JobStoppedError'
}

/** Thrown if a job fails. `code` is the code of the DiskError if a disk operation failed, and null otherwise. */
export class JobError extends Error {
  override readonly name = 'JobError'
  readonly code: string | null
  constructor(message: string, options: { readonly code: string | null; readonly cause?: unknown }) {
    super(message, { cause: options.cause })
    this.code = options.code
  }
}

/** Computes the delay after each step that keeps the job within its rate limit. */
export class Pace {
  readonly #costPerSecondMax: number
  readonly #startMs: number
  #cost = 0

  constructor(costPerSecondMax: number, startMs: number) {
    this.#costPerSecondMax = costPerSecondMax
    this.#startMs = startMs
  }

  restMs(cost: number, nowMs: number): number {
    this.#cost += cost
    return Math.max(0, this.#startMs + (this.#cost / this.#costPerSecondMax) * 1000 - nowMs)
  }
}
