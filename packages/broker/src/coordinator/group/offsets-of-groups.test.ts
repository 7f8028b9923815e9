import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName, ZERO_UUID } from '@ottla/protocol'
import type { CoordinatorRecord } from '../runtime/state-machine.ts'
import { GroupOffsets } from './offsets-of-groups.ts'
import { GroupMachineFixture } from './testing/group-machine-fixture.ts'
import { decoded, imageWith, START_MS, topicIdOf } from './testing/transcript.ts'

test('a commit writes one record, and a fetch returns the committed offset', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ partition: 2, offset: 1 })
  const written = fixture.written(() =>
    assert.equal(fixture.commit({ partition: 2, offset: 9, leaderEpoch: 3, metadata: 'here' }), 'NONE'),
  )
  const value = { offset: 9, leaderEpoch: 3, metadata: 'here', commitTimestamp: START_MS }
  assert.deepEqual(written, [
    {
      type: 'offsetCommit',
      key: { group: 'g', topic: 't', partition: 2 },
      value: { ...value, expireTimestamp: -1, topicId: ZERO_UUID },
    },
  ])
  const fetch = { groupId: 'g', memberId: null, memberEpoch: -1, topics: null, requireStable: false }
  assert.deepEqual(fixture.machine.fetchOffsets(fetch).reply, {
    groupId: 'g',
    errorCode: 0,
    topics: [
      {
        name: 't',
        partitions: [
          { partitionIndex: 2, committedOffset: 9, committedLeaderEpoch: 3, metadata: 'here', errorCode: 0 },
        ],
      },
    ],
  })
})

test('fetching an offset that was never committed returns -1 without an error, even if the group does not exist', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ partition: 1 })
  assert.deepEqual(fixture.fetch({ partitions: [0, 1, 99] }), ['t-0=-1', 't-1=5', 't-99=-1'])
  assert.deepEqual(fixture.fetch({ group: 'other', partitions: [0] }), ['t-0=-1'])
  assert.deepEqual(fixture.fetch({ group: 'other' }), [])
})

test('the offset metadata size limit is measured in UTF-16 code units, and null metadata becomes an empty string', () => {
  const fixture = new GroupMachineFixture()
  fixture.environment.changedSettings = { offsetMetadataBytesMax: 4 }
  assert.equal(fixture.commit({ metadata: 'äöü€' }), 'NONE')
  assert.equal(fixture.commit({ metadata: '😀😀' }), 'NONE')
  assert.equal(fixture.commit({ metadata: '😀😀!' }), 'OFFSET_METADATA_TOO_LARGE')
  const [record] = fixture.written(() => assert.equal(fixture.commit({ metadata: null }), 'NONE'))
  assert.equal(record?.type === 'offsetCommit' && record.value?.metadata, '')
})

test('a commit whose metadata is too long writes nothing, creates no group and changes no offset', () => {
  const fixture = new GroupMachineFixture()
  const written = fixture.written(() => fixture.commit({ metadata: 'x'.repeat(4097) }))
  assert.deepEqual([written, fixture.list()], [[], []])
})

test('an offset commit with a generation fails for a nonexistent group, with an error that depends on the API version', () => {
  const fixture = new GroupMachineFixture()
  assert.equal(fixture.commit({ generation: 0, memberId: 'm', apiVersion: 8 }), 'ILLEGAL_GENERATION')
  assert.equal(fixture.commit({ generation: 0, memberId: 'm', apiVersion: 9 }), 'GROUP_ID_NOT_FOUND')
  assert.equal(fixture.commit({ generation: -1, memberId: 'm' }), 'NONE')
})

test('members can commit with their current generation, and non-members cannot commit while the group has members', () => {
  const fixture = new GroupMachineFixture()
  const { memberId, generationId } = fixture.joined()
  assert.equal(fixture.commit({ memberId, generation: generationId! + 1 }), 'ILLEGAL_GENERATION')
  assert.equal(fixture.commit({ memberId: 'stranger', generation: generationId! }), 'UNKNOWN_MEMBER_ID')
  assert.equal(fixture.commit(), 'UNKNOWN_MEMBER_ID')
  assert.equal(fixture.commit({ memberId, generation: generationId! }), 'REBALANCE_IN_PROGRESS')
})

