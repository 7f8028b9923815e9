/** Finds the time of the last record of partitions, with one fetch for all of them. */
import { AssignedConsumer } from '@ottla/client/consumer/assigned-consumer.ts'
import type { Access } from '../cluster-memory.ts'
import { patiently } from './patiently.ts'

export interface LastRecord {
  readonly topic: string
  readonly partition: number
  /**
   * Null if the last offset holds no record, but the mark at the end of a transaction, and if the caller may not read the topic.
   */
  readonly timestampMs: number | null
}

interface End {
  readonly topic: string
  readonly partition: number
  /** The end offset of a partition that is not empty. */
  readonly end: number
}

export async function lastRecordTimes({ client, memory }: Access, partitions: readonly End[]): Promise<LastRecord[]> {
  const found = new Map<string, number>()
  await memory.readable.read(partitions, async (some) => {
    const assignments = some.map(({ topic, partition, end }) => ({ topic, partition, from: end - 1, until: end }))
    const options = { assignments, onOutOfRange: 'end', partitionBytesMax: 65_536 } as const
    await using consumer = await AssignedConsumer.open(client, options)
    for await (const batch of patiently(consumer)) {
      const last = batch.records().at(-1)
      if (last !== undefined) found.set(`${batch.partition} ${batch.topic}`, last.timestampMs)
    }
  })
  return partitions.map(({ topic, partition }) => {
    return { topic, partition, timestampMs: found.get(`${partition} ${topic}`) ?? null }
  })
}
