import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  aclKey,
  applyRevision,
  brokerKey,
  type Change,
  type ChangeSet,
  changeSetOperations,
  configDocumentKey,
  DocumentError,
  decodePartitions,
  dynamicConfig,
  emptyImage,
  encodeAcl,
  encodeBroker,
  encodeConfig,
  encodeFeatures,
  encodePartitions,
  encodeTopic,
  NO_CONTROLLER,
  PARTITIONS_BYTES_MAX,
  type PartitionImage,
  partitionsKey,
  partitionsPerDocument,
  topicKey,
} from '@ottla/metadata'
import type { Acl } from '@ottla/protocol'
import { plaintext } from '../../testing/controller-fixture.ts'
import { pack, SET_OPERATIONS_MAX, splitChangeSet } from './plan.ts'

const A = 'aaaaaaaaaaaaaaaaaaaaaA'
const B = 'bbbbbbbbbbbbbbbbbbbbbA'
const put = (revision: number, key: string, value: string): Change => ({ key, value, revision })
const drop = (revision: number, key: string): Change => ({ key, value: null, revision })
const partition = (index: number): PartitionImage => ({
  index,
  replicas: [1],
  isr: [1],
  leader: 1,
  leaderEpoch: 0,
  partitionEpoch: 0,
})
const topic = (revision: number, id: string, name: string, partitionCount = 1): Change[] => [
  put(revision, topicKey(id), encodeTopic({ name, partitionCount, configs: new Map() })),
  put(revision, partitionsKey(id, 0), encodePartitions(Array.from({ length: partitionCount }, (_, i) => partition(i)))),
]

test('a new metadata image reuses the unchanged objects of the previous image', () => {
  const before = applyRevision(emptyImage, 1, [...topic(1, A, 'a'), ...topic(1, B, 'b')])
  const after = applyRevision(before, 2, [
    put(2, topicKey(A), encodeTopic({ name: 'a', partitionCount: 1, configs: new Map([['x', 'y']]) })),
  ])
  assert.equal(after.topicsById.get(B), before.topicsById.get(B))
  assert.equal(after.brokers, before.brokers)
  assert.notEqual(after.topicsById.get(A), before.topicsById.get(A))
  assert.equal(after.topicsById.get(A)!.partitions, before.topicsById.get(A)!.partitions)
  assert.equal(before.topicsById.get(A)!.configs.size, 0)
  assert.equal(after.revision, 2)
})

test('accepts partition metadata written before its topic, and hides partitions beyond the partition count', () => {
  const [topicDocument, document] = topic(3, A, 'a', 2)
  const early = applyRevision(emptyImage, 1, [put(1, partitionsKey(A, 0), document!.value!)])
  assert.equal(early.topicsById.size, 0)
  const whole = applyRevision(early, 3, [topicDocument!])
  assert.equal(whole.topicsByName.get('a')!.partitions.length, 2)
  const beyond = applyRevision(whole, 4, [put(4, partitionsKey(A, 2), encodePartitions([partition(2)]))])
  assert.equal(beyond.topicsByName.get('a')!.partitions.length, 2)
})

test('a topic name that is reassigned to another topic id within one revision resolves to the new topic', () => {
  const before = applyRevision(emptyImage, 1, topic(1, A, 'a'))
  for (const changes of [
    [...topic(2, B, 'a'), drop(2, topicKey(A))],
    [drop(2, topicKey(A)), ...topic(2, B, 'a')],
  ]) {
    assert.equal(applyRevision(before, 2, changes).topicsByName.get('a')!.id, B)
  }
})

test('a new broker’s epoch is the revision at which its registration document was written', () => {
  const { id, ...fields } = plaintext(5)
  const registered = applyRevision(emptyImage, 7, [
    put(7, brokerKey(id), encodeBroker({ ...fields, fenced: false, lostData: false, epoch: null })),
  ])
  assert.equal(registered.brokers.get(5)!.epoch, 7)
  const fenced = applyRevision(registered, 8, [
    put(8, brokerKey(id), encodeBroker({ ...fields, fenced: true, lostData: false, epoch: 7 })),
  ])
  assert.deepEqual([fenced.brokers.get(5)!.epoch, fenced.brokers.get(5)!.fenced], [7, true])
  assert.equal(applyRevision(fenced, 9, [drop(9, brokerKey(id))]).brokers.size, 0)
})

test('the name of a config resource can contain slashes', () => {
  const image = applyRevision(emptyImage, 1, [
    put(1, configDocumentKey('group', 'a/b/c'), encodeConfig(new Map([['k', 'v']]))),
  ])
  assert.equal(dynamicConfig(image, 'group', 'a/b/c').values.get('k'), 'v')
})

