import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource } from '@ottla/base/objects'
import { formatDescriptor } from '@ottla/storage/remote'
import { listClusters, listTopics } from './stored-topics.ts'
import { folderOf } from './testing/partition-folders.ts'

test('of the active topics with one name, the newest replaces the others, and only within its cluster', async () => {
  const { access } = await folderOf({})
  const descriptor = (name: string, writtenMs: number, state: 'active' | 'removed' = 'active') =>
    formatDescriptor({ name, state, writtenMs, partitions: 1, replicationFactor: 1, configs: {}, defaults: {} })
  const objects = {
    'c/A/topic.json': descriptor('orders', 1),
    'c/B/topic.json': descriptor('orders', 3),
    'c/C/topic.json': descriptor('orders', 2),
    'c/D/topic.json': descriptor('orders', 4, 'removed'),
    'c/E/topic.json': descriptor('bills', 0),
    'c/F/topic.json': Buffer.from('{'),
    'c/G/0/manifest': Buffer.alloc(1),
    'd/H/topic.json': descriptor('orders', 9),
    'diskless/I/object': Buffer.alloc(1),
    'diskless-deleted/I/object': Buffer.alloc(1),
    'foreign/J-longer/object': Buffer.alloc(1),
  }
  for (const [key, content] of Object.entries(objects))
    await access.store.put(
      key.replace(/[A-Z]/, (letter) => letter.repeat(22)),
      bytesSource(content),
    )
  assert.deepEqual(await listClusters(access), ['c', 'd'])
  assert.deepEqual(
    (await listTopics(access, 'c')).map(({ topicId, state }) => `${topicId[0]} ${state}`),
    ['E active', 'A replaced', 'B active', 'C replaced', 'D removed', 'F corrupt', 'G unnamed'],
  )
})
