import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { regressions } from '@ottla/base/testing/seeds.ts'
import { parseArguments, UsageError } from './search/arguments.ts'
import { fuzz } from './search/fuzz.ts'

const MAIN = fileURLToPath(new URL('main.ts', import.meta.url))
const BUG = 'acknowledged-before-sync'

function run(...args: string[]) {
  return spawnSync(process.execPath, [MAIN, ...args], { encoding: 'utf8' })
}

test('shrinks a failing case, adds it to the regression list, and prints a replay command', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'ottla-fuzz-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const regressionsPath = join(directory, 'seeds.jsonl')
  writeFileSync(regressionsPath, '{"focus":"log","seed":1}')
  const printed: string[] = []
  const isClean = await fuzz({
    focuses: ['replication'],
    common: { plant: BUG },
    from: 1,
    durationMs: Infinity,
    runsMax: 20,
    jobs: 1,
    isFirst: true,
    isDryRun: false,
    showsCoverage: false,
    regressionsPath,
    print: (line) => printed.push(line),
  })
  assert.equal(isClean, false)
  const [, added, ...more] = regressions(readFileSync(regressionsPath, 'utf8'))
  assert.partialDeepStrictEqual([added, more], [{ focus: 'replication', anomaly: 'not in sync' }, []])

  const command = [...printed.join('\n').matchAll(/replay: npm run fuzz -- (.*)/g)].at(-1)![1]!
  assert.match(command, /--without /)
  const { status, stdout } = run(...command.split(' '))
  assert.match(stdout, /^FAILED not in sync/m)
  assert.equal(status, 1)
})

test('--plant reports the CPU time needed to find the injected bug', () => {
  const { status, stdout } = run('--plant', 'uneven-replicas', '--from', '1', '--seeds', '30', '--jobs', '1')
  assert.match(stdout, /\| uneven-replicas \| \d+ \| [\d.]+ \| .*test failed.*\n1 of 1 found/)
  assert.equal(status, 0)
})

test('runs a property test file with new seeds', () => {
  const { status, stdout } = run('--focus', 'packages/protocol/src/records/varint.test.ts', '--seeds', '1', '--dry-run')
  assert.match(stdout, /^models +1 +0 /m)
  assert.equal(status, 0)
})

test('rejects invalid arguments with an explanation', () => {
  for (const args of ['--minutes x', '--minutes 0', '--jobs 0', '--seed 1.5', '--brokers 2', '--nothing', 'extra']) {
    assert.throws(() => parseArguments(args.split(' ')), UsageError, args)
  }
  const { status, stderr } = run('--focus', 'nothing')
  assert.match(stderr, /--focus "nothing" is none of replication, /)
  assert.equal(status, 2)
})
