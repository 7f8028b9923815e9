import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { groupRecord } from './group-records.ts'
import { GroupMachineFixture } from './testing/group-machine-fixture.ts'

const types = (records: readonly { type: string; value: unknown }[]) =>
  records.map(({ type, value }) => `${value === null ? '-' : '+'}${type}`)

test('a group that only stores committed offsets is in the Empty state and has no protocol type', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  assert.deepEqual(fixture.list(), ['g classic Empty ""'])
  fixture.restart()
  assert.deepEqual(fixture.list(), ['g classic Empty ""'])
})

test('ListGroups filters by state and type case-insensitively, and an unknown filter value matches no group', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ group: 'simple' })
  fixture.joined({ group: 'classic' })
  fixture.consumerHeartbeat({ groupId: 'new' })
  const lines = [
    'simple classic Empty ""',
    'classic classic CompletingRebalance "consumer"',
    'new consumer Stable "consumer"',
  ]
  assert.deepEqual(fixture.list(), lines)
  assert.deepEqual(fixture.list({ states: ['empty', 'STABLE'] }), [lines[0], lines[2]])
  assert.deepEqual(fixture.list({ states: [' completingrebalance '] }), [lines[1]])
  assert.deepEqual(fixture.list({ types: ['Classic'] }), [lines[0], lines[1]])
  assert.deepEqual(fixture.list({ types: ['classic'], states: ['stable'] }), [])
  assert.deepEqual(fixture.list({ states: ['nonsense'] }), [])
  assert.deepEqual(fixture.list({ types: ['share', 'nonsense'] }), [])
})

test('each describe API returns GROUP_ID_NOT_FOUND for groups of another protocol', () => {
  const fixture = new GroupMachineFixture()
  fixture.joined({ group: 'classic' })
  fixture.consumerHeartbeat({ groupId: 'new' })
  const classic = (groupId: string) => {
    const { groupState, errorCode, errorMessage } = fixture.machine.describe(groupId, 6).reply
    return [groupState, errorName(errorCode), errorMessage ?? null]
  }
  assert.deepEqual(classic('classic'), ['CompletingRebalance', 'NONE', null])
  assert.deepEqual(classic('new'), ['Dead', 'GROUP_ID_NOT_FOUND', 'Group new is not a classic group.'])
  assert.deepEqual(classic('none'), ['Dead', 'GROUP_ID_NOT_FOUND', 'Group none not found.'])
  assert.equal(fixture.machine.describe('none', 5).reply.errorCode, 0)
  const consumer = (groupId: string) => {
    const { groupState, errorCode, errorMessage } = fixture.machine.describeConsumer(groupId).reply
    return [groupState, errorName(errorCode), errorMessage ?? null]
  }
  assert.deepEqual(consumer('new'), ['Stable', 'NONE', null])
  assert.deepEqual(consumer('classic'), ['', 'GROUP_ID_NOT_FOUND', 'Group classic is not a consumer group.'])
  assert.deepEqual(consumer('none'), ['', 'GROUP_ID_NOT_FOUND', 'Group none not found.'])
})

test('deleting an empty group deletes its offsets first, and a non-empty group cannot be deleted', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.commitInTransaction(70)
  fixture.commitInTransaction(71, { partition: 1 })
  fixture.joined({ group: 'busy' })
  fixture.consumerHeartbeat({ groupId: 'new' })
  const written = fixture.written(() =>
    assert.deepEqual(fixture.deleteGroups('g', 'busy', 'new', 'none'), [
      'g: NONE',
      'busy: NON_EMPTY_GROUP',
      'new: NON_EMPTY_GROUP',
      'none: GROUP_ID_NOT_FOUND',
    ]),
  )
  assert.deepEqual(types(written), ['-offsetCommit', '-offsetCommit', '-firstSubscription', '-groupMetadata'])
  assert.equal(fixture.machine.groups.size, 2)
  fixture.machine.markerAppended({ producerId: 70, outcome: 'commit', endOffset: 0 })
  fixture.restart()
  assert.deepEqual([fixture.fetch(), fixture.machine.groups.size], [[], 2])
})

test('deleting an empty consumer group removes all of its records', () => {
  const fixture = new GroupMachineFixture()
  fixture.consumerHeartbeat()
  fixture.consumerHeartbeat({ memberEpoch: -1 })
  assert.deepEqual(fixture.list(), ['g consumer Empty "consumer"'])
  assert.deepEqual(fixture.deleteGroups('g'), ['g: NONE'])
  fixture.restart()
  assert.equal(fixture.machine.groups.size, 0)
})

test('a deleted group written by an older Apache Kafka version does not reappear after compaction', () => {
  const fixture = new GroupMachineFixture()
  fixture.transcript.append(groupRecord('consumerGroupMetadata', { groupId: 'g' }, { epoch: 4 }))
  fixture.transcript.append(groupRecord('consumerGroupPartitionMetadata', { groupId: 'g' }, { topics: [] }))
  assert.deepEqual(fixture.deleteGroups('g'), ['g: NONE'])
  const last = new Map(fixture.transcript.log.map((logged) => [logged.record.key.toString('hex'), logged]))
  fixture.transcript.log.splice(0, Infinity, ...last.values().filter(({ record }) => record.value !== null))
  fixture.restart()
  assert.deepEqual(fixture.list(), [])
})

