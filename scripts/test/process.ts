/**
 * Runs test files in this process, one after another, and writes a line of JSON for each event to file descriptor 3.
 * main.ts starts this script, and decides which files share a process.
 *
 *   process.ts [--hermetic] [--no-skips] --timeout MS FILE...
 */
import { writeSync } from 'node:fs'
import { flushCompileCache } from 'node:module'
import { constants } from 'node:os'
import { resolve } from 'node:path'
import type { EventData } from 'node:test'
import { pathToFileURL } from 'node:url'
import { inspect, parseArgs } from 'node:util'
import { ignoreStalls } from './clock.ts'
import { forbidExternalAccess } from './hermetic.ts'

export type TestEvent =
  | { readonly kind: 'started'; readonly name: string; readonly file: string }
  | { readonly kind: 'passed'; readonly name: string; readonly file: string }
  /** `detail` is the reason for the skip, or the error. */
  | { readonly kind: 'skipped' | 'failed'; readonly name: string; readonly file: string; readonly detail: string }

const EVENTS_DESCRIPTOR = 3

let running = { name: 'loading the test files', file: '' }
let hasEnded = false
const failedFiles = new Set<string>()

function emit(event: TestEvent): void {
  writeSync(EVENTS_DESCRIPTOR, `${JSON.stringify(event)}\n`)
}

function failRunningTest(error: unknown): void {
  emit({ kind: 'failed', ...running, detail: inspect(error) })
}

/**
 * node:test installs an async hook that sees every promise, only to attribute uncaught errors to tests. The hook
 * accounts for more than a quarter of the CPU time of tests with a fake clock. Here uncaught errors are attributed to
 * the test that started last instead. This must run before node:test is loaded.
 */
function disablePromiseTracking(): void {
  const hooks = process.getBuiltinModule('node:async_hooks')
  const { createHook } = hooks
  hooks.createHook = (callbacks) => createHook(Object.assign({ trackPromises: false }, callbacks))
  process.on('uncaughtException', failRunningTest).on('unhandledRejection', failRunningTest)
}

function onPass({ name, file = '', skip, todo, details }: EventData.TestPass): void {
  const reason = skip ?? false
  if (reason !== false) {
    const detail = reason === true ? 'no reason given' : reason
    if (values['no-skips'] === true) emit({ kind: 'failed', name, file, detail: `No test may be skipped: ${detail}` })
    else emit({ kind: 'skipped', name, file, detail })
  } else if (todo !== undefined) {
    emit({
      kind: 'failed',
      name,
      file,
      detail: 'This todo test passes. Remove its mark, and its entry in docs/reference/known-issues.md',
    })
    process.exitCode = 1
  } else if (details.type !== 'suite') emit({ kind: 'passed', name, file })
}

function onFail({ name, file = '', todo, details: { error } }: EventData.TestFail): void {
  // A todo test reproduces a known issue only if an assertion fails. Any other error means that the test is broken.
  if (todo !== undefined && (error.cause as { code?: unknown } | undefined)?.code === 'ERR_ASSERTION') {
    emit({ kind: 'skipped', name, file, detail: `known issue: ${todo}` })
    return
  }
  // The failed subtests have already been reported.
  if ('failureType' in error && error.failureType === 'subtestsFailed') return
  failedFiles.add(file)
  emit({ kind: 'failed', name, file, detail: inspect(error.cause ?? error) })
}

/**
 * node:test ignores the error of a file that throws after it has declared a test, although the file's remaining tests
 * never run. A second import does not evaluate the file again, but rejects with the same error.
 */
async function reportLoadErrors(files: readonly string[]): Promise<void> {
  for (const file of files.map((path) => resolve(path)).filter((path) => !failedFiles.has(path))) {
    await import(pathToFileURL(file).href).catch((error: unknown) => {
      emit({ kind: 'failed', name: 'loading the file', file, detail: inspect(error) })
    })
  }
}

function rejectOnly(): never {
  throw new Error('Remove ".only": it would silently skip the tests of all files that share this process')
}

const { values, positionals } = parseArgs({
  options: { hermetic: { type: 'boolean' }, 'no-skips': { type: 'boolean' }, timeout: { type: 'string' } },
  allowPositionals: true,
})
disablePromiseTracking()
ignoreStalls()
if (values.hermetic === true) forbidExternalAccess(failRunningTest)
// Exit explicitly on a signal, so that the exit handlers stop the test's brokers and remove its directories.
for (const signal of ['SIGINT', 'SIGTERM'] as const)
  process.once(signal, () => process.exit(128 + constants.signals[signal]))
process.once('exit', (code) => {
  if (code === 0 && !hasEnded) failRunningTest(new Error('The process has exited before its tests have ended'))
})
const { describe, run, test } = await import('node:test')
for (const declare of [describe, test]) Object.assign(declare, { only: rejectOnly })
run({ files: positionals, isolation: 'none', timeout: Number(values.timeout) })
  // Node would write the cache only at exit, and the processes that start meanwhile would strip and compile the same
  // files again.
  .once('test:dequeue', () => flushCompileCache())
  .on('test:dequeue', ({ name, file = '' }) => {
    running = { name, file }
    emit({ kind: 'started', name, file })
  })
  .on('test:pass', onPass)
  .on('test:fail', onFail)
  .on('test:summary', async ({ success }) => {
    if (!success) process.exitCode = 1
    await reportLoadErrors(positionals)
    hasEnded = true
  })
  .resume()
