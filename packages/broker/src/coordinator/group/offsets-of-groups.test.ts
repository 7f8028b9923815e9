import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ZERO_UUID } from '@ottla/protocol'
import { GroupMachineFixture } from './testing/group-machine-fixture.ts'
import { imageWith, START_MS, topicIdOf } from './testing/transcript.ts'

test('a commit writes one record, and a fetch returns the committed offset', () => {
  const fixture = new GroupMachineFixture()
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

test('the latest committed offset is restored after a failover', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ offset: 5 })
  fixture.commit({ offset: 4 })
  fixture.commit({ partition: 1, offset: 7 })
  fixture.restart()
  assert.deepEqual(fixture.fetch(), ['t-0=4', 't-1=7'])
  assert.equal(fixture.machine.offsetCount, 2)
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

test('transactional offsets take effect when the transaction commits, and never if it aborts', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ offset: 1 })
  fixture.commitInTransaction(70, { offset: 2 })
  fixture.commitInTransaction(71, { partition: 1, offset: 3 })
  assert.deepEqual(fixture.fetch({ partitions: [0, 1] }), ['t-0=1', 't-1=-1'])
  fixture.machine.markerAppended({ producerId: 70, outcome: 'commit', endOffset: 0 })
  fixture.machine.markerAppended({ producerId: 71, outcome: 'abort', endOffset: 0 })
  fixture.machine.markerAppended({ producerId: 72, outcome: 'commit', endOffset: 0 })
  assert.deepEqual(fixture.fetch({ partitions: [0, 1] }), ['t-0=2', 't-1=-1'])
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

test('if a partition has both a transactional and a non-transactional offset commit, the later record in the log takes precedence', () => {
  const fixture = new GroupMachineFixture()
  fixture.commitInTransaction(70, { offset: 2 })
  fixture.commit({ offset: 1 })
  fixture.machine.markerAppended({ producerId: 70, outcome: 'commit', endOffset: 0 })
  assert.deepEqual(fixture.fetch(), ['t-0=1'])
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
  assert.deepEqual(
    places,
    [0, 1].map((partition) => [{ group: 'g', topic: 't', partition }, null]),
  )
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

test('retries deleting the offsets of a deleted topic if appending the tombstones fails', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  fixture.change(imageWith({ u: 4 }, 2))
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.transcript.advance(1000)
  assert.deepEqual(fixture.fetch(), [])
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
