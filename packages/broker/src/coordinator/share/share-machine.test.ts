import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emptyImage, type TopicImage } from '@ottla/metadata'
import { step } from '../runtime/state-machine.ts'
import { NO_STATE, type SharePartitionState } from './share-partition-state.ts'
import { ACCEPTED, idOf, RELEASED, SETTINGS, ShareMachineFixture, TOPIC } from './testing/share-machine-fixture.ts'

test('share-partition state survives a failover', () => {
  const fixture = new ShareMachineFixture()
  fixture.initialize(1)
  fixture.read(7)
  fixture.write({ startOffset: 3, deliveryCompleteCount: 2, batches: [RELEASED, ACCEPTED] })
  const before = fixture.read(7)
  fixture.load()
  assert.deepEqual(fixture.read(7), before)
  assert.deepEqual(before, {
    ...NO_STATE,
    snapshotEpoch: 0,
    stateEpoch: 1,
    leaderEpoch: 7,
    startOffset: 3,
    deliveryCompleteCount: 2,
    writerEpoch: 9,
    batches: [RELEASED, ACCEPTED],
    createdMs: 1_000_000,
    writtenMs: 1_000_000,
  })
})

test('reading the state with a new leader epoch fences writes from earlier leaders, even after a failover', () => {
  const fixture = new ShareMachineFixture()
  fixture.initialize(1)
  fixture.read(7)
  for (const load of [false, true]) {
    if (load) fixture.load()
    assert.equal(fixture.write({ leaderEpoch: 6 }), 'FENCED_LEADER_EPOCH')
    assert.equal(fixture.read(6), 'FENCED_LEADER_EPOCH')
    assert.equal(fixture.write({ leaderEpoch: 7 }), null)
  }
})

test('after a reinitialization, rejects writes from a leader that has not re-read the state', () => {
  const fixture = new ShareMachineFixture()
  fixture.initialize(1)
  fixture.read(7)
  fixture.write({ startOffset: 3, batches: [RELEASED], stateEpoch: 1 })
  assert.equal(fixture.initialize(2, 100), null)
  assert.equal(fixture.write({ startOffset: 6, stateEpoch: 1 }), 'FENCED_STATE_EPOCH')
  assert.equal(fixture.initialize(1), 'FENCED_STATE_EPOCH')
  const { startOffset, stateEpoch, batches, deliveryCompleteCount } = fixture.read(7) as SharePartitionState
  assert.deepEqual([startOffset, stateEpoch, batches, deliveryCompleteCount], [100, 2, [], 0])
})

test('a stale duplicate of the initialization request does not reset the state', () => {
  const fixture = new ShareMachineFixture()
  fixture.initialize(1, -1)
  fixture.write({ startOffset: 3, batches: [ACCEPTED] })
  assert.equal(fixture.initialize(1, -1), null)
  assert.equal((fixture.read(9) as SharePartitionState).startOffset, 3)
  assert.equal(fixture.initialize(2, -1), null)
  assert.equal((fixture.read(9) as SharePartitionState).startOffset, -1)
})

test('rejects reads and writes of an uninitialized share-partition, and returns placeholder values in its summary', () => {
  const fixture = new ShareMachineFixture()
  assert.deepEqual([fixture.read(0), fixture.write({})], ['INVALID_REQUEST', 'INVALID_REQUEST'])
  assert.equal(fixture.summary(), NO_STATE)
  assert.equal(fixture.delete(), null)
  assert.equal(fixture.log.length, 0)
})

test('requests for a nonexistent partition are rejected', () => {
  const fixture = new ShareMachineFixture()
  for (const [partition, error] of [
    [-1, 'INVALID_REQUEST'],
    [2, 'UNKNOWN_TOPIC_OR_PARTITION'],
  ] as const) {
    assert.deepEqual(
      [fixture.initialize(1, 0, partition), fixture.summary(partition), fixture.delete(partition)],
      [error, error, error],
    )
  }
})

test('requests with a negative epoch are rejected', () => {
  const fixture = new ShareMachineFixture()
  fixture.initialize(1)
  assert.deepEqual(
    [fixture.initialize(-1), fixture.read(-1), fixture.write({ leaderEpoch: -1 }), fixture.write({ stateEpoch: -1 })],
    ['INVALID_REQUEST', 'INVALID_REQUEST', 'INVALID_REQUEST', 'INVALID_REQUEST'],
  )
})

