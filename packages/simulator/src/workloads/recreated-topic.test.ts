import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkRecreated, type Written } from './recreated-topic.ts'

const written = (value: string, deletedMs: number | null): Written => ({ value, ackedMs: 1, deletedMs })

function kinds(values: readonly string[], all: readonly Written[]): string[] {
  const records = values.map((value, offset) => ({ offset, value }))
  return checkRecreated({ topic: 't', partition: 0, records }, all).map((anomaly) => anomaly.split(':')[0]!)
}

test('accepts records written to the current topic, and records whose topic is not known to have been deleted', () => {
  assert.deepEqual(kinds(['b', 'c'], [written('a', 5), written('b', null), written('c', null)]), [])
})

test('reports duplicates and records that survive from the deleted topic', () => {
  assert.deepEqual(kinds(['a', 'b'], [written('a', 5), written('b', null)]), ['deleted record'])
  assert.deepEqual(kinds(['b', 'b'], [written('b', null)]), ['duplicate'])
})
