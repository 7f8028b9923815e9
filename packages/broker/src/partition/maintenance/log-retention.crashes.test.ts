/** Tests retention under a crash at a random disk operation. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { PartitionsFixture } from '../../testing/partitions-fixture.ts'

const DELAY_MS = 60_000
/** One test batch roughly fills a segment. */
const SMALL_SEGMENTS = { 'internal.segment.bytes': '200' }

async function fill(one: PartitionsFixture, batches: number, { ageMs = 0 } = {}) {
  for (let i = 0; i < batches; i++)
    await one.append(one.find('T'), { valueBytes: 100, timestampsMs: [one.time.wallMs() - ageMs] })
}

test('a log start offset that DeleteRecords sets in the middle of a segment survives retention and a crash', async () => {
  for (let seed = 0; seed < 20; seed++) {
    const one = new PartitionsFixture({ seed: `${seed}` })
    const topics = [{ id: 'T', configs: { 'internal.segment.bytes': '1000', 'retention.bytes': '2000' } }]
    await one.open(topics)
    await fill(one, 8)
    await one.until(one.partitions.deleteRecords(one.find('T'), 6))
    await fill(one, 20)
    one.partitions.keepRetention(one.config)
    one.disk.crashAtOperation(one.disk.operations + 1 + seed)
    await one.time.run(30_000).catch(() => {})
    one.disk.crash()
    await one.open(topics)
    assert.ok(one.find('T').logStartOffset >= 6, `seed ${seed}`)
  }
})

test('the acknowledged log start offset and the records above it survive a crash at any point', async () => {
  await eachSeed({ file: import.meta.url, count: 120 }, async (seed) => {
    const random = seededRandom(`retention ${seed}`)
    const one = new PartitionsFixture({ seed: `retention ${seed}` })
    const topics = [
      { id: 'T', configs: { ...SMALL_SEGMENTS, 'retention.time.basis': 'timestamp', 'retention.ms': '1000' } },
    ]
    await one.open(topics)
    const batches = 2 + random.below(6)
    await fill(one, random.below(batches), { ageMs: 2000 })
    while (one.find('T').logEndOffset < batches) await fill(one, 1)
    one.partitions.keepRetention(one.config)
    one.disk.crashAtOperation(one.disk.operations + 1 + random.below(60))
    await one.time.run(30_000 + random.below(3) * DELAY_MS).catch(() => {})
    const reported = one.find('T').logStartOffset
    one.disk.crash()
    await one.open(topics)
    const partition = one.find('T')
    partition.log.verify()
    assert.deepEqual(partition.log.missing, [], 'retention does not look like missing files')
    assert.ok(partition.logStartOffset >= reported, `starts at ${partition.logStartOffset}, was ${reported}`)
    assert.equal(partition.logEndOffset, batches)
    const epoch = partition.log.leaderEpochs.epochAt(partition.logStartOffset)
    assert.equal(epoch, 0, 'the leader epoch of the log start offset is known')
  })
})
