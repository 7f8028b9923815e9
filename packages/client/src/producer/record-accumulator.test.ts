/** Tests which batches pass their memory on to later ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fakeCluster, settled } from '../testing/fake-broker.ts'
import type { PartitionQueue } from './partition-queue.ts'
import { PRODUCER_DEFAULTS } from './producer-options.ts'
import { RecordAccumulator } from './record-accumulator.ts'

const STORED = { topic: 't', partition: 0, baseOffset: 0, logAppendTimeMs: -1 }

for (const [what, { isStored = true, recordCount = 1, codec = 'none' }, isReused] of [
  ['a stored batch', {}, true],
  ['a failed batch, which a socket may still be sending,', { isStored: false }, false],
  ['a batch that exceeds batchBytesMax', { recordCount: 5 }, false],
  ['a batch with an earlier codec', { codec: 'gzip' }, false],
] as [string, { isStored?: boolean; recordCount?: number; codec?: 'none' | 'gzip' }, boolean][]) {
  test(`the memory of ${what} is ${isReused ? '' : 'not '}reused`, async () => {
    const { time, open } = await fakeCluster()
    const client = await open()
    await settled(time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
    let queue!: PartitionQueue
    const accumulator = new RecordAccumulator({
      client,
      settings: { ...PRODUCER_DEFAULTS, batchBytesMax: 300 },
      onBatchStarted: (started) => (queue = started),
      onReady: () => {},
      onFull: () => {},
    })
    /** Appends an atomic call, and takes its batch out of the queue. */
    const batchOf = (length: number) => {
      const records = Array.from({ length }, () => ({ partition: 0, value: 'x'.repeat(100) }))
      const delivery = { outcome: Promise.resolve(), isAtomic: true, stored: () => {}, failed: () => {} }
      accumulator.append('t', { records, delivery, taken: 0, sinceMs: null, hasRefreshed: false })
      return queue.expire(Number.POSITIVE_INFINITY)[0]!
    }
    const first = batchOf(recordCount)
    accumulator.setCodec(codec)
    if (isStored) first.succeed(STORED)
    else first.fail(new Error('Timed out'))
    accumulator.settled(first)
    assert.equal(batchOf(1).builder === first.builder, isReused)
  })
}
