/** Reads all batches of a topic as fetches return them. These are the bytes that the log holds. */
import assert from 'node:assert/strict'
import type { BrokerConnection } from '@ottla/client/connection'
import { batchLastOffset } from '@ottla/protocol/records'
import { fetchOnce } from './requests.ts'

/** The batches of each partition, joined, from offset 0 to the high watermark. */
export async function allBatches(connection: BrokerConnection, topic: string, partitions: number): Promise<Buffer[]> {
  const all: Buffer[] = []
  for (let partition = 0; partition < partitions; partition++) {
    all.push(Buffer.concat(await batchesOf(connection, { topic, partition, offset: 0 })))
  }
  return all
}

export async function batchesOf(
  connection: BrokerConnection,
  from: { readonly topic: string; readonly partition: number; readonly offset: number },
): Promise<Buffer[]> {
  const { topic, partition } = from
  const batches: Buffer[] = []
  for (let { offset } = from; ;) {
    const part = await fetchOnce(connection, { topic, partition, offset })
    assert.equal(part.error, 'NONE', `"${topic}-${partition}" can be read at offset ${offset}`)
    if (offset === part.highWatermark) return batches
    assert(part.batches.length > 0, `"${topic}-${partition}" can be read up to its high watermark`)
    batches.push(...part.batches)
    offset = batchLastOffset(part.batches.at(-1)!, 0) + 1
  }
}
