import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { onTwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { readerOf, startsOfLast } from './last-records.ts'

test(
  'the last records are counted across batches, transaction markers and deleted records',
  onTwoBrokers(async ({ client, fill }) => {
    await fill('a')
    await deleteRecords(client, [{ topic: 'a', partition: 1, beforeOffset: 1 }])
    await using producer = new Producer(client, { transactionalId: 'x' })
    for (const value of 'abc')
      await producer.transaction((transaction) => transaction.send('a', { partition: 0, value }))
    const { signal } = new AbortController()
    const read = readerOf(client, { isolation: 'read_uncommitted', signal })
    const offsets = [
      [0, 1, 2, 3, 4, 6, 8],
      [1, 2],
    ]
    for (let count = 0; count <= 8; count++) {
      const requests = [9, 3].map((end, partition) => ({ topic: 'a', partition, count, end }))
      const starts = await startsOfLast(client, requests, { read, signal })
      assert.deepEqual(
        offsets.map((all, i) => all.filter((offset) => offset >= starts[i]!).length),
        [Math.min(count, 7), Math.min(count, 2)],
      )
    }
  }),
)
