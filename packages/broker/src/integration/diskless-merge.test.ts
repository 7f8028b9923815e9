/** Tests how merges download the shared objects that are missing from the broker's cache. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ObjectStoreError } from '@ottla/base/objects'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { CHUNK_BYTES } from '@ottla/storage/remote'
import { batchOf, fetchOne, produceOne } from '../testing/broker-fixture.ts'
import { alterBrokers, openTieredBroker } from '../testing/tiered-broker.ts'

const configs = { 'remote.storage.enable': 'true', 'diskless.enable': 'true' }
/** One batch per partition. Together they take two chunks, and one batch spans both. */
const batches = Array.from({ length: 30 }, (_, index) => batchOf({ records: [{ value: Buffer.alloc(50_000, index) }] }))
const BATCH_BYTES = batches[0]!.length
/** The position in a batch after the fields that the leader assigns. */
const MAGIC_AT = 16

/** Returns the sizes of the downloads in ascending order. */
async function mergeAfterRestart(cacheBytes: number): Promise<number[]> {
  const before = await openTieredBroker({ settings: { 'diskless.cache.bytes': `${cacheBytes}` }, allowsDelay: true })
  const { time, objects } = before.fixture
  await time.until(before.fixture.createTopic(before.client, 'many', { partitions: batches.length, configs }))
  const topicData = [{ name: 'many', partitionData: batches.map((records, index) => ({ index, records })) }]
  await time.until(before.client.request(Produce, 12, { acks: -1, timeoutMs: 5000, topicData }))
  const sizes: number[] = []
  const get = objects.get.bind(objects)
  objects.get = async (key, range) => {
    if (key.startsWith('diskless/')) sizes.push(range.bytesMax)
    await time.sleep(10)
    return await get(key, range)
  }
  await using fixture = await before.fixture.restart()
  await time.run(10_000)
  assert.equal((await objects.list('')).filter(({ key }) => key.endsWith('.segment')).length, batches.length)
  const client = await fixture.connect({ allowsDelay: true })
  for (const [partition, batch] of batches.entries()) {
    const { records } = await time.until(fetchOne(client, { topic: 'many', partition }))
    assert.deepEqual(records?.subarray(MAGIC_AT), batch.subarray(MAGIC_AT))
  }
  return sizes.toSorted((left, right) => left - right)
}

test('the merges of all partitions share one download per chunk', async () => {
  const sizes = await mergeAfterRestart(2 ** 30)
  assert.deepEqual(sizes, [BATCH_BYTES, batches.length * BATCH_BYTES - CHUNK_BYTES, CHUNK_BYTES])
})

test('merges download only their own batches if the cache has no space for a chunk', async () => {
  assert.deepEqual(
    await mergeAfterRestart(100_000),
    batches.map(({ length }) => length),
  )
})

test('a merge that overloads a slow link completes after remote.log.reader.threads is lowered', async () => {
  const settings = { 'remote.log.reader.threads': '2' }
  const before = await openTieredBroker({ configs, settings, allowsDelay: true })
  const { time, objects } = before.fixture
  for (let count = 0; count < 16; count++) await time.until(produceOne(before.client, batchOf()))
  let downloads = 0
  const get = objects.get.bind(objects)
  // The link is too slow for more than four concurrent downloads.
  objects.get = async (key, range) => {
    if (!key.startsWith('diskless/')) return await get(key, range)
    downloads++
    await time.sleep(10)
    const isOverloaded = downloads > 4
    await time.sleep(10)
    downloads--
    if (isOverloaded) throw new ObjectStoreError('The request timed out', 'unavailable')
    return await get(key, range)
  }
  await using fixture = await before.fixture.restart()
  const [partition] = fixture.broker.partitions()
  await time.run(10_000)
  assert.equal(partition!.log.logStartOffset, 0)
  assert.equal(await alterBrokers(await fixture.connect(), { 'remote.log.reader.threads': '1' }), '')
  await time.run(20_000)
  assert.equal(partition!.log.logStartOffset, 16)
})
