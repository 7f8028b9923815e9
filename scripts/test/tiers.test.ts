import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { entriesOf, processesOf, ROOT, SLOW_FILES, selectTests, TIER_NAMES, TIERS, testFiles } from './tiers.ts'

const files = testFiles()
const CI_TIERS = ['unit', 'simulation', 'e2e', 'compat', 'long'] as const

function read(path: string): string {
  return readFileSync(join(ROOT, path), 'utf8')
}

test('every test file belongs to exactly one tier, and runs once', () => {
  assert.ok(files.includes('scripts/test/tiers.test.ts'))
  assert.deepEqual(
    files.filter((file) => entriesOf(file).length !== 1),
    [],
  )
  const run = CI_TIERS.flatMap((tier) => processesOf(tier, files)).flatMap((one) => one.files)
  assert.deepEqual(run.toSorted(), files)
})

test('every file listed in a test tier exists', () => {
  const named = Object.values(TIERS).flatMap((entries) => entries.flatMap((entry) => entry.files))
  assert.deepEqual(
    named.filter((path) => !path.includes('*') && !files.includes(`${path}.test.ts`)),
    [],
  )
})

test('tests that need a Debian package or Java are in the compat or the long tier', () => {
  const compat = [...processesOf('compat', files), ...processesOf('long', files)].flatMap((one) => one.files)
  const needsTool = (file: string): boolean => /\b(await needs\(|await dataFile\(\)|kafkaObstacle\()/.test(read(file))
  assert.deepEqual(
    files.filter((file) => needsTool(file) && !compat.includes(file)),
    [],
  )
})

test('the nightly tier repeats seeds, large HTTP bodies and upgrades, and no test that would run the same', () => {
  const repeated = processesOf('nightly', files).flatMap((one) => one.files)
  for (const name of ['search/scenarios', 'storage/src/recovery/crash', 'e2e/http-memory', 'upgrade/after-crash'])
    assert.ok(
      repeated.some((file) => file.endsWith(`${name}.test.ts`)),
      name,
    )
  assert.ok(!repeated.includes('scripts/test/tiers.test.ts'))
})

test('npm test, test:rest and test:nightly together run what test:all runs, and nothing twice', () => {
  const [quick, rest, all] = [selectTests([]), selectTests(['rest']), selectTests(['all'])]
  assert.deepEqual(all, { tierNames: [...CI_TIERS, 'nightly'], files, hasChecks: true })
  assert.deepEqual([...quick.files, ...rest.files].toSorted(), files)
  assert.deepEqual([quick.tierNames, rest.tierNames], [CI_TIERS, CI_TIERS])
  assert.deepEqual([quick.hasChecks, rest.hasChecks], [false, true])
  assert.deepEqual(selectTests(['nightly']).files, files)
  assert.match(read('.ci/run'), /^npm test .*\n.* npm run test:rest /m)
  assert.match(read('.github/workflows/nightly-tier.yml'), /npm run test:nightly$/m)
  for (const name of ['nightly', 'release'])
    assert.match(read(`.github/workflows/${name}.yml`), /uses: .*\/nightly-tier\.yml$/m)
})

test('npm test has tests of every package', () => {
  const packagesOf = (paths: readonly string[]) => new Set(paths.flatMap((path) => /^packages\/\w+/.exec(path) ?? []))
  assert.deepEqual(packagesOf(selectTests([]).files), packagesOf(files))
})

test('a slow file is a unit test, which npm test runs only if it or its folder is named', () => {
  const quick = selectTests([]).files
  const named = processesOf('unit', selectTests([join(ROOT, 'packages')]).files).flatMap((job) => job.files)
  assert.deepEqual(
    SLOW_FILES.filter((file) => quick.includes(file) || !named.includes(file)),
    [],
  )
})

test('npm test has no tier that installs something outside the clone', () => {
  const tiers = selectTests([]).tierNames.filter((tier) => processesOf(tier, selectTests([]).files).length > 0)
  assert.deepEqual(tiers, ['unit', 'simulation', 'e2e'])
})

test('the arguments of npm test select tiers, files and folders', () => {
  const gate = ['unit', 'simulation', 'e2e', 'compat']
  const kills = 'tests/compat/transactions/kills.test.ts'
  const onlyKills = { files: [kills], hasChecks: false }
  const select = (...paths: string[]) => selectTests(paths.map((path) => join(ROOT, path)))
  assert.deepEqual(selectTests(['long', 'unit']), {
    tierNames: ['unit', 'long'],
    files,
    hasChecks: true,
  })
  assert.deepEqual(select(kills), { tierNames: [...gate, 'long'], ...onlyKills })
  assert.deepEqual(select('tests/compat/transactions').tierNames, gate)
  assert.deepEqual(
    select('packages/storage/src/tail/').files,
    files.filter((file) => file.includes('storage/src/tail/')),
  )
  assert.deepEqual(selectTests(['long', join(ROOT, kills)]), { tierNames: ['long'], ...onlyKills })
  assert.throws(
    () => select('packages/storage/src/tai'),
    /^Error: Cannot run "packages\/storage\/src\/tai": it is neither/,
  )
})

test('the folder of a metadata store selects its tests on a real server', () => {
  const contractsOf = (path: string) =>
    selectTests([join(ROOT, path)]).files.filter((file) => /^tests\/.*\/(store|cluster)\.test\.ts$/.test(file))
  const [etcd, postgres] = ['etcd', 'postgres'].map((store) => `tests/chaos/${store}/store.test.ts`)
  assert.deepEqual(contractsOf('packages/metadata'), [etcd, postgres])
  assert.deepEqual(contractsOf('packages/metadata/src/store/postgres'), [postgres])
  assert.deepEqual(contractsOf('packages/metadata/src/image'), [])
})

test('each tier has an npm script', () => {
  const { scripts } = JSON.parse(read('package.json'))
  for (const tier of [...TIER_NAMES, 'rest', 'all']) assert.equal(scripts[`test:${tier}`], `${scripts.test} ${tier}`)
})