test('the first JoinGroup creates the group, unless appending the group record fails', () => {
  const fixture = new GroupMachineFixture()
  fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  fixture.join()
  assert.equal(fixture.machine.groups.size, 0)
  assert.deepEqual(types(fixture.written(() => fixture.join())), ['+groupMetadata'])
  assert.deepEqual(fixture.list(), ['g classic Empty ""'])
})

test('a JoinGroup with an unknown member id does not create a group', () => {
  const fixture = new GroupMachineFixture()
  assert.equal(errorName(fixture.join('stranger').reply.errorCode), 'UNKNOWN_MEMBER_ID')
  assert.equal(fixture.machine.groups.size, 0)
})

test('an empty consumer group is replaced when the first classic member joins, and its offsets are retained', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.consumerHeartbeat()
  fixture.consumerHeartbeat({ memberEpoch: -1 })
  const written = fixture.written(() => fixture.join())
  assert.deepEqual(types(written).slice(-2), ['-consumerGroupMetadata', '+groupMetadata'])
  assert.deepEqual([fixture.list(), fixture.fetch()], [['g classic Empty ""'], ['t-0=5']])
  fixture.restart()
  assert.deepEqual([fixture.list(), fixture.fetch()], [['g classic Empty ""'], ['t-0=5']])
})

test('an empty consumer group is retained if appending its tombstones fails', () => {
  const fixture = new GroupMachineFixture()
  fixture.consumerHeartbeat()
  fixture.consumerHeartbeat({ memberEpoch: -1 })
  fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  fixture.join()
  assert.deepEqual(fixture.list(), ['g consumer Empty "consumer"'])
  assert.equal(fixture.consumerHeartbeat().reply.memberEpoch! > 0, true)
})

test('an empty classic group is replaced when the first consumer protocol member joins, and its offsets are retained', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  const { memberId } = fixture.join().reply
  const written = fixture.written(() => fixture.consumerHeartbeat())
  assert.deepEqual(types(written).slice(0, 2), ['-groupMetadata', '+consumerGroupMemberMetadata'])
  assert.deepEqual([fixture.list(), fixture.fetch()], [['g consumer Stable "consumer"'], ['t-0=5']])
  // A pending member id from the old group does not carry over to the new group, and its timer is cancelled.
  assert.ok([...fixture.transcript.timers.keys()].every((key) => !key.includes(memberId!)))
  fixture.restart()
  assert.deepEqual(fixture.list(), ['g consumer Stable "consumer"'])
})

test('a rejected heartbeat does not create a new group or remove an existing group', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  assert.equal(fixture.consumerHeartbeat({ memberEpoch: 3 }).error, 'GROUP_ID_NOT_FOUND')
  assert.equal(fixture.consumerHeartbeat({ groupId: 'none', memberEpoch: -1 }).error, 'GROUP_ID_NOT_FOUND')
  fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  fixture.consumerHeartbeat()
  assert.deepEqual([fixture.list(), fixture.machine.groups.size], [['g classic Empty ""'], 1])
})

test('changes to one group do not affect other groups', () => {
  const fixture = new GroupMachineFixture()
  const { memberId, generationId } = fixture.joined({ group: 'a' })
  fixture.joined({ group: 'b' })
  assert.equal(fixture.commit({ group: 'b', memberId, generation: generationId! }), 'UNKNOWN_MEMBER_ID')
  fixture.commit({ group: 'c' })
  assert.deepEqual([fixture.fetch({ group: 'a' }), fixture.fetch({ group: 'c' })], [[], ['t-0=5']])
})

test('records of unknown types are ignored', () => {
  const fixture = new GroupMachineFixture()
  fixture.transcript.subject.apply(
    { key: Buffer.from([0, 18, 0, 0]), value: Buffer.alloc(2) },
    {
      timestampMs: 0,
      producerId: -1,
      producerEpoch: -1,
      baseOffset: 0,
      endOffset: 1,
    },
  )
  assert.equal(fixture.machine.groups.size, 0)
})

test('pending requests fail with NOT_COORDINATOR when the state machine is unloaded', () => {
  const fixture = new GroupMachineFixture()
  const { memberId } = fixture.join().reply
  const waiting = fixture.join(memberId)
  assert.equal(waiting.isCompleted, false)
  fixture.transcript.run(fixture.machine.unloaded())
  assert.equal(errorName(waiting.reply.errorCode), 'NOT_COORDINATOR')
})

test('after a failover, the session timers of all members restart', () => {
  const fixture = new GroupMachineFixture()
  fixture.consumerHeartbeat()
  fixture.restart()
  fixture.transcript.advance(44_999)
  assert.deepEqual(fixture.list(), ['g consumer Stable "consumer"'])
  fixture.transcript.advance(1)
  assert.deepEqual(fixture.list(), ['g consumer Empty "consumer"'])
})
