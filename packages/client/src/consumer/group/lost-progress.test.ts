import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mayResume } from './lost-progress.ts'

for (const [name, committedOffset, row, expected] of [
  ['the offset is unchanged', 3, { offset: 3, topicId: 'a' }, true],
  ['the offset is unchanged at 0', 0, { offset: 0, topicId: 'a' }, true],
  ['the group still has no offset', null, { offset: -1, topicId: 'a' }, true],
  ['the broker reports no topic id', 3, { offset: 3 }, true],
  ['another member has committed', 3, { offset: 4, topicId: 'a' }, false],
  ['an operator has moved the offset back', 3, { offset: 2, topicId: 'a' }, false],
  ['an operator has set the first offset', null, { offset: 0, topicId: 'a' }, false],
  ['the offset was deleted', 3, { offset: -1, topicId: 'a' }, false],
  ['the topic was recreated', null, { offset: -1, topicId: 'b' }, false],
] as const) {
  test(`a member ${expected ? 'resumes after' : 'drops'} its progress in a lost partition if ${name}`, () => {
    assert.equal(mayResume({ offset: 7, leaderEpoch: 0, topicId: 'a', committedOffset }, row), expected)
  })
}
