import assert from 'node:assert/strict'
import { test } from 'node:test'
import { afterResponse, serverOf } from './seen-state.ts'

const mark = (revision: number) => ({ revision, token: `token ${revision}`, generation: 'g' })
const at = (server: string, revision: number) => ({ server, mark: mark(revision) })

for (const [name, current, sent, response, expected] of [
  ['is the first', null, null, at('a', 5), at('a', 5)],
  ['is newer', at('a', 5), mark(5), at('a', 6), at('a', 6)],
  ['was overtaken on the same server', at('a', 7), mark(5), at('a', 6), at('a', 7)],
  ['comes from a server that has verified the latest mark', at('a', 5), mark(5), at('b', 6), at('b', 6)],
  ['comes from a server that has verified only an earlier mark', at('a', 6), mark(5), at('b', 7), null],
  ['comes from a server that has verified nothing', at('a', 6), null, at('b', 7), null],
  ['has another generation', at('a', 5), mark(5), { server: 'a', mark: { ...mark(6), generation: 'h' } }, null],
] as const) {
  test(`a response that ${name}`, () => assert.deepEqual(afterResponse(current, { sent, response }), expected))
}

test('a server is another one after a restart or a promotion, even if it hides its lineage', () => {
  const heads = [
    { lineage: '7/1', started: '10' },
    { lineage: '7/1', started: '20' },
    { lineage: '7/2', started: '20' },
    { lineage: null, started: '10' },
    { lineage: null, started: '20' },
  ]
  assert.equal(new Set([...heads, ...heads].map(serverOf)).size, heads.length)
})

test('a response without a new revision keeps the mark, so that it wakes no watch', () => {
  const current = at('a', 5)
  assert.equal(afterResponse(current, { sent: current.mark, response: at('a', 5) })!.mark, current.mark)
})
