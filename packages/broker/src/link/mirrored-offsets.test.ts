import assert from 'node:assert/strict'
import { test } from 'node:test'
import { alterGroupOffsets, createTopics, listGroupOffsets } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { LinkedClusters } from '../testing/linked-clusters.ts'

/** Each partition has another number of records. */
const PARTITIONS = [
  { topic: 'orders', partition: 0, end: 1 },
  { topic: 'orders', partition: 1, end: 2 },
  { topic: 'ordeals', partition: 0, end: 3 },
  { topic: 'ordeals', partition: 1, end: 4 },
]

test('each group gets its own offset in each partition of each topic, up to the end of that mirror', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, here } = clusters
  await clusters.until(
    createTopics(
      there,
      ['orders', 'ordeals'].map((name) => ({ name, partitions: 2 })),
    ),
  )
  const producer = new Producer(there)
  for (const { topic, partition, end } of PARTITIONS)
    await clusters.until(producer.sendBatch(topic, Array(end).fill({ partition, value: 'v' })))
  await clusters.until(producer[Symbol.asyncDispose]())
  for (const [group, lead] of [
    ['behind', -1],
    ['ahead', 10],
  ] as const) {
    const offsets = PARTITIONS.map(({ topic, partition, end }) => ({ topic, partition, offset: end + lead }))
    await clusters.until(alterGroupOffsets(there, group, { offsets }))
  }
  await clusters.link('orde*')
  await clusters.reach((mirrors) => mirrors.reduce((sum, { endOffset }) => sum + endOffset, 0) === 10)
  await clusters.time.run(2000)
  const offsetsOf = async (group: string) => {
    const rows = await clusters.until(listGroupOffsets(here, group))
    return PARTITIONS.map(
      (one) => rows.find((row) => row.topic === one.topic && row.partition === one.partition)?.offset,
    )
  }
  assert.deepEqual(await offsetsOf('behind'), [0, 1, 2, 3])
  assert.deepEqual(await offsetsOf('ahead'), [1, 2, 3, 4])
})