test('rejects a state batch whose last offset is below its first offset', () => {
  const fixture = new ShareMachineFixture()
  fixture.initialize(1)
  assert.equal(fixture.write({ batches: [{ ...RELEASED, firstOffset: 9 }] }), 'INVALID_REQUEST')
  assert.equal(fixture.write({ batches: [{ ...RELEASED, firstOffset: -1 }] }), 'INVALID_REQUEST')
})

test('prunes the records that precede the oldest snapshot still in use', () => {
  const fixture = new ShareMachineFixture()
  fixture.initialize(1, 0)
  for (let startOffset = 1; startOffset <= 4; startOffset++) fixture.write({ startOffset })
  // The fourth write created a snapshot, so all earlier records can be pruned.
  fixture.fire('old records')
  assert.equal(fixture.log.length, 1)
  fixture.load()
  assert.equal((fixture.read(0) as SharePartitionState).startOffset, 4)
})

test('an idle share-partition does not prevent the pruning of other records', () => {
  const fixture = new ShareMachineFixture()
  fixture.initialize(1, 50, 1)
  fixture.initialize(1, 0)
  for (let startOffset = 1; startOffset <= 20; startOffset++) fixture.write({ startOffset })
  fixture.fire('cold snapshots')
  fixture.fire('old records')
  assert.equal(fixture.log.length, 2)
  fixture.load()
  assert.equal((fixture.summary(1) as SharePartitionState).startOffset, 50)
  const { endOffset } = fixture
  fixture.fire('cold snapshots')
  assert.equal(fixture.endOffset, endOffset, 'nothing is written while there is nothing to delete')
})

test('deletes the share state of a deleted topic, even if the deletion happened during a failover', () => {
  const fixture = new ShareMachineFixture()
  fixture.initialize(1)
  fixture.initialize(1, 5, 1)
  fixture.partitionCounts.clear()
  const topic = { id: TOPIC, name: 't' } as TopicImage
  const change = { before: emptyImage, image: emptyImage, topics: [{ name: 't', before: topic, after: undefined }] }
  fixture.timers.clear()
  fixture.run(fixture.machine.imageChanged({ ...change, topics: [] }))
  assert.equal(fixture.timers.size, 0)
  fixture.run(fixture.machine.imageChanged(change))
  fixture.fire('deleted topics')
  assert.equal(fixture.machine.size, 0)
  fixture.log.length = 2
  fixture.load()
  assert.equal(fixture.machine.size, 2)
  fixture.fire('deleted topics')
  assert.equal(fixture.machine.size, 0)
  fixture.fire('old records')
  assert.equal(fixture.log.length, 0)
})

const UNKNOWN_PARTITION = 'UNKNOWN_TOPIC_OR_PARTITION'
const afterTopicDeletion = (request: (fixture: ShareMachineFixture) => unknown) => (fixture: ShareMachineFixture) => {
  fixture.partitionCounts.clear()
  return request(fixture)
}

