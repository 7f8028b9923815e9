import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PartitionImage } from '@ottla/metadata'
import { type ChangedFields, changedFields } from '../../testing/plan-image.ts'
import {
  changePartition,
  createdPartition,
  type ElectionRules,
  type PartitionChange,
  possibleLeaders,
  replicationFactorOf,
  withoutEarlierRequests,
} from './partition-change.ts'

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
  cannotWrite: () => false,
  isOnStoppingHost: () => false,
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

const ALL = rules([1, 2, 3, 4])
const WITHOUT_ELR = { usesElr: false }
const LEADERLESS = { isr: [], leader: -1 }
const CHANGED = { partitionEpoch: 10 }
const ELECTED = { leaderEpoch: 6, partitionEpoch: 10 }
const assigned = (replicas: number[], adding: number[] = [], removing: number[] = []) => ({
  assignment: { replicas, adding, removing },
})

const CHANGES: readonly [
  rule: string,
  before: Partial<PartitionImage>,
  PartitionChange,
  ElectionRules,
  ChangedFields,
][] = [
  [
    'a leader that is not the preferred replica keeps its leadership',
    { leader: 2 },
    { isr: [1, 2] },
    ALL,
    { isr: [1, 2], ...CHANGED },
  ],
  [
    'the leader is the last to join the ELR, from the start of the ISR',
    {},
    { isr: [] },
    rules([]),
    { ...LEADERLESS, elr: [2, 3, 1], ...ELECTED },
  ],
  [
    'the leader is the last to join the ELR, from the middle of the ISR',
    { leader: 2 },
    { isr: [] },
    rules([]),
    { ...LEADERLESS, elr: [1, 3, 2], ...ELECTED },
  ],
  [
    'without the ELR, the leader is the one that stays in the ISR',
    {},
    { isr: [] },
    rules([], WITHOUT_ELR),
    { isr: [1], leader: -1, ...ELECTED },
  ],
  [
    'without the ELR, one live ISR member is enough to drop the other candidates',
    { isr: [1], lastKnownElr: [2] },
    {},
    rules([1], WITHOUT_ELR),
    { lastKnownElr: undefined, ...CHANGED },
  ],
  [
    'without the ELR, an ISR whose brokers have no session is kept',
    {},
    { isr: [1, 2] },
    rules([1, 2], { ...WITHOUT_ELR, hasSession: () => false }),
    { isr: [1, 2], ...CHANGED },
  ],
  [
    'an ISR member that is not eligible does not count toward the minimum',
    {},
    { isr: [1, 2] },
    rules([1]),
    { isr: [1, 2], elr: [3], ...CHANGED },
  ],
  [
    'an ELR member that can commit alone drops the other candidates',
    { ...LEADERLESS, elr: [2, 3], lastKnownElr: [1] },
    {},
    rules([2], { minInSyncReplicas: 1 }),
    { leader: 2, isr: [2], elr: undefined, lastKnownElr: undefined, ...ELECTED },
  ],
  [
    'an ELR member that cannot commit alone keeps the other candidates',
    { ...LEADERLESS, elr: [2, 3], lastKnownElr: [1] },
    {},
    rules([2]),
    { leader: 2, isr: [2], elr: [3], ...ELECTED },
  ],
  ['an ELR member is not elected while the ISR has a member', { isr: [1], leader: -1, elr: [2] }, {}, rules([2]), {}],
  [
    'a sole live replica in doubt is not elected while the ISR has a member',
    { isr: [1], leader: -1, lastKnownElr: [2] },
    {},
    rules([2]),
    {},
  ],
  [
    'a sole live replica in doubt is not elected while the ELR has a member',
    { ...LEADERLESS, elr: [1], lastKnownElr: [2] },
    {},
    rules([2]),
    {},
  ],
  [
    'a recovered leader that is not live is not elected',
    { ...LEADERLESS, lastKnownElr: [1, 2] },
    { recoveredLeader: 2 },
    rules([1]),
    {},
  ],
  [
    'an unclean election drops all earlier candidates',
    { ...LEADERLESS, elr: [1], lastKnownElr: [2] },
    { uncleanLeader: 3 },
    rules([3]),
    { leader: 3, isr: [3], elr: undefined, lastKnownElr: undefined, ...ELECTED },
  ],
  [
    'a leaderless partition has no leader epoch to renew',
    { ...LEADERLESS, elr: [1] },
    { leader: 'renewed' },
    rules([]),
    {},
  ],
  [
    'the last candidate is recorded if it is damaged',
    { isr: [2], leader: 2 },
    { lost: [2], damaged: 2 },
    ALL,
    { ...LEADERLESS, damagedReplica: 2, ...ELECTED },
  ],
  [
    'the last candidate is not recorded if it has lost everything',
    { isr: [1] },
    { lost: [1] },
    ALL,
    { ...LEADERLESS, ...ELECTED },
  ],
  [
    'a damaged replica that was no candidate is not recorded',
    { isr: [1] },
    { lost: [1, 2], damaged: 2 },
    ALL,
    { ...LEADERLESS, ...ELECTED },
  ],
  [
    'a damaged replica is not recorded beside an ISR and an ELR member',
    { isr: [1, 2], elr: [3] },
    { lost: [1], damaged: 1 },
    ALL,
    { isr: [2], leader: 2, ...ELECTED },
  ],
  [
    'a damaged replica is not recorded beside an ELR member and one in doubt',
    { isr: [1], elr: [2], lastKnownElr: [3] },
    { lost: [1], damaged: 1 },
    rules([]),
    { ...LEADERLESS, ...ELECTED },
  ],
  [
    'the damaged replica stays recorded while there is no leader',
    { ...LEADERLESS, damagedReplica: 1 },
    assigned([3, 2, 1]),
    ALL,
    { replicas: [3, 2, 1], ...CHANGED },
  ],
  [
    'an election ends the record of the damaged replica',
    { ...LEADERLESS, damagedReplica: 1 },
    { uncleanLeader: 2 },
    ALL,
    { leader: 2, isr: [2], damagedReplica: undefined, ...ELECTED },
  ],
  [
    'a reassignment waits for its adding replica',
    {},
    assigned([4, 1, 2, 3], [4], [3]),
    ALL,
    { replicas: [4, 1, 2, 3], addingReplicas: [4], removingReplicas: [3], ...CHANGED },
  ],
  [
    'a reassignment waits for a remaining replica that is out of sync',
    { isr: [1, 3] },
    assigned([1, 2, 3], [], [3]),
    ALL,
    { removingReplicas: [3], ...CHANGED },
  ],
  [
    'a change of only the adding replicas is recorded',
    { isr: [1, 2] },
    assigned([1, 2, 3], [3]),
    ALL,
    { addingReplicas: [3], ...CHANGED },
  ],
  [
    'removing a replica bumps the leader epoch',
    {},
    assigned([1, 2, 3], [], [3]),
    ALL,
    { replicas: [1, 2], isr: [1, 2], ...ELECTED },
  ],
  [
    'the change that adds the last target replica to the ISR completes the reassignment',
    { replicas: [4, 2, 1], isr: [1, 2], addingReplicas: [4], removingReplicas: [1] },
    { isr: [1, 2, 4] },
    ALL,
    { replicas: [4, 2], isr: [2, 4], leader: 4, addingReplicas: undefined, removingReplicas: undefined, ...ELECTED },
  ],
]
for (const [rule, fields, change, by, expected] of CHANGES) {
  test(rule, () => {
    const before = partition(fields)
    assert.deepEqual(changedFields(before, changePartition(before, change, by)), expected)
  })
}

