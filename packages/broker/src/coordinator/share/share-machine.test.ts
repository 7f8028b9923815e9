import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { emptyImage, type TopicImage } from '@ottla/metadata'
import type { ProtocolError } from '@ottla/protocol'
import type { CoordinatorRecord, Step, Ticket } from '../runtime/state-machine.ts'
import { ShareMachine } from './share-machine.ts'
import { NO_STATE, type SharePartitionState, type StateUpdate } from './share-partition-state.ts'

const TOPIC = 'A'.repeat(22)
const SETTINGS = { updatesPerSnapshot: 3, coldSnapshotMs: 300_000, deletionMs: 300_000 }
const RELEASED = { firstOffset: 3, lastOffset: 5, deliveryState: 0, deliveryCount: 1 }
const ACCEPTED = { firstOffset: 6, lastOffset: 7, deliveryState: 2, deliveryCount: 1 }

interface Logged {
  readonly record: CoordinatorRecord
  readonly baseOffset: number
  readonly endOffset: number
}

/** A state machine with instant replication, and its log, which can be replayed into a new state machine. */
class Fixture {
  readonly partitionCounts = new Map([[TOPIC, 2]])
  readonly log: Logged[] = []
  readonly timers = new Map<string, Step['timers'][number]>()
  machine!: ShareMachine
  endOffset = 0
  nowMs = 1_000_000

  constructor() {
    this.load()
  }

  load(): void {
    this.machine = new ShareMachine({
      settings: () => SETTINGS,
      partitionCountOf: (topicId) => this.partitionCounts.get(topicId),
      onOldRecords: (neededOffset) => {
        while (this.log.length > 0 && this.log[0]!.endOffset <= neededOffset) this.log.shift()
      },
    })
    for (const { record, ...origin } of this.log) this.machine.apply(record, origin)
    this.timers.clear()
    this.run(this.machine.loaded())
  }

  run({ records, timers, responses }: Step): void {
    const place = { baseOffset: this.endOffset, endOffset: this.endOffset + records.length }
    this.endOffset = place.endOffset
    for (const record of records) {
      this.log.push({ record, ...place })
      this.machine.apply(record, place)
    }
    for (const timer of timers) this.timers.set(timer.key, timer)
    this.machine.verify()
    for (const response of responses) response.give()
  }

  fire(key: string): void {
    const timer = this.timers.get(key)!
    this.timers.delete(key)
    this.nowMs += timer.afterMs
    this.run(timer.fire(this.nowMs))
  }

  submit<Reply>(decide: (ticket: Ticket<Reply>) => Step): Reply | string {
    let outcome: Reply | string = 'nothing'
    const resolve = (reply: Reply): void => {
      outcome = reply
    }
    const reject = ({ error }: ProtocolError): void => {
      outcome = error
    }
    this.run(decide({ resolve, reject }))
    return outcome
  }

  initialize(stateEpoch: number, startOffset = -1, partition = 0) {
    const request = { id: idOf(partition), stateEpoch, startOffset }
    return this.submit<null>((ticket) => this.machine.initialize(request, ticket, this.nowMs))
  }

  read(leaderEpoch: number, partition = 0) {
    const request = { id: idOf(partition), leaderEpoch }
    return this.submit<SharePartitionState>((ticket) => this.machine.read(request, ticket, this.nowMs))
  }

  write(changes: Partial<StateUpdate> & { stateEpoch?: number }, partition = 0) {
    const nothing = { startOffset: -1, deliveryCompleteCount: 0, batches: [], leaderEpoch: 9, stateEpoch: 9 }
    const request = { id: idOf(partition), ...nothing, ...changes }
    return this.submit<null>((ticket) => this.machine.write(request, ticket, this.nowMs))
  }

  summary(partition = 0) {
    return this.submit<SharePartitionState>((ticket) => this.machine.summary(idOf(partition), ticket))
  }

  delete(partition = 0) {
    return this.submit<null>((ticket) => this.machine.delete(idOf(partition), ticket))
  }
}

function idOf(partition: number) {
  return { groupId: 'g', topicId: TOPIC, partition }
}

test('share-partition state survives a failover', () => {
  const fixture = new Fixture()
  fixture.initialize(1)
  fixture.read(7)
  fixture.write({ startOffset: 3, deliveryCompleteCount: 2, batches: [RELEASED, ACCEPTED] })
  const before = fixture.read(7)
  fixture.load()
  assert.deepEqual(fixture.read(7), before)
  assert.deepEqual(before, {
    ...NO_STATE,
    ...{ snapshotEpoch: 0, stateEpoch: 1, leaderEpoch: 7, startOffset: 3, deliveryCompleteCount: 2 },
    ...{ writerEpoch: 9, batches: [RELEASED, ACCEPTED], createdMs: 1_000_000, writtenMs: 1_000_000 },
  })
})

