import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import type { PartitionImage } from '@ottla/metadata'
import { PartitionFixture } from '../../testing/partition-fixture.ts'
import type { CopiedRange } from '../storage/removed-tombstones.ts'
import type { ProposedIsr } from './isr-changes.ts'
import type { LeaderRole } from './leader-role.ts'

const IMAGE = { index: 0, replicas: [1, 2, 3], isr: [1, 2], leader: 1, leaderEpoch: 4, partitionEpoch: 9 }
const SESSIONS = {
  live: { isLive: true, isExpired: false },
  doubtful: { isLive: false, isExpired: false },
  expired: { isLive: false, isExpired: true },
}

/** Broker 1 leads a partition, and has fsynced the offsets 0 to 9, which no follower has confirmed. */
async function leading(changes: Partial<PartitionImage> = {}, state: keyof typeof SESSIONS = 'live') {
  let image = { ...IMAGE, ...changes }
  const proposals: ProposedIsr[] = []
  const rechecks: (() => void)[] = []
  const imageFreshness = { currentAtMs: -Infinity, refresh: () => {} }
  const successorRequests = { slow: { isOpen: false }, hung: { isOpen: false } }
  const one = await PartitionFixture.open({
    image,
    cluster: {
      session: { epoch: 11, ...SESSIONS[state] },
      successorRequests,
      imageFreshness,
      demotions: () => null,
      brokers: { eligibleEpoch: (id) => 10 + id },
      propose: (proposed) => void proposals.push(proposed),
      scheduleRecheck: (recheck) => void rechecks.push(recheck),
      lowerCheckpoints: async () => {},
    },
  })
  const { partition, parts } = one
  const role = partition.leaderRole!
  const produced = one.produce(-1, { count: 10 }, 100_000)
  await one.settle()
  const fetch = (replicaId: number, readOffset: number, rest = {}) =>
    role.observeFollower({
      replicaId,
      brokerEpoch: 10 + replicaId,
      readOffset,
      syncedOffset: readOffset,
      logStartOffset: 0,
      ...rest,
    })
  const publish = (next: Partial<PartitionImage>) => {
    image = { ...image, partitionEpoch: image.partitionEpoch + 1, ...next }
    partition.update(image)
  }
  const proposedIsrs = () => proposals.map(({ proposal }) => proposal.isr.map(({ id }) => id))
  return {
    one,
    partition,
    time: parts.time,
    role,
    produced,
    proposals,
    proposedIsrs,
    rechecks,
    successorRequests,
    imageFreshness,
    fetch,
    publish,
  }
}

const ALONE = { replicas: [1], isr: [1] }

test('after a request for a successor, acks=1 and its retry wait for the followers, but not for the fsync', async () => {
  const { one, successorRequests, fetch, publish } = await leading()
  const batch = { producerId: 7, producerEpoch: 0, baseSequence: 0 }
  successorRequests.hung.isOpen = true
  one.parts.disk.holdSyncs()
  const batches = [one.produce(1, batch)]
  await one.settle()
  batches.push(one.produce(1, batch), one.produce(1))
  const outcomes = () => one.settle().then(() => batches.map(({ outcome }) => outcome))
  assert.deepEqual(await outcomes(), ['waiting', 'waiting', 'waiting'])
  fetch(2, 11)
  publish({ leader: 2, leaderEpoch: 5 })
  assert.deepEqual(await outcomes(), ['done', 'done', 'NOT_LEADER_OR_FOLLOWER'])
})

for (const [disk, replicas, minInSyncReplicas, outcome] of [
  ['slow', [1, 2, 3], 2, 'waiting'],
  ['slow', [1, 2, 3], 3, 'done'],
  ['slow', [1, 2], 1, 'done'],
  ['hung', [1, 2], 2, 'waiting'],
] as const) {
  test(`acks=1 is ${outcome} on a ${disk} leader that needs ${minInSyncReplicas} of ${replicas.length} replicas`, async () => {
    const { one, role, successorRequests } = await leading({ replicas, isr: replicas })
    role.configure({ ...role.rules, minInSyncReplicas })
    successorRequests[disk].isOpen = true
    const produced = one.produce(1)
    await one.settle()
    assert.equal(produced.outcome, outcome)
  })
}