const CREATIONS: readonly [rule: string, ElectionRules, Pick<PartitionImage, 'isr' | 'leader' | 'elr'>][] = [
  ['is led by its first replica', ALL, { isr: [3, 1, 2], leader: 3 }],
  ['has no ELR if its ISR has the minimum size', rules([1, 2]), { isr: [1, 2], leader: 1 }],
  ['has its offline replicas in the ELR if its ISR is smaller', rules([2]), { isr: [2], leader: 2, elr: [3, 1] }],
  ['has no ELR without that feature', rules([2], WITHOUT_ELR), { isr: [2], leader: 2 }],
  ['has no leader if no replica is live', rules([]), { ...LEADERLESS, elr: [3, 1, 2] }],
]
for (const [rule, by, expected] of CREATIONS) {
  test(`a new partition ${rule}`, () => {
    const fixed = { index: 7, replicas: [3, 1, 2], leaderEpoch: 0, partitionEpoch: 0 }
    assert.deepEqual(createdPartition(7, [3, 1, 2], by), { ...fixed, ...expected })
  })
}

test('the candidates are the members of the ISR, the ELR and the last known ELR', () => {
  assert.deepEqual(
    possibleLeaders(partition({ replicas: [1, 2, 3, 4], isr: [1], elr: [4], lastKnownElr: [2] })),
    [1, 4, 2],
  )
  assert.deepEqual(possibleLeaders(partition({ isr: [1] })), [1])
})

