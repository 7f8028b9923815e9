/**
 * Tests the components of `npm test` with purpose-written test files. A runner that misses a failure would hide every
 * other bug.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { TempDirectory } from '../../tests/support/temp-directory.ts'
import { waitUntil } from '../../tests/support/wait-until.ts'
import { type Job, JobPool, nextJob } from './jobs.ts'
import { TestReport } from './report.ts'
import { ROOT } from './tiers.ts'

const JOB = { cores: 1, silenceMsMax: 60_000 }

/** A job that runs these statements as a test file. */
function testJob(t: TestContext, source: string, flags: readonly string[] = []): Job {
  const directory = mkdtempSync(join(tmpdir(), 'ottla-run-tests-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const file = join(directory, 'sample.mjs')
  writeFileSync(file, `import { before, describe, test } from 'node:test'\n${source}`)
  return {
    name: 'sample',
    command: [process.execPath, 'scripts/test/process.ts', '--timeout', '60000', ...flags, file],
    ...JOB,
  }
}

async function run(
  jobs: readonly Job[],
  signal = new AbortController().signal,
): Promise<{ text: string; last: string }> {
  const lines: string[] = []
  const report = new TestReport([{ name: 'tier', jobs }], (line) => lines.push(line))
  await new JobPool({
    cores: 2,
    cwd: ROOT,
    signal,
    onOutcome: (outcome) => report.outcome(outcome),
    onResult: (result, job) => report.result(result, job),
  }).run(jobs)
  report.skipped()
  report.summary()
  const last = lines.at(-1)!.trim()
  assert.equal(report.hasFailed, !last.includes(' 0 failed'))
  return { text: lines.join('\n'), last }
}

/** A zombie counts as ended, because the first process of a container may never reap it. */
function isRunning(pid: number): boolean {
  try {
    return process.platform === 'linux'
      ? !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))
      : process.kill(pid, 0)
  } catch {
    return false
  }
}

test('with --no-skips a skipped test or suite fails, and a known issue does not', async (t) => {
  const source = `test('early', { skip: 'needs java' }, () => {})
    test('late', (t) => t.skip('needs bun'))
    describe('suite', { skip: 'needs helm' }, () => {})
    test('known', (t) => { t.todo('Issue'); t.assert.equal(1, 2) })`
  const { text, last } = await run([testJob(t, source, ['--no-skips'])])
  assert.equal(last, '0 passed, 3 failed, 1 skipped')
  assert.match(text, /No test may be skipped: needs java/)
})

test('counts the tests, and lists the names of failed and skipped tests', async (t) => {
  const source = `
    test('good', () => {})
    describe('suite', () => { test('also good', () => {}); test('bad', () => { throw new Error('the cause') }) })
    describe('absent', { skip: 'needs a tool' }, () => {})`
  const { text, last } = await run([testJob(t, source)])
  assert.equal(last, '2 passed, 1 failed, 1 skipped')
  assert.match(text, /sample\.mjs: bad\n +Error: the cause/)
  assert.match(text, /^✖ \[1\/1\] tier: sample /m)
  assert.match(text, /^skipped: .*absent: needs a tool$/m)
})

for (const [what, source, expected] of [
  ['a file that cannot be loaded', "throw new Error('no load')", /no load/],
  ['a file that throws after its first test', "test('t'); throw new Error('half loaded')", /half loaded/],
  ['a focused test', "test('t'); test.only('focused')", /Remove ".only"/],
  ['a failed hook', "describe('s', () => { before(() => { throw new Error('no hook') }); test('t') })", /no hook/],
  ['an unhandled rejection', "test('t', async () => { await 0; Promise.reject(new Error('lost')) })", /lost/],
  ['an error after the last test', "test('t', () => void setTimeout(() => { throw new Error('late') }))", /late/],
  ['a todo test that passes', "test('t', (t) => t.todo('Issue'))", /This todo test passes/],
  ['a todo test that crashes', "test('t', (t) => { t.todo('Issue'); missing() })", /missing is not defined/],
  ['a failure before the todo mark', "test('t', (t) => { t.assert.fail('setup'); t.todo('Issue') })", /setup/],
  ['a killed process', "test('t', () => process.kill(process.pid, 'SIGKILL'))", /Ended with SIGKILL/],
  ['an exit with code 0 before the tests have ended', "test('t', () => process.exit(0))", /before its tests/],
] as const) {
  test(`${what} fails the run`, async (t) => {
    const { text, last } = await run([testJob(t, source)])
    assert.doesNotMatch(last, / 0 failed/)
    assert.match(text, expected)
  })
}

test('a todo test whose assertion fails is reported as a known issue', async (t) => {
  const { text, last } = await run([testJob(t, "test('t', (t) => { t.todo('Issue'); t.assert.equal(1, 2) })")])
  assert.equal(last, '0 passed, 0 failed, 1 skipped')
  assert.match(text, /known issue: Issue/)
})

