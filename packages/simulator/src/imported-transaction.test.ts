/** Tests a log that was copied from another cluster while one of its transactions was open. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { fileName, LOG_SUFFIX } from '@ottla/storage'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { SimulatedCluster } from './cluster.ts'

test('an imported open transaction is aborted after transaction.max.timeout.ms, even without any coordinator', async () => {
  const settings = { 'transaction.max.timeout.ms': '60000' }
  await using cluster = await SimulatedCluster.start({ seed: 'import', brokers: 1, settings })
  const { time } = cluster
  const client = await cluster.client()
  await time.until(createTopics(client, [{ name: 't', assignments: [[1]] }]))
  await cluster.stopBroker(1)
  const open = testBatch({ producerId: 7, producerEpoch: 3, baseSequence: 0, transactional: true })
  cluster.disk(1).replaceFile(`/data/t-0/${fileName(0, LOG_SUFFIX)}`, open)
  await cluster.startBroker(1)
  const producer = new Producer(client)
  await time.until(producer.send('t', { value: 'later' }))
  await time.until(producer.close())
  const committed = () => time.until(readValues(client, 't', { isolation: 'read_committed' }))
  await time.run(55_000)
  assert.deepEqual(await committed(), [])
  await time.run(30_000)
  assert.deepEqual(await committed(), ['later'])
  await time.until(client[Symbol.asyncDispose]())
})
