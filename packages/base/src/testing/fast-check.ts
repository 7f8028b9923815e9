/**
 * Wraps fast-check so that it uses the seeds of `seeds.ts`, including the variables `TEST_SEED`, `TEST_SEEDS` and
 * `TEST_SEEDS_FROM`.
 */
import {
  assert as assertWithOneSeed,
  defaultReportMessage,
  type IAsyncProperty,
  type IProperty,
  type RunDetails,
} from 'fast-check'
import { chosenRuns, seedFailed } from './seeds.ts'

// The `assert` below replaces that of fast-check.
export * from 'fast-check'

interface Options {
  /** The number of values to generate. */
  readonly numRuns?: number
}

/** Checks a property. On failure, the error includes the minimal counterexample and the command to reproduce it. */
export function assert<Values>(property: IProperty<Values>, options?: Options): void
// This overload is the second, because Biome would otherwise take the result of each call for a floating promise.
export function assert<Values>(property: IAsyncProperty<Values>, options?: Options): Promise<void>
export function assert<Values>(
  property: IAsyncProperty<Values> | IProperty<Values>,
  { numRuns = 100 }: Options = {},
): Promise<void> | void {
  // Several test files may share a process, so the calling file is determined from the stack trace.
  const file = /file:\S+\.test\.ts/.exec(new Error().stack!)?.[0] ?? import.meta.url
  const reporter = (run: RunDetails<Values>): void => {
    if (!run.failed) return
    throw seedFailed({ seed: run.seed, file }, new Error(defaultReportMessage(run), { cause: run.errorInstance }))
  }
  const ran = chosenRuns({ file, count: numRuns }).map((runs) =>
    assertWithOneSeed(property as IProperty<Values>, { ...runs, reporter }),
  )
  if (property.isAsync()) return Promise.all(ran).then(() => undefined)
}