test('derives the features epoch from the document revision, and unsets the controller when the controller document is deleted', () => {
  const image = applyRevision(emptyImage, 4, [
    put(4, 'features', encodeFeatures(new Map([['x', 2]]))),
    put(4, 'controller', '{"v":1,"broker":3}'),
  ])
  assert.deepEqual(
    [image.features.epoch, image.features.levels.get('x'), image.controllerId, image.controllerEpoch],
    [4, 2, 3, 4],
  )
  assert.equal(applyRevision(image, 5, [drop(5, 'controller')]).controllerId, NO_CONTROLLER)
})

test('rejects corrupt documents and newer document formats, but ignores unknown keys', () => {
  for (const value of ['{"v":2}', '{', '[]', '{"v":1,"name":5}', '{"v":1,"name":"a","partitions":1.5,"configs":{}}']) {
    assert.throws(() => applyRevision(emptyImage, 1, [put(1, topicKey(A), value)]), DocumentError, value)
  }
  assert.equal(applyRevision(emptyImage, 1, [put(1, 'of-the-future/x', 'anything')]).revision, 1)
})

test('partition metadata stays within the document size limit even if a reassignment doubles the replica count', () => {
  for (const replicationFactor of [1, 3, 7, 30]) {
    const ids = Array.from({ length: replicationFactor * 2 }, (_, i) => 2_147_483_600 + i)
    const directories = ids.map(() => A)
    const one = { replicas: ids, isr: ids, leader: ids[0]!, leaderEpoch: 2 ** 31, partitionEpoch: 2 ** 31, directories }
    const partitions = Array.from({ length: partitionsPerDocument(replicationFactor) }, (_, index) => ({
      index,
      ...one,
    }))
    assert.ok(encodePartitions(partitions).length <= PARTITIONS_BYTES_MAX)
  }
})

test('partition metadata is encoded in the reassignment format only while a reassignment is in progress', () => {
  const rest = partition(1)
  const moving = { ...partition(0), replicas: [4, 1, 2], addingReplicas: [4], removingReplicas: [2] }
  for (const [partitions, version] of [
    [[partition(0), rest], 1],
    [[{ ...partition(0), elr: [2] }, rest], 1],
    [[moving, rest], 2],
    [[{ ...moving, elr: [2] }, rest], 2],
    [[{ ...partition(0), leader: -1, isr: [], lastKnownElr: [2, 1] }, rest], 1],
    [[{ ...moving, elr: [2], lastKnownElr: [1] }, rest], 2],
    [[{ ...partition(0), elr: [2], lastKnownElr: [3] }, rest], 1],
    [[{ ...partition(0), addingReplicas: [1] }], 2],
    [[{ ...partition(0), removingReplicas: [1] }], 2],
  ] as const) {
    const text = encodePartitions(partitions)
    assert.equal(JSON.parse(text).v, version)
    assert.deepEqual(decodePartitions(partitionsKey(A, 0), text, 0), partitions)
  }
  const later = encodePartitions([rest]).replace('"v":1', '"v":3')
  assert.throws(() => decodePartitions(partitionsKey(A, 0), later, 0), /schema version 3/)
})

test('batches plans into commits up to the size limit, and completes each plan once all of its changes are committed', () => {
  const set = (puts: number, name = `${puts}`): ChangeSet => ({
    ifRevision: [],
    puts: Array.from({ length: puts }, (_, i) => ({ key: `${name}/${i}`, value: '' })),
    deletes: [],
  })
  const packed = pack([[set(1)], [], [set(SET_OPERATIONS_MAX), set(2)], [set(3)]])
  assert.deepEqual(
    packed.map(({ set: { puts }, finishes }) => [puts.length, finishes]),
    [
      [1, [0]],
      [SET_OPERATIONS_MAX, []],
      [5, [2, 3]],
    ],
  )
  assert.equal(pack([[set(1, 'same')], [set(2, 'same')]]).length, 2, 'a commit must not write the same key twice')
  const deletes = Array.from({ length: 300 }, (_, i) => `k${i}`)
  const cuts = splitChangeSet({ ifRevision: [], puts: [], deletes })
  assert.ok(cuts.every((one) => changeSetOperations(one) <= SET_OPERATIONS_MAX))
  assert.deepEqual(
    cuts.flatMap((one) => one.deletes),
    deletes,
  )
})

test('decodes an ACL from its key, even if its names contain special characters', () => {
  const acl: Acl = {
    resourceType: 'group',
    patternType: 'prefixed',
    resourceName: 'a/"b"/\u0000ü',
    principal: 'User:CN=a,O=b/c',
    host: '*',
    operation: 'describeConfigs',
    permission: 'deny',
  }
  const before = applyRevision(emptyImage, 1, [put(1, aclKey(acl), encodeAcl())])
  assert.deepEqual([...before.acls.values()], [acl])
  assert.equal(applyRevision(before, 2, topic(2, A, 'a')).acls, before.acls)
  assert.equal(applyRevision(before, 2, [drop(2, aclKey(acl))]).acls.size, 0)
  const unknown = aclKey(acl).replace('deny', 'audit')
  assert.throws(() => applyRevision(before, 2, [put(2, unknown, encodeAcl())]), DocumentError)
})
