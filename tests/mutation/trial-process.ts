/**
 * The process in which trials.ts runs tests. It loads the instrumented text in place of each mutated file, so no file
 * on disk changes. The first message is a `Setup`. Each further one is a `Step`, and gets a `StepResult`.
 */
import { on } from 'node:events'
import { registerHooks } from 'node:module'
import { join, relative } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
// tidy-ignore layers: Mutants must run in the tiers and under the conditions of the test runner.
import { forbidExternalAccess } from '../../scripts/test/hermetic.ts'
import { type CollectedTest, collectTests } from './collected-tests.ts'

export interface Setup {
  readonly root: string
  readonly sources: Readonly<Record<string, string>>
  /** Whether a test fails if it starts a process or connects to another host, as a mutant could make it do. */
  readonly isHermetic: boolean
  /** The id of a mutant that is switched on for the modules that the process itself loads. */
  readonly mutantAtLoad?: string | undefined
}

export interface Step {
  readonly file: string
  /** The test to run. Without it, the step loads the file. */
  readonly index?: number
  /** The id of the mutant that is switched on. */
  readonly mutant?: string | undefined
  /** The mutant throws if it is reached more often, which ends an endless loop. */
  readonly hitsMax?: number | undefined
  readonly timeoutMs: number
}

export interface StepResult {
  readonly outcome: 'passed' | 'failed' | 'timed out' | 'ended the process'
  readonly error?: string
  /** The names of the file's tests, if the step has loaded it. */
  readonly names?: readonly string[]
  /** How often the step has reached each mutant, if none was switched on. */
  readonly hits?: Hits
  /** The mutants that were reached while modules loaded. */
  readonly loadHits?: readonly string[]
}

type Hits = Readonly<Record<string, number>>

/** The global object that instrumented code reads and writes. Hits count as `static` unless there is a current test. */
const instrumentation = {
  activeMutant: '',
  currentTestId: '',
  hitCount: 0,
  hitLimit: undefined as number | undefined,
  mutantCoverage: { static: {} as Hits, perTest: {} as Record<string, Hits> },
}
const TIMED_OUT = Symbol('timed out')
const loaded = new Map<string, readonly CollectedTest[]>()
let failStep: (error: unknown) => void = () => {}

async function prepare({ root, sources, isHermetic, mutantAtLoad = '' }: Setup): Promise<void> {
  instrumentation.activeMutant = mutantAtLoad
  Reflect.set(globalThis, '__stryker__', instrumentation)
  for (const event of ['uncaughtException', 'unhandledRejection']) process.on(event, (error) => failStep(error))
  if (isHermetic) forbidExternalAccess((error) => failStep(error))
  const standIn = import.meta.resolve('./collected-tests.ts')
  registerHooks({
    resolve: (specifier, context, next) => next(specifier === 'node:test' ? standIn : specifier, context),
    load: (url, context, next) => {
      const text = url.startsWith('file:') ? sources[relative(root, fileURLToPath(url))] : undefined
      if (text === undefined) return next(url, context)
      // A module's top level runs only once, so it belongs to no test, even if one imports it on demand.
      const source = `const __test__ = __stryker__.currentTestId; __stryker__.currentTestId = '';
        ${text}
        ;__stryker__.currentTestId = __test__`
      return { format: 'module-typescript', source, shortCircuit: true }
    },
  })
  // This module loads product code, which could not be mutated if that happened before the hooks.
  // tidy-ignore layers: Mutants must run in the tiers and under the conditions of the test runner.
  const { ignoreStalls } = await import('../../scripts/test/clock.ts')
  ignoreStalls()
}

async function perform({ file, index, mutant = '', hitsMax, timeoutMs }: Step, root: string): Promise<StepResult> {
  const { mutantCoverage } = instrumentation
  const currentTestId = index === undefined ? '' : 'test'
  Object.assign(instrumentation, { activeMutant: mutant, currentTestId, hitCount: 0, hitLimit: hitsMax })
  mutantCoverage.perTest = {}
  const stray = Promise.withResolvers<never>()
  failStep = stray.reject
  using _limit = setTimeout(stray.reject, timeoutMs, TIMED_OUT)
  const work = async (): Promise<void> => {
    if (index === undefined) loaded.set(file, await collectTests(join(root, file)))
    else await loaded.get(file)![index]!.run()
  }
  try {
    // An unhandled rejection is reported a turn later, and must not count against the next step.
    await Promise.race([work().finally(nextTurn), stray.promise])
    if (mutant !== '') return { outcome: 'passed' }
    const names = index === undefined ? loaded.get(file)!.map(({ name }) => name) : []
    const hits = mutantCoverage.perTest['test'] ?? {}
    return { outcome: 'passed', names, hits, loadHits: Object.keys(mutantCoverage.static) }
  } catch (error) {
    await nextTurn()
    return error === TIMED_OUT ? { outcome: 'timed out' } : { outcome: 'failed', error: String(error) }
  } finally {
    // What a test has left running must not count as loading.
    Object.assign(instrumentation, { activeMutant: '', currentTestId: 'none', hitLimit: undefined })
    mutantCoverage.static = {}
  }
}

process.on('disconnect', () => process.exit())
const messages = on(process, 'message')
const [setup] = (await messages.next()).value as [Setup]
await prepare(setup)
for await (const [step] of messages) process.send!(await perform(step, setup.root))