test('reading the state with a new leader epoch fences writes from earlier leaders, even after a failover', () => {
  const fixture = new Fixture()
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
  const fixture = new Fixture()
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
  const fixture = new Fixture()
  fixture.initialize(1, -1)
  fixture.write({ startOffset: 3, batches: [ACCEPTED] })
  assert.equal(fixture.initialize(1, -1), null)
  assert.equal((fixture.read(9) as SharePartitionState).startOffset, 3)
  assert.equal(fixture.initialize(2, -1), null)
  assert.equal((fixture.read(9) as SharePartitionState).startOffset, -1)
})

test('rejects reads and writes of an uninitialized share-partition, and returns placeholder values in its summary', () => {
  const fixture = new Fixture()
  assert.deepEqual([fixture.read(0), fixture.write({})], ['INVALID_REQUEST', 'INVALID_REQUEST'])
  assert.equal(fixture.summary(), NO_STATE)
  assert.equal(fixture.delete(), null)
  assert.equal(fixture.log.length, 0)
})

test('requests for a nonexistent partition are rejected', () => {
  const fixture = new Fixture()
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
  const fixture = new Fixture()
  fixture.initialize(1)
  assert.deepEqual(
    [fixture.initialize(-1), fixture.read(-1), fixture.write({ leaderEpoch: -1 }), fixture.write({ stateEpoch: -1 })],
    ['INVALID_REQUEST', 'INVALID_REQUEST', 'INVALID_REQUEST', 'INVALID_REQUEST'],
  )
})

test('rejects a state batch whose last offset is below its first offset', () => {
  const fixture = new Fixture()
  fixture.initialize(1)
  assert.equal(fixture.write({ batches: [{ ...RELEASED, firstOffset: 9 }] }), 'INVALID_REQUEST')
  assert.equal(fixture.write({ batches: [{ ...RELEASED, firstOffset: -1 }] }), 'INVALID_REQUEST')
})

test('prunes the records that precede the oldest snapshot still in use', () => {
  const fixture = new Fixture()
  fixture.initialize(1, 0)
  for (let startOffset = 1; startOffset <= 4; startOffset++) fixture.write({ startOffset })
  // The fourth write created a snapshot, so all earlier records can be pruned.
  fixture.fire('old records')
  assert.equal(fixture.log.length, 1)
  fixture.load()
  assert.equal((fixture.read(0) as SharePartitionState).startOffset, 4)
})

test('an idle share-partition does not prevent the pruning of other records', () => {
  const fixture = new Fixture()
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
  const fixture = new Fixture()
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

test('after any sequence of operations, replaying the pruned log restores the same states', async () => {
  await eachSeed({ file: import.meta.url, count: 200 }, (seed) => {
    const fixture = new Fixture()
    const random = seededRandom(seed)
    const epochs = [1, 1]
    const some = [
      (partition: number) => fixture.initialize(++epochs[partition]!, random.below(9) - 1, partition),
      (partition: number) => fixture.delete(partition),
      (partition: number) => fixture.read(random.below(5), partition),
      () => fixture.fire('cold snapshots'),
      () => fixture.fire('old records'),
    ]
    for (let i = 0; i < 60; i++) {
      const partition = random.below(2)
      const firstOffset = random.below(30)
      const batch = { firstOffset, lastOffset: firstOffset + random.below(5), deliveryState: 2 * random.below(3) }
      const batches = [{ ...batch, deliveryCount: 1 + random.below(3) }]
      if (random.below(2) === 0) fixture.write({ startOffset: random.below(10) - 1, batches }, partition)
      else some[random.below(some.length)]!(partition)
      const before = [fixture.summary(0), fixture.summary(1)]
      if (random.below(4) === 0) fixture.load()
      assert.deepEqual([fixture.summary(0), fixture.summary(1)], before)
    }
  })
})

test('a state that is too large for one record is split across several records, and survives pruning and failovers', () => {
  const fixture = new Fixture()
  fixture.initialize(1, 0)
  const [writes, runs] = [40, 5_000]
  for (let write = 0; write < writes; write++) {
    // Each write acknowledges non-contiguous offsets across the whole partition.
    const offsets = Array.from({ length: runs }, (_, i) => 1 + 2 * (i * writes + write))
    fixture.write({ startOffset: 0, batches: offsets.map((at) => ({ ...ACCEPTED, firstOffset: at, lastOffset: at })) })
    assert.ok(fixture.log.every(({ record }) => record.value!.length < 600_000))
    fixture.fire('old records')
    if (write % 13 === 0) fixture.load()
  }
  assert.ok(fixture.log.length < 20, 'Old records are deleted')
  fixture.write({ startOffset: 0, batches: [{ ...RELEASED, firstOffset: 1, lastOffset: 2, deliveryCount: 3 }] })
  fixture.load()
  const { finished, batches } = fixture.summary() as SharePartitionState
  assert.deepEqual([finished.size, batches.map(({ firstOffset }) => firstOffset)], [writes * runs, [2]])
})
