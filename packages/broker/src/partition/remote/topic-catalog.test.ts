import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ObjectStoreError } from '@ottla/base/objects'
import { DESCRIPTOR_NAME, readDescriptor } from '@ottla/storage/remote'
import { alterTopic, openTieredBroker } from '../../testing/tiered-broker.ts'

test('an inaccessible descriptor is reported, and does not block the descriptors of other topics', async () => {
  await using opened = await openTieredBroker()
  const { fixture, client } = opened
  const { objects, time, logger } = fixture
  const descriptors = async () => (await objects.list('')).filter(({ key }) => key.endsWith(DESCRIPTOR_NAME))
  await time.run(3000)
  const [denied] = await descriptors()
  const get = objects.get.bind(objects)
  objects.get = (key, range) =>
    key === denied!.key ? Promise.reject(new ObjectStoreError('Access denied', 'denied')) : get(key, range)
  await alterTopic(client, { 'retention.ms': '-1' })
  await fixture.createTopic(client, 'other', { configs: { 'remote.storage.enable': 'true' } })
  await time.run(3000)
  assert.equal((await descriptors()).length, 2)
  assert.ok(logger.lines.some(({ fields }) => fields?.event === 'tiering.descriptor-write-failed'))
})

test("a descriptor has the topic's own defaults, so that an attached topic keeps them", async () => {
  await using opened = await openTieredBroker()
  const { objects, time } = opened.fixture
  await alterTopic(opened.client, { 'default.deletion.protection': 'true' })
  await time.run(3000)
  const { key } = (await objects.list('')).find((one) => one.key.endsWith(DESCRIPTOR_NAME))!
  const descriptor = await readDescriptor(objects, key.slice(0, -DESCRIPTOR_NAME.length))
  assert.equal(descriptor!.descriptor!.configs['deletion.protection'], 'true')
})
