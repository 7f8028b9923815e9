import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { MANIFEST_NAME } from '@ottla/storage/remote'
import { manifestsIn } from './access.ts'
import { readPartition } from './partition-folder.ts'
import { claimTopic, stagedTopics, stagePartition, stageTopic } from './staging.ts'
import { folderOf } from './testing/partition-folders.ts'

async function start() {
  const { access: source, folder } = await folderOf({ listed: '0-10 by 5, 10-20 by 5' })
  const { access: target } = await folderOf({})
  const topic = await stageTopic(target, { clusterId: 'c', origin: 'test' })
  /** Copies the segments from this index on. */
  const stage = (from: number) => {
    const segments = folder.manifest!.segments.slice(from)
    const recovered = { folder, segments, startOffset: segments[0]!.startOffset, endOffset: 20, lost: [], corrupt: [] }
    return stagePartition(target, { source, recovered, topic, partition: 0 })
  }
  return { target, topic, stage, read: () => readPartition(target, { ...topic, partition: 0 }) }
}

test('a second attempt deletes only the segments of the first that it no longer needs', async () => {
  const { target, stage, read } = await start()
  await stage(0)
  const { prefix, manifest } = await read()
  await target.store.put(`${prefix}notes.txt`, bytesSource(Buffer.alloc(1)))
  await stage(1)
  assert.deepEqual([...(await read()).objects.keys()], [manifest!.segments[1]!.name, MANIFEST_NAME, 'notes.txt'])
})

test('a copy does not replace a manifest that a leader has written meanwhile', async (t) => {
  for (const isRetry of [false, true]) {
    const { target, stage, read } = await start()
    if (isRetry) await stage(1)
    const { prefix, version } = await read()
    const put = target.store.put.bind(target.store)
    const manifest = { write: 'leader', leaderEpoch: 9, startOffset: 0, pages: [], segments: [] }
    t.mock.method(target.store, 'put').mock.mockImplementationOnce(async (...args) => {
      await manifestsIn(target, prefix).write(
        manifest,
        version === null ? { onlyIfAbsent: true } : { ifMatch: version },
      )
      return await put(...args)
    })
    await assert.rejects(stage(0), { failure: 'precondition-failed' })
    assert.equal((await read()).manifest!.write, 'leader')
  }
})

test('one of two concurrent claims succeeds, and an unreadable copy is not taken for a missing one', async (t) => {
  const { target, topic } = await start()
  const contents = { configs: { 'retention.ms': '1' }, partitions: [] }
  const claims = await Promise.allSettled([1, 2].map(() => claimTopic(target, { ...topic, contents })))
  assert.deepEqual(claims.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
  assert.partialDeepStrictEqual(await stagedTopics(target, 'c'), [{ ...topic, isClaimed: true, contents }])
  t.mock.method(target.store, 'get', () => Promise.reject(new ObjectStoreError('Down', 'unavailable')))
  await assert.rejects(stagedTopics(target, 'c'), /Down/)
})
