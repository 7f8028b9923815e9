/** Tests what a member with numbered sessions keeps when its connection closes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACCEPT, deliveredOf, RELEASE, ShareFixture, TOPIC } from '../testing/share-fixture.ts'
import { RECONNECT_GRACE_MS } from './share-sessions.ts'

/** The member `a` holds the offsets 0 to 3 in its first session, and `b` holds 4 and 5. */
async function holding(group: Record<string, string> = {}) {
  const fixture = await ShareFixture.open({ group: { 'share.auto.offset.reset': 'earliest', ...group } })
  await fixture.produce({ count: 4 }, { count: 2 })
  const [a, b] = [fixture.consumer('a'), fixture.consumer('b')]
  assert.deepEqual((await a.fetch({ sessionNumber: 1, maxRecords: 4, maxWaitMs: 100 })).acquired, ['0-3 x1'])
  assert.deepEqual((await b.fetch({ sessionNumber: 1 })).acquired, ['4-5 x1'])
  /** Opens a session of `a` on a new connection. */
  const reconnect = async (sessionNumber: number, offsets: number[], deliveryCount = 1) => {
    const member = fixture.consumer('a')
    const deliveryCounts = offsets.map(() => deliveryCount)
    const heldRecords = [{ topicId: TOPIC, partitionIndex: 0, offsets, deliveryCounts }]
    const response = await fixture.time.until(member.send({ sessionNumber, heldRecords, maxRecords: 0, maxWaitMs: 0 }))
    return { member, response, kept: response.keptRecords.flatMap((row) => row.offsets) }
  }
  return { fixture, a, b, reconnect }
}

test('a member keeps the records that it lists, and its others use no delivery', async () => {
  const { fixture, a, b, reconnect } = await holding()
  await a.die()
  await fixture.time.run(RECONNECT_GRACE_MS - 100)
  assert.deepEqual((await b.fetch()).acquired, [])
  const waiting = b.send({ maxWaitMs: 60_000 })
  await fixture.time.settle()
  const { member, response, kept } = await reconnect(2, [0, 3, 4, 9])
  assert.deepEqual([kept, response.reconnectGraceMs], [[0, 3], RECONNECT_GRACE_MS])
  assert.deepEqual(deliveredOf(await fixture.time.until(waiting, { withinMs: 10 })).acquired, ['1-2 x1'])
  await fixture.time.run(2 * RECONNECT_GRACE_MS)
  assert.deepEqual((await b.fetch()).acquired, [])
  assert.equal(await member.acknowledge([0, 0, ACCEPT], [3, 3, ACCEPT]), 'NONE')
  assert.equal(await b.acknowledge([4, 5, ACCEPT]), 'NONE')
})

test('after the grace period, the records are redelivered, and a late member keeps none', async () => {
  const { fixture, a, b, reconnect } = await holding()
  await a.die()
  await fixture.time.run(RECONNECT_GRACE_MS)
  assert.equal(fixture.shares.sessions.count, 1)
  assert.deepEqual((await b.fetch()).acquired, ['0-3 x2'])
  assert.deepEqual((await reconnect(2, [0, 1])).response.keptRecords, [])
})

test('a lock that expires during the grace period is not kept', async () => {
  const { fixture, a, reconnect } = await holding({ 'share.record.lock.duration.ms': '2000' })
  await a.die()
  await fixture.time.run(2_000)
  assert.deepEqual((await reconnect(2, [0, 1])).kept, [])
})

test('a session that is not numbered, or holds nothing, ends with its connection', async () => {
  const { fixture, a, b } = await holding()
  await a.acknowledge([0, 3, RELEASE])
  await a.die()
  assert.equal(fixture.shares.sessions.count, 1)
  const java = fixture.consumer('java')
  const response = await fixture.time.until(java.send())
  assert.deepEqual([deliveredOf(response).acquired, response.reconnectGraceMs], [['0-3 x2'], 0])
  await java.die()
  assert.deepEqual((await b.fetch()).acquired, ['0-3 x3'])
})

test('a record that was delivered again in a lost response is not taken for the earlier delivery', async () => {
  const { a, b, reconnect } = await holding()
  await a.acknowledge([0, 3, RELEASE])
  assert.deepEqual((await a.fetch()).acquired, ['0-3 x2'])
  assert.deepEqual((await reconnect(2, [0, 1, 2, 3])).kept, [])
  assert.deepEqual((await b.fetch()).acquired, ['0-3 x2'])
})

test('an acknowledgement that is being stored is neither kept nor undone', async () => {
  const { fixture, a, b, reconnect } = await holding()
  void a.send({ maxRecords: 0 }, [[0, 1, ACCEPT]])
  assert.deepEqual((await reconnect(2, [0, 2, 3])).kept, [2, 3])
  await fixture.time.run(100)
  assert.deepEqual((await b.fetch()).acquired, [])
})

test('requests on a connection that the member has abandoned change nothing', async () => {
  const { fixture, a, b, reconnect } = await holding()
  const waiting = a.send({ maxWaitMs: 500 })
  await fixture.time.settle()
  const { member } = await reconnect(3, [0, 1, 2, 3])
  await fixture.produce({ count: 1 })
  assert.deepEqual(deliveredOf(await fixture.time.until(waiting)).acquired, [])
  a.epoch = member.epoch
  assert.equal(await a.acknowledge([0, 0, RELEASE]), 'SHARE_SESSION_NOT_FOUND')
  assert.equal(deliveredOf((await reconnect(2, [])).response).error, 'INVALID_SHARE_SESSION_EPOCH')
  await a.die()
  await fixture.time.run(2 * RECONNECT_GRACE_MS)
  assert.deepEqual((await b.fetch()).acquired, ['6-6 x1'])
  assert.equal(await member.acknowledge([0, 3, ACCEPT]), 'NONE')
})

test('a session that is not numbered accepts requests on another connection', async () => {
  const { fixture, a } = await holding()
  await a.acknowledge([0, 3, RELEASE])
  await fixture.consumer('gateway').fetch()
  assert.equal(await Object.assign(fixture.consumer('gateway'), { epoch: 1 }).acknowledge([0, 3, ACCEPT]), 'NONE')
})

test('a session whose connection has closed before its first request ends at once', async () => {
  const { fixture } = await holding()
  const late = fixture.consumer('late')
  await late.die()
  await late.fetch({ sessionNumber: 1 })
  assert.equal(fixture.shares.sessions.count, 2)
})

test('a stopping broker waits for no member', async () => {
  const { fixture, a, b } = await holding()
  await a.die()
  fixture.shares.sessions.stop()
  await b.die()
  assert.equal(fixture.shares.sessions.count, 1)
  await fixture.time.run(RECONNECT_GRACE_MS)
  assert.equal(fixture.shares.sessions.count, 1, 'No timer is left')
})
