/**
 * Tests when a whole broker deletes the shared objects of diskless topics, and how a partition recovers from their
 * loss.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ObjectStoreError } from '@ottla/base/objects'
import { MemoryStore } from '@ottla/metadata/memory'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { QUARANTINE_MS } from '../partition/diskless/object-sweep.ts'
import { batchOf, fetchOne, produceError } from '../testing/broker-fixture.ts'
import { openTieredBroker, type TieredBroker } from '../testing/tiered-broker.ts'

const MERGE_MS = 10_000
const configs = { 'remote.storage.enable': 'true', 'diskless.enable': 'true' }
const settings = { 'diskless.merge.interval.ms': `${MERGE_MS}`, 'diskless.cache.bytes': '0' }

function open(): Promise<TieredBroker> {
  return openTieredBroker({ configs, settings, allowsDelay: true })
}

async function produce({ fixture, client }: TieredBroker, topic = 't'): Promise<void> {
  assert.equal(await fixture.time.until(produceError(client, batchOf(), { topic })), 'NONE')
}

async function sharedKeys({ fixture }: TieredBroker): Promise<string[]> {
  return (await fixture.objects.list('diskless/')).map(({ key }) => key)
}

async function deleteTopic({ fixture, client }: TieredBroker): Promise<void> {
  await fixture.time.until(client.request(DeleteTopics, 5, { topicNames: ['t'], timeoutMs: 1000 }))
}

for (const [when, waitMs] of Object.entries({ before: 0, during: MERGE_MS * 0.8 })) {
  test(`quarantines the unmerged records of a topic that is missing from metadata reloaded ${when} a sweep round`, async (t) => {
    let isCompacted = false
    const { watch } = MemoryStore.prototype
    t.mock.method(
      MemoryStore.prototype,
      'watch',
      async function* (this: MemoryStore, ...args: Parameters<typeof watch>) {
        for await (const event of watch.apply(this, args)) yield isCompacted ? { type: 'compacted' } : event
      },
    )
    await using opened = await open()
    const { fixture, client } = opened
    await fixture.time.until(fixture.createTopic(client, 'other', { configs }))
    await fixture.time.run(MERGE_MS * 0.7)
    await produce(opened)
    const unmerged = await sharedKeys(opened)
    await fixture.time.run(waitMs)
    isCompacted = true
    await deleteTopic(opened)
    isCompacted = false
    await produce(opened, 'other')
    await fixture.time.run(5 * MERGE_MS)
    assert.deepEqual(await sharedKeys(opened), unmerged)
    fixture.time.jumpWall(QUARANTINE_MS)
    await fixture.time.run(2 * MERGE_MS)
    assert.deepEqual(await sharedKeys(opened), [])
  })
}

test('DeleteRecords unblocks a merge whose objects are missing but not recorded as deleted', async () => {
  await using opened = await open()
  const { fixture, client } = opened
  await produce(opened)
  await fixture.objects.delete(await sharedKeys(opened))
  await produce(opened)
  await fixture.time.run(5 * MERGE_MS)
  assert.equal((await sharedKeys(opened)).length, 1)
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset: 1 }] }]
  await fixture.time.until(client.request(DeleteRecords, 2, { topics, timeoutMs: 1000 }))
  await fixture.time.run(5 * MERGE_MS)
  assert.deepEqual(await sharedKeys(opened), [])
  assert.equal((await fixture.time.until(fetchOne(client, { offset: 1 }))).records?.length, batchOf().length)
})

test('removes incomplete uploads even if the objects of a deleted topic cannot be deleted', async (t) => {
  await using opened = await open()
  const { objects, time } = opened.fixture
  await time.run(MERGE_MS)
  t.mock.method(objects, 'delete', () => Promise.reject(new ObjectStoreError('Access denied', 'denied')))
  const { mock } = t.mock.method(objects, 'removeUploads')
  await deleteTopic(opened)
  await time.run(MERGE_MS)
  assert.equal(mock.callCount(), 2)
})
