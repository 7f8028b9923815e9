/**
 * The simulator's implementation of the brokers' probes (packages/base/src/probes/). It counts states and pairs of
 * states, and decides which rare branches and constants a run uses.
 */
import type { Random } from '@ottla/base'
import type { BranchName, KnobName, Probes, ProbeTable, StateName } from '@ottla/base/probes'
import { CORE_PROBES, REMOTE_PROBES, SHARE_PROBES } from '@ottla/base/testing/internals.ts'
import type { Clock } from '@ottla/base/time'
import { pairOf } from './search/coverage.ts'
import type { Trial } from './search/trial.ts'

export const PROBE_TABLES: readonly ProbeTable[] = [CORE_PROBES, REMOTE_PROBES, SHARE_PROBES]

/** The time window within which two states reached by the same broker are counted as a pair. */
const PAIR_MS = 250
/** Each rare branch is enabled in one in this many runs. */
const BRANCH_ONE_IN = 3
/**
 * The limits and budgets are lowered in one in this many runs, so that most runs batch and pipeline as production does.
 */
const LOW_LIMITS_ONE_IN = 3
/**
 * The simulated network has no send buffer, so a response gets one piece through in each network delay. With smaller
 * pieces than these, a follower cannot keep up with the 500 KB/s of the stopped readers' topic, nor a far follower with
 * a busy producer.
 */
const LARGE_PIECE_BYTES = [30_000, 70_000]
const LARGE_PIECE_FEATURES = ['load:stopped-readers', 'far-broker']
/** The possible values of N, where an enabled branch is taken with probability 1/N. */
const TAKEN_ONE_IN = [2, 4, 16] as const

export class ClusterProbes {
  /**
   * Whether rare branches may be taken. This is true only during fault injection, so that the cluster can quiesce
   * afterwards.
   */
  isBuggifying = false
  /**
   * Called when a broker reaches a probed state. The call happens inside the broker's code, so the callback must only
   * schedule work.
   */
  onReached: ((state: StateName, brokerId: number) => void) | null = null
  readonly #trial: Trial
  readonly #clock: Clock
  readonly #branches = new Map<BranchName, { readonly oneIn: number; readonly random: Random } | null>()
  readonly #knobs = new Map<KnobName, number | undefined>()

  constructor(trial: Trial, clock: Clock) {
    this.#trial = trial
    this.#clock = clock
  }

  /**
   * Returns the probes for one broker process. Probe calls are ignored after the process is killed, because its promise
   * callbacks still run.
   */
  of(brokerId: number, isAlive: () => boolean): Probes {
    const reachedMs = new Map<StateName, number>()
    return {
      reach: (state) => {
        if (!isAlive()) return
        this.#count(state, reachedMs)
        this.onReached?.(state, brokerId)
      },
      buggify: (branch) => this.isBuggifying && isAlive() && this.#takes(branch),
      knob: (name) => this.#knob(name),
    }
  }

  #count(state: StateName, reachedMs: Map<StateName, number>): void {
    const nowMs = this.#clock.monotonicMs()
    this.#trial.count(state)
    if (reachedMs.get(state) === nowMs) return
    for (const [other, atMs] of reachedMs) {
      if (nowMs - atMs > PAIR_MS) reachedMs.delete(other)
      else if (other !== state) this.#trial.pairs.add(pairOf(state, other))
    }
    reachedMs.set(state, nowMs)
  }

  #takes(name: BranchName): boolean {
    let branch = this.#branches.get(name)
    if (branch === undefined) {
      const random = this.#trial.random(`choices of ${name}`)
      const oneIn = TAKEN_ONE_IN[random.below(TAKEN_ONE_IN.length)]!
      branch = this.#trial.has(`buggify:${name}`, BRANCH_ONE_IN) ? { oneIn, random } : null
      this.#branches.set(name, branch)
    }
    if (branch === null || branch.random.below(branch.oneIn) !== 0) return false
    this.#trial.count(name)
    return true
  }

  #knob(name: KnobName): number | undefined {
    if (this.#knobs.has(name)) return this.#knobs.get(name)
    const needsLargePieces =
      name === 'limit.piece-bytes' && LARGE_PIECE_FEATURES.some((one) => this.#trial.features.has(one))
    const values = needsLargePieces ? LARGE_PIECE_BYTES : PROBE_TABLES.flatMap(({ knobs }) => knobs[name] ?? [])
    const isVaried = !name.startsWith('limit.') || this.#trial.has('low-limits', LOW_LIMITS_ONE_IN)
    const value = isVaried ? this.#trial.pick<number | undefined>(`knob:${name}`, [undefined, ...values]) : undefined
    this.#knobs.set(name, value)
    if (value !== undefined) this.#trial.log(`${name} is ${value} in this run`)
    return value
  }
}
