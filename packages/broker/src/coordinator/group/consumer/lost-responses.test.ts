import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scene } from '../testing/consumer-fixture.ts'
import { topicIdOf } from '../testing/transcript.ts'

const FULL = { rebalanceTimeoutMs: 60_000, subscribedTopicNames: ['t'] }

test('a member stays in its group no matter how many consecutive heartbeat responses are lost', () => {
  const scene = new Scene({ t: 2 })
  scene.join('a', ['t'])
  const retried = { epoch: 2, owned: { t: [0, 1] }, ...FULL }
  for (const partitions of [3, 4, 5, 6]) {
    scene.setTopics({ t: partitions })
    assert.equal(scene.send('a', retried).error, null, `With ${partitions} partitions`)
  }
  // The first response that is delivered carries the earliest epoch that the member missed. Later responses advance
  // from that epoch.
  const response = scene.exchange('a', retried)
  assert.deepEqual([response.epoch, response.assignment], [3, { t: [0, 1, 2] }])
  const last = scene.exchange('a', { epoch: 3, owned: response.assignment })
  assert.deepEqual([last.epoch, last.assignment], [6, { t: [0, 1, 2, 3, 4, 5] }])
})

test('a heartbeat with the previous epoch receives the assignment even if the request omits unchanged fields', () => {
  const scene = new Scene({ t: 2 })
  scene.join('a', ['t'])
  scene.setTopics({ t: 3 })
  scene.send('a', { epoch: 2 })
  const again = scene.exchange('a', { epoch: 2, owned: { t: [0, 1] } })
  assert.deepEqual([again.epoch, again.assignment], [3, { t: [0, 1, 2] }])
})

test('a subscription change in a retried heartbeat takes effect once the member sends its current epoch', () => {
  const scene = new Scene({ t: 2, u: 1 })
  scene.join('a', ['t'])
  scene.setTopics({ t: 3, u: 1 })
  scene.send('a', { epoch: 2 })
  const retried = { epoch: 2, owned: { t: [0, 1] }, ...FULL, subscribedTopicNames: ['u'] }
  assert.deepEqual(scene.exchange('a', retried).assignment, { t: [0, 1, 2] })
  assert.deepEqual(scene.exchange('a', { epoch: 3, owned: { t: [0, 1, 2] } }).assignment, {})
  assert.deepEqual(scene.exchange('a', { epoch: 3, owned: {} }).assignment, { u: [0] })
})

test('a stale duplicate heartbeat does not revoke a partition that the member still consumes', () => {
  const scene = new Scene({ t: 2 })
  scene.join('a', ['t'])
  scene.join('b', ['t'])
  const [retained] = scene.exchange('a', { epoch: 2 }).assignment!.t!
  scene.exchange('a', { epoch: 2, owned: { t: [retained!] } })
  scene.exchange('b', { epoch: 3 })
  scene.exchange('b', { epoch: -1 })
  // The heartbeat is sent twice: the first request is stuck on a broken connection, and the second receives a response.
  const sentTwice = { epoch: 3, owned: { t: [retained!] } }
  assert.deepEqual(scene.exchange('a', sentTwice).assignment, { t: [0, 1] })
  scene.join('c', ['t'])
  const keeps = scene.exchange('a', { epoch: 4 }).assignment!
  const copy = scene.send('a', { ...sentTwice, owned: keeps })
  assert.equal(copy.error, 'FENCED_MEMBER_EPOCH')
  assert.deepEqual(
    scene.exchange('c', { epoch: 5, owned: {} }).assignment,
    null,
    'member a has not revoked its partition',
  )
  const commit = { groupInstanceId: null, apiVersion: 9, isTransactional: false }
  assert.equal(scene.group.checkCommit({ ...commit, memberId: 'a', generationOrEpoch: 4 }, 0).error, null)
})

test('a stale duplicate heartbeat that arrives before the member’s next heartbeat revokes no partitions', () => {
  const scene = new Scene({ t: 2 })
  scene.join('a', ['t'])
  scene.setTopics({ t: 3 })
  const sentTwice = { epoch: 2, owned: { t: [0, 1] } }
  assert.deepEqual(scene.exchange('a', sentTwice).assignment, { t: [0, 1, 2] })
  scene.join('b', ['t'])
  scene.send('a', sentTwice)
  assert.deepEqual(scene.exchange('b', { epoch: 4, owned: {} }).assignment, null)
})

test('accepts an offset commit whose epoch is at least the partition’s assignment epoch, and rejects older epochs', () => {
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
  const [retained] = scene.exchange('a', { epoch: 2 }).assignment!.t!
  const given = 1 - retained!
  assert.deepEqual(errors(2, 0, 1), [null, null], 'The member can commit a partition until it has revoked it')
  assert.equal(scene.exchange('a', { epoch: 2, owned: { t: [retained!] } }).epoch, 3)
  assert.deepEqual(errors(3, retained!), [null])
  assert.deepEqual(errors(2, retained!, given), [null, 'STALE_MEMBER_EPOCH'])
  scene.setTopics({ t: 4 })
  const { epoch, assignment } = scene.exchange('a', { epoch: 3 })
  assert.equal(epoch, 4)
  const added = assignment!.t!.find((partition) => partition !== retained)!
  for (const restarted of [false, true]) {
    if (restarted) scene.transcript.restart()
    assert.deepEqual(errors(4, retained!, added), [null, null])
    assert.deepEqual(errors(3, retained!, added), [null, 'STALE_MEMBER_EPOCH'])
    assert.deepEqual(errors(2, retained!, added), [null, 'STALE_MEMBER_EPOCH'])
    assert.deepEqual(errors(1, retained!), ['STALE_MEMBER_EPOCH'])
    assert.deepEqual(errors(5, retained!), ['STALE_MEMBER_EPOCH'])
  }
})

test('a duplicate heartbeat on an older connection revokes no partitions, even within the same epoch', () => {
  const scene = new Scene({ t: 2 })
  const [old, present] = [{ connectionId: 1 }, { connectionId: 2 }]
  scene.read(scene.send('a', { epoch: 0, owned: {}, ...FULL, subscribedTopicNames: ['t'] }, old).reply)
  const everything = { t: [0, 1] }
  assert.deepEqual(scene.read(scene.send('a', { epoch: 2, owned: everything, ...FULL }, present).reply).epoch, 2)
  scene.join('b', ['t'])
  const retained = scene.read(scene.send('a', { epoch: 2, owned: everything, ...FULL }, present).reply)
  assert.equal(retained.assignment!['t']!.length, 1, 'the member is asked to revoke one partition')
  // Deliver duplicates of two old heartbeats: one from before the member had partitions, and the member's initial
  // heartbeat.
  for (const epoch of [1, 0]) {
    scene.send('a', { epoch, owned: {}, ...FULL, subscribedTopicNames: ['t'] }, old)
    assert.deepEqual(
      scene.exchange('b', { epoch: 3, owned: {} }).assignment ?? {},
      {},
      'member a still consumes the partition',
    )
  }
  scene.send('a', { epoch: 2, owned: retained.assignment!, ...FULL }, present)
  assert.equal(scene.exchange('b', { epoch: 3, owned: {} }).assignment!['t']!.length, 1)
})
