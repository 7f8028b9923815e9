/**
 * A simulated process's view of timers and clocks. No callback runs after the process has ended. While the process is
 * stopped (SIGSTOP), callbacks are deferred, and all overdue callbacks run when it resumes. The wall clock is the
 * machine's, which may be wrong and may jump.
 */
import type { WithProbes } from '@ottla/base/probes'
import { type Clock, Scheduler, sleepWith, type Timer, type Timers } from '@ottla/base/time'

/** The cost of a step, unless the run has low limits. */
const STEP_MS = 0.01

type State = 'running' | 'stopped' | 'over'

export class ProcessTimers implements Timers, Clock {
  readonly mayBeWrong: boolean
  readonly scheduler: Scheduler
  readonly #time: Timers & Clock
  readonly #wallOffsetMs: () => number
  #state: State = 'running'
  #overdue: (() => void)[] = []
  readonly #turnMs: number
  /**
   * The callbacks that are deferred to the end of the current event loop iteration. Used only if iterations take
   * simulated time.
   */
  #turn: (() => void)[] = []

  /** `turnMs` is the simulated duration of an event loop iteration. Default: 0. */
  constructor(
    time: Timers & Clock,
    options: { wallOffsetMs?: () => number; turnMs?: number; mayBeWrong?: boolean } & WithProbes = {},
  ) {
    this.mayBeWrong = options.mayBeWrong ?? false
    this.#time = time
    this.#turnMs = options.turnMs ?? 0
    this.#wallOffsetMs = options.wallOffsetMs ?? (() => 0)
    // Simulated work takes no time, so no budget would ever be spent. The scheduler's own clock therefore advances with
    // each reading.
    const { probes } = options
    const stepMs = probes?.knob('limit.step-ms') ?? STEP_MS
    let readings = 0
    this.scheduler = new Scheduler({
      clock: { monotonicMs: () => stepMs * readings++ },
      timers: this,
      onBacklog: (name) => probes?.reach(`scheduler.${name}-backlog`),
    })
  }

  end(): void {
    this.#state = 'over'
    this.#overdue = []
  }

  stop(): void {
    if (this.#state === 'running') this.#state = 'stopped'
  }

  goOn(): void {
    if (this.#state !== 'stopped') return
    this.#state = 'running'
    const overdue = this.#overdue
    this.#overdue = []
    for (const callback of overdue) this.#time.endOfTurn(this.#whileRunning(callback))
  }

  wallMs(): number {
    return this.#time.wallMs() + this.#wallOffsetMs()
  }

  monotonicMs(): number {
    return this.#time.monotonicMs()
  }

  after(delayMs: number, callback: () => void): Timer {
    let isCancelled = false
    const timer = this.#time.after(
      delayMs,
      this.#whileRunning(() => {
        if (!isCancelled) callback()
      }),
    )
    return {
      cancel: () => {
        isCancelled = true
        timer.cancel()
      },
    }
  }

  endOfTurn(callback: () => void): void {
    if (this.#turnMs === 0) return this.#time.endOfTurn(this.#whileRunning(callback))
    this.#turn.push(this.#whileRunning(callback))
    if (this.#turn.length === 1) this.#time.after(this.#turnMs, () => this.#endTurn())
  }

  #endTurn(): void {
    for (const callback of this.#turn.splice(0)) callback()
  }

  soon(callback: () => void): void {
    this.#time.soon(this.#whileRunning(callback))
  }

  sleep(delayMs: number, { signal }: { signal?: AbortSignal } = {}): Promise<void> {
    return sleepWith((wake) => this.after(delayMs, wake), signal)
  }

  #whileRunning(callback: () => void): () => void {
    return () => {
      if (this.#state === 'running') callback()
      else if (this.#state === 'stopped') this.#overdue.push(callback)
    }
  }
}