test('the cores are not overbooked, and a test in real time never runs beside a CPU-bound job', () => {
  const job = (cores: number, more: Partial<Job> = {}): Job => ({ ...JOB, name: '', command: ['true'], cores, ...more })
  const [bound, wide] = [job(1), job(3)]
  const [small, large] = [job(0.4, { isRealTime: true }), job(1.2, { isRealTime: true })]
  const cases: [rule: string, running: Job[], waiting: Job[], next: Job | undefined][] = [
    ['a free core is used', [job(1)], [bound], bound],
    ['the last fraction is used', [{ ...large }, { ...small }], [small], small],
    ['a job must fit', [{ ...large }], [large], undefined],
    ['a smaller job fills the gap', [{ ...large }], [large, small], small],
    ['a job that never fits runs alone', [], [wide, bound], wide],
    ['real time waits for a CPU-bound job', [bound], [small], undefined],
    ['a CPU-bound job waits for real time', [small], [bound], undefined],
    ['a job does not overtake the other kind', [job(1)], [small, bound], undefined],
    ['a job waits for its preparation', [bound], [job(1, { after: [bound] })], undefined],
  ]
  for (const [rule, running, waiting, next] of cases) assert.equal(nextJob(waiting, { running, cores: 2 }), next, rule)
})

test('a stall of the test process does not count on the system clock', async (t) => {
  const source = `
    import { systemClock } from '${ROOT}/packages/base/src/time/index.ts'
    test('t', (t) => {
      const startMs = systemClock.monotonicMs()
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500)
      t.assert.equal(Math.round(systemClock.monotonicMs() - startMs), 250)
    })`
  assert.equal((await run([testJob(t, source)])).last, '1 passed, 0 failed, 0 skipped')
})

test('stops a job that hangs', async () => {
  const { text } = await run([{ name: 'hangs', command: ['sleep', '60'], cores: 1, silenceMsMax: 1 }])
  assert.match(text, /✖ hangs\n +Stopped/)
})

for (const ending of ['exits', 'is interrupted']) {
  test(`a server that ignores SIGTERM ends with a job that ${ending}`, async () => {
    using directory = new TempDirectory('run-tests')
    const file = directory.of('pid')
    const script = `trap '' TERM; sleep 600 >/dev/null 2>&1 3>&1 & trap - TERM; echo $! >"$0.new"; mv "$0.new" "$0"`
    const command = ['sh', '-c', ending === 'exits' ? script : `${script}; wait`, file] as const
    const interruption = new AbortController()
    const finished = run([{ name: 'leaves a server', command, ...JOB }], interruption.signal)
    await waitUntil('the server', () => existsSync(file))
    if (ending === 'is interrupted') interruption.abort(new Error('SIGINT'))
    await finished
    const pid = Number(readFileSync(file, 'utf8'))
    await waitUntil('the end of the server', () => !isRunning(pid))
  })
}

test('a test that never ends fails at its timeout, and the next test runs', async (t) => {
  const source = `
    test('waits', (t) => new Promise(() => { const timer = setInterval(() => {}, 1000); t.after(() => clearInterval(timer)) }))
    test('next', { timeout: 60_000 }, () => {})`
  const { text, last } = await run([testJob(t, source, ['--timeout', '50'])])
  assert.equal(last, '1 passed, 1 failed, 0 skipped')
  assert.match(text, /waits\n.*timed out after 50ms/)
})

test('a process that is killed within a test names that test, although its event loop had no further turn', async (t) => {
  const source = `
    test('first', () => {})
    test('blocks', async () => { await 0; process.kill(process.pid, 'SIGKILL') })`
  assert.match((await run([testJob(t, source)])).text, /the last test that started: blocks/)
})

test('does not run a job whose preparation has failed', async (t) => {
  const build: Job = { name: 'build', command: ['sh', '-c', 'echo no compiler; exit 2'], ...JOB }
  const { text, last } = await run([build, { ...testJob(t, "test('t')"), after: [build] }])
  assert.equal(last, '0 passed, 2 failed, 0 skipped')
  assert.match(text, /no compiler.*Not run, because "build" failed/s)
})

test('a unit test fails if it starts a process or connects to another host, even if it catches the error', async (t) => {
  // The DNS lookup fails anyway, so no traffic leaves this machine even if the guard is broken.
  const source = `
    import { execFileSync } from 'node:child_process'
    import { connect } from 'node:net'
    const lookup = (_host, _options, done) => done(new Error('no lookup'))
    test('process', () => { try { execFileSync('true') } catch {} })
    test('host', () => { try { connect({ host: 'other.invalid', port: 1, lookup }).on('error', () => {}) } catch {} })`
  const { text } = await run([testJob(t, source, ['--hermetic'])])
  assert.match(text, /A unit test cannot start "true"/)
  assert.match(text, /A unit test cannot connect to other\.invalid/)
})
