import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { createTopics } from '../admin.ts'
import { Producer } from '../producer/producer.ts'
import { onTwoBrokers } from '../testing/two-brokers.ts'
import { markedBatches } from './marked-batches.ts'

test(
  'a marker ends only the transaction of its own producer, in its own partition',
  onTwoBrokers(async ({ client }) => {
    await createTopics(
      client,
      ['x', 'y'].map((name) => ({ name, partitions: 2 })),
    )
    const places = [
      ['x', 0],
      ['x', 1],
      ['y', 0],
    ] as const
    const end = deferred<void>()
    const ending: Promise<unknown>[] = []
    const leaveOpen = async (producer: Producer, some: readonly (typeof places)[number][]): Promise<void> => {
      const sent = deferred<void>()
      const transaction = producer.transaction(async (open) => {
        for (const [topic, partition] of some) await open.send(topic, { partition, value: 'open' })
        sent.resolve()
        await end.promise
      })
      ending.push(transaction)
      await sent.promise
    }
    await using slow = new Producer(client, { transactionalId: 'slow' })
    await using quick = new Producer(client, { transactionalId: 'quick' })
    await leaveOpen(slow, places)
    await quick.transaction((open) => open.send('x', { partition: 0, value: 'committed' }))
    await leaveOpen(quick, places.slice(1))

    const ranges = places.map(([topic, partition]) => ({ topic, partition, from: 0, until: 2 }))
    const marked = await Array.fromAsync(
      markedBatches(client, ranges, { signal: new AbortController().signal }),
      ({ batch, transaction }) => `${batch.topic}${batch.partition} ${transaction ?? 'committed'}`,
    )
    end.resolve()
    await Promise.all(ending)
    assert.deepEqual(marked.toSorted(), ['x0 committed', 'x0 open', 'x1 open', 'x1 open', 'y0 open', 'y0 open'])
  }),
)
