/**
 * Wraps fast-check so that it uses the seeds of `seeds.ts`, including the variables `TEST_SEED`, `TEST_SEEDS` and
 * `TEST_SEEDS_FROM`.
 */
import { assert as assertWithOneSeed, type Property } from 'fast-check'
import { chosenRuns, seedFailed } from './seeds.ts'

// The `assert` below replaces that of fast-check.
export * from 'fast-check'

interface Options {
  /** The number of values to generate. */
  readonly numRuns?: number
}

/** Checks a property. On failure, the error includes the minimal counterexample and the command to reproduce it. */
export async function assert<Values>(property: Property<Values>, { numRuns = 100 }: Options = {}): Promise<void> {
  // Several test files may share a process, so the calling file is determined from the stack trace.
  const file = /file:\S+\.test\.ts/.exec(new Error().stack!)?.[0] ?? import.meta.url
  for (const runs of chosenRuns({ file, count: numRuns })) {
    await assertWithOneSeed(property, runs).catch((error: Error) => {
      throw seedFailed({ seed: runs.seed, file }, error)
    })
  }
}
