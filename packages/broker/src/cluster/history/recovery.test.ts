import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nestedPrefixes } from './recovery.ts'

test('finds the keys of a cluster below this one, but not in the names of topics and groups', () => {
  const own = ['cluster', 'brokers/1', 'names/cluster', 'configs/group/cluster', 'configs/group/brokers/1']
  const other = ['b/cluster', 'b/brokers/1', 'b/brokers/2', 'b/names/orders']
  assert.deepEqual(nestedPrefixes(new Set([...own, ...other])), ['b/'])
})
