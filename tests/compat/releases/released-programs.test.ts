/**
 * Runs the examples and the manual's programs of each release, unchanged, on the built package. The release's own tests
 * drive them, so the expected results are those of the release too. A program that several releases share runs once,
 * with the newest of them.
 */
import assert from 'node:assert/strict'
import { cpSync, globSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { blocksOf } from '../../support/manual-blocks.ts'
import { REPOSITORY, run } from '../../support/processes.ts'
import { extract, type Release, releases } from '../../support/releases.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

/** Earlier releases did not test their manual. */
const FIRST_FORMAT = 3
/** The tests of the examples, and the files that each one runs. */
const EXAMPLE_TESTS = {
  'examples/examples.test.ts': 'examples/*.ts',
  'examples/streams/applications.test.ts': 'examples/streams/*.ts',
  'tests/e2e/example-programs.test.ts': 'examples/programs/*.ts',
  'tests/e2e/word-count.test.ts': 'examples/streams/word-count.ts',
}
/** The tests of the manual, and the languages that each one runs. They name a test after the place of its block. */
const MANUAL_TESTS = {
  'tests/e2e/manual.test.ts': ['ts'],
  'tests/compat/manual-languages.test.ts': ['python', 'java', 'go'],
}
/** The blocks of these pages show types, or quote the broker's source. */
const NO_PROGRAMS = ['docs/reference/api/**', 'docs/**/fault-testing.md']
/**
 * In a clone, examples and tests import workspaces. Each of these names resolves to the public entry point with the
 * same exports.
 */
const ENTRY_POINTS = { client: 'index', broker: 'broker', server: 'broker', streams: 'streams', testing: 'testing' }
/**
 * The only programs that are changed: by release, a file and the id of a stream application in it. In 0.2.0 event time
 * followed the clock by default, which dropped a paused producer's records as late. 0.3.0 corrected that, and one
 * default cannot serve the programs of both. These three rely on the clock, and get the option that
 * docs/operate/upgrading.md names.
 */
const RELYING_ON_THE_CLOCK: Readonly<Record<string, readonly (readonly [file: string, id: string])[]>> = {
  '0.2.0': [
    ['examples/streams/unpaid-orders.ts', 'unpaid-orders'],
    ['docs/develop/streams.md', 'shop'],
    ['docs/develop/streams.md', 'reminders'],
  ],
}
const RUN_MS_MAX = 600_000

/**
 * Lays out a clone in which the pages, examples and tests are those of the release, and everything else is this
 * version.
 */
async function layOut(clone: TempDirectory, { name, commit }: Release): Promise<void> {
  await extract(commit, { into: clone.path, paths: ['README.md', 'docs', 'examples', 'tests'] })
  for (const [file, id] of RELYING_ON_THE_CLOCK[name] ?? []) {
    const text = readFileSync(clone.of(file), 'utf8')
    writeFileSync(
      clone.of(file),
      text.replace(`new StreamsApp({ id: '${id}'`, "$&, advanceByClockAndDropLateAfter: '30s'"),
    )
  }
  cpSync(`${REPOSITORY}package.json`, clone.of('package.json'))
  for (const path of ['dist', 'packages', 'scripts', 'node_modules']) symlinkSync(REPOSITORY + path, clone.of(path))
  for (const folder of ['examples', 'tests']) {
    for (const [workspace, entry] of Object.entries(ENTRY_POINTS)) {
      const path = clone.of(folder, 'node_modules/@ottla', workspace)
      const target = pathToFileURL(`${REPOSITORY}packages/ottla/entries/${entry}.cjs`)
      mkdirSync(path, { recursive: true })
      // The release's test drivers also use fixtures, which the package does not export.
      symlinkSync(`${REPOSITORY}packages/${workspace}/src/testing`, `${path}/testing`)
      const exports = { '.': './index.mjs', './testing/*': './testing/*', './*': './index.mjs' }
      writeFileSync(`${path}/package.json`, JSON.stringify({ exports }))
      writeFileSync(`${path}/index.mjs`, `export * from ${JSON.stringify(target)}`)
    }
  }
}

async function assertPasses(clone: TempDirectory, args: readonly string[]): Promise<string> {
  const command = ['-u', 'NODE_TEST_CONTEXT', process.execPath, '--test-reporter=tap', ...args]
  const { exitCode, output, errors } = await run('env', command, { cwd: clone.path, timeoutMs: RUN_MS_MAX })
  assert.equal(exitCode, 0, `${output}${errors}`)
  return `${output}`
}

const seen = new Set<string>()

/** Returns those of the programs that no newer release has, and remembers them. */
function takeUnseen<Program extends { readonly code: string }>(file: string, programs: readonly Program[]): Program[] {
  const unseen = programs.filter(({ code }) => !seen.has(file + code))
  for (const { code } of unseen) seen.add(file + code)
  return unseen
}

function filesOf(clone: TempDirectory, patterns: readonly string[]): { path: string; code: string }[] {
  const paths = globSync(patterns, { cwd: clone.path, exclude: NO_PROGRAMS })
  return paths.map((path) => ({ path, code: readFileSync(clone.of(path), 'utf8') }))
}

const tested = releases().filter(({ format }) => format >= FIRST_FORMAT)
for (const release of tested.toReversed()) {
  test(`the programs of ${release.name} still work`, async (t) => {
    using clone = new TempDirectory('released-programs')
    await layOut(clone, release)
    for (const [file, pattern] of Object.entries(EXAMPLE_TESTS)) {
      const programs = filesOf(clone, [pattern])
      assert.notDeepEqual(programs, [])
      if (takeUnseen(file, programs).length === 0) continue
      await t.test(`${file} of ${release.name}`, async () => {
        assert.match(await assertPasses(clone, [file]), /^# pass [1-9]/m)
      })
    }
    const blocks = filesOf(clone, ['README.md', 'docs/**/*.md']).flatMap(({ path, code }) => blocksOf(path, code))
    for (const [file, languages] of Object.entries(MANUAL_TESTS)) {
      const programs = blocks.filter(({ language }) => languages.includes(language))
      assert.notDeepEqual(programs, [])
      const names = takeUnseen(file, programs).map(({ place }) => ` at ${place} `)
      if (names.length === 0) continue
      await t.test(`${file} of ${release.name}`, async () => {
        const output = await assertPasses(clone, [...names.map((name) => `--test-name-pattern=${name}`), file])
        for (const name of names) assert.match(output, new RegExp(`^ *ok .*${name}`, 'm'))
      })
    }
  })
}
