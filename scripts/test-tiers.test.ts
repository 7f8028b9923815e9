import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { entriesOf, processesOf, ROOT, TIER_NAMES, TIERS, testFiles } from './test-tiers.ts'

const files = testFiles()

function read(path: string): string {
  return readFileSync(join(ROOT, path), 'utf8')
}

test('every test file belongs to exactly one tier, and runs once', () => {
  assert.ok(files.includes('scripts/test-tiers.test.ts'))
  assert.deepEqual(
    files.filter((file) => entriesOf(file).length !== 1),
    [],
  )
  const run = TIER_NAMES.flatMap((tier) => processesOf(tier, files)).flatMap((one) => one.files)
  assert.deepEqual(run.toSorted(), files)
})

test('every file listed in a test tier exists', () => {
  const named = Object.values(TIERS).flatMap((entries) => entries.flatMap((entry) => entry.files))
  assert.deepEqual(
    named.filter((path) => !path.includes('*') && !files.includes(`${path}.test.ts`)),
    [],
  )
})

test('tests that need a Debian package or Java are in the compat tier', () => {
  const compat = processesOf('compat', files).flatMap((one) => one.files)
  const needsTool = (file: string): boolean => /\b(await needs|await dataFile|kafkaObstacle)\(/.test(read(file))
  assert.deepEqual(
    files.filter((file) => needsTool(file) && !compat.includes(file)),
    [],
  )
})

test('each tier has an npm script', () => {
  const { scripts } = JSON.parse(read('package.json'))
  for (const tier of TIER_NAMES) assert.equal(scripts[`test:${tier}`], `${scripts.test} ${tier}`)
})