test('a waiting batch with acks=1 does not time out, and is acknowledged once nothing can be committed', async () => {
  const { one, time, successorRequests, rechecks, publish } = await leading()
  successorRequests.hung.isOpen = true
  const produced = one.produce(1, {}, 1000)
  await time.run(2000)
  assert.equal(produced.outcome, 'waiting')
  publish({ isr: [1], elr: [2] })
  for (const recheck of rechecks.splice(0)) recheck()
  await one.settle()
  assert.deepEqual([produced.outcome, rechecks], ['done', []])
})

for (const [what, image] of [
  ['a sole replica', ALONE],
  ['the only ISR member', { isr: [1] }],
  ['a leader that can commit nothing', { elr: [3] }],
] as const) {
  test(`a request for a successor does not delay acks=1 on ${what}`, async () => {
    const { one, successorRequests, publish } = await leading()
    successorRequests.hung.isOpen = true
    one.parts.disk.holdSyncs()
    one.produce(-1)
    publish(image)
    const produced = one.produce(1)
    await one.settle()
    assert.equal(produced.outcome, 'done')
  })
}

for (const [what, image, session, readOffset, highWatermark] of [
  ['a sole replica without a session', ALONE, 'expired', null, 10],
  ['the only ISR member', { isr: [1] }, 'live', null, 10],
  ['the only ISR member without a live session', { isr: [1] }, 'doubtful', null, 0],
  ['a leader whose follower has not fetched', {}, 'live', null, 0],
  ['a leader whose follower lacks one record', {}, 'live', 9, 9],
  ['a leader whose follower has all records', {}, 'live', 10, 10],
  ['a leader without a session whose follower has all records', {}, 'expired', 10, 10],
] as const) {
  test(`${what} commits ${highWatermark} of 10 records`, async () => {
    const { one, partition, produced, fetch } = await leading(image, session)
    if (readOffset !== null) assert.equal(fetch(2, readOffset), true)
    await one.settle()
    assert.deepEqual(
      [partition.highWatermark, produced.outcome],
      [highWatermark, highWatermark === 10 ? 'done' : 'waiting'],
    )
  })
}

for (const [image, session, silentMs, hasLease, mayHaveNewLeader, isAbandoned] of [
  [ALONE, 'expired', 1001, true, false, false],
  [{}, 'live', 1001, true, false, false],
  [{}, 'doubtful', 1001, false, false, false],
  [{}, 'expired', 1000, false, true, false],
  [{}, 'expired', 1001, false, true, true],
] as const) {
  test(`the lease of ${image === ALONE ? 'a sole replica' : 'a leader'} whose session is ${session}, ${silentMs} ms after a fetch`, async () => {
    const { one, partition, time, role, produced } = await leading(image, session)
    await time.run(silentMs)
    assert.deepEqual(
      [role.hasLease, role.mayHaveNewLeader, role.isAbandoned],
      [hasLease, mayHaveNewLeader, isAbandoned],
    )
    let wakes = 0
    partition.waiters.add({ wake: () => void wakes++ })
    role.sessionExpired()
    await one.settle()
    assert.equal(produced.outcome, isAbandoned ? 'REQUEST_TIMED_OUT' : image === ALONE ? 'done' : 'waiting')
    assert.equal(wakes, isAbandoned ? 1 : 0, 'readers are woken together with the producers')
  })
}

type Leading = Awaited<ReturnType<typeof leading>>

