import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PartitionImage } from '@ottla/metadata'
import { changePartition, type ElectionRules, type PartitionChange } from './partition-change.ts'

const partition = (fields: Partial<PartitionImage> = {}): PartitionImage => ({
  index: 0,
  replicas: [1, 2, 3],
  isr: [1, 2, 3],
  leader: 1,
  leaderEpoch: 5,
  partitionEpoch: 9,
  ...fields,
})

const rules = (alive: readonly number[], fields: Partial<ElectionRules> = {}): ElectionRules => ({
  isEligible: (id) => alive.includes(id),
  minInSyncReplicas: 2,
  hasSession: () => true,
  usesElr: true,
  ...fields,
})

function after(before: PartitionImage, change: PartitionChange, by: ElectionRules) {
  const { isr, leader, leaderEpoch, partitionEpoch, elr = [] } = changePartition(before, change, by)
  return { isr, leader, elr, epochs: [leaderEpoch - before.leaderEpoch, partitionEpoch - before.partitionEpoch] }
}

test('an ISR change preserves the leader and the leader epoch', () => {
  const found = after(partition(), { isr: [1, 3] }, rules([1, 2, 3]))
  assert.deepEqual(found, { isr: [1, 3], leader: 1, elr: [], epochs: [0, 1] })
})

test('an empty change leaves the partition unchanged', () => {
  const before = partition()
  assert.equal(changePartition(before, { isr: [3, 2, 1] }, rules([1, 2, 3])), before)
  assert.equal(changePartition(before, { leader: 'preferred' }, rules([1, 2, 3])), before)
})

test('a dead leader is replaced by the first live in-sync replica, in assignment order', () => {
  assert.deepEqual(after(partition(), { isr: [2, 3] }, rules([2, 3])), {
    isr: [2, 3],
    leader: 2,
    elr: [],
    epochs: [1, 1],
  })
  assert.equal(after(partition({ isr: [1, 3] }), { isr: [3] }, rules([2, 3])).leader, 3)
})

test('replicas that leave an ISR below its minimum size join the ELR, which is cleared once the ISR recovers (KIP-966)', () => {
  const alone = changePartition(partition({ isr: [1, 2] }), { isr: [1] }, rules([1, 3]))
  assert.deepEqual(alone.elr, [2])
  const none = changePartition(alone, { isr: [] }, rules([3]))
  assert.deepEqual([none.isr, none.elr, none.leader], [[], [2, 1], -1])
  const second = changePartition(none, {}, rules([2, 3]))
  assert.deepEqual([second.isr, second.elr, second.leader, second.leaderEpoch], [[2], [1], 2, none.leaderEpoch + 1])
  const back = changePartition(second, { isr: [2, 3] }, rules([2, 3]))
  assert.deepEqual([back.isr, back.elr], [[2, 3], undefined])
})

test('lowering min.insync.replicas clears the ELR before the leader can commit records that ELR members lack', () => {
  const alone = changePartition(partition({ isr: [1, 2] }), { isr: [1] }, rules([1, 3]))
  assert.deepEqual(alone.elr, [2])
  const lowered = { minInSyncReplicas: 1 }
  const cleared = changePartition(alone, {}, rules([1, 3], lowered))
  const none = changePartition(cleared, { isr: [] }, rules([3], lowered))
  assert.deepEqual([none.isr, none.elr, none.leader], [[], [1], -1])
  assert.equal(changePartition(none, {}, rules([2, 3], lowered)).leader, -1)
})

test('a replica that leaves the ISR stays in the ELR until min.insync.replicas ISR members have a broker session', () => {
  const waiting = rules([2, 3], { hasSession: (id) => id === 2 })
  assert.deepEqual(changePartition(partition({}), { isr: [2, 3] }, waiting).elr, [1])
  const doubted = changePartition(partition({}), { doubted: [1] }, waiting)
  assert.deepEqual([doubted.isr, doubted.lastKnownElr], [[2, 3], [1]])
  assert.equal(changePartition(doubted, {}, waiting), doubted)
  assert.equal(changePartition(doubted, {}, rules([2, 3])).lastKnownElr, undefined)
})

test('a replica that lost its data is not in the ELR', () => {
  const none = partition({ isr: [], elr: [1, 2], leader: -1 })
  const found = after(none, { lost: [1] }, rules([1, 3]))
  assert.deepEqual(found, { isr: [], leader: -1, elr: [2], epochs: [0, 1] })
})

test('with ELR disabled, the last in-sync replica stays in the ISR, and is the only replica that can be elected', () => {
  const by = (alive: readonly number[]) => rules(alive, { usesElr: false })
  const down = changePartition(partition({ isr: [1] }), { isr: [] }, by([2, 3]))
  assert.deepEqual([down.isr, down.leader], [[1], -1])
  const up = changePartition(down, {}, by([1, 2, 3]))
  assert.deepEqual([up.isr, up.leader], [[1], 1])
})

