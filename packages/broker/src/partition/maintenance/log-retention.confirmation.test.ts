import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PartitionsFixture } from '../../testing/partitions-fixture.ts'

test('retention needs a confirmation of the metadata that is not older than its round', async () => {
  const one = new PartitionsFixture()
  await one.open([
    {
      id: 'T',
      configs: { 'internal.segment.bytes': '200', 'retention.time.basis': 'timestamp', 'retention.ms': '1000' },
    },
  ])
  const partition = one.find('T')
  for (const ageMs of [5_000, 0])
    await one.append(partition, { valueBytes: 100, timestampsMs: [one.time.wallMs() - ageMs] })
  const startAfterRound = async (confirmedMs: number): Promise<number> => {
    partition.mayDelete = async (sinceMs) => confirmedMs >= sinceMs
    await one.time.until(one.partitions.retention.check([{ partition, directory: one.directories[0]! }]))
    await one.time.run(10)
    return partition.logStartOffset
  }
  await one.time.run(10)
  assert.equal(await startAfterRound(one.time.monotonicMs() - 1), 0)
  assert.equal(await startAfterRound(one.time.monotonicMs()), 1)
})
