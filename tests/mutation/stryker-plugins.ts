/**
 * Stryker's plugins for this project: a test runner, and the rule for code that is not mutated. Stryker loads this file in its own process
 * and in each worker. The types are the parts of `@stryker-mutator/api` that are used here, because Stryker is installed on demand.
 */
import { readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { join, relative } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { REPOSITORY } from '../support/processes.ts'
import { type CollectedTest, collectTests } from './collected-tests.ts'

/** The test files of each mutated file, by their paths from the root of the repository. */
export type TestsByFile = Readonly<Record<string, readonly string[]>>

type Hits = Record<string, number>

/** The global object that instrumented code reads and writes. */
interface Instrumentation {
  activeMutant?: string
  currentTestId?: string | undefined
  hitCount?: number
  hitLimit?: number | undefined
  mutantCoverage?: { static: Hits; perTest: Record<string, Hits> }
}

interface MutantRun {
  readonly activeMutant: { readonly id: string; readonly fileName: string }
  readonly mutantActivation: 'runtime' | 'static'
  readonly testFilter?: readonly string[]
  readonly hitLimit?: number
}

/** Runs the tests in place. Stryker's sandbox, the working directory, holds only the instrumented files, which replace their originals. */
class Runner {
  static readonly inject = ['options']
  readonly #testsByFile: TestsByFile
  readonly #instrumentation: Instrumentation = {}
  readonly #loaded = new Map<string, Map<string, CollectedTest>>()
  /** The ids of the tests that have killed a mutant, the latest last. */
  readonly #killers: string[] = []
  #failRunningTest: (error: unknown) => void = () => {}

  constructor({ testsByFile }: { readonly testsByFile: TestsByFile }) {
    this.#testsByFile = testsByFile
  }

  capabilities() {
    return { reloadEnvironment: false }
  }

  init(): void {
    Reflect.set(globalThis, '__stryker__', this.#instrumentation)
    for (const event of ['uncaughtException', 'unhandledRejection'])
      process.removeAllListeners(event).on(event, (error) => this.#failRunningTest(error))
    const standIn = import.meta.resolve('./collected-tests.ts')
    registerHooks({
      resolve: (specifier, context, next) => next(specifier === 'node:test' ? standIn : specifier, context),
      load: (url, context, next) => {
        const path = url.startsWith('file:') ? relative(REPOSITORY, fileURLToPath(url)) : ''
        if (!Object.hasOwn(this.#testsByFile, path)) return next(url, context)
        return { format: 'module-typescript', source: readFileSync(path, 'utf8'), shortCircuit: true }
      },
    })
  }

  async dryRun() {
    const tests = []
    for (const [id, test] of await this.#load(Object.values(this.#testsByFile).flat())) {
      this.#instrumentation.currentTestId = id
      const startMs = performance.now()
      // A test that passes only once in a process would seem to kill every mutant.
      const failureMessage = (await this.#failureOf(test)) ?? (await this.#failureOf(test))
      const status = failureMessage === null ? 0 : 1
      tests.push({ id, name: test.name, timeSpentMs: performance.now() - startMs, status, failureMessage })
    }
    const coverage = this.#instrumentation.mutantCoverage ?? { static: {}, perTest: {} }
    // Each mutant that is reached while the files load needs a new process, unless a test reaches it too.
    for (const hits of Object.values(coverage.perTest)) for (const id of Object.keys(hits)) delete coverage.static[id]
    return { status: 'complete', tests, mutantCoverage: coverage }
  }

  async mutantRun({ activeMutant, mutantActivation, testFilter, hitLimit }: MutantRun) {
    const activation = { activeMutant: activeMutant.id, hitCount: 0, hitLimit }
    Object.assign(
      this.#instrumentation,
      mutantActivation === 'static' ? activation : { activeMutant: '', hitLimit: undefined },
    )
    const killed = (failureMessage: string, killedBy: string[]) => ({
      status: 'killed',
      failureMessage,
      killedBy,
      nrOfTests: 1,
    })
    const all = await this.#load(this.#testsByFile[relative(REPOSITORY, activeMutant.fileName)]!).catch(String)
    if (typeof all === 'string') return killed(all, [])
    Object.assign(this.#instrumentation, activation)
    const tests = [...all].filter(([id]) => testFilter?.includes(id) ?? true)
    // Mutants arrive in the order of the source, and the same test often kills the next one too.
    tests.sort(([a], [b]) => this.#killers.lastIndexOf(b) - this.#killers.lastIndexOf(a))
    for (const [id, test] of tests) {
      const failure = await this.#failureOf(test)
      if (failure === null) continue
      this.#killers.push(id)
      return killed(failure, [id])
    }
    return { status: 'survived', nrOfTests: tests.length }
  }

  /** Returns the tests of the files by their ids. */
  async #load(files: readonly string[]): Promise<Map<string, CollectedTest>> {
    for (const file of files) {
      if (this.#loaded.has(file)) continue
      const tests = await collectTests(join(REPOSITORY, file))
      this.#loaded.set(file, new Map(tests.map((test, index) => [`${file}#${index}`, test])))
    }
    return new Map(files.flatMap((file) => [...this.#loaded.get(file)!]))
  }

  /** Returns null if the test passes. */
  async #failureOf(test: CollectedTest): Promise<string | null> {
    const stray = Promise.withResolvers<never>()
    this.#failRunningTest = stray.reject
    try {
      // An unhandled rejection is reported a turn later, and must not count against the next test.
      await Promise.race([test.run().finally(nextTurn), stray.promise])
      return null
    } catch (error) {
      await nextTurn()
      return String(error)
    }
  }
}

/** The parts of Babel's NodePath that `shouldIgnore` reads. */
interface SyntaxPath {
  readonly node: {
    readonly type: string
    readonly async?: boolean
    readonly elements?: unknown[]
    readonly key?: { readonly name?: string }
  }
  get(field: string): SyntaxPath
  toString(): string
}

const DIAGNOSTIC_CALL = /^assert$|\b(logger|log)\??\.(debug|info|warn|error)$|\bprobes\?\.\w+$/i

/** Returns why a piece of code is not mutated, or undefined. No decision depends on assertions, log lines, probes or the words of a message. */
function shouldIgnore(path: SyntaxPath): string | undefined {
  const { type, key } = path.node
  const call = type === 'ExpressionStatement' ? path.get('expression') : path
  if (call.node.type.endsWith('CallExpression') && DIAGNOSTIC_CALL.test(String(call.get('callee')))) return 'diagnostic'
  // Stryker fills an empty array with a string, which the type checker would reject.
  if (type === 'ArrayExpression' && path.node.elements?.length === 0) return 'ill-typed'
  if (type === 'ClassMethod' && key?.name === 'verify' && !path.node.async) return 'diagnostic'
  if ((type === 'StringLiteral' || type === 'TemplateLiteral') && isProse(String(path))) return 'prose'
  return undefined
}

/** A key that is joined from values has spaces too, but no word. */
function isProse(literal: string): boolean {
  const text = literal.replaceAll(/\$\{[^}]*\}/g, '')
  return text.includes(' ') && /[a-z]{2}/i.test(text)
}

export const strykerPlugins = [
  { kind: 'TestRunner', name: 'node-test', injectableClass: Runner },
  { kind: 'Ignore', name: 'diagnostics', value: { shouldIgnore } },
]
