import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GroupOffset } from './group-offset.ts'

const at = (offset: number, leaderEpoch = 7) => ({ offset, leaderEpoch })
type Step = (group: GroupOffset) => unknown
const send =
  (offset: number): Step =>
  (group) =>
    group.sending(offset)
const store =
  (offset: number): Step =>
  (group) =>
    group.stored(at(offset))
const doubt =
  (offset: number): Step =>
  (group) =>
    group.markInDoubt(offset)
const forget: Step = (group) => group.forget()
const dropFloor: Step = (group) => group.dropFloor()

/** Applies the steps to a group that has committed offset 20. */
function after(steps: readonly Step[]): GroupOffset {
  const group = new GroupOffset()
  for (const step of [store(20), ...steps]) step(group)
  return group
}

/** The outcome is the committed offset, whether it is in doubt, and which of 19, 20, 29 and 30 need a commit. */
for (const [rule, steps, expected] of [
  ['the committed offset needs no commit', [dropFloor], [20, false, [19, 29, 30]]],
  ['it needs one while another commit is in flight', [send(30)], [20, false, [19, 20, 29, 30]]],
  ['a stored commit is no longer in flight', [send(30), store(30)], [30, false, [19, 20, 29]]],
  ['a later commit is still in flight', [send(29), send(30), store(29)], [29, false, [19, 20, 29, 30]]],
  ['a forgotten offset needs a commit', [forget], [null, false, [19, 20, 29, 30]]],
  ['no commit goes below the highest one in doubt', [doubt(30), doubt(25)], [null, true, [30]]],
  ['a truncation permits lower commits', [doubt(30), dropFloor], [null, true, [19, 20, 29, 30]]],
  ['a seek ends the doubt', [doubt(30), (group: GroupOffset) => group.clearInDoubt()], [null, false, [19, 20, 29, 30]]],
  ['a stored commit ends the doubt', [doubt(30), store(30)], [30, false, [19, 20, 29]]],
] as const) {
  test(rule, () => {
    const group = after(steps)
    assert.deepEqual(
      [group.committedOffset, group.isInDoubt, [19, 20, 29, 30].filter((offset) => group.needs(offset))],
      expected,
    )
  })
}

/** The outcome is whether a commit in doubt has stored the fetched offset, and the committed offset afterwards. */
for (const [rule, steps, fetched, expected] of [
  ['the offset in doubt was stored', [doubt(30)], at(30), [true, 30]],
  ['the lower of two offsets in doubt was stored', [doubt(25), doubt(30)], at(25), [true, 25]],
  ['the earlier offset means that no commit was stored', [doubt(25), doubt(30)], at(20), [false, 20]],
  ['the earlier offset with another epoch was stored', [doubt(20)], at(20, 8), [true, 20]],
  ['a higher offset is from before a seek', [doubt(30)], at(31), [false, 31]],
  ['any new offset was stored if the floor is dropped', [forget, doubt(30), dropFloor], at(31), [true, 31]],
  ['a group without an offset has stored nothing', [doubt(30)], undefined, [false, null]],
  ['a fetched offset is ignored without a doubt', [], at(30), [false, 20]],
] as const) {
  test(rule, () => {
    const group = after(steps)
    assert.deepEqual([group.resolve(fetched), group.committedOffset, group.isInDoubt], [...expected, false])
  })
}

test('an offset is below a transaction only while the transaction is open and has a higher offset', () => {
  const group = after([send(30)])
  const below = () => [29, 30].filter((offset) => group.isBelowTransaction(offset))
  assert.deepEqual(below(), [])
  group.transactionCount = 1
  assert.deepEqual(below(), [29])
  group.stored(at(30))
  assert.deepEqual(below(), [])
})
