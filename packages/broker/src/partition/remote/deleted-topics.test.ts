import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { DAY_MS } from '@ottla/base/time'
import type { TopicImage } from '@ottla/metadata'
import { DESCRIPTOR_NAME, formatDescriptor, ORIGIN_NAME } from '@ottla/storage/remote'
import { DeletedTopicSweep } from './deleted-topics.ts'

const idOf = (name: string): string => name.padEnd(22, '_')

async function fixture(folders: readonly string[]) {
  const objects = new MemoryObjectStore()
  for (const folder of folders) await objects.put(`cluster/${folder}/0/manifest.ndjson`, bytesSource(Buffer.from('x')))
  const logger = new MemoryLogger()
  const created = new Set([idOf('new')])
  const list = objects.list.bind(objects)
  let listings = 0
  objects.list = (...request) => (++listings < 200 ? list(...request) : assert.fail('The listings must end'))
  const now = { ms: 0, isReloaded: false, tierId: '', configs: new Map([['remote.log.delete.on.disable', 'true']]) }
  let topicsById = new Map<string, TopicImage>()
  const deleted = new DeletedTopicSweep({
    store: objects,
    clock: { monotonicMs: () => 5000 + now.ms, wallMs: () => 1_700_000_000_000 },
    logger,
    image: () => ({ clusterId: 'cluster', topicsById }),
    hasTopic: async (id) => created.has(id),
  })
  const publishAll = (names: readonly string[]): boolean => {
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
  const publish = (...names: string[]): boolean => publishAll(names)
  const left = async () => (await objects.list('')).map(({ key }) => key.split('/')[1]!.replaceAll('_', ''))
  const sweep = (isOver = false) => deleted.sweep(() => isOver).then(left)
  return { objects, created, logger, now, publish, publishAll, left, sweep }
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

test('a topic that is created or changed has not disappeared, and keeps its objects', async () => {
  const { now, publish, sweep } = await fixture([idOf('t')])
  assert.deepEqual([publish(), publish('t'), publish('t')], [false, false, false])
  now.isReloaded = true
  assert.deepEqual([publish(), await sweep()], [true, ['t']])
})

test('the three days begin again after the topic has reappeared, and after its folder was deleted', async () => {
  const { objects, created, now, sweep } = await fixture([idOf('t')])
  const sweepAt = (days: number) => {
    now.ms = days * DAY_MS
    return sweep()
  }
  await sweepAt(0)
  created.add(idOf('t'))
  await sweepAt(1)
  created.clear()
  assert.deepEqual([await sweepAt(3), await sweepAt(5), await sweepAt(6)], [['t'], ['t'], []])
  await objects.put(`cluster/${idOf('t')}/0/late`, bytesSource(Buffer.from('x')))
  assert.deepEqual(await sweepAt(7), ['t'])
})

for (const [topic, expected] of [
  ['unknown', ['t']],
  ['deleted', []],
] as const) {
  test(`an attach that completes during the sweep ${expected.length ? 'keeps' : 'does not keep'} the folder of the ${topic} topic`, async () => {
    const { objects, created, now, publish, sweep } = await fixture([idOf('t')])
    await objects.put(`cluster/${idOf('t')}/${ORIGIN_NAME}`, bytesSource(Buffer.from('x')))
    await sweep()
    now.ms = 3 * DAY_MS
    if (topic === 'deleted') for (const names of [['t'], []]) publish(...names)
    const remove = objects.delete.bind(objects)
    objects.delete = (keys) => remove(keys).then(() => void created.add(idOf('t')))
    assert.deepEqual(await sweep(), expected)
  })
}

test('an unreadable descriptor does not make the folder of an existing topic unknown', async () => {
  const { objects, now, publish, sweep } = await fixture([idOf('current'), idOf('t')])
  for (const folder of ['lost', 't'])
    await objects.put(`cluster/${idOf(folder)}/${DESCRIPTOR_NAME}`, bytesSource(Buffer.from('{')))
  now.tierId = 'current'
  publish('t')
  await sweep()
  now.ms = 3 * DAY_MS
  assert.deepEqual(await sweep(), ['current', 't', 't'])
})

test('a sweep ends when the store is unavailable, and when the controller resigns', async (t) => {
  const { objects, publish, left, sweep } = await fixture(['a', 'b'].map(idOf))
  publish('a', 'b')
  publish()
  t.mock.method(objects, 'delete', () => Promise.reject(new ObjectStoreError('Timed out', 'unavailable')), { times: 1 })
  await assert.rejects(sweep(), { failure: 'unavailable' })
  assert.deepEqual([await left(), await sweep(true)], [['a', 'b'], ['b']])
})

test('the folder of a topic that was seen to move is deleted at once, and one that was not is retained', async () => {
  for (const [isReloaded, expected] of [
    [false, []],
    [true, ['t']],
  ] as const) {
    const { objects, now, publish, sweep } = await fixture([idOf('t')])
    const descriptor = { name: 'u', state: 'removed', partitions: 1, replicationFactor: 1, writtenMs: 0 } as const
    const content = formatDescriptor({ ...descriptor, topicId: idOf('u'), configs: {}, defaults: {} })
    await objects.put(`cluster/${idOf('t')}/${DESCRIPTOR_NAME}`, bytesSource(content))
    publish('t')
    Object.assign(now, { isReloaded, tierId: 'renewed' })
    assert.equal(publish('t'), true)
    const first = await sweep()
    now.ms = 3 * DAY_MS
    assert.deepEqual([new Set(first), new Set(await sweep())], [new Set(expected), new Set(expected)])
  }
})

test('an upload that completes during the deletion of its topic is deleted too', async (t) => {
  const { objects, publish, sweep } = await fixture([idOf('t')])
  publish('t')
  publish()
  const late = () => objects.put(`cluster/${idOf('t')}/0/late`, bytesSource(Buffer.from('x'))).then(() => {})
  t.mock.method(objects, 'delete', late, { times: 1 })
  assert.deepEqual(await sweep(), [])
})

test('beyond 100,000 observed deletions, the oldest topic is treated as unknown', async () => {
  const { publishAll, sweep } = await fixture(['first', 'second'].map(idOf))
  publishAll(['first', 'second', ...Array.from({ length: 99_999 }, (_, at) => `t${at}`)])
  publishAll([])
  assert.deepEqual(await sweep(), ['first'])
})
