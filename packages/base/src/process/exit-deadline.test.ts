import assert from 'node:assert/strict'
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { run as runProgram } from '../../../../tests/support/processes.ts'

const EXIT_DEADLINE = new URL('./exit-deadline.ts', import.meta.url).href
const NEVER_MS = 3_600_000

/** Runs the code with a `deadline`, and resolves when the process and its watchdog have both exited. */
async function run(code: string, limits: { exitMsMax?: number; killDelayMs?: number }) {
  const options = { level: 'info', format: 'json', exitMsMax: NEVER_MS, killDelayMs: NEVER_MS, ...limits }
  const script = `
    import { ExitDeadline } from '${EXIT_DEADLINE}'
    const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
    const deadline = new ExitDeadline(${JSON.stringify(options)})
    ${code}`
  using directory = mkdtempDisposableSync(join(tmpdir(), 'ottla-exit-'))
  const args = ['--input-type=module', '--eval', script]
  const { exitCode, signal, errors: log } = await runProgram(process.execPath, args, { cwd: directory.path })
  const lines = log.split('\n').filter((line) => line.includes('"level":"error"'))
  return { end: signal ?? exitCode, errors: lines.map((line) => JSON.parse(line).message).join('\n') }
}

describe('ExitDeadline', () => {
  test('keeps the exit code of a shutdown that completes', async () => {
    const code = `deadline.begin(); deadline[Symbol.dispose](); deadline.waitFor('a late step', 1); process.exitCode = 3`
    assert.deepEqual(await run(code, {}), { end: 3, errors: '' })
  })

  test('gives each step its own time, however long the shutdown takes', async () => {
    const code = `
      const { mock } = await import('node:test')
      mock.timers.enable({ apis: ['setTimeout'] })
      for (let log = 0; log < 100; log++) {
        deadline.waitFor('the logs to close')
        mock.timers.tick(59_999)
      }
      deadline.waitFor('the store to close')
      deadline.begin()
      mock.timers.tick(60_000)`
    const { end, errors } = await run(code, {})
    assert.equal(end, 1)
    assert.match(errors, /^Timed out waiting for the store to close;.*$/)
  })

  test('ends a step that hangs even if no watchdog can be started', async () => {
    const { end, errors } = await run(`process.execPath = '/missing'; deadline.waitFor('a reply', 1)`, {})
    assert.equal(end, 1)
    assert.match(errors, /^Timed out waiting for a reply;/)
  })

  test('kills a process whose event loop is blocked', async () => {
    const { end, errors } = await run(`deadline.waitFor('a reply', 1); block()`, { killDelayMs: 1 })
    assert.equal(end, 'SIGKILL')
    assert.match(errors, /^The process is blocked while waiting for a reply;/)
  })

  const BLOCKED_EXITS = {
    'in an exit listener': `process.on('exit', block); deadline[Symbol.dispose]()`,
    'after an uncaught error': `process.on('exit', block); setImmediate(() => { throw new Error('A bug') })`,
    // Node waits for its thread pool after it has terminated the worker threads. Opening a FIFO blocks until it has a
    // writer.
    'in its thread pool, after the last line of JavaScript': `
      const { execFileSync } = await import('node:child_process')
      const { open } = await import('node:fs')
      execFileSync('mkfifo', ['fifo'])
      open('fifo', () => {})
      process.exit(0)`,
  }
  for (const [where, code] of Object.entries(BLOCKED_EXITS)) {
    test(`kills a process that is blocked ${where}`, async () => {
      const { end, errors } = await run(code, { exitMsMax: 1 })
      assert.equal(end, 'SIGKILL')
      assert.match(errors, /^The process is blocked while waiting for Node to exit/)
    })
  }
})
