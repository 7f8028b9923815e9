import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DescribeClients } from '@ottla/protocol/apis/10070-describe-clients.ts'
import { BrokerFixture, batchOf, produceOne } from '../testing/broker-fixture.ts'

test('the list of clients says whose connection was closed because it was idle', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'connections.max.idle.ms': '10000' } })
  using idle = await fixture.connect({ clientId: 'idle' })
  using busy = await fixture.connect({ clientId: 'busy' })
  await fixture.createTopic(busy, 't')
  await produceOne(idle, batchOf())
  for (let i = 0; i < 3; i++) {
    await produceOne(busy, batchOf())
    await fixture.time.run(5_000)
  }
  const { entries } = await busy.request(DescribeClients, 0, {})
  const closed = entries.map(({ clientId, idleCloseAgeMs }) => [
    clientId,
    idleCloseAgeMs > 0 && idleCloseAgeMs <= 5_000,
  ])
  assert.deepEqual(closed, [
    ['idle', true],
    ['busy', false],
  ])
})
