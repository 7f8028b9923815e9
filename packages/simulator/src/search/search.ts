/**
 * Distributes cases to workers until a limit is reached. Each scenario or test file gets the same CPU time, or the same
 * number of seeds.
 */
import { systemClock } from '@ottla/base/time'
import { type Case, isTestFile, type Result } from './case.ts'
import { type Coverage, MODELS } from './coverage.ts'
import { modelFiles } from './model-files.ts'
import { Worker } from './worker.ts'

export interface SearchOptions {
  /** Scenarios, test files, or `models` for all test files in turn. */
  readonly focuses: readonly string[]
  /** The fields that all cases share. */
  readonly common: Omit<Case, 'focus' | 'seed'>
  /** The first seed for each scenario or test file. */
  readonly from: number
  /** The time budget of the search. No new run starts after it has elapsed. */
  readonly durationMs: number
  /** The maximum number of runs per scenario or test file. */
  readonly runsMax: number
  readonly jobs: number
  readonly coverage: Coverage
  /**
   * Called for each failure. It may use the worker, for example to shrink the case. Resolves with true if the search
   * should continue.
   */
  readonly onFailure: (failed: Result, worker: Worker) => Promise<boolean>
}

/** An upper bound on the number of consecutive seeds that one run of a test file uses. */
const SEEDS_PER_FILE = 1_000

export async function search(options: SearchOptions): Promise<void> {
  const { focuses, common, from, runsMax, coverage } = options
  const endMs = systemClock.monotonicMs() + options.durationMs
  const started = new Map(focuses.map((focus) => [focus, 0]))
  const files = focuses.includes(MODELS) ? modelFiles() : []
  let isStopped = false

  /** Returns the cost so far, including runs in flight so that the workers do not all choose the same scenario. */
  const costOf = (focus: string): number => {
    const { runs, cpuMs } = coverage.totalsOf(isTestFile(focus) ? MODELS : focus)
    return ((cpuMs + 1) / (runs + 1)) * started.get(focus)!
  }
  const next = (): Case | null => {
    if (isStopped || systemClock.monotonicMs() >= endMs) return null
    const [focus] = focuses.filter((one) => started.get(one)! < runsMax).sort((a, b) => costOf(a) - costOf(b))
    if (focus === undefined) return null
    const index = started.get(focus)!
    started.set(focus, index + 1)
    if (focus !== MODELS && !isTestFile(focus)) return { ...common, focus, seed: from + index }
    return {
      focus: focus === MODELS ? files[(from + index) % files.length]! : focus,
      seed: from + index * SEEDS_PER_FILE,
    }
  }
  const work = async (): Promise<void> => {
    using worker = new Worker(common.plant)
    for (let one = next(); one !== null; one = next()) {
      const result = await worker.run(one)
      coverage.add(result)
      if (result.anomalies.length > 0 && !isStopped && !(await options.onFailure(result, worker))) isStopped = true
    }
  }
  await Promise.all(Array.from({ length: options.jobs }, work))
}
