/**
 * Stands in for `node:test` in a mutation run. `node:test` runs each test once for each process, and loading a test
 * file takes a hundred times as long as running the few tests that reach a mutant. This module collects the tests
 * instead, so that they can run repeatedly.
 */
import { pathToFileURL } from 'node:url'

export const { mock } = process.getBuiltinModule('node:test')

/** The mocks of methods since the last test. */
const methodMocks: { readonly mock: { restore(): void } }[] = []
mock.method = new Proxy(mock.method, {
  apply(method, tracker, args) {
    methodMocks.push(Reflect.apply(method, tracker, args))
    return methodMocks.at(-1)
  },
})

type Body = (context: object) => unknown
type Declaration = [name: string, body: Body] | [name: string, options: { readonly skip?: unknown }, body: Body]

export interface CollectedTest {
  readonly name: string
  /** Rejects if the test fails. */
  run(): Promise<void>
}

interface Hooks {
  /** Those that have not run yet. */
  readonly before: (() => unknown)[]
  readonly afterEach: (() => unknown)[]
}

let collected: CollectedTest[] = []
/** The hooks of the file that is being loaded. They apply to all of its tests, even if they are declared in a suite. */
let hooks: Hooks = { before: [], afterEach: [] }

/** Loads a test file, and returns its tests. */
export async function collectTests(path: string): Promise<CollectedTest[]> {
  collected = []
  hooks = { before: [], afterEach: [] }
  await import(pathToFileURL(path).href)
  return collected
}

export function test(...declaration: Declaration): void {
  const body = bodyOf(declaration)
  const own = hooks
  if (body !== null) collected.push({ name: declaration[0], run: () => runWithHooks(body, own) })
}

export function describe(...declaration: Declaration): void {
  bodyOf(declaration)?.({})
}

export { test as it }

export function before(hook: () => unknown): void {
  hooks.before.push(hook)
}

export function afterEach(hook: () => unknown): void {
  hooks.afterEach.push(hook)
}

/** The process is killed after its last mutant, so a file's final cleanup never runs. */
export function after(): void {}

/** Returns null for a skipped test. */
function bodyOf(declaration: Declaration): Body | null {
  if (declaration.length === 2) return declaration[1]
  return declaration[1].skip ? null : declaration[2]
}

async function runWithHooks(body: Body, { before, afterEach }: Hooks): Promise<void> {
  for (const hook of before.splice(0)) await hook()
  try {
    await run(body)
  } finally {
    for (const hook of afterEach) await hook()
  }
}

async function run(body: Body): Promise<void> {
  const cleanups: (() => unknown)[] = []
  const ended = new AbortController()
  let isTodo = false
  try {
    await body({
      mock,
      signal: ended.signal,
      after: (cleanup: () => unknown) => cleanups.push(cleanup),
      todo: () => (isTodo = true),
      diagnostic: () => {},
      test: (_name: string, subtest: Body) => run(subtest),
    })
  } catch (error) {
    if (!isTodo) throw error
  } finally {
    ended.abort()
    mock.reset()
    // Node restores the oldest mock first, so a method that was mocked twice would keep its first mock in later tests.
    for (const one of methodMocks.splice(0).reverse()) one.mock.restore()
    for (const cleanup of cleanups) await cleanup()
  }
}
