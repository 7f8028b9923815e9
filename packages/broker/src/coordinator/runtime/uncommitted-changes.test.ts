import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Uncommitted } from './uncommitted-changes.ts'

const was = (value: string) => () => ({ value })

test('reads return a key’s old value until its first change is committed, and afterwards wait for the latest change to be committed', () => {
  const uncommitted = new Uncommitted<{ value: string }>()
  uncommitted.committed(10)
  uncommitted.changing('a', 11, was('first'))
  uncommitted.changing('a', 14, was('second'))
  assert.deepEqual(uncommitted.read('a'), { before: { value: 'first' } })
  uncommitted.committed(12)
  assert.deepEqual(uncommitted.read('a'), { before: null, requiredHighWatermark: 14 })
  uncommitted.committed(14)
  assert.deepEqual([uncommitted.read('a'), uncommitted.count], [{ before: null, requiredHighWatermark: 0 }, 0])
})

test('does not track already committed changes, such as those from log replay', () => {
  const uncommitted = new Uncommitted<{ value: string }>()
  uncommitted.committed(10)
  assert.equal(uncommitted.changing('a', 10, was('old')), null)
  assert.equal(uncommitted.count, 0)
})

test('does not return old values after a failover, because clients may have read the new values', () => {
  const uncommitted = new Uncommitted<{ value: string }>()
  uncommitted.changing('a', 1, was('old'))
  uncommitted.takeOver()
  uncommitted.changing('a', 2, was('inherited'))
  uncommitted.changing('b', 3, was('own'))
  assert.deepEqual(uncommitted.read('a'), { before: null, requiredHighWatermark: 2 })
  assert.deepEqual(uncommitted.read('b'), { before: { value: 'own' } })
})

test('stores only one entry per key, no matter how long the high watermark stalls', () => {
  const uncommitted = new Uncommitted<{ value: string }>()
  for (let end = 1; end <= 1000; end++) uncommitted.changing(`k${end % 3}`, end, was(`${end}`))
  assert.equal(uncommitted.count, 3)
  uncommitted.committed(998)
  assert.deepEqual([...uncommitted.keys()], ['k0', 'k1'])
  assert.deepEqual([uncommitted.endOf('k0'), uncommitted.endOf('k1'), uncommitted.endOf('k2')], [999, 1000, 0])
})
