import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { chosenParts } from './run-parts.ts'
import { TempDirectory } from './temp-directory.ts'

const all = [{ name: 'kafka-topics: create' }, { name: 'kafka-topics: alter' }, { name: 'kafka-configs' }]

/** Runs a program with the named parts. */
function runProgram(names: readonly string[], { env = {}, path = '' } = {}) {
  const program = `
    import { runParts, SkipError } from '${import.meta.resolve('./run-parts.ts')}'
    const parts = {
      passes: async (steps) => steps.push({ command: 'kcat -L', code: 0, output: '' }) && '3 records',
      fails: () => Promise.reject(new Error('wrong record', { cause: new Error('its cause') })),
      lacks: () => Promise.reject(new SkipError('needs cargo')),
      throwsLater: async () => void setTimeout(() => { throw new Error('uncaught') }, 10),
      rejectsLater: async () => void Promise.reject(new Error('uncaught')),
      neverSettles: () => new Promise(() => {}),
      hangs: () => new Promise(() => setInterval(() => {}, 1000)),
    }
    const transcript = { title: 'Parts', facts: [], path: process.argv[1] || undefined }
    const named = ${JSON.stringify(names)}.map((name) => ({ name, run: parts[name] }))
    console.log('returns', await runParts(named, { transcript }))`
  const args = ['--input-type=module', '--eval', program, path]
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { env, encoding: 'utf8' })
  return { status, output: stdout + stderr }
}

test('filters checks by name substring, and selects all checks if no filter is given', () => {
  assert.deepEqual(chosenParts(all, []), all)
  assert.deepEqual(chosenParts(all, ['topics']), all.slice(0, 2))
  assert.deepEqual(chosenParts(all, ['configs', 'alter']), all.slice(1))
})

test('throws if a name filter matches no check', () => {
  assert.throws(() => chosenParts(all, ['topics', 'tpoics']), /Cannot run "tpoics"/)
})

test('a program passes only if a part has passed, and none has failed', () => {
  for (const [names, exitCode, ...expected] of [
    [['passes', 'lacks'], 0, /returns true/, /3 records/, /lacks .*# needs cargo/, /skipped 1/],
    [['fails', 'passes'], 1, /returns false/, /wrong record.*its cause.*tests 2/s, /pass 1/],
    [['passes', 'neverSettles'], 1, /returns false/],
    [['lacks'], 1, /Nothing was tested/],
    [[], 1, /Nothing was tested/],
  ] as const) {
    const { status, output } = runProgram(names)
    assert.equal(status, exitCode, output)
    for (const pattern of expected) assert.match(output, pattern)
  }
})

test('an uncaught error ends the program at once, also if its part has passed', () => {
  for (const name of ['throwsLater', 'rejectsLater']) {
    const { status, output } = runProgram([name, 'hangs'])
    assert.deepEqual([status, /Error: uncaught/.test(output)], [1, true])
  }
})

test('a missing tool is a failure if nothing may be skipped', () => {
  assert.equal(runProgram(['passes', 'lacks'], { env: { CI: 'true' } }).status, 1)
})

test('the transcript has the outcome and the commands of each part', () => {
  using directory = new TempDirectory('run-parts')
  const path = directory.of('transcript.md')
  runProgram(['passes', 'fails'], { path })
  assert.match(
    readFileSync(path, 'utf8'),
    /passes: passed\n\n3 records\n\n```\n\$ kcat -L\n.*fails: failed\n\nwrong record/s,
  )
})