test('without ELR, the partition needs an unclean election once the last in-sync replica has lost its data', () => {
  const by = () => rules([1, 2, 3], { usesElr: false })
  const lost = changePartition(partition({ isr: [1], leader: -1 }), { isr: [], lost: [1] }, by())
  assert.deepEqual([lost.isr, lost.leader], [[], -1])
  assert.equal(changePartition(lost, {}, by()).leader, -1)
  assert.equal(changePartition(lost, { uncleanLeader: 1 }, by()).leader, 1)
})

test('when ELR is disabled, the last leader stays in the ISR', () => {
  const off = rules([], { usesElr: false })
  const none = changePartition(partition({ isr: [], elr: [3, 1], leader: -1 }), { isr: [] }, off)
  assert.deepEqual([none.isr, none.elr, none.leader], [[1], undefined, -1])
  const up = changePartition(none, {}, rules([1, 3], { usesElr: false }))
  assert.deepEqual([up.isr, up.leader], [[1], 1])
})

test('an unclean election chooses the specified replica if that replica is live and no clean election is possible', () => {
  const last = partition({ isr: [1] })
  assert.equal(after(last, { isr: [] }, rules([2, 3])).leader, -1)
  const unclean = after(last, { isr: [], uncleanLeader: 3 }, rules([2, 3]))
  assert.deepEqual(unclean, { isr: [3], leader: 3, elr: [], epochs: [1, 1] })
  assert.equal(after(last, { isr: [], uncleanLeader: 3 }, rules([2])).leader, -1)
  assert.equal(after(partition({ isr: [1, 3] }), { isr: [3], uncleanLeader: 2 }, rules([2, 3])).leader, 3)
})

test('replicas added by a reassignment count toward the effective min ISR only once the reassignment completes', () => {
  const growing = partition({ isr: [1, 2], addingReplicas: [2, 3] })
  const alone = changePartition(growing, { isr: [1] }, rules([1, 2, 3]))
  assert.deepEqual([alone.isr, alone.elr], [[1], undefined], 'records are acknowledged without replica 2 from now on')
  const grown = changePartition(growing, { isr: [1, 2, 3] }, rules([1, 2, 3]))
  assert.equal(grown.addingReplicas, undefined)
  assert.deepEqual(changePartition(grown, { isr: [1] }, rules([1])).elr, [2, 3])
})

test('the preferred leader is elected if it is in sync and alive', () => {
  const moved = partition({ leader: 2 })
  assert.equal(after(moved, { leader: 'preferred' }, rules([1, 2, 3])).leader, 1)
  assert.equal(after(moved, { leader: 'preferred' }, rules([2, 3])).leader, 2)
  assert.equal(after(partition({ leader: 2, isr: [2, 3] }), { leader: 'preferred' }, rules([1, 2, 3])).leader, 2)
})

test('a leader that is re-elected gets a new leader epoch, because it may have lost unsynced records', () => {
  const found = after(partition(), { leader: 'renewed' }, rules([1, 2, 3]))
  assert.deepEqual(found, { isr: [1, 2, 3], leader: 1, elr: [], epochs: [1, 1] })
})

test('a last known ELR member is elected only after a log comparison, unless there is no other log to compare', () => {
  const leaderless = partition({ isr: [1], elr: [2], leader: -1 })
  const next = changePartition(leaderless, { isr: [], doubted: [1] }, rules([1]))
  assert.deepEqual([next.leader, next.isr, next.elr, next.lastKnownElr], [-1, [], [2], [1]])
  assert.equal(
    changePartition(next, { recoveredLeader: 1 }, rules([1, 2])).leader,
    2,
    'a replica that is not in doubt is preferred',
  )
  const both = changePartition(next, { doubted: [2] }, rules([1, 2]))
  assert.deepEqual([both.leader, both.elr, both.lastKnownElr], [-1, undefined, [1, 2]])
  const led = changePartition(both, { recoveredLeader: 2 }, rules([1, 2]))
  assert.deepEqual([led.leader, led.isr, led.lastKnownElr], [2, [2], [1]])
  assert.equal(changePartition(led, { isr: [2, 3] }, rules([2, 3])).lastKnownElr, undefined)
  assert.equal(changePartition(both, { lost: [2] }, rules([1])).leader, 1)
  assert.equal(changePartition(both, { lost: [2] }, rules([1, 3])).leader, -1, 'the log of replica 3 may be longer')
})

test('after the ELR feature is disabled, an ELR member that is still a replica moves to the empty ISR', () => {
  const off = rules([], { usesElr: false })
  const leaderless = partition({ replicas: [4, 1, 2], isr: [], elr: [2, 4], leader: -1, addingReplicas: [4] })
  const next = changePartition(leaderless, { assignment: { replicas: [1, 2], adding: [], removing: [] } }, off)
  assert.deepEqual([next.isr, next.elr, next.leader], [[2], undefined, -1])
  assert.deepEqual(changePartition(leaderless, { lost: [4] }, off).isr, [2])
  const known = partition({ isr: [], lastKnownElr: [3], leader: -1 })
  assert.deepEqual(changePartition(known, {}, off).lastKnownElr, [3])
})
