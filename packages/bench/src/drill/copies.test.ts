import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Copies } from './copies.ts'

const ALL = Array.from({ length: 2500 }, (_, number) => number)
const COMPACTED = [0, 1000, ...ALL.slice(1500)]
const without = (numbers: number[], ...missing: number[]) => numbers.filter((one) => !missing.includes(one))

const CASES = [
  ['nothing in complete topics', ALL, ALL, {}],
  ['nothing after a compaction', ALL, COMPACTED, {}],
  ['a gap and a missing end', without(ALL, 7, 2499), ALL, { lost: 2 }],
  ['a repeated batch', [0, 1, ...ALL], ALL, { repeated: 2 }],
  ['an aborted record that a compaction has exposed', ALL, [0, ...COMPACTED], { repeated: 1 }],
  ['old keys that a compaction has lost', ALL, without(COMPACTED, 0, 1000), { staleKeys: 2 }],
  ['a key with an earlier value', ALL, without(ALL, 2400), { staleKeys: 1 }],
] as const

for (const [name, all, latest, harm] of CASES) {
  test(`the audit finds ${name}`, () => {
    const copies = new Copies()
    for (const number of all) copies.read(number)
    for (const number of latest) copies.readLatest(number)
    assert.deepEqual(copies.audit(ALL.length), { lost: 0, repeated: 0, staleKeys: 0, ...harm })
  })
}
