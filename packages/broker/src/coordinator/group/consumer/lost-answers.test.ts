import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scene } from '../testing/consumer-fixture.ts'
import { topicIdOf } from '../testing/transcript.ts'

const FULL = { rebalanceTimeoutMs: 60_000, subscribedTopicNames: ['t'] }

test('a member stays in its group no matter how many consecutive heartbeat responses are lost', () => {
  const scene = new Scene({ t: 2 })
  scene.join('a', ['t'])
  const repeated = { epoch: 2, owned: { t: [0, 1] }, ...FULL }
  for (const partitions of [3, 4, 5, 6]) {
    scene.setTopics({ t: partitions })
    assert.equal(scene.say('a', repeated).error, null, `With ${partitions} partitions`)
  }
  // The first response that arrives contains the first of these epochs, and the next responses continue from there.
  const heard = scene.told('a', repeated)
  assert.deepEqual([heard.epoch, heard.assignment], [3, { t: [0, 1, 2] }])
  const last = scene.told('a', { epoch: 3, owned: heard.assignment })
  assert.deepEqual([last.epoch, last.assignment], [6, { t: [0, 1, 2, 3, 4, 5] }])
})

test('a heartbeat with the previous epoch receives the assignment even if the request omits unchanged fields', () => {
  const scene = new Scene({ t: 2 })
  scene.join('a', ['t'])
  scene.setTopics({ t: 3 })
  scene.say('a', { epoch: 2 })
  const again = scene.told('a', { epoch: 2, owned: { t: [0, 1] } })
  assert.deepEqual([again.epoch, again.assignment], [3, { t: [0, 1, 2] }])
})

test('a subscription change in a retried heartbeat is stored, and is assigned once the member sends its current epoch', () => {
  const scene = new Scene({ t: 2, u: 1 })
  scene.join('a', ['t'])
  scene.setTopics({ t: 3, u: 1 })
  scene.say('a', { epoch: 2 })
  const repeated = { epoch: 2, owned: { t: [0, 1] }, ...FULL, subscribedTopicNames: ['u'] }
  assert.deepEqual(scene.told('a', repeated).assignment, { t: [0, 1, 2] })
  assert.deepEqual(scene.told('a', { epoch: 3, owned: { t: [0, 1, 2] } }).assignment, {})
  assert.deepEqual(scene.told('a', { epoch: 3, owned: {} }).assignment, { u: [0] })
})

test('a stale duplicate heartbeat does not revoke a partition that the member still consumes', () => {
  const scene = new Scene({ t: 2 })
  scene.join('a', ['t'])
  scene.join('b', ['t'])
  const [kept] = scene.told('a', { epoch: 2 }).assignment!.t!
  scene.told('a', { epoch: 2, owned: { t: [kept!] } })
  scene.told('b', { epoch: 3 })
  scene.told('b', { epoch: -1 })
  // The heartbeat is sent twice: the first copy is stuck on a broken connection, and the second receives a response.
  const sentTwice = { epoch: 3, owned: { t: [kept!] } }
  assert.deepEqual(scene.told('a', sentTwice).assignment, { t: [0, 1] })
  scene.join('c', ['t'])
  const keeps = scene.told('a', { epoch: 4 }).assignment!
  const copy = scene.say('a', { ...sentTwice, owned: keeps })
  assert.equal(copy.error, 'FENCED_MEMBER_EPOCH')
  assert.deepEqual(scene.told('c', { epoch: 5, owned: {} }).assignment, null, 'member a has not revoked its partition')
  const commit = { groupInstanceId: null, apiVersion: 9, isTransactional: false }
  assert.equal(scene.group.checkCommit({ ...commit, memberId: 'a', generationOrEpoch: 4 }, 0).error, null)
})

test('a stale duplicate heartbeat that arrives before the member’s next heartbeat revokes no partitions', () => {
  const scene = new Scene({ t: 2 })
  scene.join('a', ['t'])
  scene.setTopics({ t: 3 })
  const sentTwice = { epoch: 2, owned: { t: [0, 1] } }
  assert.deepEqual(scene.told('a', sentTwice).assignment, { t: [0, 1, 2] })
  scene.join('b', ['t'])
  scene.say('a', sentTwice)
  assert.deepEqual(scene.told('b', { epoch: 4, owned: {} }).assignment, null)
})

test('accepts an offset commit with any epoch since the partition was assigned, and rejects an older epoch', () => {
  const scene = new Scene({ t: 2 })
  scene.join('a', ['t'])
  const errors = (generationOrEpoch: number, ...partitions: number[]) => {
    const request = { memberId: 'a', groupInstanceId: null, generationOrEpoch, apiVersion: 9, isTransactional: false }
    const { error, partitionError } = scene.group.checkCommit(request, 0)
    return partitions.map(
      (partition) => error ?? partitionError?.({ name: 't', topicId: topicIdOf('t') }, partition) ?? null,
    )
  }
  scene.join('b', ['t'])
  const [kept] = scene.told('a', { epoch: 2 }).assignment!.t!
  const given = 1 - kept!
  assert.deepEqual(errors(2, 0, 1), [null, null], 'The member can commit a partition until it has revoked it')
  assert.equal(scene.told('a', { epoch: 2, owned: { t: [kept!] } }).epoch, 3)
  assert.deepEqual(errors(3, kept!), [null])
  assert.deepEqual(errors(2, kept!, given), [null, 'STALE_MEMBER_EPOCH'])
  scene.setTopics({ t: 4 })
  const { epoch, assignment } = scene.told('a', { epoch: 3 })
  assert.equal(epoch, 4)
  const added = assignment!.t!.find((partition) => partition !== kept)!
  for (const restarted of [false, true]) {
    if (restarted) scene.transcript.restart()
    assert.deepEqual(errors(4, kept!, added), [null, null])
    assert.deepEqual(errors(3, kept!, added), [null, 'STALE_MEMBER_EPOCH'])
    assert.deepEqual(errors(2, kept!, added), [null, 'STALE_MEMBER_EPOCH'])
    assert.deepEqual(errors(1, kept!), ['STALE_MEMBER_EPOCH'])
    assert.deepEqual(errors(5, kept!), ['STALE_MEMBER_EPOCH'])
  }
})

test('a duplicate heartbeat on an older connection revokes no partitions, even within the same epoch', () => {
  const scene = new Scene({ t: 2 })
  const [old, present] = [{ connectionId: 1 }, { connectionId: 2 }]
  scene.read(scene.say('a', { epoch: 0, owned: {}, ...FULL, subscribedTopicNames: ['t'] }, old).reply)
  const everything = { t: [0, 1] }
  assert.deepEqual(scene.read(scene.say('a', { epoch: 2, owned: everything, ...FULL }, present).reply).epoch, 2)
  scene.join('b', ['t'])
  const kept = scene.read(scene.say('a', { epoch: 2, owned: everything, ...FULL }, present).reply)
  assert.equal(kept.assignment!['t']!.length, 1, 'the member is asked to revoke one partition')
  // Deliver duplicates of two old heartbeats: one from before the member had partitions, and its very first one.
  for (const epoch of [1, 0]) {
    scene.say('a', { epoch, owned: {}, ...FULL, subscribedTopicNames: ['t'] }, old)
    assert.deepEqual(
      scene.told('b', { epoch: 3, owned: {} }).assignment ?? {},
      {},
      'member a still consumes the partition',
    )
  }
  scene.say('a', { epoch: 2, owned: kept.assignment!, ...FULL }, present)
  assert.equal(scene.told('b', { epoch: 3, owned: {} }).assignment!['t']!.length, 1)
})
