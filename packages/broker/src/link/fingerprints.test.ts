import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Fingerprints } from './fingerprints.ts'

/** Each position is a topic, a partition and an offset of one character each. */
function checksumsOf(byName: Record<string, string>): Record<string, number> {
  const fingerprints = new Fingerprints()
  for (const [name, positions] of Object.entries(byName))
    for (const [topic, partition, offset] of positions.split(' '))
      fingerprints.add(name, { topic: topic!, partition: Number(partition), offset: Number(offset) })
  return Object.fromEntries(fingerprints.list().map(({ name, checksum }) => [name, checksum]))
}

test('a checksum changes with each of its offsets, and not with their order or with other names', () => {
  const { g } = checksumsOf({ g: 'a01 a12 b03' })
  assert.equal(checksumsOf({ other: 'a05', g: 'b03 a01 a12' })['g'], g)
  for (const changed of ['a02 a12 b03', 'a02 a11 b03', 'a01 a12 c03', 'a01 a12'])
    assert.notEqual(checksumsOf({ g: changed })['g'], g, changed)
})