test('an offset commit fails and leaves the offsets unchanged if its append fails', () => {
  const fixture = new GroupMachineFixture()
  fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  const ticket = fixture.commitTicket()
  assert.equal(ticket.error, 'COORDINATOR_NOT_AVAILABLE')
  assert.deepEqual([fixture.fetch({ partitions: [0] }), fixture.list()], [['t-0=-1'], []])
})

test('a new topic does not inherit the offsets of a deleted topic with the same name', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ topicId: topicIdOf('old') })
  assert.deepEqual(fixture.fetch({ partitions: [0], topicId: topicIdOf('new') }), ['t-0=-1'])
  assert.deepEqual(fixture.fetch({ partitions: [0], topicId: topicIdOf('old') }), ['t-0=5'])
  assert.deepEqual(fixture.fetch({ partitions: [0] }), ['t-0=5'])
  fixture.commit({ offset: 6 })
  assert.deepEqual(fixture.fetch({ partitions: [0], topicId: topicIdOf('new') }), ['t-0=6'])
})

test('a recreated topic does not inherit transactional offsets committed for the deleted topic', () => {
  const fixture = new GroupMachineFixture()
  fixture.commitInTransaction(70, { topicId: topicIdOf('old') })
  fixture.machine.markerAppended({ producerId: 70, outcome: 'commit', endOffset: 0 })
  assert.deepEqual(fixture.fetch({ partitions: [0], topicId: topicIdOf('new') }), ['t-0=-1'])
  assert.deepEqual(fixture.fetch({ partitions: [0], topicId: topicIdOf('old') }), ['t-0=5'])
})

test('fetching all offsets omits the offsets of a topic that was deleted and recreated', () => {
  const fixture = new GroupMachineFixture()
  for (const partition of [0, 1]) fixture.commit({ topicId: topicIdOf('old'), partition })
  assert.deepEqual(fixture.fetch(), [])
  fixture.commit({ topicId: topicIdOf('t'), partition: 1, offset: 6 })
  assert.deepEqual(fixture.fetch(), ['t-1=6'])
})

test('a fetch with requireStable returns UNSTABLE_OFFSET_COMMIT while a transactional offset commit is pending', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.commit({ partition: 1 })
  fixture.commit({ group: 'other' })
  fixture.commitInTransaction(70)
  fixture.commitInTransaction(70, { partition: 2 })
  const stable = { requireStable: true }
  assert.deepEqual(fixture.fetch({ ...stable, partitions: [0, 1, 2] }), [
    't-0=UNSTABLE_OFFSET_COMMIT',
    't-1=5',
    't-2=UNSTABLE_OFFSET_COMMIT',
  ])
  assert.deepEqual(fixture.fetch(stable), ['t-0=UNSTABLE_OFFSET_COMMIT', 't-1=5'])
  assert.deepEqual(fixture.fetch({ ...stable, group: 'other' }), ['t-0=5'])
  fixture.machine.markerAppended({ producerId: 70, outcome: 'abort', endOffset: 0 })
  assert.deepEqual(fixture.fetch(stable), ['t-0=5', 't-1=5'])
})

test('OffsetDelete writes one tombstone per offset, and also removes offsets in open transactions', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.commitInTransaction(70)
  fixture.commitInTransaction(70, { partition: 1 })
  const written = fixture.written(() => {
    const reply = fixture.deleteOffsets([0, 1, 2])
    assert.deepEqual(
      reply.topics[0]!.partitions.map(({ errorCode }) => errorCode),
      [0, 0, 0],
    )
  })
  const places = written.map(({ key, value }) => [key, value])
  assert.deepEqual(places, [
    ...[0, 1].map((partition) => [{ group: 'g', topic: 't', partition }, null]),
    [{ group: 'g', name: 't' }, null],
  ])
  fixture.machine.markerAppended({ producerId: 70, outcome: 'commit', endOffset: 0 })
  assert.deepEqual([fixture.fetch(), fixture.machine.offsetCount], [[], 0])
})

test('OffsetDelete does not delete offsets of topics that a member may be subscribed to', () => {
  const fixture = new GroupMachineFixture()
  assert.equal(fixture.deleteOffsets([0]).errorCode, 69)
  fixture.commit()
  fixture.commit({ group: 'workers' })
  fixture.joined()
  fixture.joined({ group: 'workers', protocolType: 'connect' })
  // The subscription cannot be parsed, so it may contain any topic.
  assert.deepEqual(fixture.deleteOffsets([0]).topics, [
    { name: 't', partitions: [{ partitionIndex: 0, errorCode: 86 }] },
  ])
  assert.equal(fixture.deleteOffsets([0], { group: 'workers' }).errorCode, 68)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
})

