/**
 * Stands in for `node:test` in a mutation run. `node:test` runs each test once for each process, and loading a test file takes a hundred
 * times as long as running the few tests that reach a mutant. This module collects the tests instead, so that they can run repeatedly.
 */
import { pathToFileURL } from 'node:url'

export const { mock } = process.getBuiltinModule('node:test')

type Body = (context: object) => unknown
type Declaration = [name: string, body: Body] | [name: string, options: { readonly skip?: unknown }, body: Body]

export interface CollectedTest {
  readonly name: string
  /** Rejects if the test fails. */
  run(): Promise<void>
}

let collected: CollectedTest[] = []

/** Loads a test file, and returns its tests. */
export async function collectTests(path: string): Promise<CollectedTest[]> {
  collected = []
  await import(pathToFileURL(path).href)
  return collected
}

export function test(...declaration: Declaration): void {
  const body = bodyOf(declaration)
  if (body !== null) collected.push({ name: declaration[0], run: () => run(body) })
}

export function describe(...declaration: Declaration): void {
  bodyOf(declaration)?.({})
}

export { test as it }

/** The process is killed after its last mutant, so a file's final cleanup never runs. */
export function after(): void {}

/** Returns null for a skipped test. */
function bodyOf(declaration: Declaration): Body | null {
  if (declaration.length === 2) return declaration[1]
  return declaration[1].skip ? null : declaration[2]
}

async function run(body: Body): Promise<void> {
  const cleanups: (() => unknown)[] = []
  let isTodo = false
  try {
    await body({
      mock,
      after: (cleanup: () => unknown) => cleanups.push(cleanup),
      todo: () => (isTodo = true),
      diagnostic: () => {},
      test: (_name: string, subtest: Body) => run(subtest),
    })
  } catch (error) {
    if (!isTodo) throw error
  } finally {
    mock.reset()
    for (const cleanup of cleanups) await cleanup()
  }
}
