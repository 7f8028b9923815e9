import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode, type RequestOf } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { metadataResponse, settled } from '../testing/fake-broker.ts'
import { classicFixture, nextFixture, partitionsOf, take } from '../testing/group-fixture.ts'
import type { GroupConsumer } from './group-consumer.ts'

const STATIC = { groupInstanceId: 'i', autoCommit: { everyMs: 1e9 }, processingTimeoutMs: 1e9 }

/**
 * A coordinator that identifies members by instance id (KIP-345), and does not rebalance when the group leader rejoins.
 */
async function staticFixture() {
  const fixture = await classicFixture()
  let processes = 0
  fixture.broker.on(JoinGroup, ({ memberId, groupInstanceId, protocols }) => {
    fixture.events.push(`join ${memberId === '' ? 'new' : memberId} as ${groupInstanceId}`)
    const isBack = memberId === '' && processes > 0
    if (memberId === '') processes++
    const { name: protocolName, metadata } = protocols[0]!
    const mine = `${groupInstanceId}-${processes}`
    const members = [{ memberId: mine, groupInstanceId, metadata }]
    const response = { errorCode: 0, generationId: 1, protocolType: 'consumer', protocolName, leader: mine }
    return { ...response, memberId: mine, members, skipAssignment: isBack }
  })
  return fixture
}

const assignedTo = ({ assignment }: GroupConsumer) =>
  assignment.map(({ partition, offset }) => `${partition}@${offset}`)

test('classic: a static member does not leave the group, and resumes its partitions when it rejoins', async () => {
  const fixture = await staticFixture()
  const first = await fixture.join(STATIC)
  assert.deepEqual(fixture.happened(), ['join new as i', 'sync 1', 'assigned 0,1,2'])
  const records = first.records()
  first.pause(partitionsOf(1, 2))
  for (const expected of ['0:0', '0:1', '0:2']) assert.equal(await take(fixture, records), expected)
  await settled(fixture.time, first.leave(), 1000)
  assert.deepEqual(fixture.happened(), ['commit 0@2 1@0 2@0 as 1', 'revoked 0,1,2'])
  const second = await fixture.join(STATIC)
  assert.deepEqual(fixture.happened(), ['join new as i', 'sync 0', 'assigned 0,1,2'])
  assert.equal(second.memberId, 'i-2')
  assert.deepEqual(assignedTo(second), ['0@2', '1@0', '2@0'])
  await fixture.time.run(10_000)
  await settled(fixture.time, second.leave(), 1000)
  const names = ['JoinGroup', 'SyncGroup', 'Heartbeat', 'OffsetCommit']
  const sent = fixture.broker.requests.filter(({ name }) => names.includes(name))
  assert.deepEqual(new Set(sent.map(({ name }) => name)), new Set(names))
  for (const { name, value } of sent) assert.equal((value as { groupInstanceId: string }).groupInstanceId, 'i', name)
})

test('classic: a static group leader that rejoins a stable group still detects new partitions', async () => {
  const fixture = await staticFixture()
  await settled(fixture.time, (await fixture.join(STATIC)).leave(), 1000)
  const consumer = await fixture.join(STATIC)
  await fixture.time.run(600_000)
  assert.deepEqual(fixture.happened().slice(-3), ['join new as i', 'sync 0', 'assigned 0,1,2'])
  fixture.broker.on(Metadata, ({ topics }) =>
    metadataResponse({ names: topics?.map(({ name }) => name ?? '') ?? ['t'], partitions: 4 }),
  )
  await fixture.time.run(600_000)
  assert.deepEqual(fixture.happened(), ['join i-2 as i', 'sync 1'])
  await settled(fixture.time, consumer.leave(), 1000)
})

