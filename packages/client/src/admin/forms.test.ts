import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkList } from './forms.ts'

test('an operation takes a list of names or one of objects, and names the kind that it expects', () => {
  for (const of of [
    'deleteTopics',
    'describeTopics',
    'describeGroups',
    'deleteGroups',
    'describeTransactions',
    'resetGroupOffsets',
  ] as const) {
    checkList(of, ['a'])
    assert.throws(() => checkList(of, ['a', {}]), { name: 'TypeError', message: /an array of strings/ })
  }
  checkList('listOffsets', [{}])
  for (const item of ['a', null]) assert.throws(() => checkList('listOffsets', [{}, item]), /an array of objects/)
  checkList('explainAccess', ['a', {}])
  assert.throws(() => checkList('explainAccess', 'a'), /expects an array:/)
})