/** The share-partition has state epoch 4, leader epoch 7 and start offset 20. `after` lists the same three fields. */
const REQUESTS: [
  rule: string,
  request: (fixture: ShareMachineFixture) => unknown,
  error: string | null,
  records: number,
  after?: number[],
][] = [
  ['the leader reads again without a record', (fixture) => fixture.read(7), null, 0],
  ['a new leader records its epoch', (fixture) => fixture.read(8), null, 1, [4, 8, 20]],
  ['an earlier leader cannot read', (fixture) => fixture.read(6), 'FENCED_LEADER_EPOCH', 0],
  [
    'the leader writes',
    (fixture) => fixture.write({ stateEpoch: 4, leaderEpoch: 7, startOffset: 25 }),
    null,
    1,
    [4, 7, 25],
  ],
  ['a write does not raise the epochs', (fixture) => fixture.write({ stateEpoch: 5, leaderEpoch: 8 }), null, 1],
  [
    'an earlier leader cannot write',
    (fixture) => fixture.write({ stateEpoch: 4, leaderEpoch: 6 }),
    'FENCED_LEADER_EPOCH',
    0,
  ],
  [
    'an earlier state cannot be written',
    (fixture) => fixture.write({ stateEpoch: 3, leaderEpoch: 7 }),
    'FENCED_STATE_EPOCH',
    0,
  ],
  [
    'one invalid batch rejects the write',
    (fixture) => fixture.write({ batches: [RELEASED, { ...ACCEPTED, lastOffset: 5 }] }),
    'INVALID_REQUEST',
    0,
  ],
  [
    'a batch may hold only offset 0',
    (fixture) => fixture.write({ batches: [{ ...ACCEPTED, firstOffset: 0, lastOffset: 0 }] }),
    null,
    1,
  ],
  ['an earlier state epoch cannot initialize', (fixture) => fixture.initialize(3, 10), 'FENCED_STATE_EPOCH', 0],
  ['a retried initialization changes nothing', (fixture) => fixture.initialize(4), null, 0],
  ['the same state epoch may set a start offset', (fixture) => fixture.initialize(4, 10), null, 1, [4, 0, 10]],
  ['a later state epoch resets the state', (fixture) => fixture.initialize(5), null, 1, [5, 0, -1]],
  ['a deletion removes the state', (fixture) => fixture.delete(), null, 1, [0, 0, -1]],
  ['a deleted topic cannot be read', afterTopicDeletion((fixture) => fixture.read(8)), UNKNOWN_PARTITION, 0],
  ['a deleted topic cannot be written', afterTopicDeletion((fixture) => fixture.write({})), UNKNOWN_PARTITION, 0],
]

for (const [rule, request, error, records, after = [4, 7, 20]] of REQUESTS) {
  test(rule, () => {
    const fixture = new ShareMachineFixture()
    fixture.initialize(4, 20)
    fixture.read(7)
    const reply = request(fixture)
    fixture.partitionCounts.set(TOPIC, 2)
    const { stateEpoch, leaderEpoch, startOffset } = fixture.summary() as SharePartitionState
    assert.deepEqual(
      [typeof reply === 'string' ? reply : null, fixture.log.length - 2, [stateEpoch, leaderEpoch, startOffset]],
      [error, records, after],
    )
  })
}

test('a reinitialization continues the snapshot epochs, and still fences earlier leaders', () => {
  const fixture = new ShareMachineFixture()
  assert.equal(fixture.initialize(0, 20), null)
  fixture.read(7)
  fixture.initialize(5)
  const expected = { ...NO_STATE, snapshotEpoch: 1, stateEpoch: 5, createdMs: fixture.nowMs, writtenMs: fixture.nowMs }
  assert.deepEqual([fixture.summary(), fixture.read(6)], [expected, 'FENCED_LEADER_EPOCH'])
})

test('the state of a topic is deleted only if no topic has its id', () => {
  const fixture = new ShareMachineFixture()
  fixture.initialize(1)
  fixture.fire('deleted topics')
  assert.deepEqual([fixture.machine.size, fixture.timers.has('deleted topics')], [1, false])
  const [topic, recreated] = [{ id: TOPIC }, { id: 'B'.repeat(22) }] as TopicImage[]
  for (const [before, after, checks] of [
    [undefined, topic, 0],
    [topic, topic, 0],
    [topic, recreated, 1],
  ] as const) {
    const topics = [
      { name: 'u', before: recreated, after: recreated },
      { name: 't', before, after },
    ]
    assert.equal(fixture.machine.imageChanged({ before: emptyImage, image: emptyImage, topics }).timers.length, checks)
  }
})

test('cold snapshots and tombstones of many share-partitions are split into steps', () => {
  const fixture = new ShareMachineFixture()
  for (let group = 0; group < 20; group++) {
    const request = { id: { ...idOf(0), groupId: `${group % 10}`.padEnd(30_000) }, stateEpoch: 1, startOffset: 0 }
    fixture.submit<null>((ticket) => fixture.machine.initialize(request, ticket, fixture.nowMs))
  }
  for (let stateEpoch = 1; stateEpoch < 14; stateEpoch++) fixture.initialize(stateEpoch, 0, 1)
  const fired = (key: string) => {
    const before = fixture.endOffset
    fixture.fire(key)
    return [fixture.endOffset - before, fixture.timers.get(key)?.afterMs]
  }
  assert.deepEqual(
    [fired('cold snapshots'), fired('cold snapshots')],
    [
      [8, 0],
      [3, SETTINGS.coldSnapshotMs],
    ],
  )
  fixture.partitionCounts.clear()
  assert.deepEqual(
    [fired('deleted topics'), fired('deleted topics')],
    [
      [8, 0],
      [3, undefined],
    ],
  )
})

