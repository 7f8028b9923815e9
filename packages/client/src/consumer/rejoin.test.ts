/** Tests a consumer that rejoins its group, or changes its subscription, without being recreated. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RequestOf } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { metadataResponse, settled } from '../testing/fake-broker.ts'
import { classicFixture, END, nextFixture, partitionsOf, take } from '../testing/group-fixture.ts'
import { decodeSubscription } from './group/consumer-protocol.ts'
import { GroupConsumer } from './group-consumer.ts'

type Fixture = Awaited<ReturnType<typeof classicFixture>>

const ALL = [0, 1, 2, 3, 4, 5]

async function slowOnce(fixture: Fixture, consumer: GroupConsumer): Promise<void> {
  const reading = consumer.forEach(async ({ offset }) => await fixture.time.sleep(offset === 1 ? 20_000 : 10))
  await assert.rejects(settled(fixture.time, reading, 40_000), { name: 'ProcessingTimeoutError' })
}

for (const [name, open] of [
  ['classic', classicFixture],
  ['consumer protocol', nextFixture],
] as const) {
  test(`${name}: after a processing timeout, the next forEach rejoins the group and redelivers the interrupted record`, async () => {
    const fixture = await open()
    fixture.script.assigned = partitionsOf(0)
    const consumer = await fixture.join({ processingTimeoutMs: 8000 })
    const { memberId } = consumer
    await slowOnce(fixture as Fixture, consumer)
    assert.equal(fixture.committed.get(0), 1)
    fixture.happened()
    const seen: number[] = []
    const reading = consumer.forEach(({ offset }) => void seen.push(offset))
    await fixture.time.run(5000)
    assert.deepEqual(seen, ALL.slice(1))
    assert.ok(fixture.happened().includes('assigned 0'))
    assert.ok(name === 'classic' || consumer.memberId !== memberId)
    await settled(fixture.time, consumer.leave(), 1000)
    await reading
    assert.equal(fixture.committed.get(0), END)
  })
}

test('a fatal member error is reported once, and the next forEach rejoins the group', async () => {
  const fixture = await classicFixture()
  fixture.script.assigned = partitionsOf(0)
  const consumer = await fixture.join()
  fixture.script.heartbeat = 'GROUP_AUTHORIZATION_FAILED'
  await fixture.time.run(10_000)
  assert.deepEqual(fixture.happened().slice(-2), ['lost 0', 'leave m'])
  const readNothing = consumer.forEach(() => void assert.fail())
  await assert.rejects(settled(fixture.time, readNothing, 1000), { error: 'GROUP_AUTHORIZATION_FAILED' })
  const seen: number[] = []
  const reading = consumer.forEach(({ offset }) => void seen.push(offset))
  await fixture.time.run(5000)
  assert.deepEqual(seen, ALL)
  await settled(fixture.time, consumer.leave(), 1000)
  await reading
})

test('a static member does not rejoin after another member takes over its instance id', async () => {
  const fixture = await classicFixture()
  const consumer = await fixture.join({ groupInstanceId: 'one' })
  fixture.script.heartbeat = 'FENCED_INSTANCE_ID'
  await fixture.time.run(10_000)
  fixture.happened()
  for (let call = 0; call < 2; call++) {
    const reading = consumer.forEach(() => void assert.fail())
    await assert.rejects(settled(fixture.time, reading, 1000), { error: 'FENCED_INSTANCE_ID' })
  }
  assert.deepEqual(fixture.happened(), [])
})

test('an application can resume consuming after exceeding the processing timeout, even in a manual loop', async () => {
  const fixture = await classicFixture()
  fixture.script.assigned = partitionsOf(0)
  const consumer = await fixture.join({ processingTimeoutMs: 8000 })
  await fixture.time.run(20_000)
  assert.deepEqual(fixture.happened().slice(-2), ['lost 0', 'leave m'])
  const records = consumer.records()
  assert.equal(await take(fixture, records), '0:0')
  await records.return()
  await settled(fixture.time, consumer.leave(), 1000)
})

test('a consumer does not rejoin after it has left the group', async () => {
  const fixture = await classicFixture()
  const consumer = await fixture.join({ processingTimeoutMs: 8000 })
  await slowOnce(fixture, consumer)
  await settled(fixture.time, consumer.leave(), 1000)
  fixture.happened()
  await assert.rejects(
    settled(
      fixture.time,
      consumer.forEach(() => void assert.fail()),
      1000,
    ),
  )
  assert.deepEqual(fixture.happened(), [])
})

test('a paused consumer stays paused when it rejoins', async () => {
  const fixture = await classicFixture()
  const consumer = await fixture.join({ processingTimeoutMs: 8000 })
  await slowOnce(fixture, consumer)
  consumer.pause()
  const reading = consumer.forEach(() => void assert.fail())
  await fixture.time.run(5000)
  assert.ok(fixture.happened().includes('assigned 0,1,2'))
  await settled(fixture.time, consumer.leave(), 1000)
  await reading
})

/** Makes the broker serve the topics `t` and `u`, which have the same partitions. */
function serveTwoTopics({ broker }: Fixture): void {
  broker.on(Metadata, () => {
    const response = metadataResponse({ names: ['t'], partitions: 3 })
    const [t] = response.topics
    return { ...response, topics: [t!, { ...t!, name: 'u', topicId: 'bbbbbbbbbbbbbbbbbbbbbA' }] }
  })
}

test('classic: subscribe sends the new topics, and the member keeps its partitions', async () => {
  const fixture = await classicFixture()
  serveTwoTopics(fixture)
  const consumer = await fixture.join()
  fixture.happened()
  await settled(fixture.time, consumer.subscribe(['t', 'u']), 1000)
  await fixture.time.run(1000)
  const { protocols } = fixture.broker.requests.findLast(({ name }) => name === JoinGroup.name)!.value as RequestOf<
    typeof JoinGroup
  >
  assert.deepEqual(decodeSubscription(protocols[0]!.metadata, '').topics, ['t', 'u'])
  assert.deepEqual(fixture.happened(), ['join m with 0,1,2', 'sync 1'])
  await settled(fixture.time, consumer.leave(), 1000)
})

test('consumer protocol: subscribe sends the new topics in an immediate heartbeat', async () => {
  const fixture = await nextFixture()
  serveTwoTopics(fixture as Fixture)
  const consumer = await fixture.join()
  fixture.happened()
  await settled(fixture.time, consumer.subscribe(['u']), 100)
  const { subscribedTopicNames, memberEpoch } = fixture.broker.requests.findLast(
    ({ name }) => name === ConsumerGroupHeartbeat.name,
  )!.value as RequestOf<typeof ConsumerGroupHeartbeat>
  assert.deepEqual([subscribedTopicNames, memberEpoch], [['u'], 1])
  assert.deepEqual(fixture.happened(), ['beat 1 with [0,1,2] full'])
  await settled(fixture.time, consumer.leave(), 1000)
})

test('subscribe() fails if the consumer has a pattern subscription, or if it is passed a string instead of an array', async () => {
  const fixture = await classicFixture()
  const joining = GroupConsumer.join(fixture.client, { group: 'g', pattern: 't', protocol: 'classic' })
  const byPattern = await settled(fixture.time, joining, 1000)
  await assert.rejects(byPattern.subscribe(['u']), /joined with a pattern/)
  const consumer = await fixture.join()
  await assert.rejects(consumer.subscribe('u' as unknown as string[]), /\['NAME', …\]/)
  await settled(fixture.time, Promise.all([consumer.leave(), byPattern.leave()]), 5000)
})
