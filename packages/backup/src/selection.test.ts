import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isSelected, isWanted, noSuchTopic, unmatchedPatterns } from './selection.ts'

const NAMES = ['_schemas', 'mails', 'orders', 'orders.old']

for (const [selection, selected, wanted] of [
  [{}, NAMES, NAMES],
  [{ topic: ['orders*'], exclude: ['*.old'] }, ['orders'], ['_schemas', 'orders']],
  [{ topic: ['mails'], exclude: ['_schemas'] }, ['mails'], ['mails']],
  [{ exclude: ['orders*'] }, ['_schemas', 'mails'], ['_schemas', 'mails']],
] as const) {
  test(`${JSON.stringify(selection)} selects ${selected}, and a backup takes ${wanted}`, () => {
    assert.deepEqual(
      [isSelected, isWanted].map((is) => NAMES.filter((name) => is(selection, name))),
      [selected, wanted],
    )
  })
}

test('the patterns without a topic are found', () => {
  const topics = NAMES.map((name) => ({ name }))
  assert.deepEqual(
    [{}, { topic: ['ord*', 'ordres', 'x*'] }].map((one) => unmatchedPatterns(one, topics)),
    [[], ['ordres', 'x*']],
  )
  assert.equal((noSuchTopic('text') as Error & { error: string }).error, 'UNKNOWN_TOPIC_OR_PARTITION')
})
