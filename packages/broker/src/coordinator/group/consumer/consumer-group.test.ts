import assert from 'node:assert/strict'
import { test } from 'node:test'
import { imageChange } from '@ottla/metadata'
import { fromList } from '../assignors/topic-partitions.ts'
import type { CommitRequest } from '../group.ts'
import { groupRecord } from '../group-records.ts'
import { GROUP, joining, Scene } from '../testing/consumer-fixture.ts'
import { decoded, imageWith, topicIdOf } from '../testing/transcript.ts'
import { TopicWatch } from '../topic-watch.ts'
import { PartitionOwners } from './consumer-group-state.ts'

function commit(parts: Partial<CommitRequest>): CommitRequest {
  return {
    memberId: 'm1',
    groupInstanceId: null,
    generationOrEpoch: 2,
    apiVersion: 9,
    isTransactional: false,
    ...parts,
  }
}

function stable(): Scene {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'])
  return scene
}

test('members can commit offsets with their member epoch', () => {
  const scene = stable()
  const error = (parts: Partial<CommitRequest>) => scene.group.checkCommit(commit(parts), 0).error
  assert.equal(error({}), null)
  assert.equal(error({ memberId: 'm2' }), 'UNKNOWN_MEMBER_ID')
  assert.equal(error({ generationOrEpoch: 3 }), 'STALE_MEMBER_EPOCH')
  assert.equal(error({ apiVersion: 8 }), 'UNSUPPORTED_VERSION')
  assert.equal(error({ memberId: '', generationOrEpoch: -1 }), 'UNKNOWN_MEMBER_ID')
  assert.equal(error({ isTransactional: true, generationOrEpoch: 3, apiVersion: 5 }), 'ILLEGAL_GENERATION')
  assert.equal(error({ isTransactional: true, generationOrEpoch: 3, apiVersion: 6 }), 'STALE_MEMBER_EPOCH')
  assert.equal(error({ isTransactional: true, memberId: '', generationOrEpoch: -1 }), null)
  scene.send('m1', { epoch: -1 })
  assert.equal(error({ memberId: '', generationOrEpoch: -1 }), null)
  assert.equal(error({ generationOrEpoch: 2 }), 'UNKNOWN_MEMBER_ID')
})

test('allows an offset fetch from a member with its current epoch, and from a non-member', () => {
  const { group } = stable()
  assert.equal(group.checkFetch({ memberId: null, memberEpoch: -1 }), null)
  assert.equal(group.checkFetch({ memberId: 'm1', memberEpoch: 2 }), null)
  assert.equal(group.checkFetch({ memberId: 'm1', memberEpoch: 3 }), 'STALE_MEMBER_EPOCH')
  assert.equal(group.checkFetch({ memberId: 'm2', memberEpoch: 2 }), 'UNKNOWN_MEMBER_ID')
  assert.equal(group.checkFetch({ memberId: null, memberEpoch: 2 }), 'UNKNOWN_MEMBER_ID')
})

test('describing a group returns its epochs, its assignor, and the current and target assignment of each member', () => {
  const scene = stable()
  scene.join('m2', ['t'], { rackId: 'r' })
  const topicId = topicIdOf('t')
  const described = scene.group.describe()
  assert.deepEqual(
    { ...described, members: [] },
    {
      errorCode: 0,
      groupId: GROUP,
      groupState: 'Reconciling',
      groupEpoch: 3,
      assignmentEpoch: 3,
      assignorName: 'uniform',
      members: [],
    },
  )
  assert.deepEqual(described.members[0], {
    memberId: 'm1',
    instanceId: null,
    rackId: null,
    memberEpoch: 2,
    clientId: 'client',
    clientHost: '/127.0.0.1',
    subscribedTopicNames: ['t'],
    subscribedTopicRegex: '',
    memberType: 1,
    assignment: { topicPartitions: [{ topicId, topicName: 't', partitions: [0, 1] }] },
    targetAssignment: { topicPartitions: [{ topicId, topicName: 't', partitions: [0] }] },
  })
  assert.equal(described.members[1]!.rackId, 'r')
})

