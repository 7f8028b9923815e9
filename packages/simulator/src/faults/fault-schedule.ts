/**
 * Decides which faults a run injects, and when and where. A run uses a few kinds of faults. Some start at random times;
 * the others start within milliseconds of a broker reaching a probe point, usually on that broker. `heal` ends all
 * remaining faults.
 */
import type { Random } from '@ottla/base'
import type { StateName } from '@ottla/base/probes'
import type { Timer } from '@ottla/base/time'
import type { SimulatedCluster } from '../cluster.ts'
import type { Trial } from '../search/trial.ts'
import type { Fault, FaultHost } from './fault.ts'

export interface FaultScheduleOptions {
  /** The cluster, which must have been started with the same trial. */
  readonly cluster: SimulatedCluster
  readonly trial: Trial
  /** Returns the kinds of faults from which the run chooses. */
  readonly faults: (host: FaultHost) => readonly Fault[]
  /** The fault kinds that matter most for the scenario. Every run has one or two of them. */
  readonly favored?: readonly string[]
  /**
   * Matches the probed states in the area that the scenario covers. These states trigger faults more often than other
   * states.
   */
  readonly area?: RegExp | undefined
  /** The maximum pause between two randomly timed faults. Default: derived from the seed. */
  readonly pauseMsMax?: number
}

const KINDS = [2, 3, 3, 4, 5] as const
const FAVORED_KINDS = [1, 2] as const
/**
 * The possible limits on pending fault steps. No new fault starts at the limit. Some faults need a cluster that has
 * recovered from the previous fault.
 */
const PENDING_MAX = [1, 3, 6, Infinity] as const
const PAUSES_MS_MAX = [1_000, 2_000, 4_000] as const
/**
 * The possible values of N, where one in N faults is long. Long faults are rare because an unavailable cluster
 * exercises little code.
 */
const LONG_ONE_IN = [2, 5, 20] as const
const SHORT_MS_MAX = [100, 400, 800] as const
/** The maximum durations of long faults. Most of them exceed the broker session timeout. */
const LONG_MS_MAX = [2_000, 5_000, 9_000] as const
/** In each run, one in this many probed states acts as a fault trigger. */
const TRIGGER_ONE_IN = 4
const TRIGGER_IN_AREA_ONE_IN = 3
const TRIGGER_OUTSIDE_AREA_ONE_IN = 12
/** The possible delays before the first fault, so that most runs write some data first. */
const QUIET_MS = [0, 300, 300, 600] as const
const TRIGGER_DELAYS_MS_MAX = [0, 2, 6, 12] as const
/** One in this many triggered faults targets a random broker instead of the broker that hit the probe. */
const ELSEWHERE_ONE_IN = 4
/**
 * The maximum cooldown of all triggers after a triggered fault. The trigger that fired has a cooldown four times as
 * long.
 */
const TRIGGER_PAUSE_MS_MAX = 1_000
const RESTART_PAUSE_MS = 500

export class FaultSchedule {
  readonly #cluster: SimulatedCluster
  readonly #trial: Trial
  readonly #faults: readonly Fault[]
  readonly #times: Random
  readonly #pauseMsMax: number
  readonly #area: RegExp | undefined
  readonly #pendingMax: number
  readonly #shortMsMax: number
  readonly #longMsMax: number
  readonly #longOneIn: number
  /** The pending steps of active faults. */
  readonly #pending = new Map<Timer, () => void>()
  readonly #atTheEnd: (() => void)[] = []
  /**
   * The earliest time at which each state may trigger a fault. Only the states that are triggers in this run are armed.
   */
  readonly #armedMs = new Map<StateName, number>()
  #allArmedMs: number
  #random: Random
  #startedCount = 0
  #isHealed = false
  #calmSinceMs: number | null = null

