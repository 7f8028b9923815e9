import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { BrokerFixture, batchOf, produceOne } from '@ottla/broker/testing/broker-fixture.ts'
import { Kafka } from '@ottla/client/kafka'
import { runInMemory } from '../testing/cli-fixture.ts'

test('a group member that reads to the end does not wait for its next commit behind a transaction marker', async () => {
  const settings = {
    'advertised.listeners': 'PLAINTEXT://own:9092',
    'offsets.topic.num.partitions': '1',
    'transaction.state.log.num.partitions': '1',
  }
  await using broker = await BrokerFixture.start({ host: 'own', settings })
  const { time, network } = broker
  const ports = { network: network.join('shop'), clock: time, timers: time, random: seededRandom(7) }
  const send = async (): Promise<void> => {
    await using kafka = new Kafka({ brokers: 'own:9092', ports })
    await (await kafka.admin()).createTopics([{ name: 't' }])
    const producer = await kafka.producer({ transactionalId: 'shop' })
    await producer.transaction((transaction) => transaction.send('t', { value: 'order' }))
    await time.sleep(100)
  }
  await time.until(send())
  const beganMs = time.monotonicMs()
  const outcome = await runInMemory(broker, 'consume t --group g --until end --commit-every 60000'.split(' '))
  assert.deepEqual(outcome, { code: 0, text: 'order\n' })
  assert.ok(time.monotonicMs() - beganMs < 5000)
})

for (const protocol of ['consumer', 'classic']) {
  test(`a ${protocol} group that stops within a batch prints the rest of it in its next run`, async () => {
    const settings = { 'advertised.listeners': 'PLAINTEXT://own:9092', 'offsets.topic.num.partitions': '1' }
    await using broker = await BrokerFixture.start({ host: 'own', settings })
    using client = await broker.connect()
    await broker.createTopic(client, 't', { partitions: 2 })
    for (const [partition, values] of ['abcde', 'vwxyz'].entries())
      await produceOne(client, batchOf({ records: Array.from(values, (value) => ({ value })) }), { partition })
    const readUntil = async (until: string): Promise<string> => {
      const command = `consume t --group g --protocol ${protocol} --until ${until}`
      const { code, text } = await runInMemory(broker, command.split(' '))
      assert.equal(code, 0, text)
      return text.split('\n').toSorted().join('')
    }
    assert.deepEqual([await readUntil('2'), await readUntil('3'), await readUntil('end')], ['abvw', 'cx', 'deyz'])
  })
}