const CONFIRMATIONS: [event: string, (leader: Leading) => unknown, outcomes: boolean[]][] = [
  ['a fetch that was sent earlier', ({ fetch }) => fetch(2, 10, { sentAfterMs: 499 }), []],
  ['a fetch that was sent later', ({ fetch }) => fetch(2, 10, { sentAfterMs: 500 }), [true]],
  ['an older image', ({ imageFreshness }) => Object.assign(imageFreshness, { currentAtMs: 499 }), []],
  [
    'a read of the metadata store',
    ({ imageFreshness: image }) => Object.assign(image, { refresh: () => Object.assign(image, { currentAtMs: 500 }) }),
    [true],
  ],
  ['the election of another broker', ({ publish }) => publish({ leader: 2, leaderEpoch: 5 }), [false]],
  ['the removal of the replica', ({ partition }) => partition.resign(), [false]],
]

for (const [event, act, expected] of CONFIRMATIONS) {
  test(`a request that needs the leadership at 500 ms, after ${event}`, async () => {
    const leader = await leading()
    const { role, time } = leader
    const outcomes: boolean[] = []
    let wakes = 0
    leader.partition.waiters.add({ isFollower: true, wake: () => void wakes++ })
    assert.equal(role.confirmationNeededMs, -Infinity)
    role.confirmLeadership(500, (isConfirmed) => outcomes.push(isConfirmed))
    assert.deepEqual([role.confirmationNeededMs, wakes], [500, 1])
    act(leader)
    if (event === 'a read of the metadata store') await time.run(40)
    assert.deepEqual([outcomes, role.wasLeaderAt(500)], [expected, expected[0] === true])
    role.confirmLeadership(500, (isConfirmed) => outcomes.push(isConfirmed))
    assert.deepEqual(outcomes, [...expected, ...expected], 'a later request gets a known outcome at once')
  })
}

for (const ending of ['end', 'resign'] as const) {
  test(`after ${ending}, producers fail, proposals are dropped, and no proof confirms the leadership`, async () => {
    const { one, role, produced, proposals, imageFreshness, fetch } = await leading()
    fetch(3, 0)
    imageFreshness.currentAtMs = Infinity
    assert.equal(proposals[0]!.isCurrent(), true)
    role[ending]()
    await one.settle()
    assert.deepEqual(
      [produced.outcome, proposals[0]!.isCurrent(), role.wasLeaderAt(0)],
      ['NOT_LEADER_OR_FOLLOWER', false, false],
    )
    assert.equal(role.isOver, ending === 'end')
  })
}

test('a deposed leader commits nothing, and neither does a leader whose log is being truncated', async () => {
  for (const event of ['deposed', 'truncating']) {
    const { partition, role, fetch } = await leading()
    if (event === 'deposed') role.end()
    else void partition.log.changes.truncateTo(0)
    fetch(2, 10)
    assert.equal(partition.highWatermark, 0, event)
  }
})

test('a proposal names its epochs, and holds back the high watermark until it is withdrawn', async () => {
  const { partition, time, proposals, fetch } = await leading()
  fetch(2, 2)
  fetch(3, 4)
  fetch(2, 10)
  await time.run(10)
  const { topicId, index, leaderEpoch, proposal, isCurrent, withdraw } = proposals[0]!
  const isr = [1, 2, 3].map((id) => ({ id, brokerEpoch: 10 + id }))
  assert.deepEqual([topicId, index, leaderEpoch, proposal], [partition.topicId, 0, 4, { partitionEpoch: 9, isr }])
  assert.equal(partition.highWatermark, 4)
  withdraw()
  assert.deepEqual([partition.highWatermark, isCurrent()], [10, false])
})

test("a new leader epoch discards the followers' progress and the proposal, and begins at the log end offset", async () => {
  const { partition, role, proposals, fetch, publish } = await leading()
  fetch(3, 4)
  fetch(2, 10)
  assert.deepEqual(
    [role.lagsBehindElection, role.joinOffset, role.followersWith(10), role.lowWatermark],
    [false, 4, [2], 0],
  )
  publish({ leaderEpoch: 5 })
  assert.deepEqual(
    [role.lagsBehindElection, role.joinOffset, role.followersWith(10), role.lowWatermark],
    [true, 10, [], -1],
  )
  assert.deepEqual(
    [proposals[0]!.isCurrent(), partition.highWatermark, role.leaderEpoch, role.epochStartOffset],
    [false, 4, 5, 10],
  )
  assert.deepEqual(partition.log.leaderEpochs.endOffsetFor(5, 10), { epoch: 5, endOffset: 10 })
  fetch(2, 10)
  assert.equal(role.lagsBehindElection, false)
})