  /** Starts fault injection. */
  constructor({ cluster, trial, faults, favored = [], area, pauseMsMax }: FaultScheduleOptions) {
    this.#cluster = cluster
    this.#trial = trial
    this.#times = trial.random('fault times')
    this.#random = trial.random('faults')
    this.#pauseMsMax = pauseMsMax ?? this.#pick(PAUSES_MS_MAX)
    this.#shortMsMax = this.#pick(SHORT_MS_MAX)
    this.#longMsMax = this.#pick(LONG_MS_MAX)
    this.#longOneIn = this.#pick(LONG_ONE_IN)
    const kinds = new Map(faults(this.#host()).map((fault) => [`fault:${fault[0]}`, fault]))
    const preferred = favored.map((name) => `fault:${name}`).filter((name) => kinds.has(name))
    const chosen = trial.some(preferred, this.#pick(FAVORED_KINDS))
    const others = [...kinds.keys()].filter((name) => !chosen.includes(name))
    chosen.push(...trial.some(others, this.#pick(KINDS) - chosen.length))
    this.#faults = chosen.map((name) => kinds.get(name)!)
    this.#area = area
    this.#pendingMax = this.#pick(PENDING_MAX)
    cluster.onFailed = (id) => this.#restart(id)
    cluster.probes!.isBuggifying = true
    cluster.probes!.onReached = (state, id) => this.#trigger(state, id)
    const quietMs = this.#pick(QUIET_MS)
    this.#allArmedMs = cluster.time.monotonicMs() + quietMs
    cluster.time.after(quietMs, () => this.#beginAtRandomTime())
  }

  /**
   * The time since which no fault has been active and all brokers have been serving, or null otherwise. It is sampled
   * on each call.
   */
  get calmSinceMs(): number | null {
    const cluster = this.#cluster
    const isCalm = this.#isHealed && this.#pending.size === 0 && cluster.ids.every((id) => cluster.serving(id) !== null)
    this.#calmSinceMs = isCalm ? (this.#calmSinceMs ?? cluster.time.monotonicMs()) : null
    return this.#calmSinceMs
  }

  /** Ends all faults, restarts the stopped brokers, and stops fault injection. */
  heal(): void {
    this.#trial.log('all faults end')
    this.#isHealed = true
    this.#cluster.probes!.isBuggifying = false
    this.#cluster.probes!.onReached = null
    for (const act of this.#atTheEnd) act()
    for (const [timer, act] of [...this.#pending]) {
      timer.cancel()
      this.#pending.delete(timer)
      act()
    }
    for (const id of this.#cluster.ids) this.#start(id)
  }

  #host(): FaultHost {
    const schedule = this
    return {
      cluster: this.#cluster,
      get random() {
        return schedule.#random
      },
      events: this.#trial,
      log: this.#trial.log,
      start: (id) => this.#start(id),
      later: (act, msMax = this.#longMsMax) => {
        const isLong = this.#random.below(this.#longOneIn) === 0
        return this.#after(1 + this.#random.below(isLong ? msMax : Math.min(this.#shortMsMax, msMax)), act)
      },
      after: (delayMs, act) => this.#after(delayMs, act),
      atTheEnd: (act) => void this.#atTheEnd.push(act),
      pick: (items) => this.#pick(items),
    }
  }

  #beginAtRandomTime(): void {
    const id = this.#cluster.ids[this.#times.below(this.#cluster.ids.length)]!
    this.#cluster.time.after(this.#times.below(this.#pauseMsMax), () => {
      if (this.#isHealed) return
      this.#begin(id, { name: `random-${++this.#startedCount}` })
      this.#beginAtRandomTime()
    })
  }

  #trigger(state: StateName, brokerId: number): void {
    const { time, ids } = this.#cluster
    const nowMs = time.monotonicMs()
    if (nowMs < this.#allArmedMs) return
    if (!this.#armedMs.has(state)) this.#armedMs.set(state, this.#isTrigger(state) ? 0 : Infinity)
    if (nowMs < this.#armedMs.get(state)!) return
    const occurrence = `${state}-${this.#trial.counts.get(state)}`
    const random = this.#trial.random(`trigger ${occurrence}`)
    const pauseMs = random.below(TRIGGER_PAUSE_MS_MAX)
    this.#allArmedMs = nowMs + pauseMs
    this.#armedMs.set(state, nowMs + 4 * pauseMs)
    const id = random.below(ELSEWHERE_ONE_IN) === 0 ? ids[random.below(ids.length)]! : brokerId
    const delayMs = random.float() * TRIGGER_DELAYS_MS_MAX[random.below(TRIGGER_DELAYS_MS_MAX.length)]!
    time.after(delayMs, () => {
      if (this.#isHealed) return
      this.#begin(id, { name: occurrence, cause: `broker ${brokerId} reached ${state} ${delayMs.toFixed(1)} ms ago` })
    })
  }

  #isTrigger(state: StateName): boolean {
    const oneIn = this.#area?.test(state) ? TRIGGER_IN_AREA_ONE_IN : TRIGGER_OUTSIDE_AREA_ONE_IN
    return this.#trial.has(`after:${state}`, this.#area === undefined ? TRIGGER_ONE_IN : oneIn)
  }

  /** Injects a fault. Each fault is registered as a feature of the trial, so that shrinking can disable it. */
  #begin(id: number, { name, cause }: { name: string; cause?: string }): void {
    if (this.#faults.length === 0 || this.#pending.size >= this.#pendingMax) return
    if (!this.#trial.has(`at:${name}`, 1)) return
    if (cause !== undefined) this.#trial.log(cause)
    this.#random = this.#trial.random(`fault ${name}`)
    this.#pick(this.#faults)[1](id)
  }

  #start(id: number): void {
    const { log } = this.#trial
    if (this.#cluster.isRunning(id)) return
    log(`broker ${id} starts`)
    this.#cluster.launchBroker(id).then(
      () => log(`broker ${id} serves`),
      (error: Error) => {
        this.#trial.count('start failed')
        log(`broker ${id} fails to start: ${error.message}`)
        this.#after(RESTART_PAUSE_MS, () => this.#start(id))
      },
    )
  }

  /** Restarts a broker that has exited with an error, as a supervisor would. */
  #restart(id: number): void {
    this.#trial.count('broker failed')
    this.#trial.log(`broker ${id} has exited with an error`)
    this.#after(RESTART_PAUSE_MS, () => this.#start(id))
  }

  #after(delayMs: number, act: () => void): number {
    const { time } = this.#cluster
    const waitMs = this.#isHealed ? Math.min(delayMs, RESTART_PAUSE_MS) : delayMs
    const timer = time.after(waitMs, () => {
      this.#pending.delete(timer)
      act()
    })
    this.#pending.set(timer, act)
    return Math.round(time.monotonicMs() + waitMs)
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]!
  }
}