test('applying the tombstones of a group removes all of its state', () => {
  const scene = stable()
  scene.join('m2', [], { subscribedTopicNames: null, subscribedTopicRegex: 't' })
  scene.transcript.finishWork()
  const tombstones = scene.group.tombstones()
  // First subscriptions outlive a change of the group's protocol, as its offsets do.
  const own = scene.transcript.log.filter(({ record }) => decoded([record])[0]!.type !== 'firstSubscription')
  const alive = new Set(own.map(({ record }) => record.key.toString('hex')))
  assert.ok(decoded(tombstones).every(({ value }) => value === null))
  assert.ok(alive.isSubsetOf(new Set(tombstones.map(({ key }) => key.toString('hex')))))
  assert.equal(decoded(tombstones).at(-1)!.type, 'consumerGroupMetadata')
})

test('an empty classic group is replaced when the first consumer protocol member joins', () => {
  const scene = new Scene({ t: 1 })
  const value = { protocolType: '', generation: 0, protocol: null, leader: null, members: [] }
  scene.transcript.append(groupRecord('groupMetadata', { group: GROUP }, value))
  assert.equal(scene.send('m1', { epoch: 2 }).error, 'GROUP_ID_NOT_FOUND')
  const records = scene.records(() => assert.equal(scene.join('m1', ['t']).epoch, 2))
  assert.equal(records[0], 'groupMetadata gone')
  assert.equal(scene.group.memberCount(), 1)
})

test('replaying the records of a member in any order produces the same group state', () => {
  const scene = stable()
  scene.join('m2', ['t'])
  const before = scene.group.describe()
  const latest = new Map(scene.transcript.log.map(({ record }) => [record.key.toString('hex'), record]))
  for (const order of [[...latest.values()], [...latest.values()].reverse()]) {
    const fresh = new Scene({ t: 2 })
    for (const record of order) fresh.transcript.append(record)
    const after = fresh.group.describe()
    assert.deepEqual({ ...after, members: [] }, { ...before, members: [] })
    assert.deepEqual(new Set(after.members), new Set(before.members))
  }
})

test('looks up a static member by instance id, even if the tombstone of the replaced member is replayed later', () => {
  const scene = new Scene({ t: 1 })
  scene.join('m1', ['t'], { instanceId: 'i' })
  scene.exchange('m1', { epoch: -2, instanceId: 'i' })
  const end = scene.transcript.log.length
  scene.join('m2', ['t'], { instanceId: 'i' })
  const compacted = new Scene({ t: 1 })
  const replaced = scene.transcript.log.slice(end).map(({ record }) => record)
  const order = [
    ...scene.transcript.log.slice(0, end).map(({ record }) => record),
    ...replaced.slice(3),
    ...replaced.slice(0, 3),
  ]
  for (const record of order) compacted.transcript.append(record)
  assert.equal(compacted.exchange('m2', { epoch: 2, instanceId: 'i' }).epoch, 2)
})

test('the latest record determines the owner of a partition that appears in several members’ records', () => {
  const owners = new PartitionOwners()
  const one = fromList([{ topicId: 't', partitions: [0, 1] }])
  owners.take('m1', one)
  owners.take('m2', fromList([{ topicId: 't', partitions: [1] }]))
  owners.release('m1', one)
  assert.deepEqual([owners.ownerOf('t', 0), owners.ownerOf('t', 1)], [undefined, 'm2'])
})

test('a topic change notifies only the groups that subscribe to the topic', () => {
  let image = imageWith({ t: 2 })
  const watch = new TopicWatch(image)
  const setTopics = (topics: Readonly<Record<string, number>>): void => {
    const before = image
    image = imageWith(topics, before.revision + 1)
    watch.imageChanged(imageChange(before, image))
  }
  const notified: string[] = []
  watch.watch('u', { topicsChanged: () => notified.push('u') })
  setTopics({ t: 3 })
  assert.deepEqual(notified, [])
  setTopics({ t: 3, u: 1 })
  setTopics({ t: 3, u: 2 })
  setTopics({ t: 3 })
  assert.deepEqual(notified, ['u', 'u', 'u'])
  assert.equal(watch.newTopicsVersion, 3)
})

test('a member with an unknown state from a newer broker version must rejoin with no owned partitions', () => {
  const scene = stable()
  const at = scene.transcript.log.findLast(({ record }) => record.key.readInt16BE(0) === 8)!
  const value = Buffer.from(at.record.value!)
  value.writeUInt8(99, 10)
  scene.transcript.append({ key: at.record.key, value })
  assert.equal(scene.send('m1', { epoch: 2, owned: { t: [0] } }).error, 'FENCED_MEMBER_EPOCH')
  assert.deepEqual(scene.exchange('m1', joining(['t'])), { memberId: 'm1', epoch: 2, assignment: { t: [0, 1] } })
})
