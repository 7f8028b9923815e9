/**
 * Finds out whether the tests notice a mutant, at the least cost. A test file runs once without mutants, when it is
 * first needed, which shows what each of its tests reaches. A mutant then gets only the tests that reach it, the
 * nearest file and the quickest test first, until one fails. The tests stay loaded in a child process
 * (trial-process.ts).
 */
import { type ChildProcess, fork } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { HANG_MS } from '../support/wait-until.ts'
import type { Mutant } from './mutants.ts'
import type { Setup, Step, StepResult } from './trial-process.ts'

export type Verdict = 'killed' | 'timed out' | 'survived' | 'not reached' | 'ended the process'

export interface Trial extends Mutant {
  readonly verdict: Verdict
}

export interface TrialOptions extends Omit<Setup, 'mutantAtLoad'> {
  /** Returns the test files of a mutated file, the nearest first. */
  readonly testsOf: (path: string) => readonly string[]
  readonly jobs: number
  /** Ends the run. The mutants without a verdict are left out. */
  readonly signal: AbortSignal
  /** Is called for a test that fails without a mutant, and therefore is not used. */
  readonly onUnusable: (problem: string) => void
}

interface Test {
  readonly file: string
  readonly index: number
  readonly name: string
  readonly hits: Readonly<Record<string, number>>
  readonly durationMs: number
}

/** A test times out after this time plus a multiple of its own. */
const TIMEOUT_MS = 2_000
const TIMEOUT_FACTOR = 4
const HITS_FACTOR = 100
const HEAP_MB_MAX = 2_048

/** Returns the verdicts, and tries the mutants in the given order. */
export async function tryMutants(mutants: readonly Mutant[], options: TrialOptions): Promise<Trial[]> {
  const trials: Trial[] = []
  const waiting = mutants.values()
  const judge = new Judge(options)
  const work = async (): Promise<void> => {
    using child = new TrialProcess(options)
    for (const mutant of waiting) trials.push({ ...mutant, verdict: await judge.verdictOf(mutant, child) })
  }
  for (const result of await Promise.allSettled(Array.from({ length: options.jobs }, work)))
    if (result.status === 'rejected' && !options.signal.aborted) throw result.reason
  return trials
}

class Judge {
  readonly #options: TrialOptions
  readonly #surveys = new Map<string, Promise<Test[]>>()
  readonly #unusable = new Set<Test>()
  /** The ids of the mutants that are reached while modules load. */
  readonly #atLoad = new Set<string>()

  constructor(options: TrialOptions) {
    this.#options = options
  }