test('deleting a topic removes its offsets from all groups, including offsets in open transactions', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.commit({ group: 'other', partition: 3 })
  fixture.commit({ topic: 'u' })
  fixture.commitInTransaction(70, { topic: 't', partition: 1 })
  const written = fixture.written(() => fixture.change(imageWith({ u: 4, v: 1 }, 2)))
  assert.deepEqual(
    written.map(({ key, value }) => [key, value]),
    [
      [{ group: 'g', topic: 't', partition: 0 }, null],
      [{ group: 'g', topic: 't', partition: 1 }, null],
      [{ group: 'other', topic: 't', partition: 3 }, null],
    ],
  )
  assert.deepEqual([fixture.fetch(), fixture.fetch({ group: 'other' })], [['u-0=5'], []])
})

test('deleting a topic removes offsets that are only in open transactions', () => {
  const fixture = new GroupMachineFixture()
  fixture.commitInTransaction(70, { topic: 'u', offset: 3 })
  fixture.commitInTransaction(71)
  fixture.commitInTransaction(72, { group: 'other', partition: 1 })
  fixture.change(imageWith({ u: 4 }, 2))
  fixture.change(imageWith({ t: 4, u: 4 }, 3))
  for (const producerId of [70, 71, 72]) fixture.machine.markerAppended({ producerId, outcome: 'commit', endOffset: 0 })
  assert.deepEqual(
    [fixture.fetch(), fixture.fetch({ group: 'other' }), fixture.machine.offsetCount],
    [['u-0=3'], [], 1],
  )
})

test('retries deleting the offsets of a deleted topic if appending the tombstones fails', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  fixture.change(imageWith({ u: 4 }, 2))
  assert.deepEqual([fixture.fetch(), fixture.machine.offsetCount], [[], 1])
  fixture.transcript.advance(1000)
  assert.equal(fixture.machine.offsetCount, 0)
})

test('removing the offsets of a deleted topic preserves the offsets of a new topic with the same name', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.commit({ partition: 1 })
  fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  fixture.change(imageWith({ u: 4 }, 2))
  fixture.change(imageWith({ t: 4, u: 4 }, 3))
  fixture.commit({ partition: 1, offset: 7 })
  fixture.transcript.advance(1000)
  assert.deepEqual(fixture.fetch(), ['t-1=7'])
})

test('an offset commit on an older connection that would rewind the offset is rejected once, and accepted on retry', () => {
  for (const member of [false, true]) {
    const fixture = new GroupMachineFixture()
    if (member) fixture.consumerHeartbeat()
    const by = (connectionId: number) => ({ connectionId, ...(member ? { memberId: 'member', generation: 2 } : {}) })
    assert.equal(fixture.commit({ offset: 7, ...by(1) }), 'NONE')
    assert.equal(fixture.commit({ offset: 9, ...by(2) }), 'NONE')
    assert.equal(fixture.commit({ offset: 10, ...by(1) }), 'NONE', 'This commit rewinds no offset')
    assert.equal(fixture.commit({ offset: 8, ...by(1) }), 'COORDINATOR_LOAD_IN_PROGRESS')
    assert.deepEqual(fixture.fetch(), ['t-0=10'])
    assert.equal(fixture.commit({ offset: 8, ...by(1) }), 'NONE')
    assert.deepEqual(fixture.fetch(), ['t-0=8'])
  }
})

test('a stale duplicate of a commit does not rewind the offsets of an open transaction', () => {
  const fixture = new GroupMachineFixture()
  fixture.commitInTransaction(70, { offset: 7, connectionId: 1 })
  fixture.commitInTransaction(70, { offset: 9, connectionId: 2 })
  const stale = fixture.transactionalTicket(70, { offset: 7, connectionId: 1 })
  assert.equal(stale.error, 'COORDINATOR_LOAD_IN_PROGRESS')
  fixture.machine.markerAppended({ producerId: 70, outcome: 'commit', endOffset: 0 })
  assert.deepEqual(fixture.fetch(), ['t-0=9'])
  fixture.commitInTransaction(70, { offset: 3, connectionId: 1 })
})

