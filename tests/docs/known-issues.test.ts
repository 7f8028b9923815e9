/**
 * Checks that the known issues and the `todo` tests match one to one. The test runner fails a `todo` test that passes.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
// tidy-ignore layers: The marks that count are in the files that the test runner runs.
import { testFiles } from '../../scripts/test/tiers.ts'
import { REPOSITORY } from '../support/processes.ts'

const read = (path: string): string => readFileSync(join(REPOSITORY, path), 'utf8')

/** These files have `todo` only in the tests of the test tools. */
const TOOLS = /^(tests\/docs\/known-issues|scripts\/test\/main)\.test\.ts$/
const MARK = /\bt\.todo\('([^'\\]+)'\)/g

const issues = read('docs/reference/known-issues.md')
  .split(/^### /m)
  .slice(1)
  .map((section) => ({ title: section.split('\n', 1)[0]!, section }))
const sources = testFiles()
  .filter((path) => !TOOLS.test(path))
  .map((path) => ({ path, text: read(path) }))

test('each known issue has a symptom and a workaround', () => {
  for (const { title, section } of issues) assert.match(section, /^.+\n\n\w[\s\S]+\n\*\*Workaround:\*\* \S/, title)
})

test('each known issue says whether Kafka or the peer has it too', () => {
  for (const { title, section } of issues) assert.match(section, /\n\*\*Elsewhere:\*\* \S/, title)
})

test('each known issue has a todo test with its title, and each todo test has a known issue', () => {
  const marks = sources.flatMap(({ text }) => Array.from(text.matchAll(MARK), ([, title]) => title!))
  assert.deepEqual([...new Set(marks)].sort(), issues.map(({ title }) => title).sort())
})

test("a test is marked only by t.todo('TITLE'), so that a failure of its setup is not mistaken for the issue", () => {
  const others = sources.filter(({ text }) => /\.todo\(|[{,]\s*todo\s*[:,}]/.test(text.replaceAll(MARK, '')))
  assert.deepEqual(
    others.map(({ path }) => path),
    [],
  )
})