  async verdictOf({ id, fileName }: Mutant, child: TrialProcess): Promise<Verdict> {
    const files = this.#options.testsOf(fileName)
    let isReached = false
    for await (const test of this.#testsIn(files, child)) {
      if (test.hits[id] === undefined) continue
      const { outcome } = await child.run(test, { mutant: id, hitsMax: HITS_FACTOR * test.hits[id] })
      if (outcome !== 'passed' && (await this.#isRepeatable(test, child))) return verdictFor(outcome)
      isReached ||= outcome === 'passed'
    }
    if (isReached) return 'survived'
    if (!this.#atLoad.has(id)) return 'not reached'
    // This mutant takes effect only in a new process, and any test may depend on it.
    using fresh = new TrialProcess(this.#options, id)
    for await (const test of this.#testsIn(files, child)) {
      const { outcome } = await fresh.run(test, { mutant: id })
      if (outcome !== 'passed') return verdictFor(outcome)
    }
    return 'survived'
  }

  async *#testsIn(files: readonly string[], child: TrialProcess): AsyncGenerator<Test> {
    for (const file of files) {
      if (!this.#surveys.has(file)) this.#surveys.set(file, this.#survey(file, child))
      yield* (await this.#surveys.get(file)!).filter((test) => !this.#unusable.has(test))
    }
  }

  /** Runs the file without mutants. Returns the tests that pass, the quickest first. */
  async #survey(file: string, child: TrialProcess): Promise<Test[]> {
    const note = (name: string, { outcome, error = outcome, loadHits = [] }: StepResult): boolean => {
      for (const id of loadHits) this.#atLoad.add(id)
      if (outcome !== 'passed') this.#options.onUnusable(`${file}: ${name}: ${error}`)
      return outcome === 'passed'
    }
    const loading = await child.load(file)
    if (!note('cannot be loaded', loading)) return []
    const tests: Test[] = []
    for (const [index, name] of loading.names!.entries()) {
      const startMs = performance.now()
      const result = await child.run({ file, index, durationMs: HANG_MS / TIMEOUT_FACTOR })
      if (note(name, result))
        tests.push({ file, index, name, hits: result.hits!, durationMs: performance.now() - startMs })
    }
    return tests.sort((a, b) => a.durationMs - b.durationMs)
  }

  /** A test that passes only once in a process, or only on an idle machine, would seem to kill every mutant. */
  async #isRepeatable(test: Test, child: TrialProcess): Promise<boolean> {
    const passes = async (): Promise<boolean> => (await child.run(test)).outcome === 'passed'
    if (await passes()) return true
    // The mutant may have damaged what the tests share.
    child.stop()
    if ((await passes()) && (await passes())) return true
    this.#unusable.add(test)
    this.#options.onUnusable(`${test.file}: ${test.name}: fails when it is repeated`)
    return false
  }
}

function verdictFor(outcome: Exclude<StepResult['outcome'], 'passed'>): Verdict {
  return outcome === 'failed' ? 'killed' : outcome
}

/** Starts its process on demand, and again after that has ended. */
class TrialProcess {
  readonly #options: TrialOptions
  readonly #mutantAtLoad: string | undefined
  /** A mutant may write to a relative path. */
  readonly #directory = mkdtempSync(join(tmpdir(), 'ottla-mutation-'))
  readonly #loaded = new Map<string, StepResult>()
  #child: ChildProcess | null = null

  constructor(options: TrialOptions, mutantAtLoad?: string) {
    this.#options = options
    this.#mutantAtLoad = mutantAtLoad
  }

  async load(file: string): Promise<StepResult> {
    const result =
      this.#loaded.get(file) ?? (await this.#perform({ file, mutant: this.#mutantAtLoad, timeoutMs: HANG_MS }))
    if (result.outcome === 'passed') this.#loaded.set(file, result)
    return result
  }

  async run(
    { file, index, durationMs }: Pick<Test, 'file' | 'index' | 'durationMs'>,
    activation: Pick<Step, 'mutant' | 'hitsMax'> = {},
  ): Promise<StepResult> {
    const loading = await this.load(file)
    if (loading.outcome !== 'passed') return loading
    return await this.#perform({ file, index, ...activation, timeoutMs: TIMEOUT_MS + TIMEOUT_FACTOR * durationMs })
  }

  /** Also ends the servers that tests have started. */
  stop(): void {
    try {
      if (this.#child !== null) process.kill(-this.#child.pid!, 'SIGKILL')
    } catch {
      // All processes of the group have exited.
    }
    this.#child = null
    this.#loaded.clear()
  }

  [Symbol.dispose](): void {
    this.stop()
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 3 })
  }

  async #perform(step: Step): Promise<StepResult> {
    const { signal } = this.#options
    signal.throwIfAborted()
    this.#child ??= this.#start()
    const child = this.#child
    const { promise, resolve } = Promise.withResolvers<StepResult>()
    const end = (outcome: StepResult['outcome']): void => {
      this.stop()
      resolve({ outcome })
    }
    const onEnd = (): void => end('ended the process')
    // The process cannot enforce the timeout itself while its event loop is blocked.
    using _watchdog = setTimeout(end, step.timeoutMs + TIMEOUT_MS, 'timed out')
    signal.addEventListener('abort', onEnd)
    child
      .on('message', resolve)
      .on('exit', onEnd)
      .send(step, (error) => error && onEnd())
    const result = await promise
    child.off('message', resolve).off('exit', onEnd)
    signal.removeEventListener('abort', onEnd)
    signal.throwIfAborted()
    return result
  }

  #start(): ChildProcess {
    const { root, sources, isHermetic } = this.#options
    const child = fork(join(import.meta.dirname, 'trial-process.ts'), {
      cwd: this.#directory,
      execArgv: [`--max-old-space-size=${HEAP_MB_MAX}`],
      detached: true,
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    })
    child.send({ root, sources, isHermetic, mutantAtLoad: this.#mutantAtLoad } satisfies Setup, () => {})
    return child
  }
}
