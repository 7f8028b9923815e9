/** Keeps the table of guards true when a test is renamed or deleted. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { REPOSITORY } from '../support/processes.ts'

const read = (path: string): string => readFileSync(join(REPOSITORY, path), 'utf8')
/**
 * A title may be assembled from a table of cases, so only this many of its first or last characters must appear in one
 * piece.
 */
const PIECE_CHARS = 20

test('each guard names a test that exists', () => {
  const rows = read('tests/guards.md')
    .split('\n')
    .filter((line) => /^\| (?!guard |---)/.test(line))
  assert.ok(rows.length > 0)
  const missing = rows.flatMap((row) => {
    const links = [...row.matchAll(/\[([^\]]+)\]\(\.\.\/([^)]+)\)/g)]
    assert.ok(links.length > 0, row)
    return links.flatMap(([link, title = '', path = '']) =>
      [title.slice(0, PIECE_CHARS), title.slice(-PIECE_CHARS)].some((piece) => read(path).includes(piece))
        ? []
        : [link],
    )
  })
  assert.deepEqual(missing, [])
})