test('the replication factor counts only the target replicas of a reassignment', () => {
  assert.equal(replicationFactorOf(partition()), 3)
  assert.equal(replicationFactorOf(partition({ addingReplicas: [1], removingReplicas: [2, 3] })), 1)
})

test('fencing the earlier requests of a leader bumps only the partition epoch', () => {
  assert.deepEqual(withoutEarlierRequests(partition()), partition(CHANGED))
})

// biome-ignore format: a table
const UNWRITABLE: [rule: string, cannotWrite: number[], before: Partial<PartitionImage>, change: PartitionChange, leader: number][] = [
  ['a leader hands over to the first in-sync replica', [1], {}, {}, 2],
  ['a leader skips a follower that cannot write either', [1, 2], {}, {}, 3],
  ['a leader stays if no replica can write', [1, 2, 3], { leader: 2 }, {}, 2],
  ['a leader stays if only a replica outside the ISR can write', [1, 2], { isr: [1, 2] }, {}, 1],
  ['a leader stays if only an ELR member can write', [1], { isr: [1], elr: [2] }, {}, 1],
  ['a leader stays if only a dead replica can write', [1], { replicas: [1, 4], isr: [1, 4] }, {}, 1],
  ['a leader hands over to a replica that joins the ISR', [1, 2], { isr: [1, 2] }, { isr: [1, 2, 3] }, 3],
  ['a follower is passed over in a failover', [2], {}, { isr: [2, 3] }, 3],
  ['a follower is elected if it is the last one', [2], {}, { isr: [2] }, 2],
  ['an ELR member is elected if it is the last one', [2], { leader: -1, isr: [], elr: [2] }, {}, 2],
  ['the preferred replica is passed over', [1], { leader: 3 }, { leader: 'preferred' }, 3],
  ['the preferred replica is elected if no replica can write', [1, 2, 3], { leader: 3 }, { leader: 'preferred' }, 1],
]

for (const [rule, unwritable, fields, change, leader] of UNWRITABLE) {
  test(`on a broker that cannot write, ${rule}`, () => {
    const before = partition(fields)
    const next = changePartition(before, change, rules([1, 2, 3], { cannotWrite: (id) => unwritable.includes(id) }))
    assert.equal(next.leader, leader)
    if (before.leader > 0) assert.deepEqual(next.isr, change.isr ?? before.isr)
  })
}

test('a new partition is led by its first replica that can write, or else by its first replica', () => {
  const leaderWith = (...unwritable: number[]) =>
    createdPartition(0, [1, 2, 3], rules([1, 2, 3], { cannotWrite: (id) => unwritable.includes(id) })).leader
  assert.deepEqual([leaderWith(2), leaderWith(1), leaderWith(1, 2, 3)], [1, 2, 1])
})

// biome-ignore format: a table
const STOPPING: [rule: string, onStoppingHost: number[], isr: number[], leader: number][] = [
  ['a new leader is not on a stopping host', [1, 2], [2, 3], 3],
  ['a new leader is on a stopping host if all candidates are', [1, 2, 3], [2, 3], 2],
  ['a leader is not replaced because another broker of its host is stopping', [1], [1, 2, 3], 1],
]

for (const [rule, stopping, isr, leader] of STOPPING) {
  test(rule, () => {
    const by = rules(isr, { isOnStoppingHost: (id) => stopping.includes(id) })
    assert.equal(changePartition(partition(), { isr }, by).leader, leader)
  })
}
