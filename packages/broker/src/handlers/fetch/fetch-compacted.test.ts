import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BATCH_OVERHEAD, batchesIn, batchRecordCount, readBatchHeader, writeBatchHeader } from '@ottla/protocol/records'
import { compacted, forgetTails, keyedBatch } from '@ottla/storage/testing/compaction-fixture.ts'
import { FetchFixture as Fixture } from '../../testing/fetch-fixture.ts'
import { LEADER } from '../../testing/partition-fixture.ts'

/** Writes one key per segment, with the last segment active, and then compacts the log. */
async function compactedTopic(keys: string) {
  const fixture = await Fixture.open({ tailBytesMax: 64 * 1024, image: { ...LEADER, replicas: [1, 2] } })
  const { partition, log } = fixture
  for (const [i, key] of [...keys].entries()) {
    if (i > 0) partition.log.roll()
    const buffer = keyedBatch([{ key, value: `${i}` }])
    partition.append({ buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 1000 })
    await log.time.settle()
  }
  // No segments are merged, so each segment retains its last batch as an empty batch.
  await compacted(partition.log, log, { limits: { segmentBytes: 1 } })
  forgetTails(log)
  return fixture
}

/** The record count of each batch. */
function countsOf({ records }: { readonly records?: unknown }): number[] {
  return (records as Buffer[]).flatMap((part) => Array.from(batchesIn(part), (batch) => batchRecordCount(batch, 0)))
}

test('a fetch past the last record of a compacted segment returns the next records, not only empty batches', async () => {
  const fixture = await compactedTopic('abbbc')
  const { partition, release } = await fixture.fetch({ offset: 1 })
  assert.deepEqual(countsOf(partition), [1])
  release()
  assert.equal(fixture.share.usedBytes, 0)
})

test('a follower receives batches emptied by compaction unchanged', async () => {
  const fixture = await compactedTopic('abbbc')
  const { partition, release } = await fixture.fetch({ offset: 1, follower: 2, version: 17 })
  assert.deepEqual(countsOf(partition), [0])
  release()
})

test('serves trailing batches emptied by compaction, so that a consumer reaches the high watermark', async () => {
  const fixture = await Fixture.open({ image: { ...LEADER, replicas: [1, 2], isr: [1, 2], leader: 2 } })
  const first = keyedBatch([{ key: 'a', value: '1' }])
  const emptied = Buffer.alloc(BATCH_OVERHEAD)
  const header = { ...readBatchHeader(first, 0), baseOffset: 1, sizeBytes: BATCH_OVERHEAD, recordCount: 0 }
  writeBatchHeader(emptied, 0, header)
  await fixture.log.finished(
    fixture.partition.followerRole.appendFetched([first, emptied], { highWatermark: 2, logStartOffset: 0 }),
  )
  const { partition, release } = await fixture.fetch({ offset: 1 })
  assert.deepEqual([partition.highWatermark, countsOf(partition)], [2, [0]])
  release()
})
