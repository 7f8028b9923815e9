import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { DescribeEvents } from '@ottla/protocol/apis/10071-describe-events.ts'
import { eventRowsMax } from '../lifecycle/memory-pools.ts'
import { BrokerFixture } from '../testing/broker-fixture.ts'

const MEMORY_BYTES = 2 ** 24
const SETTINGS = {
  listeners: 'SASL_PLAINTEXT://127.0.0.1:9092',
  'sasl.enabled.mechanisms': 'PLAIN',
  'inter.broker.listener.name': 'SASL_PLAINTEXT',
  'listener.name.sasl_plaintext.plain.sasl.jaas.config': 'PlainLoginModule required user_ann="ann" user_bob="bob";',
  'offsets.topic.num.partitions': '1',
}

test("a user whose members join and expire in many groups erases none of another user's events", async () => {
  await using fixture = await BrokerFixture.start({ settings: SETTINGS, memoryBytes: MEMORY_BYTES })
  const connect = async (user: string) => {
    const client = await fixture.connect({ clientId: user })
    await client.request(SaslHandshake, 1, { mechanism: 'PLAIN' })
    await client.request(SaslAuthenticate, 2, { authBytes: Buffer.from(`\0${user}\0${user}`) })
    return client
  }
  using ann = await connect('ann')
  using bob = await connect('bob')
  await ann.request(FindCoordinator, 4, { coordinatorKeys: ['g'] })
  await fixture.time.run(1_000)
  const join = {
    memberId: 'm',
    memberEpoch: 0,
    rebalanceTimeoutMs: 1_000,
    subscribedTopicNames: [],
    topicPartitions: [],
  }
  await ann.request(ConsumerGroupHeartbeat, 1, { ...join, groupId: 'g' })
  await fixture.time.run(60_000)
  for (let i = 0; i <= eventRowsMax(MEMORY_BYTES); i++)
    await bob.request(ConsumerGroupHeartbeat, 1, { ...join, groupId: `${i}` })
  await fixture.time.run(60_000)
  const { events, evictedAgeMs } = await ann.request(DescribeEvents, 0, { names: ['g', '0'] })
  assert.deepEqual(
    events.map(({ cause, clients }) => `${cause} ${clients[0]?.clientId}`),
    ['session-expired ann', 'member-joined ann'],
  )
  assert.ok(evictedAgeMs >= 0)
})