test('a lagging follower blocks the commit until the controller has removed it from the ISR', async () => {
  const { partition, time, role, proposedIsrs, publish } = await leading()
  await time.run(5000)
  role.dropLaggingFollowers(5000)
  assert.deepEqual([proposedIsrs(), role.unresponsiveFollowers, role.producersWaiting], [[], [2], 1])
  role.dropLaggingFollowers(4999)
  assert.deepEqual([proposedIsrs(), partition.highWatermark], [[[1]], 0])
  publish({ isr: [1] })
  assert.deepEqual([partition.highWatermark, role.producersWaiting], [10, 0])
})

test('a follower becomes unresponsive a second after the election, or after it was added', async () => {
  const { time, role, publish } = await leading()
  await time.run(400)
  publish({ replicas: [1, 2, 3, 4], isr: [1, 2, 4] })
  const unresponsive = [600, 1, 399, 1].map((ms) => {
    time.advance(ms)
    return role.unresponsiveFollowers
  })
  assert.deepEqual(unresponsive, [[], [2], [2], [2, 4]])
})

test('a fetch of an earlier incarnation confirms nothing', async () => {
  const { partition, fetch } = await leading()
  assert.deepEqual([fetch(2, 4), fetch(2, 10, { brokerEpoch: 11 }), partition.highWatermark], [true, false, 4])
})

test('the high watermark waits for a follower that has caught up, and is checked again in case that follower fails', async () => {
  const { one, partition, time, role, proposals, rechecks, fetch } = await leading()
  fetch(3, 10)
  proposals[0]!.withdraw()
  fetch(2, 10)
  assert.deepEqual([rechecks.length, role.isAnyCatchingUp], [0, true])
  one.produce(1, { count: 2 })
  await one.settle()
  assert.equal(rechecks.length, 0, 'the ISR has not confirmed more')
  fetch(2, 12)
  assert.deepEqual([partition.highWatermark, rechecks.length, role.isNearlyInSync(3)], [10, 1, true])
  await time.run(30_001)
  rechecks[0]!()
  assert.deepEqual([partition.highWatermark, role.isNearlyInSync(3), role.isNearlyInSync(2)], [12, false, true])
  assert.deepEqual(role.unresponsiveFollowers, [], 'nothing is uncommitted')
})

test('a follower is idle if it has caught up, and is in the ISR, proposed for it, or fenced', async () => {
  const { role, fetch, publish } = await leading({ replicas: [1, 2, 3, 4, 5], isr: [1, 2, 3] })
  const idle = (isFenced = false) => [2, 3, 4, 5].filter((id) => role.isFollowerIdle(id, { isFenced }))
  fetch(2, 10)
  fetch(3, 9)
  assert.deepEqual(idle(), [2])
  for (const id of [3, 4, 5]) fetch(id, 10)
  assert.deepEqual([idle(), role.hasProposal], [[2, 3, 4], true])
  publish({})
  assert.deepEqual([idle(), role.hasProposal], [[2, 3], false])
  assert.deepEqual(idle(true), [2, 3, 4, 5])
  publish({ leaderEpoch: 5 })
  assert.deepEqual(idle(), [])
})

test('a follower’s new start offset wakes those who wait for the followers, and its new fetch offset alone does not', async () => {
  const { partition, fetch } = await leading({ isr: [1, 2, 3] })
  fetch(2, 9)
  let wakes = 0
  partition.waiters.add({ isFollower: true, wake: () => void wakes++ })
  fetch(2, 10)
  assert.equal(wakes, 0)
  fetch(2, 10, { logStartOffset: 1 })
  assert.equal(wakes, 1)
})