/** The offsets of group "g". Each change is a batch of one record, the first of which ends at offset 21. */
class Offsets extends GroupOffsets {
  #endOffset = 20

  /** Commits an offset for `t-partition`, or deletes it if `offset` is null. */
  change(partition: number, offset: number | null, producerId = -1): this {
    const fields = { leaderEpoch: -1, metadata: '', topicId: ZERO_UUID, commitTimestamp: 1, expireTimestamp: -1 }
    const record = {
      type: 'offsetCommit',
      key: { group: 'g', topic: 't', partition },
      value: offset === null ? null : { ...fields, offset },
    } as const
    this.apply(record, {
      timestampMs: 1,
      producerId,
      producerEpoch: 0,
      baseOffset: this.#endOffset,
      endOffset: ++this.#endOffset,
    })
    return this
  }

  end(producerId: number, outcome: 'commit' | 'abort'): this {
    this.endTransaction({ producerId, outcome, endOffset: ++this.#endOffset })
    return this
  }

  replicate(highWatermark = this.#endOffset): this {
    this.uncommitted.committed(highWatermark)
    return this
  }

  /** The offsets of t-0 and t-1 (-1 for none), and the high watermark that the response waits for. */
  read(requireStable: boolean): number[] {
    const mode = { requireStable, reading: this.reading('g', requireStable) }
    const [named] = this.fetch('g', [{ name: 't', topicId: ZERO_UUID, partitionIndexes: [0, 1] }], mode)
    const all = this.fetchAll('g', () => ZERO_UUID, mode).flatMap(({ partitions }) => partitions)
    const offsets = named!.partitions.map(({ committedOffset }) => committedOffset)
    assert.deepEqual(
      all.map(({ committedOffset }) => committedOffset).filter((offset) => offset >= 0),
      offsets.filter((offset) => offset >= 0),
    )
    return [...offsets, this.reading('g', requireStable).requiredHighWatermark]
  }
}

/** Each case begins with the replicated offset 5 for t-0. */
const READS: [rule: string, change: (offsets: Offsets) => unknown, plain: number[], stable: number[]][] = [
  ['a replicated offset is returned at once', () => {}, [5, -1, 0], [5, -1, 0]],
  [
    'unreplicated commits are hidden or awaited',
    (offsets) => offsets.change(0, 6).change(0, 7).change(1, 8),
    [5, -1, 0],
    [7, 8, 24],
  ],
  [
    'a deletion in a transactional batch is hidden or awaited',
    (offsets) => offsets.change(0, null, 70),
    [5, -1, 0],
    [-1, -1, 22],
  ],
  ['an unreplicated deletion is hidden or awaited', (offsets) => offsets.change(0, null), [5, -1, 0], [-1, -1, 22]],
  [
    'partly replicated commits are awaited',
    (offsets) => offsets.change(0, 6).change(0, 7).replicate(22),
    [7, -1, 23],
    [7, -1, 23],
  ],
  [
    'an open transaction is hidden, or makes the offset unstable',
    (offsets) => offsets.change(0, 6, 70),
    [5, -1, 0],
    [-1, -1, 22],
  ],
  [
    'an unreplicated commit marker is hidden or awaited',
    (offsets) => offsets.change(0, 6, 70).replicate().end(70, 'commit'),
    [5, -1, 0],
    [6, -1, 23],
  ],
  [
    'another producer’s marker changes nothing',
    (offsets) => offsets.change(1, 6, 70).replicate().end(71, 'commit'),
    [5, -1, 0],
    [5, -1, 0],
  ],
  [
    'a producer’s next transaction does not revive an aborted offset',
    (offsets) => offsets.change(0, 6, 70).end(70, 'abort').change(1, 7, 70).end(70, 'commit').replicate(),
    [5, 7, 0],
    [5, 7, 0],
  ],
  [
    'a commit during replay is returned at once',
    (offsets) => offsets.replicate(30).change(0, 6),
    [6, -1, 0],
    [6, -1, 0],
  ],
]

for (const [rule, change, plain, stable] of READS) {
  test(rule, () => {
    const offsets = new Offsets().change(0, 5).replicate()
    change(offsets)
    assert.deepEqual([offsets.read(false), offsets.read(true)], [plain, stable])
  })
}

test('each offset gets one tombstone, however many transactions contain it', () => {
  const offsets = new Offsets().change(0, 5).change(0, 6, 70).change(1, 7, 70).change(1, 8, 71)
  const partitions = (records: Iterable<CoordinatorRecord>) =>
    decoded([...records]).map(({ key }) => 'partition' in key && key.partition)
  assert.deepEqual(partitions(offsets.tombstones('g')), [0, 1])
  assert.deepEqual(
    [0, 1, 2].map((partition) => partitions(offsets.tombstone('g', 't', partition))),
    [[0], [1], []],
  )
  const commits = [
    [0, 5],
    [0, 6, 70],
    [1, 7, 70],
    [1, 8, 71],
  ] as const
  const deletedBefore = (first: number) => {
    const changed = new Offsets()
    for (const [at, commit] of commits.entries()) {
      if (at === first) changed.topicDeleted('t')
      changed.change(commit[0], commit[1], commit[2])
    }
    return partitions(changed.tombstonesOfTopics('g'))
  }
  assert.deepEqual([0, 1, 2, 3].map(deletedBefore), [[], [0], [0], [0, 1]])
})

test('a group has an open transaction until the last one ends', () => {
  const offsets = new Offsets().change(0, 6, 70).change(0, 7, 71)
  assert.deepEqual([offsets.hasTopic('t'), offsets.hasTopic('u')], [true, false])
  assert.deepEqual(
    [70, 71].map((producerId) => offsets.end(producerId, 'abort').hasOpenTransaction('g')),
    [true, false],
  )
})

test('a commit rewinds if any one of its offsets is below the committed offset', () => {
  const offsets = new Offsets().change(1, 5)
  const rewinds = (committedOffset: number) => {
    const partitions = [0, 1].map((partitionIndex) => ({
      partitionIndex,
      committedOffset,
      committedLeaderEpoch: -1,
      committedMetadata: '',
    }))
    return offsets.wouldRewind(
      'g',
      ['u', 't'].map((name) => ({ name, topicId: ZERO_UUID, partitions })),
    )
  }
  assert.deepEqual([4, 5].map(rewinds), [true, false])
})

test('a partition that the member may not commit gets its error and no record', () => {
  const partitions = [0, 1].map((partitionIndex) => ({
    partitionIndex,
    committedOffset: 5,
    committedLeaderEpoch: -1,
    committedMetadata: '',
  }))
  const partitionError = ({ name }: { name: string }, partition: number) =>
    name === 't' && partition === 0 ? 'STALE_MEMBER_EPOCH' : null
  const commit = {
    groupId: 'g',
    topics: [{ name: 't', topicId: ZERO_UUID, partitions }],
    retentionTimeMs: -1,
    metadataLengthMax: 9,
  }
  const { records, reply } = new Offsets().commit({ ...commit, check: { partitionError } }, 1)
  assert.deepEqual(
    [decoded(records).map(({ key }) => key), reply.topics[0]!.partitions.map(({ errorCode }) => errorName(errorCode))],
    [[{ group: 'g', topic: 't', partition: 1 }], ['STALE_MEMBER_EPOCH', 'NONE']],
  )
})

test('a partition without an offset has neither a leader epoch nor metadata', () => {
  const offsets = new Offsets().change(1, 5).replicate()
  const [topic] = offsets.fetch('g', [{ name: 't', topicId: ZERO_UUID, partitionIndexes: [0] }], {
    requireStable: false,
    reading: offsets.reading('g', false),
  })
  assert.deepEqual(topic!.partitions, [
    { partitionIndex: 0, committedOffset: -1, committedLeaderEpoch: -1, metadata: '', errorCode: 0 },
  ])
  assert.deepEqual([...offsets.committedBy('g')!.get('t')!.keys()], [1])
})

test('a commit with its own retention time stores its expiry time', () => {
  const partitions = [{ partitionIndex: 0, committedOffset: 5, committedLeaderEpoch: -1, committedMetadata: '' }]
  const commit = { groupId: 'g', topics: [{ name: 't', topicId: ZERO_UUID, partitions }], metadataLengthMax: 9 }
  for (const [retentionTimeMs, expireTimestamp] of [
    [-1, -1],
    [500, START_MS + 500],
    [Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER],
  ] as const) {
    const { records } = new Offsets().commit({ ...commit, retentionTimeMs }, START_MS)
    assert.partialDeepStrictEqual(decoded(records)[0]!.value, { expireTimestamp })
  }
})

test('no topic has offsets before the first commit', () => assert.equal(new Offsets().hasTopic('t'), false))
