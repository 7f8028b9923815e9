import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ObjectStoreError } from '@ottla/base/objects'
import { readOwner, writeOwner } from '@ottla/storage/remote'
import { claimBucket, initializeBucket } from './claim.ts'
import { isUsedBy } from './stored-topics.ts'
import { folderOf } from './testing/partition-folders.ts'

const POSITION = { timeline: 1, term: 'A'.repeat(22), counter: 7 }
const OWNER = { write: 'w', durationMs: 90_000, members: ['process'], position: { ...POSITION, timeline: 0 } }

test('a store is initialized once for each cluster, and only such a store can be claimed', async () => {
  const { access } = await folderOf({})
  const other = await writeOwner(access.store, { clusterId: 'ab', owner: OWNER, before: null })
  await assert.rejects(claimBucket(access, { clusterId: 'a', position: POSITION }), /never written/)
  assert.equal(await isUsedBy(access, 'a'), false)
  await initializeBucket(access, 'a')
  assert.equal(await isUsedBy(access, 'a'), true)
  await assert.rejects(initializeBucket(access, 'ab'), /already initialized/)
  assert.deepEqual(await readOwner(access.store, 'ab'), other)

  await claimBucket(access, { clusterId: 'ab', position: POSITION })
  const { members, position } = (await readOwner(access.store, 'ab'))!
  assert.deepEqual([members, position, (await readOwner(access.store, 'a'))!.position], [[], POSITION, null])
})

test('neither command replaces an owner that it has not read', async (t) => {
  const { access } = await folderOf({})
  const claim = () => claimBucket(access, { clusterId: 'a', position: POSITION })
  for (const command of [() => initializeBucket(access, 'a'), claim, claim]) {
    const outcomes = await Promise.allSettled([command(), command()])
    assert.deepEqual(outcomes.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
  }
  t.mock.method(access.store, 'get', () => Promise.reject(new ObjectStoreError('Down', 'unavailable')))
  await assert.rejects(initializeBucket(access, 'b'), /Down/)
  await assert.rejects(claim(), /Down/)
})
