/**
 * Runs the examples and the manual's programs of each release, unchanged, on the built package. The release's own tests drive them, so the
 * expected results are those of the release too.
 */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { REPOSITORY, run } from '../support/processes.ts'
import { extract, releases } from '../support/releases.ts'
import { TempDirectory } from '../support/temp-directory.ts'

/** Earlier releases did not test their manual. */
const FIRST_FORMAT = 3
const TESTS = [
  'examples/examples.test.ts',
  'examples/streams/applications.test.ts',
  'tests/e2e/example-programs.test.ts',
  'tests/e2e/word-count.test.ts',
  'tests/e2e/manual.test.ts',
  'tests/compat/manual-languages.test.ts',
]
/** In a clone, examples and tests import workspaces. Each of these names resolves to the public entry point with the same exports. */
const ENTRY_POINTS = { client: 'index', broker: 'broker', server: 'broker', streams: 'streams', testing: 'testing' }
/**
 * The tests that must fail, by release and file. In 0.2.0 the event time of a stream followed the clock by default, which dropped a paused
 * producer's records as late. 0.3.0 corrected that, and one default cannot serve the programs of both (docs/operate/upgrading.md).
 */
const CORRECTED: Readonly<Record<string, readonly string[]>> = {
  '0.2.0 examples/streams/applications.test.ts': [
    'a reminder is sent only for an order that is neither paid nor cancelled, even after a restart',
  ],
  '0.2.0 tests/e2e/manual.test.ts': [
    'the example at docs/develop/streams.md:12 runs to completion',
    'the example at docs/develop/streams.md:302 runs to completion',
    'the examples of the manual',
  ],
}
const RUN_MS_MAX = 600_000

/** Lays out a clone in which the pages, examples and tests are those of the release, and everything else is this version. */
async function layOut(clone: TempDirectory, commit: string): Promise<void> {
  await extract(commit, { into: clone.path, paths: ['README.md', 'docs', 'examples', 'tests'] })
  cpSync(`${REPOSITORY}package.json`, clone.of('package.json'))
  for (const name of ['dist', 'packages', 'scripts', 'node_modules']) symlinkSync(REPOSITORY + name, clone.of(name))
  for (const folder of ['examples', 'tests']) {
    for (const [workspace, entry] of Object.entries(ENTRY_POINTS)) {
      const path = clone.of(folder, 'node_modules/@ottla', workspace)
      const target = pathToFileURL(`${REPOSITORY}packages/ottla/entries/${entry}.cjs`)
      mkdirSync(path, { recursive: true })
      writeFileSync(`${path}/package.json`, JSON.stringify({ exports: { '.': './index.mjs', './*': './index.mjs' } }))
      writeFileSync(`${path}/index.mjs`, `export * from ${JSON.stringify(target)}`)
    }
  }
}

for (const { name, commit } of releases().filter(({ format }) => format >= FIRST_FORMAT)) {
  for (const file of TESTS) {
    test(`the programs that ${file} of ${name} runs work unchanged`, async () => {
      using clone = new TempDirectory('released-programs')
      await layOut(clone, commit)
      const args = ['-u', 'NODE_TEST_CONTEXT', process.execPath, '--test-reporter=tap', file]
      const { exitCode, output, errors } = await run('env', args, { cwd: clone.path, timeoutMs: RUN_MS_MAX })
      const report = `${output}${errors}`
      const failed = Array.from(report.matchAll(/^ *not ok \d+ - (.*)$/gm), ([, title]) => title)
      const expected = CORRECTED[`${name} ${file}`] ?? []
      assert.deepEqual({ failed, exitCode }, { failed: expected, exitCode: expected.length === 0 ? 0 : 1 }, report)
      assert.match(report, /^# pass [1-9]/m)
    })
  }
}
