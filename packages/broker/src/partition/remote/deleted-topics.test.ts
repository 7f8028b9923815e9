import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import type { TopicImage } from '@ottla/metadata'
import { DESCRIPTOR_NAME, formatDescriptor } from '@ottla/storage/remote'
import { DeletedTopicSweep } from './deleted-topics.ts'

const DAY_MS = 24 * 3_600_000

const idOf = (name: string): string => name.padEnd(22, '_')

async function fixture(folders: readonly string[]) {
  const objects = new MemoryObjectStore()
  for (const folder of folders) await objects.put(`cluster/${folder}/0/manifest.ndjson`, bytesSource(Buffer.from('x')))
  const logger = new MemoryLogger()
  const now = { ms: 0, isReloaded: false, tierId: '', configs: new Map([['remote.log.delete.on.disable', 'true']]) }
  let topicsById = new Map<string, TopicImage>()
  const deleted = new DeletedTopicSweep({
    store: objects,
    clock: { monotonicMs: () => now.ms, wallMs: () => now.ms },
    logger,
    image: () => ({ clusterId: 'cluster', topicsById }),
    hasTopic: async (id) => id === idOf('new'),
  })
  const publish = (...names: string[]): boolean => {
    topicsById = new Map(
      names.map((name) => [
        idOf(name),
        {
          id: idOf(name),
          name,
          configs: now.configs,
          ...(now.tierId !== '' && { tierId: idOf(now.tierId) }),
        } as Partial<TopicImage> as TopicImage,
      ]),
    )
    return deleted.publish({ topicsById, isReloaded: now.isReloaded })
  }
  const left = async () => (await objects.list('')).map(({ key }) => key.split('/')[1]!.replaceAll('_', ''))
  const sweep = () => deleted.sweep(() => false).then(left)
  return { objects, logger, now, publish, left, sweep }
}

test('deletes the objects of a deleted topic immediately, and those of an unknown topic after three days', async () => {
  const { logger, now, publish, sweep } = await fixture(['deleted', 'kept', 'lost', 'new'].map(idOf))
  assert.equal(publish('deleted', 'kept'), false)
  assert.equal(publish('kept'), true)
  assert.deepEqual(await sweep(), ['kept', 'lost', 'new'])
  assert.deepEqual(
    logger.lines.filter(({ level }) => level === 'warn').map(({ fields }) => fields),
    [{ event: 'tiering.unknown-topic-found', topicId: idOf('lost') }],
  )
  now.ms = 3 * DAY_MS - 1
  assert.deepEqual(await sweep(), ['kept', 'lost', 'new'])
  now.ms++
  assert.deepEqual(await sweep(), ['kept', 'new'])
})

test('retains the objects of a topic that is missing from reloaded metadata for three days', async () => {
  const { now, publish, sweep } = await fixture([idOf('lost')])
  publish('lost')
  now.isReloaded = true
  publish()
  assert.deepEqual(await sweep(), ['lost'])
  now.ms = 3 * DAY_MS
  assert.deepEqual(await sweep(), [])
})

test('deletes the old folder when tiering is enabled again, but retains a folder that a restore has forgotten', async () => {
  const { objects, now, publish, sweep } = await fixture(['forgotten', 'old', 'renewed', 't'].map(idOf))
  const descriptor = { name: 't', state: 'removed', partitions: 1, replicationFactor: 1, writtenMs: 0 } as const
  const content = formatDescriptor({ ...descriptor, topicId: idOf('t'), configs: {}, defaults: {} })
  await objects.put(`cluster/${idOf('forgotten')}/${DESCRIPTOR_NAME}`, bytesSource(content))
  for (now.tierId of ['old', 'renewed']) publish('t')
  await sweep()
  now.ms = 4 * DAY_MS
  assert.deepEqual(await sweep(), ['forgotten', 'forgotten', 'renewed', 't'])
  publish()
  await sweep()
  now.ms = 8 * DAY_MS
  assert.deepEqual(await sweep(), [])
})

test('retains the uploads that a restore has forgotten when tiering is then enabled in a new folder', async () => {
  const { now, publish, sweep } = await fixture([idOf('t')])
  now.configs = new Map()
  publish('t')
  Object.assign(now, { tierId: 'renewed', configs: new Map([['remote.storage.enable', 'true']]) })
  publish('t')
  await sweep()
  now.ms = 4 * DAY_MS
  assert.deepEqual(await sweep(), ['t'])
})

test('never deletes a folder whose name is not a topic id', async () => {
  const { now, sweep } = await fixture(['corrupt'])
  await sweep()
  now.ms = 3 * DAY_MS
  assert.deepEqual(await sweep(), ['corrupt'])
})

test('an object that cannot be deleted does not block the deletion of other topics', async (t) => {
  const { objects, publish, left, sweep } = await fixture(['locked', 'other'].map(idOf))
  publish('locked', 'other')
  publish()
  t.mock.method(objects, 'delete', () => Promise.reject(new ObjectStoreError('Access denied', 'denied')), { times: 1 })
  await assert.rejects(sweep(), { failure: 'denied' })
  assert.deepEqual(await left(), ['locked'])
})

test('an object that cannot be deleted does not block the later pages of its folder', async (t) => {
  const { objects, publish, left, sweep } = await fixture(Array.from({ length: 1500 }, (_, at) => `${idOf('t')}/${at}`))
  const [locked] = await objects.list('')
  const remove = objects.delete.bind(objects)
  t.mock.method(objects, 'delete', async (keys: readonly string[]) => {
    await remove(keys.filter((key) => key !== locked!.key))
    if (keys.includes(locked!.key)) throw new ObjectStoreError('Access denied', 'denied')
  })
  publish('t')
  publish()
  await assert.rejects(sweep(), { failure: 'denied' })
  assert.equal((await left()).length, 1)
})

test('a folder marker that another tool has created does not block the deletion of a topic', async (t) => {
  const { objects, publish, sweep } = await fixture([idOf('t')])
  const marker = { key: `cluster/${idOf('t')}/0/`, size: 0, modifiedMs: 0 }
  const list = objects.list.bind(objects)
  t.mock.method(objects, 'list', async (prefix: string, { after = '' } = {}) =>
    [marker, ...(await list(prefix))].filter(({ key }) => key > after),
  )
  publish('t')
  publish()
  await sweep()
  assert.deepEqual(await list(''), [])
})
