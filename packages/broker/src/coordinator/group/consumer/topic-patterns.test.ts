import assert from 'node:assert/strict'
import { test } from 'node:test'
import { joining, Scene } from '../testing/consumer-fixture.ts'
import { imageWith } from '../testing/transcript.ts'

const byRegex = (subscribedTopicRegex: string) => ({ subscribedTopicNames: null, subscribedTopicRegex })

test('resolves a regular expression asynchronously, and assigns the matching topics at the next heartbeat', () => {
  const scene = new Scene({ 'a-1': 1, 'a-2': 2, b: 1 })
  assert.deepEqual(scene.join('m1', [], byRegex('a-.*')), { memberId: 'm1', epoch: 1, assignment: {} })
  const records = scene.records(() => scene.transcript.finishWork())
  assert.deepEqual(records, ['RegularExpression: a-1,a-2', 'Metadata: epoch 2'])
  assert.deepEqual(scene.exchange('m1', { epoch: 1, owned: {} }), {
    memberId: 'm1',
    epoch: 2,
    assignment: { 'a-1': [0], 'a-2': [0, 1] },
  })
  assert.deepEqual(scene.group.subscribedTopics(), new Set(['a-1', 'a-2']))
})

test('a regular expression must match the whole topic name, and never matches internal or unauthorized topics', () => {
  const scene = new Scene({ ab: 1, abc: 1, secret: 1 })
  const image = imageWith({ ab: 1, abc: 1, secret: 1, __offsets: 1 }, 2)
  const internal = { ...image.topicsByName.get('__offsets')!, internal: true }
  scene.setImage({ ...image, topicsByName: new Map([...image.topicsByName, ['__offsets', internal]]) })
  scene.send('m1', joining([], byRegex('ab')), { mayDescribeTopic: (name) => name !== 'secret' })
  scene.transcript.finishWork()
  assert.deepEqual(scene.group.subscribedTopics(), new Set(['ab']))
  scene.transcript.advance(10_001)
  scene.send('m1', { epoch: 1, ...byRegex('.*') }, { mayDescribeTopic: (name) => name !== 'secret' })
  scene.transcript.finishWork()
  assert.deepEqual(scene.group.subscribedTopics(), new Set(['ab', 'abc']))
})

test('rejects an invalid regular expression with a message that explains the error', () => {
  const scene = new Scene({ t: 1 })
  assert.equal(scene.send('m1', joining([], byRegex('a['))).error, 'INVALID_REGULAR_EXPRESSION')
  assert.equal(scene.present, undefined)
  scene.join('m1', ['t'])
  assert.equal(scene.send('m1', { epoch: 2, ...byRegex('(?=x)') }).error, 'INVALID_REGULAR_EXPRESSION')
  assert.equal(scene.exchange('m1', { epoch: 2 }).epoch, 2)
})

test('subscriptions by name and by regular expression are combined', () => {
  const scene = new Scene({ 'a-1': 1, b: 1 })
  assert.deepEqual(scene.join('m1', ['b'], { subscribedTopicRegex: 'a-.*' }).assignment, { b: [0] })
  scene.transcript.finishWork()
  assert.deepEqual(scene.exchange('m1', { epoch: 2, owned: { b: [0] } }).assignment, { b: [0], 'a-1': [0] })
})

test('a member that subscribes to an already resolved regular expression is assigned the matching topics immediately', () => {
  const scene = new Scene({ a: 2 })
  scene.join('m1', [], byRegex('a'))
  scene.transcript.finishWork()
  scene.exchange('m1', { epoch: 1, owned: {} })
  assert.equal(scene.join('m2', [], byRegex('a')).epoch, 3)
  assert.deepEqual(scene.transcript.pendingWork, [])
})

test('a regular expression is removed from the group when its last subscriber leaves or unsubscribes', () => {
  const scene = new Scene({ a: 1, b: 1 })
  scene.join('m1', [], byRegex('a'))
  scene.transcript.finishWork()
  scene.exchange('m1', { epoch: 1, owned: {} })
  const cleared = scene.records(() => {
    const response = scene.exchange('m1', {
      epoch: 2,
      subscribedTopicRegex: '',
      subscribedTopicNames: ['b'],
      owned: { a: [0] },
    })
    assert.deepEqual(response, { memberId: 'm1', epoch: 2, assignment: {} })
  })
  assert.equal(cleared[1], 'RegularExpression gone')
  assert.deepEqual(scene.exchange('m1', { epoch: 2, owned: {} }), { memberId: 'm1', epoch: 3, assignment: { b: [0] } })
  scene.join('m2', [], byRegex('b'))
  scene.transcript.finishWork()
  assert.ok(scene.records(() => scene.send('m2', { epoch: -1 })).includes('RegularExpression gone'))
})