test('a write wakes the followers, and only a commit wakes the consumers', async () => {
  const { one, partition, fetch } = await leading()
  const woken = new Set<boolean>()
  for (const isFollower of [true, false]) partition.waiters.add({ isFollower, wake: () => void woken.add(isFollower) })
  one.parts.disk.holdSyncs()
  one.produce(-1)
  await one.settle()
  assert.deepEqual([...woken], [true], 'the followers do not wait for the fsync')
  fetch(2, 10)
  assert.deepEqual([...woken], [true, false])
})

for (const [acks, settings, beforeSync] of [
  [0, {}, [1, 'done']],
  [1, {}, [1, 'done']],
  [1, { flushMessages: 1 }, [0, 'waiting']],
  [-1, {}, [0, 'waiting']],
  [-1, { writeCaching: true }, [1, 'done']],
] as const) {
  test(`a sole replica with acks=${acks} and ${JSON.stringify(settings)} is ${beforeSync[1]} before the fsync`, async () => {
    const one = await PartitionFixture.open({ settings })
    one.parts.disk.holdSyncs()
    const produced = one.produce(acks)
    await one.settle()
    assert.deepEqual([one.partition.highWatermark, produced.outcome], beforeSync)
    one.parts.disk.releaseSyncs()
    await one.settle()
    assert.deepEqual([one.partition.highWatermark, produced.outcome], [1, 'done'])
  })
}

test('a duplicate waits for the commit of the original', async () => {
  const { one, fetch } = await leading()
  const batch = { producerId: 7, producerEpoch: 0, baseSequence: 0 }
  const [, duplicate] = [one.produce(-1, batch), one.produce(-1, batch)]
  await one.settle()
  assert.equal(duplicate.outcome, 'waiting')
  fetch(2, 11)
  assert.equal(one.produce(-1, batch).outcome, 'done')
})

test('a new leader epoch fsyncs the records of the previous one, so that they can be committed', async () => {
  const { one, partition, publish } = await leading(ALONE)
  one.produce(0)
  publish({ leaderEpoch: 5 })
  await one.settle()
  assert.deepEqual([partition.log.syncedOffset, partition.highWatermark], [11, 11])
})

test('a lower min.insync.replicas unblocks the commit', async () => {
  const { one, partition, role, fetch } = await leading()
  role.configure({ ...role.rules, minInSyncReplicas: 3 })
  fetch(2, 10)
  assert.deepEqual([partition.highWatermark, one.rejection(-1)], [0, 'NOT_ENOUGH_REPLICAS'])
  role.configure({ ...role.rules, minInSyncReplicas: 2 })
  assert.equal(partition.highWatermark, 10)
})

test('a mirror records its own leader epoch only when it is promoted', async () => {
  const { partition, role, publish } = await leading()
  const latestAfter = (isMirror: boolean) => {
    role.configure({ ...role.rules, isMirror })
    return partition.log.leaderEpochs.latestEpoch
  }
  latestAfter(true)
  publish({ leaderEpoch: 5 })
  assert.deepEqual([latestAfter(true), latestAfter(false)], [4, 5])
})

const EMPTY = { readOffset: 30, logStartOffset: 30 }
const CLEAN = { cleanOffset: 20 }

