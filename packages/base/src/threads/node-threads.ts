/**
 * Runs jobs in one Node worker thread. The worker starts with the first job and exits after an idle timeout. After each
 * step it reads a shared 32-bit stop flag, and waits on that flag to enforce the rate limit, so it needs no event loop
 * between steps. If the worker dies, its job fails, and the next job gets a new worker.
 */
import { Worker } from 'node:worker_threads'
import { assert } from '../assert.ts'
import { type Deferred, deferred } from '../deferred.ts'
import type { Timer, Timers } from '../time/timers.ts'
import { JobError, JobStoppedError, type RunOptions, type ThreadJob, type Threads } from './threads.ts'

/** How long an idle worker is kept alive, so that the next job can start quickly. */
const IDLE_MS_MAX = 60_000

/** The worker's `workerData`. */
export interface WorkerOptions {
  /** Whether no request waits for the jobs, so that the worker runs at a lower CPU priority. */
  readonly isBackground: boolean
}

/** The message to the worker. */
export interface StartMessage {
  readonly moduleUrl: string
  readonly exportName: string
  readonly input: unknown
  readonly costPerSecondMax: number
  /** A shared int32 flag. The value 1 signals the job to stop. */
  readonly stop: Int32Array
}

/** The messages from the worker. */
export type WorkerMessage =
  | { readonly kind: 'report'; readonly report: unknown }
  | { readonly kind: 'done'; readonly result: unknown }
  | { readonly kind: 'stopped' }
  | { readonly kind: 'failed'; readonly message: string; readonly code: string | null; readonly stack: string }

interface Running {
  readonly done: Deferred<unknown>
  readonly onReport: (report: unknown) => void
}

export class NodeThreads implements Threads {
  readonly #timers: Timers
  readonly #idleMs: number
  readonly #workerData: WorkerOptions
  #worker: Worker | null = null
  #running: Running | null = null
  #idleTimer: Timer | null = null
  #last: Promise<unknown> = Promise.resolve()
  #disposed = false

  constructor(options: { readonly timers: Timers; readonly idleMs?: number } & Partial<WorkerOptions>) {
    this.#workerData = { isBackground: options.isBackground ?? false }
    this.#timers = options.timers
    this.#idleMs = options.idleMs ?? IDLE_MS_MAX
  }

  get isWorkerRunning(): boolean {
    return this.#worker !== null
  }

  run<Input, Report, Result>(
    job: ThreadJob<Input, Report, Result>,
    input: Input,
    options: RunOptions<Report>,
  ): Promise<Result> {
    assert(!this.#disposed, 'Cannot run a job: the thread pool is closed')
    const result = this.#last.then(() => this.#run(job, input, options)) as Promise<Result>
    this.#last = result.catch(() => {})
    return result
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#disposed = true
    await this.#last
    this.#idleTimer?.cancel()
    const worker = this.#worker
    this.#worker = null
    await worker?.terminate()
  }

  async #run<Input, Report, Result>(
    job: ThreadJob<Input, Report, Result>,
    input: Input,
    { onReport, signal, costPerSecondMax }: RunOptions<Report>,
  ): Promise<unknown> {
    if (signal.aborted) throw new JobStoppedError('The job was stopped before it started')
    this.#idleTimer?.cancel()
    const worker = this.#workerNow()
    const stop = new Int32Array(new SharedArrayBuffer(4))
    const requestStop = () => {
      Atomics.store(stop, 0, 1)
      Atomics.notify(stop, 0)
    }
    signal.addEventListener('abort', requestStop, { once: true })
    const done = deferred<unknown>()
    this.#running = { done, onReport: onReport as (report: unknown) => void }
    const message: StartMessage = {
      moduleUrl: job.moduleUrl,
      exportName: job.exportName,
      input,
      costPerSecondMax,
      stop,
    }
    // The worker keeps the process alive while it has a job, because a caller waits for the result.
    worker.ref()
    try {
      worker.postMessage(message)
      return await done.promise
    } finally {
      worker.unref()
      this.#running = null
      signal.removeEventListener('abort', requestStop)
      this.#idleTimer = this.#timers.after(this.#idleMs, () => this.#endWorker())
    }
  }

  #workerNow(): Worker {
    if (this.#worker !== null) return this.#worker
    const worker = new Worker(new URL('./thread-worker.ts', import.meta.url), { workerData: this.#workerData })
    worker.unref()
    worker.on('message', (message: WorkerMessage) => {
      // Ignore delayed messages from a replaced worker, because they belong to an earlier job.
      if (this.#worker === worker) this.#onMessage(message)
    })
    worker.on('error', (error) => this.#lost(worker, error))
    worker.on('exit', () => this.#lost(worker, null))
    this.#worker = worker
    return worker
  }

  #onMessage(message: WorkerMessage): void {
    const running = this.#running
    if (running === null) return
    switch (message.kind) {
      case 'report':
        return this.#deliverReport(running, message.report)
      case 'done':
        return running.done.resolve(message.result)
      case 'stopped':
        return running.done.reject(new JobStoppedError('The job was stopped'))
      case 'failed': {
        const { message: text, code, stack } = message
        return running.done.reject(new JobError(text, { code, cause: stack }))
      }
    }
  }

  /** Passes a report to `onReport`. An exception fails the job instead of crashing the process. */
  #deliverReport({ onReport, done }: Running, report: unknown): void {
    try {
      onReport(report)
    } catch (error) {
      done.reject(error)
      this.#endWorker()
    }
  }

  #lost(worker: Worker, error: unknown): void {
    if (this.#worker !== worker) return
    this.#worker = null
    this.#running?.done.reject(new JobError("The job's worker thread exited", { code: null, cause: error }))
  }

  #endWorker(): void {
    const worker = this.#worker
    this.#worker = null
    void worker?.terminate()
  }
}
