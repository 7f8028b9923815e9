import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import type { PartitionImage } from '@ottla/metadata'
import { assignOffset } from '@ottla/protocol/records'
import { DIRECTORY, LogFixture, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { brokerConfig } from '../testing/broker-fixture.ts'
import { LEADER, PartitionFixture } from '../testing/partition-fixture.ts'
import { OutOfSpaceError } from './follower/followed-partition.ts'
import { rejectBatch } from './leader/batch-validation.ts'
import { sentBatchOf } from './leader/rejected-batches.ts'
import type { DisklessRecords, StoringBatch } from './remote/diskless-records.ts'
import type { RemoteRecords } from './remote/remote-records.ts'
import { DiskReserve } from './storage/disk-reserve.ts'
import { NEVER_FAILED } from './storage/leading-epochs.ts'
import { partitionRules } from './topic-rules.ts'

test('a new leader epoch wakes pending fetches, is stamped on new batches, and is used to validate requests', async () => {
  const one = await PartitionFixture.open()
  let wakes = 0
  one.partition.waiters.add({ wake: () => void wakes++ })
  one.partition.update({ ...LEADER, partitionEpoch: 1 })
  assert.equal(wakes, 0, 'the same epoch wakes no fetch')
  one.partition.update({ ...LEADER, leaderEpoch: 3, partitionEpoch: 2 })
  assert.equal(wakes, 1)
  const [older, same, newer, none] = [2, 3, 4, -1].map((epoch) => one.partition.checkLeaderEpoch(epoch))
  assert.deepEqual([older, same, newer, none], ['FENCED_LEADER_EPOCH', null, 'UNKNOWN_LEADER_EPOCH', null])
  one.produce(1)
  assert.equal(one.partition.log.leaderEpochs.epochAt(0), 3)
  one.partition.update({ ...LEADER, leader: 2, leaderEpoch: 4, partitionEpoch: 3 })
  assert.equal(one.rejection(1), 'NOT_LEADER_OR_FOLLOWER')
})

test('a newly elected leader does not commit replicated records until they are fsynced', async () => {
  const replicas = { ...LEADER, replicas: [1, 2] }
  const one = await PartitionFixture.open({ image: { ...replicas, leader: 2, isr: [1, 2] } })
  one.parts.disk.holdSyncs()
  const batch = testBatch({ count: 3 })
  assignOffset(batch, 0, 0, 0)
  const fetched = one.partition.followerRole.appendFetched([batch], { highWatermark: 0, logStartOffset: 0 })
  await one.settle()
  one.partition.update({ ...replicas, isr: [1], leaderEpoch: 1, partitionEpoch: 1 })
  await one.settle()
  assert.deepEqual([one.partition.highWatermark, one.partition.logEndOffset], [0, 3])
  one.parts.disk.releaseSyncs()
  await one.parts.finished(fetched.catch(() => undefined))
  await one.settle()
  assert.equal(one.partition.highWatermark, 3)
})

test('a re-elected leader commits the records that it appended in an earlier epoch', async () => {
  const one = await PartitionFixture.open()
  one.parts.disk.holdSyncs()
  one.produce(1, { count: 2 })
  one.partition.update({ ...LEADER, leaderEpoch: 1, partitionEpoch: 1 })
  await one.settle()
  assert.equal(one.partition.highWatermark, 0)
  one.parts.disk.releaseSyncs()
  await one.settle()
  assert.equal(one.partition.highWatermark, 2, 'the records are committed although no producer requested an fsync')
})

test('DeleteRecords accepts offsets up to the high watermark, and rejects higher offsets', async () => {
  const one = await PartitionFixture.open()
  one.produce(-1, { count: 3 })
  await one.settle()
  one.parts.disk.holdSyncs()
  one.produce(-1)
  await one.settle()
  assert.deepEqual(
    [-1, 0, 3].map((offset) => one.partition.logStart.deletionTarget(offset)),
    [3, 0, 3],
  )
  for (const offset of [4, -2]) {
    assert.throws(() => one.partition.logStart.deletionTarget(offset), { error: 'OFFSET_OUT_OF_RANGE' })
  }
})

test('with replication factor 1, all records are committed after log recovery', async () => {
  const one = await PartitionFixture.open()
  one.produce(-1, { count: 2 })
  await one.settle()
  await one.parts.finished(one.partition[Symbol.asyncDispose]())
  const again = await PartitionFixture.open({ parts: one.parts })
  assert.deepEqual([again.partition.highWatermark, again.partition.logEndOffset], [2, 2])
})

test('a replica whose log failed can lead again only in a later epoch, unless it is the only replica', async () => {
  const image = { ...LEADER, replicas: [1, 2], leaderEpoch: 4, partitionEpoch: 4 }
  const fixture = await PartitionFixture.open({ image, failedEpoch: 4 })
  const { partition } = fixture
  assert.deepEqual(
    [partition.isLeader, partition.epochs.awaitsBump, fixture.rejection(1)],
    [false, true, 'NOT_LEADER_OR_FOLLOWER'],
  )
  // An ISR change does not start a new leader epoch.
  partition.update({ ...image, isr: [1, 2], partitionEpoch: 5 })
  assert.equal(fixture.rejection(1), 'NOT_LEADER_OR_FOLLOWER')
  partition.update({ ...image, leaderEpoch: 5, partitionEpoch: 6 })
  assert.deepEqual([partition.isLeader, partition.epochs.awaitsBump], [true, false])
  const produced = fixture.produce(1)
  await fixture.settle()
  assert.equal(produced.outcome, 'done')
  const alone = await PartitionFixture.open({ image: { ...LEADER, leaderEpoch: 4 }, failedEpoch: 4 })
  assert.equal(alone.partition.isLeader, true)
})

test('requests a leader epoch bump if an imported log has a higher epoch, and a sole replica remains leader while it waits', async () => {
  const copied = async (image: PartitionImage) => {
    const before = await PartitionFixture.open({ image: { ...LEADER, leaderEpoch: 9 } })
    before.produce(1)
    await before.parts.finished(before.partition[Symbol.asyncDispose]())
    return PartitionFixture.open({ parts: before.parts, image })
  }
  const image = { ...LEADER, replicas: [1, 2], leaderEpoch: 4 }
  const { partition } = await copied(image)
  assert.deepEqual([partition.isLeader, partition.epochs.isBelowCopied], [false, true])
  partition.update({ ...image, leaderEpoch: 9, partitionEpoch: 1 })
  assert.deepEqual([partition.isLeader, partition.epochs.isBelowCopied], [false, true])
  partition.update({ ...image, leaderEpoch: 10, partitionEpoch: 2 })
  assert.deepEqual([partition.isLeader, partition.epochs.isBelowCopied], [true, false])
  const alone = await copied({ ...LEADER, leaderEpoch: 4 })
  assert.deepEqual([alone.partition.isLeader, alone.partition.epochs.isBelowCopied], [true, true])
  // Simulate an older controller version, which does not bump the leader epoch.
  alone.partition.update({ ...image, partitionEpoch: 1 })
  assert.equal(alone.partition.isLeader, true)
})

test('retains the leader epoch in which the log failed across leader and follower transitions', async () => {
  const fixture = await PartitionFixture.open({ image: { ...LEADER, replicas: [1, 2], leaderEpoch: 4 } })
  assert.equal(fixture.partition.epochs.failed, NEVER_FAILED)
  fixture.parts.disk.failNext({ operation: 'write', code: 'EIO' })
  fixture.append(1)
  await fixture.settle()
  assert.deepEqual([fixture.partition.isOffline, fixture.partition.epochs.failed], [true, 4])
  fixture.partition.update({ ...LEADER, replicas: [1, 2], leaderEpoch: 5, partitionEpoch: 1 })
  assert.equal(fixture.partition.epochs.failed, 4)
})

test('an out-of-sync follower must reset its log if compaction removed tombstones that it has not replicated', async () => {
  const image = { ...LEADER, replicas: [1, 2, 3, 4], isr: [1, 2], elr: [4] }
  const { partition } = await PartitionFixture.open({ image })
  partition.removedTombstones.removedBelow(50)
  const old = { readOffset: 40, logStartOffset: 0, lastFetchedEpoch: 0, cleanOffset: 10 }
  assert.ok(partition.leaderRole!.needsReset({ replicaId: 3, brokerEpoch: 1 }, old))
  assert.ok(!partition.leaderRole!.needsReset({ replicaId: 2, brokerEpoch: 1 }, old), 'the follower is in sync')
  assert.ok(!partition.leaderRole!.needsReset({ replicaId: 4, brokerEpoch: 1 }, old), 'the follower may be elected')
  for (const [why, position] of [
    ['the follower has the tombstones', { readOffset: 50 }],
    ['the follower replicated a log that no longer had the deleted records', { cleanOffset: 50 }],
    [
      'the follower’s version cannot report a clean offset, so it would restart its log indefinitely',
      { cleanOffset: -1 },
    ],
  ] as const) {
    assert.ok(!partition.leaderRole!.needsReset({ replicaId: 3, brokerEpoch: 1 }, { ...old, ...position }), why)
  }
})

test('an empty follower that starts after the leader must reset its log, unless it is electable or already fetching', async () => {
  const { partition } = await PartitionFixture.open({
    image: { ...LEADER, replicas: [1, 2, 3, 4], isr: [1, 2], elr: [4] },
  })
  partition.removedTombstones.removedBelow(50)
  const role = partition.leaderRole!
  const emptied = { readOffset: 40, logStartOffset: 40, cleanOffset: 10 }
  const resets = (): number[] =>
    [2, 3, 4].filter((replicaId) => role.needsReset({ replicaId, brokerEpoch: 1 }, emptied))
  assert.deepEqual(resets(), [3])
  role.observeFollower({ replicaId: 3, brokerEpoch: 1, readOffset: 0, syncedOffset: 0, logStartOffset: 0 })
  assert.deepEqual(resets(), [])
})

test('a last known ELR member is not instructed to reset its log, because it may be elected', async () => {
  const { partition } = await PartitionFixture.open({ image: { ...LEADER, replicas: [1, 2], lastKnownElr: [2] } })
  partition.removedTombstones.removedBelow(50)
  const position = { readOffset: 40, logStartOffset: 0, lastFetchedEpoch: 0, cleanOffset: 10 }
  assert.ok(!partition.leaderRole!.needsReset({ replicaId: 2, brokerEpoch: 1 }, position))
})

test('a partition starts offline if its log has already failed', async () => {
  const parts = new LogFixture({ syncMs: () => 1 })
  parts.disk.failNext({ operation: 'syncDirectory', path: DIRECTORY, code: 'EIO' })
  const { partition } = await PartitionFixture.open({ parts })
  assert.deepEqual([partition.log.isUsable, partition.isOffline], [false, true])
})

test('a follower that resets its log to a later start offset raises its high watermark to that offset', async () => {
  const image = { ...LEADER, replicas: [1, 2], isr: [2], leader: 2 }
  const { parts, partition } = await PartitionFixture.open({ image, cluster: { lowerCheckpoints: async () => {} } })
  await parts.finished(partition.followerRole.resetTo({ startOffset: 100, endOffset: 120 }))
  assert.deepEqual([partition.logStartOffset, partition.highWatermark], [100, 100])
  partition.verify()
})

type Options = NonNullable<Parameters<typeof PartitionFixture.open>[0]>

const REPLICATED = { ...LEADER, replicas: [1, 2], isr: [1, 2], leaderEpoch: 4, partitionEpoch: 9 }
const FOLLOWING = { ...REPLICATED, leader: 2 }
const next = (image: PartitionImage, change: Partial<PartitionImage>) => ({
  ...image,
  partitionEpoch: image.partitionEpoch + 1,
  ...change,
})
const rulesOf = (configs: object) => partitionRules(brokerConfig(), { configs: new Map(Object.entries(configs)) })
const TIERED = rulesOf({ 'remote.storage.enable': 'true' })

/** Opens a log with the offsets 4 to 9, as after a restart. */
async function reopened(options: Options) {
  const parts = new LogFixture()
  parts.time.advance(70_000)
  const log = await parts.finished(parts.open())
  for (let count = 0; count < 5; count++)
    parts.append(log, { count: 2, leaderEpoch: Math.min(count, options.image?.leaderEpoch ?? 0) })
  await parts.finished(log[Symbol.asyncDispose]())
  const cluster = { lowerCheckpoints: async () => {}, logStartMoved: () => {}, ...options.cluster }
  return PartitionFixture.open({ log: { ...parts.options, logStartOffset: 4 }, parts, ...options, cluster })
}

/** An object store that records what the partition asks of it. */
function remoteOf(calls: string[], diskless: Partial<DisklessRecords> | null = null) {
  const remote = { recover: () => void calls.push('now'), recoverSoon: () => void calls.push('soon'), close: () => {} }
  return {
    rules: { ...TIERED, isDiskless: diskless !== null },
    remoteStartOffset: 0,
    remoteStorage: { open: () => ({ remote: remote as RemoteRecords, diskless: diskless as DisklessRecords | null }) },
  }
}

const OPENINGS: [what: string, Options, highWatermark: number, logStartOffset: number][] = [
  ['a replica without a checkpoint', { image: REPLICATED }, 4, 4],
  ['a replica with a checkpoint', { image: REPLICATED, highWatermark: 6 }, 6, 4],
  ['a replica whose checkpoint is beyond its log', { image: FOLLOWING, highWatermark: 12 }, 10, 4],
  ['a sole replica', { highWatermark: 6, failedEpoch: 0, image: { ...LEADER, leader: -1 } }, 10, 4],
  ['a sole tiered replica, which must first agree with its manifest', { ...remoteOf([]), highWatermark: 6 }, 6, 0],
  [
    'a replica that has missed the end of its earlier tier',
    { ...remoteOf([]), image: FOLLOWING, hasEarlierTier: true },
    4,
    4,
  ],
]

for (const [what, options, highWatermark, logStartOffset] of OPENINGS) {
  test(`the committed records after a restart of ${what}`, async () => {
    const { partition } = await reopened(options)
    assert.deepEqual([partition.logStartOffset, partition.highWatermark], [logStartOffset, highWatermark])
    assert.deepEqual([partition.lastStableOffset, partition.knownStableOffset], [highWatermark, highWatermark])
  })
}

for (const [leaderEpoch, claimed, error] of [
  [4, -1, null],
  [4, 0, 'FENCED_LEADER_EPOCH'],
  [4, 3, 'FENCED_LEADER_EPOCH'],
  [4, 4, null],
  [4, 5, 'UNKNOWN_LEADER_EPOCH'],
] as const) {
  test(`in leader epoch ${leaderEpoch}, a request with epoch ${claimed} gets ${error ?? 'no error'}`, async () => {
    const { partition } = await PartitionFixture.open({ image: { ...REPLICATED, leaderEpoch } })
    assert.equal(partition.checkLeaderEpoch(claimed), error)
  })
}

for (const [what, isIntact, isrs, recoveredEpoch] of [
  [
    'a log after a crash',
    false,
    [
      [1, 2],
      [1, 2],
    ],
    5,
  ],
  [
    'an intact log of an ISR member',
    true,
    [
      [1, 2],
      [1, 2],
    ],
    -1,
  ],
  ['an intact log that was outside the ISR at first', true, [[2], [1, 2]], 5],
  ['an intact log that has left the ISR', true, [[1, 2], [2]], 5],
] as const) {
  test(`a leader that is elected with ${what} has the recovered epoch ${recoveredEpoch}`, async () => {
    const { partition } = await reopened({ image: { ...FOLLOWING, isr: isrs[0] }, isIntact })
    partition.update(next(partition.image, { isr: isrs[1] }))
    assert.equal(partition.recoveredEpoch, -1)
    for (const leaderEpoch of [5, 6]) partition.update(next(partition.image, { leader: 1, leaderEpoch, isr: [1, 2] }))
    assert.equal(partition.recoveredEpoch, recoveredEpoch)
  })
}

const NEW = { ...REPLICATED, leaderEpoch: 0 }

for (const [what, open, options, isRecovering] of [
  ['a new log', PartitionFixture.open, { image: NEW }, false],
  ['a reopened empty log', PartitionFixture.open, { image: NEW, isReopened: true }, true],
  ['an empty log in a later epoch', PartitionFixture.open, { image: REPLICATED }, true],
  ['a log with records', reopened, { image: NEW }, true],
  ['a follower', reopened, { image: FOLLOWING }, false],
  [
    'a log that is not tiered',
    reopened,
    { image: REPLICATED, rules: rulesOf({ 'remote.log.delete.on.disable': 'true' }) },
    false,
  ],
  ['a broker without an object store', reopened, { image: REPLICATED, remoteStorage: null }, false],
] as const) {
  test(`${what} ${isRecovering ? 'must' : 'need not'} be compared with the object store before appends`, async () => {
    const calls: string[] = []
    const { parts, partition } = await open({ ...remoteOf(calls), ...options })
    const error = isRecovering || !partition.isLeader ? 'NOT_LEADER_OR_FOLLOWER' : null
    assert.deepEqual([partition.appendError, calls], [error, isRecovering ? ['now'] : []])
    const brief = [5999, 1].map((ms) => {
      parts.time.advance(ms)
      return partition.recovery.isBrief
    })
    assert.deepEqual(brief, [isRecovering, false])
  })
}

test('the recovery counts as brief for six seconds after tiering is enabled', async () => {
  const { parts, partition } = await reopened({ ...remoteOf([]), image: REPLICATED, rules: rulesOf({}) })
  parts.time.advance(20_000)
  partition.configure(TIERED, { ...partition.log.settings, retainsEarlierEpochs: true })
  const brief = [5999, 1].map((ms) => {
    parts.time.advance(ms)
    return partition.recovery.isBrief
  })
  assert.deepEqual(brief, [true, false])
})

test('a follower that has caught up is elected without a recovery, and one that has not must recover', async () => {
  for (const [highWatermark, expected] of [
    [10, []],
    [11, ['soon']],
  ] as const) {
    const calls: string[] = []
    const { partition } = await reopened({ ...remoteOf(calls), image: FOLLOWING })
    partition.followerRole.observeLeader({ highWatermark, logStartOffset: 0 })
    assert.deepEqual(
      [1, 2].map((id) => partition.isNearlyInSync(id)),
      [highWatermark === 10, false],
    )
    partition.update(next(FOLLOWING, { leader: 1, leaderEpoch: 5 }))
    assert.deepEqual(
      [calls, partition.recovery.isActive, partition.isNearlyInSync(2)],
      [expected, highWatermark === 11, false],
    )
  }
})

test('committing the uploaded records fails if their start offset cannot be saved', async () => {
  const cluster = { advanceLogStart: () => Promise.reject(new Error('No space')) }
  const { partition } = await reopened({ ...remoteOf([]), remoteStartOffset: 2, cluster })
  await assert.rejects(partition.tiering.recovery.commitUploaded({ startOffset: 3, endOffset: 8 }), /No space/)
})

test('a recovering leader commits only uploaded records, and the others when the recovery ends', async () => {
  const starts: number[] = []
  const cluster = { advanceLogStart: async (_: unknown, offset: number) => void starts.push(offset) }
  const { parts, partition } = await reopened({ ...remoteOf([]), remoteStartOffset: 2, cluster })
  const events: string[] = []
  partition.waiters.add({ wake: () => void events.push('wake'), changed: () => void events.push('changed') })
  for (const startOffset of [2, 3])
    await parts.finished(partition.tiering.recovery.commitUploaded({ startOffset, endOffset: 8 }))
  assert.deepEqual([starts, partition.highWatermark], [[3], 8])
  partition.tiering.recovery.end()
  assert.deepEqual([partition.highWatermark, partition.appendError], [10, null])
  events.length = 0
  partition.tiering.recovery.begin()
  assert.equal(partition.appendError, 'NOT_LEADER_OR_FOLLOWER')
  partition.tiering.recovery.end()
  assert.deepEqual(events, ['changed', 'wake'])
})

for (const [leaderEpoch, isComplete, outcome] of [
  [5, false, 'waiting'],
  [6, true, 'waiting'],
  [6, false, 'NOT_LEADER_OR_FOLLOWER'],
] as const) {
  test(`a producer of epoch 4 is ${outcome} in epoch ${leaderEpoch} if the log is ${isComplete ? '' : 'not '}complete`, async () => {
    const one = await reopened({ ...remoteOf([]), image: REPLICATED })
    one.partition.tiering.recovery.end()
    const produced = one.produce(-1)
    if (!isComplete) one.partition.tiering.recovery.begin()
    one.partition.update(next(REPLICATED, { leaderEpoch }))
    await one.settle()
    assert.equal(produced.outcome, outcome)
  })
}

for (const [what, before, after, image, isComplete, expected] of [
  ['enabling tiering starts a recovery', rulesOf({}), TIERED, REPLICATED, false, ['soon']],
  ['another setting does not end a recovery', TIERED, TIERED, REPLICATED, false, []],
  ['a new tier has nothing that its leader lacks', rulesOf({}), { ...TIERED, tierId: 'new' }, REPLICATED, true, []],
  ["a new tier does not complete a follower's log", TIERED, { ...TIERED, tierId: 'new' }, FOLLOWING, false, []],
] as const) {
  test(what, async () => {
    const calls: string[] = []
    const { partition } = await reopened({ ...remoteOf(calls), rules: before, image })
    partition.configure(after, partition.log.settings)
    assert.deepEqual([partition.tiering.recovery.completeness.isComplete, calls], [isComplete, expected])
  })
}

test('a replica that is elected during a truncation accepts no appends, and begins its epoch at the new end of its log', async () => {
  const one = await reopened({ image: FOLLOWING, highWatermark: 10 })
  const { parts, partition } = one
  const truncating = partition.tiering.recovery.restartAfter({ startOffset: 6, epochs: [], producers: null })
  partition.update(next(FOLLOWING, { leader: 1, leaderEpoch: 5 }))
  assert.equal(one.rejection(1), 'NOT_LEADER_OR_FOLLOWER')
  await parts.finished(truncating)
  assert.deepEqual(
    [partition.highWatermark, partition.leaderRole!.epochStartOffset, partition.removedTombstones.endOffset],
    [6, 6, 6],
  )
})

for (const [what, change, logEndOffset] of [
  ['the current leader', null, 8],
  ['an earlier leader', { leaderEpoch: 5 }, 10],
  ['the leader before this replica was elected', { leader: 1, leaderEpoch: 5 }, 10],
  ['the leader of a removed replica', 'resign', 10],
] as const) {
  test(`a truncation that ${what} demands is ${logEndOffset === 8 ? 'applied' : 'skipped'}`, async () => {
    const { parts, partition } = await reopened({ image: FOLLOWING })
    const role = partition.followerRole
    if (change === 'resign') partition.resign()
    else partition.update(next(FOLLOWING, change ?? {}))
    await parts.finished(role.truncateToShared({ epoch: 3, endOffset: 8 }))
    assert.deepEqual(
      [partition.logEndOffset, partition.log.lastRecordEpoch],
      [logEndOffset, logEndOffset === 8 ? 3 : 4],
    )
  })
}

test('a follower backs up the records below its high watermark before it truncates them', async () => {
  const { parts, partition } = await reopened({ image: FOLLOWING, highWatermark: 10 })
  await parts.finished(partition.followerRole.truncateToShared({ epoch: 3, endOffset: 8 }))
  assert.deepEqual([partition.highWatermark, parts.disk.list('/data/.ottla_truncated/committed/t-0').length], [8, 1])
})

test("a follower commits the records below the leader's start offset, wakes its readers, and reports the new start", async () => {
  const events: string[] = []
  const cluster: Options['cluster'] = {
    advanceLogStart: async ({ logStart }, offset) => logStart.advance(offset),
    logStartMoved: () => void events.push('reported'),
  }
  const { parts, partition } = await reopened({ image: FOLLOWING, cluster })
  partition.waiters.add({ wake: () => void events.push(`wake at ${partition.highWatermark}`) })
  for (const logStartOffset of [4, 5, 8])
    await parts.finished(partition.followerRole.appendFetched([], { highWatermark: 6, logStartOffset }))
  assert.deepEqual(events, ['wake at 6', 'reported', 'wake at 8', 'reported'])
})

for (const [image, isExpired, areAllInSync] of [
  [REPLICATED, false, true],
  [{ ...REPLICATED, isr: [1] }, false, false],
  [REPLICATED, true, false],
  [LEADER, true, true],
] as const) {
  test(`the ISR ${image.isr} of ${image.replicas} is ${areAllInSync ? '' : 'not '}complete if the session is ${isExpired ? 'expired' : 'live'}`, async () => {
    const { partition } = await PartitionFixture.open({
      image,
      cluster: { session: { epoch: 1, isLive: !isExpired, isExpired } },
    })
    assert.equal(partition.areAllInSync, areAllInSync)
  })
}

test('a diskless partition on a broker without an object store rejects appends, and names the cause', async () => {
  const one = await PartitionFixture.open({ rules: { ...TIERED, isDiskless: true } })
  assert.match(JSON.stringify(one.append(1)), /KAFKA_STORAGE_ERROR.*no object store/)
})

for (const [topicName, usableBytes, outcome] of [
  ['t', 1600, 'appended'],
  ['t', 1599, 'KAFKA_STORAGE_ERROR'],
  ['__consumer_offsets', 1599, 'appended'],
] as const) {
  test(`with a disk reserve of 1600 bytes and ${usableBytes} free, a batch for ${topicName} is ${outcome}`, async () => {
    const disk: { totalBytes: number; usableBytes: number } = { totalBytes: 100_000, usableBytes }
    const { logger } = new LogFixture()
    const reserve = new DiskReserve({ path: '/data', space: () => disk }, { configuredBytes: () => 1600, logger })
    const one = await PartitionFixture.open({ topicName, reserve })
    const first = { producerId: 7, producerEpoch: 0, baseSequence: 0 }
    assert.deepEqual(
      [one.rejection(1, first), one.partition.traffic.inBytes],
      [outcome, outcome === 'appended' ? testBatch(first).length : 0],
    )
    disk.usableBytes = 50_000
    reserve.measure()
    assert.equal(one.rejection(1, first), 'appended')
  })
}

test('a producer keeps waiting in a new epoch of the same leader, which commits at once what its new ISR has', async () => {
  const one = await PartitionFixture.open({ image: REPLICATED })
  const produced = one.produce(-1)
  await one.settle()
  assert.deepEqual([one.partition.leaderRole!.lowWatermark, one.partition.isNearlyInSync(2)], [-1, false])
  one.partition.update(next(REPLICATED, { leaderEpoch: 5, isr: [1] }))
  await one.settle()
  assert.equal(produced.outcome, 'done')
})

test('a follower lowers its checkpoints before a truncation, and has no leader role', async () => {
  const lowered: number[] = []
  const { parts, partition } = await reopened({
    image: FOLLOWING,
    failedEpoch: 4,
    cluster: { lowerCheckpoints: async (_, offset) => void lowered.push(offset) },
  })
  let changes = 0
  partition.waiters.add({ wake: () => {}, changed: () => void changes++ })
  await parts.finished(partition.followerRole.truncateToShared({ epoch: 3, endOffset: 8 }))
  partition.update(next(FOLLOWING, { isr: [2] }))
  partition.logStart.advance(4)
  assert.deepEqual([lowered, changes, partition.leaderRole, partition.epochs.awaitsBump], [[8], 3, null, false])
})

test("a tiered follower learns the partition's start from its leader, and restarts as a new replica if it has diverged below its log", async () => {
  const { parts, partition } = await reopened({ image: FOLLOWING, rules: TIERED })
  const role = partition.followerRole
  assert.deepEqual([partition.tiering.knownStartOffset, role.fetchPosition.logStartOffset], [null, 0])
  role.observeLeader({ highWatermark: 4, logStartOffset: 1 })
  assert.deepEqual([partition.tiering.knownStartOffset, role.fetchPosition.logStartOffset], [1, 1])
  await assert.rejects(parts.finished(role.resetTo({ startOffset: 50, endOffset: 60 })), /no object store/)
  await parts.finished(role.truncateToShared({ epoch: 2, endOffset: 2 }))
  assert.deepEqual([partition.logEndOffset, partition.tiering.knownStartOffset], [0, null])
})

test('the deletion gate decides whether a log may delete records', async () => {
  const deletionGate = {
    permits: async (directory: string, sinceMs: number) => directory === DIRECTORY && sinceMs === 500,
  }
  const { partition } = await PartitionFixture.open({ cluster: { deletionGate } })
  assert.deepEqual([await partition.mayDelete(500), await partition.mayDelete(501)], [true, false])
})

test('a transaction that was open before a restart still holds back the last stable offset', async () => {
  const before = await PartitionFixture.open()
  before.produce(1)
  before.parts.append(before.partition.log, { producerId: 7, producerEpoch: 0, baseSequence: 0, transactional: true })
  await before.parts.finished(before.partition[Symbol.asyncDispose]())
  assert.equal(before.partition.isLeader, false)
  const log = {
    ...before.parts.options,
    cleanShutdown: true,
    recoveryPoint: 2,
    remembered: before.partition.log.summary,
  }
  const { partition } = await PartitionFixture.open({ log, parts: before.parts })
  assert.equal(partition.knownStableOffset, 2, 'the producer state is not read until it is needed')
  assert.deepEqual([partition.highWatermark, partition.lastStableOffset], [2, 1])
})

test("a follower's failed log is reported once, and only then may it be closed", async () => {
  const reported: unknown[] = []
  const { parts, partition } = await PartitionFixture.open({
    image: FOLLOWING,
    onOffline: (failed) => void reported.push(failed === partition),
  })
  await assert.rejects(partition.closeFailedLog(), /Only a failed log/)
  parts.disk.failNext({ operation: 'write', code: 'EIO' })
  parts.append(partition.log)
  await parts.time.settle()
  await parts.finished(partition.closeFailedLog())
  assert.deepEqual(reported, [true])
})

for (const [what, rules, baseOffset, leaderEpoch, logEndOffset] of [
  ['the current leader epoch', {}, 2, 4, 4],
  ['a leader epoch that has not begun', {}, 2, 5, 2],
  ['a gap before it', {}, 20, 4, 2],
  ['a gap before it in a compacted topic', { compacted: true }, 20, 4, 22],
  ["a gap and the leader epoch of a mirror's source", { isMirror: true }, 20, 5, 22],
] as const) {
  test(`after a crash, a last batch with ${what} is ${logEndOffset === 2 ? 'truncated' : 'kept'}`, async () => {
    const parts = new LogFixture()
    const [first, last] = [testBatch({ count: 2 }), testBatch({ count: 2 })]
    assignOffset(first, 0, 0, 3)
    assignOffset(last, 0, baseOffset, leaderEpoch)
    parts.disk.makeDirectory(DIRECTORY)
    parts.disk.replaceFile(`${DIRECTORY}/${'0'.repeat(20)}.log`, Buffer.concat([first, last]))
    const options = { log: { ...parts.options, isReplicated: true }, rules: { ...rulesOf({}), ...rules } }
    const { partition } = await PartitionFixture.open({ ...options, parts, image: FOLLOWING })
    assert.equal(partition.logEndOffset, logEndOffset)
  })
}

test('a partition has no tiers by default', async () => {
  const { remote, knownStartOffset } = (await PartitionFixture.open()).partition.tiering
  assert.deepEqual([remote, knownStartOffset], [null, null])
})

test('a moved leader resumes its epoch and its state only if its log ends where it was closed', async () => {
  const closed = { highWatermark: 8, failedEpoch: 1, recoveredEpoch: 2, isIntact: false, isComplete: true }
  const options = { image: REPLICATED, highWatermark: 8, failedEpoch: 4, isIntact: true }
  const whole = (await reopened({ ...options, beforeMove: { ...closed, logEndOffset: 10 } })).partition
  assert.deepEqual([whole.isLeader, whole.closedState], [true, { ...closed, logEndOffset: 10 }])
  const shorter = (await reopened({ ...options, beforeMove: { ...closed, logEndOffset: 12 } })).partition
  assert.deepEqual(
    [shorter.isLeader, shorter.epochs.awaitsBump, shorter.tiering.recovery.completeness.isComplete],
    [false, true, false],
  )
})

test('the backup of a diskless log has the records instead of the references', async () => {
  const resolveAll = async function* () {
    yield Buffer.from('records')
  }
  const { parts, partition } = await reopened({ ...remoteOf([], { resolveAll }), image: FOLLOWING, highWatermark: 10 })
  await parts.finished(partition.followerRole.truncateToShared({ epoch: 3, endOffset: 8 }))
  const backups = '/data/.ottla_truncated/committed/t-0'
  const contents = parts.disk.list(backups).map(({ name }) => `${parts.disk.readFile(`${backups}/${name}`)}`)
  assert.deepEqual(contents, ['records'])
})

for (const [what, outcomes] of [
  ['succeeds', ['appended', 'appended']],
  ['fails', ['KAFKA_STORAGE_ERROR', 'NOT_LEADER_OR_FOLLOWER']],
  ['ends during a recovery', ['NOT_LEADER_OR_FOLLOWER', 'NOT_LEADER_OR_FOLLOWER']],
] as const) {
  test(`if the upload of a diskless batch ${what}, it and its successor are ${outcomes.join(' and ')}`, async () => {
    const uploads: StoringBatch[] = []
    const { partition } = await PartitionFixture.open(
      remoteOf([], { admit: () => 0, store: (one) => uploads.push(one) > 0 }),
    )
    const results = [0, 1].map(async (baseSequence) => {
      const buffer = testBatch({ producerId: 7, producerEpoch: 0, baseSequence })
      const sent = sentBatchOf({ buffer, at: 0 }, { topic: partition.topicId, index: 0, connectionId: 1 })
      const waiter = { sent, expect() {}, settle() {} }
      const storing = partition.append({ buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 1000, waiter })
      const result = storing.kind === 'storing' ? await storing.result : storing
      return result.kind === 'rejected' ? result.error : result.kind
    })
    if (what === 'ends during a recovery') partition.tiering.recovery.begin()
    uploads[0]!.onResult(what === 'fails' ? new Error('No bucket') : uploads[0]!.bytes)
    partition.tiering.recovery.end()
    uploads[1]!.onResult(uploads[1]!.bytes)
    assert.deepEqual(await Promise.all(results), outcomes)
  })
}

test('only the leader of a diskless partition names the missing object store', async () => {
  const follower = await PartitionFixture.open({ rules: { ...TIERED, isDiskless: true }, image: FOLLOWING })
  const failed = await PartitionFixture.open()
  failed.parts.disk.failNext({ operation: 'write', code: 'EIO' })
  failed.append(1)
  await failed.settle()
  assert.deepEqual(
    [follower.append(1), failed.append(1)],
    [rejectBatch('NOT_LEADER_OR_FOLLOWER'), rejectBatch('KAFKA_STORAGE_ERROR')],
  )
})

test('a recovery that ends after the leader was deposed commits nothing', async () => {
  const { partition } = await reopened({ ...remoteOf([]), image: REPLICATED })
  partition.update(next(FOLLOWING, { leaderEpoch: 5 }))
  partition.tiering.recovery.end()
  assert.deepEqual([partition.highWatermark, partition.appendError], [4, 'NOT_LEADER_OR_FOLLOWER'])
})

test('a leader knows which followers have its committed records, and reports its start offset to no other broker', async () => {
  const { partition } = await reopened({ image: REPLICATED, cluster: { logStartMoved: () => assert.fail() } })
  partition.leaderRole!.observeFollower({
    replicaId: 2,
    brokerEpoch: 1,
    readOffset: 10,
    syncedOffset: 10,
    logStartOffset: 4,
  })
  partition.logStart.advance(6)
  assert.deepEqual([partition.isNearlyInSync(2), partition.logStartOffset], [true, 6])
})

test('a lost transaction marker is logged', async () => {
  const { parts, partition } = await PartitionFixture.open()
  const marker = { producerId: 7, epoch: 1, coordinatorEpoch: 0, version: 2, replacesLost: true } as const
  partition.transactions.end({ ...marker, outcome: 'abort' }, 'internal')
  await parts.time.settle()
  assert.deepEqual(
    parts.logger.lines.map(({ fields }) => fields.event),
    ['transaction.marker-lost'],
  )
})

test('new settings reach the log', async () => {
  const one = await PartitionFixture.open({})
  one.partition.configure(rulesOf({}), { ...one.parts.settings, writeCaching: true })
  assert.equal(one.partition.log.isCaching, true)
})

test('the disk reserve and the traffic count only the batch, not the rest of its request', async () => {
  const charged: number[] = []
  const reserve = { admitProduced: (bytes: number) => charged.push(bytes) > 0 } as DiskReserve
  const { partition } = await PartitionFixture.open({ reserve })
  const batch = testBatch()
  const buffer = Buffer.concat([Buffer.alloc(30), batch, Buffer.alloc(5)])
  partition.append({ buffer, at: 30, end: 30 + batch.length, acks: 1, timeoutMs: 1000 })
  assert.deepEqual([charged, partition.traffic.inBytes], [[batch.length], batch.length])
})

test('a follower is out of space, and reports that, once the disk reserve has refused its records', async () => {
  const reserve = { admitReplicated: (_: number) => false } as DiskReserve
  let reports = 0
  const cluster = { outOfSpace: () => void reports++ }
  const { parts, partition } = await reopened({ image: FOLLOWING, reserve, cluster })
  assert.equal(partition.followerRole.isOutOfSpace, false)
  const appending = partition.followerRole.appendFetched([testBatch()], { highWatermark: 10, logStartOffset: 4 })
  await assert.rejects(parts.finished(appending), OutOfSpaceError)
  assert.deepEqual([partition.followerRole.isOutOfSpace, partition.logEndOffset, reports], [true, 10, 1])
})

test('a follower saves the lower clean offset of its leader before it appends a record of that leader', async () => {
  const saved: number[] = []
  const saveCleanOffset = async (offset: number) => void saved.push(offset)
  const bounds = { removedTombstonesEnd: 50, cleanOffset: 40 }
  const { parts, partition } = await reopened({ image: FOLLOWING, ...bounds, saveCleanOffset })
  const marks = { highWatermark: 10, logStartOffset: 4, cleanOffset: 20 }
  await parts.finished(partition.followerRole.appendFetched([testBatch()], marks))
  assert.deepEqual([saved, partition.logEndOffset], [[20], 10])
})

test('closing a removed partition does not wake its readers again', async () => {
  const { parts, partition } = await PartitionFixture.open()
  partition.resign()
  partition.waiters.add({ wake: () => assert.fail() })
  await parts.finished(partition[Symbol.asyncDispose]())
})

for (const method of ['closeFailedLog', Symbol.asyncDispose] as const) {
  test(`${String(method)} resolves only after a pending truncation has lowered the checkpoints`, async () => {
    const lowered = deferred<void>()
    const cluster = { lowerCheckpoints: () => lowered.promise }
    const { parts, partition } = await reopened({ image: FOLLOWING, cluster })
    const truncation = Promise.allSettled([partition.followerRole.truncateToShared({ epoch: 3, endOffset: 8 })])
    await parts.time.settle()
    if (method === 'closeFailedLog') partition.log.takeOffline(new DiskError('Cannot write', 'EIO'))
    const events: string[] = []
    const closing = partition[method]().then(() => events.push('closed'))
    await parts.time.run(1000)
    events.push('lowered')
    lowered.resolve()
    await parts.finished(Promise.all([truncation, closing]))
    assert.deepEqual(events, ['lowered', 'closed'])
  })
}
