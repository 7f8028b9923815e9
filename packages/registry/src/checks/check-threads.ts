/**
 * Runs checks outside the service's thread, so that a slow check blocks no request and can be terminated. A thread
 * starts with its first check, and exits when it is idle.
 */
import { type Deferred, deferred, Semaphore } from '@ottla/base'
import type { BackgroundThread, BackgroundThreads } from '@ottla/base/threads'
import type { Timer, Timers } from '@ottla/base/time'
import { RegistryError } from '../errors.ts'
import type { Check, CheckOutcome, RunCheck } from './check-types.ts'

/** The CPU time that a check may use. */
export const CHECK_MS_MAX = 5_000
export const WAITING_CHECKS_MAX = 1_000
const QUICK_LENGTH_MAX = 100_000
const IDLE_MS_MAX = 60_000
const SAMPLE_MS = 100

interface Ports {
  readonly threads: BackgroundThreads
  readonly timers: Timers
  /** Returns the CPU time that the process has used. */
  readonly cpuMs: () => number
}

/**
 * Most lookups only parse a small schema. They run in a dedicated thread, so they do not wait for comparisons or large
 * schemas.
 */
export function checkInThreads(ports: Ports): RunCheck {
  const [quick, slow] = [new CheckThread(ports), new CheckThread(ports)]
  return ((check, signal) => (isQuick(check) ? quick : slow).run(check, signal)) as RunCheck
}

function isQuick({ kind, source: { text, references } }: Check): boolean {
  const length = references.reduce((sum, reference) => sum + reference.text.length, text.length)
  return kind !== 'can-read' && length <= QUICK_LENGTH_MAX
}

class CheckThread {
  readonly #ports: Ports
  readonly #mutex = new Semaphore({ permitsMax: 1 })
  #waiting = 0
  #thread: BackgroundThread | null = null
  /** Resolves with the next message from the thread. */
  #reply: Deferred<unknown> | null = null
  #idle: Timer | null = null

  constructor(ports: Ports) {
    this.#ports = ports
  }

  async run(check: Check, signal: AbortSignal): Promise<CheckOutcome> {
    if (this.#waiting >= WAITING_CHECKS_MAX) {
      throw new RegistryError(
        'TOO_MANY_REQUESTS',
        `${WAITING_CHECKS_MAX} schema checks are already queued. Retry later`,
      )
    }
    this.#waiting++
    await this.#mutex.acquire()
    this.#idle?.cancel()
    try {
      signal.throwIfAborted()
      return await this.#exchange(this.#thread ?? (await this.#start()), check)
    } finally {
      this.#idle = this.#ports.timers.after(IDLE_MS_MAX, () => this.#stop())
      this.#waiting--
      this.#mutex.release()
    }
  }

  async #start(): Promise<BackgroundThread> {
    this.#reply = deferred()
    const thread = this.#ports.threads.start(new URL('./check-worker.ts', import.meta.url), {
      data: null,
      onMessage: (message) => {
        // A thread that has timed out may still deliver its result.
        if (this.#thread === thread) this.#reply?.resolve(message)
      },
      onFailure: (error) => this.#fail(error),
    })
    this.#thread = thread
    await this.#reply.promise
    return thread
  }

  async #exchange(thread: BackgroundThread, check: Check): Promise<CheckOutcome> {
    this.#reply = deferred()
    const timeout = afterCpuTime(this.#ports, () => {
      const message = `Checking the schema took more than ${CHECK_MS_MAX} ms. Simplify it, or split it into several subjects`
      this.#fail(new RegistryError('TOO_LARGE', message))
    })
    thread.post(check)
    return (await this.#reply.promise.finally(() => timeout.cancel())) as CheckOutcome
  }

  #fail(error: Error): void {
    this.#stop()
    this.#reply?.reject(error)
  }

  #stop(): void {
    void this.#thread?.[Symbol.asyncDispose]()
    this.#thread = null
  }
}

/**
 * Calls back when a check may have used CHECK_MS_MAX of CPU time. A wall-clock timeout would reject a valid schema if
 * the process is paused or starved. Each sample counts the CPU time of the process, up to that of one core.
 */
function afterCpuTime({ timers, cpuMs }: Ports, callback: () => void): Pick<Timer, 'cancel'> {
  let [usedMs, lastMs] = [0, cpuMs()]
  const sample = (): void => {
    const nowMs = cpuMs()
    usedMs += Math.min(SAMPLE_MS, nowMs - lastMs)
    lastMs = nowMs
    if (usedMs >= CHECK_MS_MAX) callback()
    else timer = timers.after(SAMPLE_MS, sample)
  }
  let timer = timers.after(SAMPLE_MS, sample)
  return { cancel: () => timer.cancel() }
}
