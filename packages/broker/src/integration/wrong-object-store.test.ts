/** Tests a broker that restarts with another `object.store`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource, type ObjectStore } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { OBJECT_STORE_KEY } from '@ottla/metadata'
import { MemoryStore } from '@ottla/metadata/memory'
import { errorName } from '@ottla/protocol'
import { endOffsetOf } from '@ottla/protocol/records'
import { MANIFEST_NAME, OWNER_PREFIX, readOwner, writeOwner } from '@ottla/storage/remote'
import { BrokerFixture, batchOf, fetchOne, produceError, type Settings } from '../testing/broker-fixture.ts'
import { openTieredBroker, TIERED_BROKER } from '../testing/tiered-broker.ts'

const TOPICS = {
  tiered: { 'internal.segment.bytes': '1000', 'local.retention.bytes': '1' },
  diskless: { 'diskless.enable': 'true' },
}

async function produce(fixture: BrokerFixture): Promise<string> {
  using client = await fixture.connect({ allowsDelay: true })
  return await fixture.time.until(produceError(client, batchOf({ records: [{ value: 'v'.repeat(600) }] })))
}

/** Returns the number of records, all of which must be readable. */
async function readAll(fixture: BrokerFixture): Promise<number> {
  using client = await fixture.connect({ allowsDelay: true })
  for (let offset = 0; ;) {
    const reply = await fixture.time.until(fetchOne(client, { offset, maxWaitMs: 500 }))
    assert.equal(errorName(reply.errorCode), 'NONE')
    if (offset === reply.highWatermark) return offset
    offset = endOffsetOf(reply.records!)
  }
}

/** Returns a stopped broker that has acknowledged three records. */
async function stopped(configs: Settings): Promise<BrokerFixture> {
  await using opened = await openTieredBroker({ configs })
  for (const _ of [1, 2, 3]) assert.equal(await produce(opened.fixture), 'NONE')
  await opened.fixture.time.run(5000)
  return opened.fixture
}

function restart(
  { disk, time, content }: BrokerFixture,
  location: string,
  objects: ObjectStore,
): Promise<BrokerFixture> {
  return BrokerFixture.start({ disk, time, content, objects, settings: { ...TIERED_BROKER, 'object.store': location } })
}

async function keysOf(objects: ObjectStore): Promise<string[]> {
  return (await objects.list('')).map(({ key }) => key)
}

for (const [kind, configs] of Object.entries(TOPICS)) {
  for (const isUpgrade of [false, true]) {
    test(`a typo${isUpgrade ? ' during an upgrade' : ''} takes no record of a ${kind} topic, and correcting it is enough`, async () => {
      const first = await stopped(configs)
      if (isUpgrade) {
        await using metadata = new MemoryStore({ content: first.content })
        await metadata.commit({ ifRevision: [], puts: [], deletes: [OBJECT_STORE_KEY] })
      }
      const wrong = new MemoryObjectStore()
      {
        await using mistyped = await restart(first, 'file:///ojbects', wrong)
        assert.notEqual(await produce(mistyped), 'NONE')
        await mistyped.time.run(10_000)
        assert.notEqual(await produce(mistyped), 'NONE')
        const [error, ...others] = mistyped.logger.lines.filter(({ level }) => level === 'error')
        const used = isUpgrade ? 'an earlier release' : 'The cluster uses "file:///objects"'
        assert.match(error!.message, new RegExp(`^object.store is "file:///ojbects", .*${used}`))
        assert.deepEqual(others, [])
      }
      assert.deepEqual(await keysOf(wrong), [])
      await using corrected = await restart(first, 'file:///objects', first.objects)
      await corrected.time.run(2000)
      assert.equal(await produce(corrected), 'NONE')
      assert.equal(await readAll(corrected), 4)
    })
  }
}

for (const hasOwner of [true, false]) {
  test(`a copy of the bucket ${hasOwner ? 'with' : 'without'} the owner object works at another location`, async () => {
    const first = await stopped(TOPICS.diskless)
    const copy = new MemoryObjectStore()
    for (const key of await keysOf(first.objects)) {
      const { content } = await first.objects.get(key, { position: 0, bytesMax: 1_000_000 })
      if (hasOwner || !key.startsWith(OWNER_PREFIX)) await copy.put(key, bytesSource(content))
    }
    await using moved = await restart(first, 'file:///moved', copy)
    await moved.time.run(2000)
    assert.equal(await produce(moved), 'NONE')
    assert.equal(await readAll(moved), 4)
  })
}

test('a running broker stops writing when its store has become empty', async () => {
  await using opened = await openTieredBroker({ configs: TOPICS.diskless })
  const { fixture } = opened
  assert.equal(await produce(fixture), 'NONE')
  await fixture.time.run(5000)
  await fixture.objects.delete(await keysOf(fixture.objects))
  await fixture.time.run(2000)
  assert.equal(await produce(fixture), 'KAFKA_STORAGE_ERROR')
  assert.deepEqual(await keysOf(fixture.objects), [])
})

test('a clone recommends no rebuild before its first check of the owner object', async () => {
  const first = await stopped(TOPICS.tiered)
  const { objects, time } = first
  const keys = await keysOf(objects)
  const clusterId = keys.find((key) => key.startsWith(OWNER_PREFIX))!.slice(OWNER_PREFIX.length)
  const before = (await readOwner(objects, clusterId))!
  const position = { timeline: 0, term: 'T'.repeat(22), counter: 1000 }
  await writeOwner(objects, { clusterId, owner: { ...before, position }, before })
  await objects.delete(keys.filter((key) => key.endsWith(MANIFEST_NAME)))
  await using clone = await restart(first, 'file:///objects', objects)
  await produce(clone)
  await time.run(5000)
  const stops = clone.logger.lines.filter(({ fields }) => fields.event === 'tiering.stopped')
  assert.match(stops[0]!.message, /a newer copy of this cluster owns the bucket/)
  assert.doesNotMatch(JSON.stringify(clone.logger.lines), /rebuild/)
})
