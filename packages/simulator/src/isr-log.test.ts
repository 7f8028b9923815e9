import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { SimulatedCluster } from './cluster.ts'

test('only the leader logs the ISR shrink and expansion when a follower crashes and returns', async () => {
  await using cluster = await SimulatedCluster.start({ seed: 'isr log', brokers: 3 })
  const client = await cluster.client()
  await cluster.time.until(createTopics(client, [{ name: 't', assignments: [[1, 2, 3]] }]))
  const untilIsrHas = async (size: number) => {
    await cluster.time.untilTrue(() => cluster.image.topicsByName.get('t')!.partitions[0]!.isr.length === size)
    await cluster.time.run(2000)
  }
  const isrLines = (id: number) =>
    cluster
      .logger(id)
      .lines.flatMap(({ level, fields }) =>
        level === 'info' && String(fields['event']).startsWith('isr.') ? [[fields['event'], fields['partitions']]] : [],
      )
  await untilIsrHas(3)
  cluster.crashBroker(3, { power: false })
  await untilIsrHas(2)
  await cluster.startBroker(3)
  await untilIsrHas(3)
  assert.deepEqual(isrLines(1), [
    ['isr.shrunk', 't-0: [1,2,3] -> [1,2]'],
    ['isr.expanded', 't-0: [1,2] -> [1,2,3]'],
  ])
  assert.deepEqual(isrLines(2), [])
  await cluster.time.until(client[Symbol.asyncDispose]())
})