/** Offsets 0 to 10 are committed, and a transaction is open from 10. Compaction has removed the tombstones below 20. */
const RESETS: [what: string, Partial<PartitionImage>, Partial<CopiedRange>, needsReset: boolean][] = [
  ['has missed tombstones', {}, {}, true],
  ['has missed no tombstone', {}, CLEAN, false],
  ['is in the ISR', { isr: [1, 2, 3] }, {}, false],
  ['is in the ELR', { elr: [3] }, {}, false],
  ['is in the last known ELR with all committed records', { lastKnownElr: [3] }, {}, false],
  ['is in the last known ELR without all committed records', { lastKnownElr: [3] }, { readOffset: 10 }, true],
  ["is empty and starts after the leader's start", {}, EMPTY, true],
  ["is empty and starts at the leader's start", {}, { readOffset: 0 }, false],
  ["has records and starts after the leader's start", {}, { ...CLEAN, logStartOffset: 5 }, false],
  ['has an open transaction that the leader has ended', {}, { ...CLEAN, firstOpenOffset: 0 }, true],
  ['has the same open transaction as the leader', {}, { ...CLEAN, firstOpenOffset: 10 }, false],
  [
    'has an open transaction, but is too far behind to join',
    {},
    { ...CLEAN, firstOpenOffset: 0, readOffset: 10 },
    false,
  ],
]

const needsReset = (role: LeaderRole, position: Partial<CopiedRange>) =>
  role.needsReset({ replicaId: 3, brokerEpoch: 13 }, { readOffset: 11, logStartOffset: 0, cleanOffset: 0, ...position })

for (const [what, image, position, expected] of RESETS) {
  test(`a follower that ${what} ${expected ? 'must' : 'need not'} reset its log`, async () => {
    const { one, partition, role, fetch, publish } = await leading()
    one.append(-1, { producerId: 7, producerEpoch: 0, baseSequence: 0, transactional: true }, {
      guard: 'none needed',
    } as object)
    await one.settle()
    fetch(2, 11)
    publish(image)
    partition.removedTombstones.removedBelow(20)
    assert.equal(needsReset(role, position), expected)
  })
}

test('a follower need not reset its log if its own retention has emptied it, or if no marker of its transaction was removed', async () => {
  const { partition, role, fetch } = await leading()
  fetch(3, 0)
  partition.removedTombstones.removedBelow(5)
  const positions = [EMPTY, { readOffset: 10, firstOpenOffset: 5 }, { readOffset: 10, firstOpenOffset: 4 }]
  assert.deepEqual(
    positions.map((position) => needsReset(role, position)),
    [false, false, true],
  )
})

test('a recovering leader commits nothing, because the takeover may still discard its records', async () => {
  const { partition, fetch } = await leading()
  Object.defineProperty(partition, 'recovery', { value: { isActive: true } })
  fetch(2, 10)
  assert.equal(partition.highWatermark, 0)
})

test('a fetch without progress does not wake the followers, which would otherwise fetch in a busy loop', async () => {
  const { partition, fetch } = await leading()
  fetch(2, 4)
  partition.waiters.add({ isFollower: true, wake: () => assert.fail() })
  assert.equal(fetch(2, 4), true)
})

test('a sole replica needs no write callback for acks=all, and a new epoch fsyncs neither a synced nor a failed log', async (t) => {
  const { one, partition, publish } = await leading(ALONE)
  const [writes, syncs] = [t.mock.method(partition.log, 'reportWrite'), t.mock.method(partition.log, 'startSync')]
  publish({ leaderEpoch: 5 })
  one.parts.disk.failNext({ operation: 'write', code: 'EIO' })
  one.produce(-1)
  await one.settle()
  publish({ leaderEpoch: 6 })
  assert.deepEqual([partition.isOffline, writes.mock.callCount(), syncs.mock.callCount()], [true, 0, 1])
})

test('a follower keeps its log if the leader cannot read its own transactions', async () => {
  const { partition, role } = await leading()
  partition.removedTombstones.removedBelow(5)
  partition.log.producers.firstOpenOffsetAt = () => {
    throw new DiskError('Bad sector', 'EIO')
  }
  assert.equal(needsReset(role, { readOffset: 10, firstOpenOffset: 0 }), false)
})

test('an ISR change is pending from its proposal until an image shows the outcome', async () => {
  const { role, fetch, publish } = await leading()
  const pending = [role.hasProposal]
  fetch(3, 10)
  pending.push(role.hasProposal)
  publish({ isr: [1, 2, 3] })
  assert.deepEqual([...pending, role.hasProposal], [false, true, false])
})