test('consumer protocol: a static member leaves temporarily, and rejoins with another member id', async () => {
  const fixture = await nextFixture()
  const first = await fixture.join(STATIC)
  const records = first.records()
  first.pause(partitionsOf(1, 2))
  for (const expected of ['0:0', '0:1', '0:2']) assert.equal(await take(fixture, records), expected)
  fixture.happened()
  await settled(fixture.time, first.leave(), 1000)
  assert.deepEqual(fixture.happened(), ['commit 0@2 1@0 2@0 as 1', 'revoked 0,1,2', 'beat -2'])
  const second = await fixture.join(STATIC)
  assert.deepEqual(fixture.happened(), ['beat 0 with [] full', 'assigned 0,1,2', 'beat 2 with [0,1,2]'])
  assert.deepEqual(assignedTo(second), ['0@2', '1@0', '2@0'])
  assert.notEqual(second.memberId, first.memberId)
  await settled(fixture.time, second.leave(), 1000)
  for (const { name, value } of fixture.broker.requests) {
    if (name !== ConsumerGroupHeartbeat.name) continue
    assert.equal((value as RequestOf<typeof ConsumerGroupHeartbeat>).instanceId, 'i')
  }
})

/** A coordinator in which the last member to join holds the instance id until it leaves (KIP-848). */
async function holdingFixture(holder: { memberId: string; hasLeft: boolean } | null = null) {
  const fixture = await nextFixture()
  const state = { holder, loses: false, fences: false }
  fixture.script.next = ({ memberId, memberEpoch }) => {
    const held = state.holder
    if (memberEpoch === 0 && held !== null && !held.hasLeft) return { errorCode: errorCode('UNRELEASED_INSTANCE_ID') }
    if (memberEpoch !== 0 && held?.memberId !== memberId) return { errorCode: errorCode('FENCED_INSTANCE_ID') }
    state.holder = { memberId, hasLeft: memberEpoch === -2 }
    if (state.loses) fixture.broker.hangUp()
    const errorName = state.fences ? 'FENCED_MEMBER_EPOCH' : 'NONE'
    Object.assign(state, { loses: false, fences: false })
    return { errorCode: errorCode(errorName) }
  }
  return { ...fixture, state }
}

test('consumer protocol: a static member reclaims its instance id after its join response was lost', async () => {
  const fixture = await holdingFixture()
  fixture.state.loses = true
  const consumer = await fixture.join(STATIC)
  await fixture.time.run(2000)
  assert.deepEqual(assignedTo(consumer), ['0@0', '1@0', '2@0'])
  assert.equal(fixture.state.holder?.memberId, consumer.memberId)
  await settled(fixture.time, consumer.leave(), 1000)
})

test('consumer protocol: a static member reclaims its instance id after it was fenced', async () => {
  const fixture = await holdingFixture()
  const consumer = await fixture.join(STATIC)
  fixture.happened()
  fixture.state.fences = true
  await fixture.time.run(5000)
  assert.equal(fixture.happened()[0], 'lost 0,1,2')
  assert.deepEqual(assignedTo(consumer), ['0@0', '1@0', '2@0'])
  await settled(fixture.time, consumer.leave(), 1000)
})

test('consumer protocol: the instance id of a live member cannot be taken over', async () => {
  const other = { memberId: 'other', hasLeft: false }
  const fixture = await holdingFixture(other)
  const consumer = await fixture.join(STATIC)
  await assert.rejects(consumer.records().next(), /a live member holds this group.instance.id/)
  assert.equal(fixture.state.holder, other)
})

test('a static member loses its partitions without committing if another member holds its instance id when it rejoins', async () => {
  const [classic, next] = [await staticFixture(), await nextFixture()]
  const consumers = [await classic.join(STATIC), await next.join(STATIC)]
  for (const fixture of [classic, next]) fixture.happened()
  classic.script.heartbeat = 'FENCED_INSTANCE_ID'
  next.script.next = () => ({ errorCode: errorCode('FENCED_INSTANCE_ID') })
  for (const [i, fixture] of [classic, next].entries()) {
    await fixture.time.run(10_000)
    assert.equal(fixture.happened()[0], 'lost 0,1,2')
    await assert.rejects(consumers[i]!.records().next(), /another member has taken over.*FENCED_INSTANCE_ID/)
    await settled(fixture.time, consumers[i]!.leave(), 20_000)
    assert.ok(!fixture.broker.requests.some(({ name }) => name === 'OffsetCommit' || name === 'LeaveGroup'))
  }
})