test('a snapshot is rewritten once it is cold, if that frees at least two records for each share-partition', () => {
  const { coldSnapshotMs } = SETTINGS
  for (const [writes, ageMs, snapshotEpoch] of [
    [1, coldSnapshotMs, 1],
    [1, -coldSnapshotMs, 1],
    [1, coldSnapshotMs - 1, 0],
    [0, coldSnapshotMs, 0],
  ] as const) {
    const fixture = new ShareMachineFixture()
    fixture.initialize(1, 0)
    if (writes === 1) fixture.write({})
    const taken = fixture.timers.get('cold snapshots')!.fire(fixture.nowMs + ageMs)
    fixture.run(taken)
    assert.equal((fixture.summary() as SharePartitionState).snapshotEpoch, snapshotEpoch)
    assert.equal(taken.rejected!('NOT_COORDINATOR').timers[0]?.afterMs, coldSnapshotMs)
  }
})

test('old records are pruned only once the step is committed', () => {
  const fixture = new ShareMachineFixture()
  for (const stateEpoch of [1, 2]) fixture.initialize(stateEpoch)
  const taken = fixture.timers.get('old records')!.fire(fixture.nowMs)
  assert.equal(fixture.log.length, 2)
  fixture.run(taken)
  assert.equal(fixture.log.length, 1)
})

test('unknown records and unloading have no effect', () => {
  const { machine } = new ShareMachineFixture()
  machine.apply({ key: Buffer.from([0, 99]), value: null }, { baseOffset: 0, endOffset: 1 })
  assert.deepEqual([machine.unloaded(), machine.size], [step(), 0])
})

/** Acknowledges `count` records that are not adjacent to each other, or to those of another `turn` below 100. */
function scatter(fixture: ShareMachineFixture, turn: number, count: number): void {
  const offsets = Array.from({ length: count }, (_, at) => 1 + 2 * (100 * at + turn))
  const batches = offsets.map((offset) => ({ ...ACCEPTED, firstOffset: offset, lastOffset: offset }))
  fixture.write({ startOffset: 0, batches, dueIndex: Buffer.from([turn]) })
}

test('every fourth write is a snapshot, which replaces the update unless the state needs slices', () => {
  for (const [runsMax, records] of [
    [4, 1],
    [3, 2],
  ] as const) {
    const fixture = new ShareMachineFixture(runsMax)
    fixture.initialize(1, 0)
    // The released record makes the batches exceed the limit, so that the finished records are packed.
    fixture.write({ batches: [{ ...RELEASED, firstOffset: 100, lastOffset: 100 }] })
    for (const [turn, count] of [1, 1, 2].entries()) scatter(fixture, turn, count)
    fixture.fire('old records')
    assert.deepEqual([fixture.log.length, (fixture.summary() as SharePartitionState).snapshotEpoch], [records, 1])
  }
})

test('a sliced state is restored from the pruned log after every write', () => {
  const fixture = new ShareMachineFixture(4)
  fixture.initialize(1, 0)
  for (let turn = 0; turn < 48; turn++) {
    scatter(fixture, turn, turn === 0 ? 600 : 1)
    fixture.fire('old records')
    if (turn % 3 === 0) fixture.load()
    const { finished, dueIndex } = fixture.summary() as SharePartitionState
    assert.deepEqual([finished.size, dueIndex], [600 + turn, Buffer.from([turn])])
  }
  assert.ok(fixture.log.length < 35, 'The log holds at most two rounds of three slices')
  fixture.initialize(2, 0)
  for (let turn = 0; turn < 4; turn++) scatter(fixture, turn, 200)
  fixture.initialize(3, 0)
  fixture.fire('old records')
  assert.equal(fixture.log.length, 1, 'A whole snapshot supersedes an incomplete round')
})

test('an update whose snapshot was pruned is ignored', () => {
  const fixture = new ShareMachineFixture()
  fixture.initialize(1, 0)
  fixture.write({ startOffset: 3 })
  fixture.log.shift()
  fixture.load()
  assert.equal(fixture.summary(), NO_STATE)
})
