import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'

const END_PROCESS = new URL('./end-process.ts', import.meta.url).href
/** Timeout for a process that never exits, in ms. */
const HANGS_MS = 30_000

test('an idle process exits without calling process.exit, which can hang', () => {
  const { status, stdout } = ended(`endProcess(3)`)
  assert.deepEqual([status, stdout], [3, ''])
})

test('an open server does not prevent the process from exiting', () => {
  const { status, stdout } = ended(`createServer().listen(0, '127.0.0.1', () => endProcess(3))`)
  assert.deepEqual([status, stdout], [3, 'process.exit'])
})

/** Runs the given code in a child process that reports any call to `process.exit`. */
function ended(lines: string) {
  const script = `
    import { writeSync } from 'node:fs'
    import { createServer } from 'node:net'
    import { endProcess } from '${END_PROCESS}'
    const { exit } = process
    process.exit = (code) => (writeSync(1, 'process.exit'), exit(code))
    ${lines}`
  const options = { encoding: 'utf8', timeout: HANGS_MS } as const
  return spawnSync(process.execPath, ['--input-type=module', '--eval', script], options)
}
