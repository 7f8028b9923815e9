/** The trials that follow the operator's pages need root, so CI would not notice that one of their code blocks has moved. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { blocksOf } from '../support/manual-blocks.ts'
import { REPOSITORY } from '../support/processes.ts'

const read = (path: string): string => readFileSync(join(REPOSITORY, path), 'utf8')

test('each code block that a trial names by a literal page and text exists', () => {
  const named = globSync('tests/chaos/{hosts,systemd}/*.ts', { cwd: REPOSITORY }).flatMap((path) =>
    Array.from(read(path).matchAll(/\bblock\('([^']+)', '([^']+)'\)/g), ([, page, text]) => ({ path, page, text })),
  )
  assert.notDeepEqual(named, [])
  const missing = named.filter(
    ({ page, text }) => !blocksOf(page!, read(`docs/operate/${page}.md`)).some(({ code }) => code.includes(text!)),
  )
  assert.deepEqual(missing, [])
})
