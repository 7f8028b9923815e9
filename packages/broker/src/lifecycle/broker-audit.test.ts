import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AUDIT_LOG, eventsIn, lineOf } from '../testing/audit-events.ts'
import { BrokerFixture, batchOf, fetchOne, produceOne } from '../testing/broker-fixture.ts'

test('a broker records the accesses to the topics of audit.access.topics, once in each interval', async () => {
  const settings = { 'audit.enable': 'true', 'audit.access.topics': 't', 'audit.access.interval.ms': '5000' }
  await using fixture = await BrokerFixture.start({ settings })
  using client = await fixture.connect({ firesDueTimers: true })
  for (const topic of ['t', 'other']) {
    await fixture.createTopic(client, topic)
    for (let i = 0; i < 3; i++) {
      await produceOne(client, batchOf(), { topic })
      await fixture.time.run(3_000)
    }
  }
  const { records } = await fetchOne(client, { topic: AUDIT_LOG })
  const lines = eventsIn(records!).map(lineOf)
  assert.deepEqual(
    lines.filter((line) => line.includes('Produce')),
    Array(2).fill('User:ANONYMOUS Produce topic t Success'),
  )
})
