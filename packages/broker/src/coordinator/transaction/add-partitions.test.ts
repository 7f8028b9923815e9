import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { clusterImage } from '../../testing/plan-image.ts'
import { addPartitionsToTransactions } from './add-partitions.ts'

test('rejects only the partition that is unknown to the coordinator, and adds the other partitions', async () => {
  const added: string[] = []
  const transactions = {
    addPartitions: async ({ partitions }: { partitions: ReadonlyMap<string, ReadonlySet<number>> }) => {
      for (const [topic, indexes] of partitions) added.push(`${topic}: ${[...indexes]}`)
      return null
    },
    verifyPartitions: async () => (topic: string) => topic === 't',
  }
  const send = async (verifyOnly: boolean) => {
    const topics = [
      { name: 'new', partitions: [0] },
      { name: 't', partitions: [0, 7] },
    ]
    const transaction = { transactionalId: 'app', producerId: 7, producerEpoch: 0, verifyOnly, topics }
    const { resultsByTransaction } = await addPartitionsToTransactions(
      { transactions, image: () => clusterImage([{}]) },
      { transactions: [transaction] },
    )
    const rows = resultsByTransaction[0]!.topicResults.flatMap(({ resultsByPartition }) => resultsByPartition)
    return rows.map(({ partitionErrorCode }) => errorName(partitionErrorCode))
  }
  const wanted = ['UNKNOWN_TOPIC_OR_PARTITION', 'NONE', 'UNKNOWN_TOPIC_OR_PARTITION']
  assert.deepEqual([await send(false), added, await send(true)], [wanted, ['t: 0'], wanted])
})