test('when a member changes its regular expression, the old topics are revoked before the new expression is resolved', () => {
  const scene = new Scene({ a: 1, b: 1 })
  scene.join('m1', [], byRegex('a'))
  scene.transcript.finishWork()
  scene.exchange('m1', { epoch: 1, owned: {} })
  scene.transcript.advance(10_001)
  assert.deepEqual(scene.exchange('m1', { epoch: 2, ...byRegex('b'), owned: { a: [0] } }), {
    memberId: 'm1',
    epoch: 2,
    assignment: {},
  })
  scene.transcript.finishWork()
  assert.deepEqual(scene.exchange('m1', { epoch: 2, owned: {} }), { memberId: 'm1', epoch: 3, assignment: { b: [0] } })
})

test('a regular expression that matches no topic bumps the group epoch only if the member had partitions before', () => {
  const scene = new Scene({ a: 2 })
  scene.join('m1', [], byRegex('none'))
  assert.deepEqual(
    scene.records(() => scene.transcript.finishWork()),
    ['RegularExpression: '],
  )
})

test('reassigns the partitions of a member that switches to a regular expression that matches no topic', () => {
  const scene = new Scene({ a: 2 })
  scene.join('m1', [], byRegex('a'))
  scene.transcript.finishWork()
  assert.deepEqual(scene.exchange('m1', { epoch: 1, owned: {} }).assignment, { a: [0, 1] })
  scene.join('m2', ['a'])
  assert.deepEqual(scene.exchange('m1', { epoch: 2, owned: { a: [0, 1] } }).assignment, { a: [0] })
  scene.exchange('m1', { epoch: 2, owned: { a: [0] } })
  assert.deepEqual(scene.exchange('m2', { epoch: 3, owned: {} }).assignment, { a: [1] })
  scene.transcript.advance(10_001)
  scene.exchange('m1', { epoch: 3, ...byRegex('none'), owned: { a: [0] } })
  scene.exchange('m1', { epoch: 3, owned: {} })
  scene.transcript.finishWork()
  assert.deepEqual(scene.exchange('m2', { epoch: 3, owned: { a: [1] } }).assignment, { a: [0, 1] })
})

test('new topics trigger a refresh of regular expressions at most once every ten seconds', () => {
  const scene = new Scene({ 'a-1': 1 })
  scene.join('m1', [], byRegex('a-.*'))
  scene.transcript.finishWork()
  scene.setTopics({ 'a-1': 1, 'a-2': 1 })
  scene.exchange('m1', { epoch: 1, owned: {} })
  assert.deepEqual(scene.transcript.pendingWork, [])
  scene.transcript.advance(10_001)
  scene.exchange('m1', { epoch: 2 })
  assert.equal(scene.transcript.pendingWork.length, 1)
  scene.transcript.finishWork()
  assert.deepEqual(scene.exchange('m1', { epoch: 2, owned: { 'a-1': [0] } }).assignment, { 'a-1': [0], 'a-2': [0] })
})

test('a regular expression matches new topics even after the clock moves backwards', () => {
  const scene = new Scene({ a1: 1 })
  scene.join('m1', [], byRegex('a.'))
  scene.transcript.finishWork()
  scene.transcript.nowMs -= 3_600_000
  scene.setTopics({ a1: 1, a2: 1 })
  scene.send('m1', { epoch: 1, owned: {} })
  scene.transcript.finishWork()
  assert.deepEqual(scene.group.subscribedTopics(), new Set(['a1', 'a2']))
})

test('regular expressions are re-resolved periodically, and no partition moves if the result is unchanged', () => {
  const scene = new Scene({ a: 1 })
  scene.environment.changedSettings = { consumerSessionTimeoutMs: 3_600_000 }
  scene.join('m1', [], byRegex('a'))
  scene.transcript.finishWork()
  scene.exchange('m1', { epoch: 1, owned: {} })
  scene.transcript.advance(600_000)
  scene.exchange('m1', { epoch: 2 })
  assert.deepEqual(scene.transcript.pendingWork, [])
  scene.transcript.advance(1)
  scene.exchange('m1', { epoch: 2 })
  assert.deepEqual(
    scene.records(() => scene.transcript.finishWork()),
    ['RegularExpression: a'],
  )
})

test('yields to the event loop while matching a regular expression against many topics', () => {
  const names = Object.fromEntries(Array.from({ length: 1000 }, (_, at) => [`t${at}`, 1]))
  const scene = new Scene(names)
  scene.join('m1', [], byRegex('t.*'))
  assert.ok(scene.transcript.finishWork() > 10)
  assert.equal(scene.group.subscribedTopics()!.size, 1000)
})

test('yields to the event loop after each topic while matching a very complex regular expression', () => {
  const names = Object.fromEntries(Array.from({ length: 50 }, (_, at) => [`t${at}`, 1]))
  const scene = new Scene(names)
  scene.join('m1', [], byRegex(`t.*|${'a?'.repeat(100)}${'b'.repeat(1000)}`))
  assert.ok(scene.transcript.finishWork() >= 50)
  assert.equal(scene.group.subscribedTopics()!.size, 50)
})

test('resolving a regular expression writes no records if the group was removed in the meantime', () => {
  const scene = new Scene({ a: 1 })
  scene.join('m1', [], byRegex('a'))
  scene.send('m1', { epoch: -1 })
  assert.deepEqual(
    scene.records(() => scene.transcript.finishWork()),
    [],
  )
})
