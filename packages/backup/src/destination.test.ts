import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource } from '@ottla/base/objects'
import { newestComplete } from './destination.ts'
import { MemoryBucket } from './testing/memory-buckets.ts'
import { writeBackup } from './testing/written-backups.ts'

test('the age is that of the newest backup that is complete, readable and not from the future', async () => {
  const bucket = new MemoryBucket()
  const read: string[] = []
  const reader = bucket.openWith({ get: (key, range) => bucket.store.get(read[read.push(key) - 1]!, range) })
  assert.equal(await newestComplete(reader, 0), null)
  for (const fields of [{}, { timeMs: 600_000 }, { groupDamage: ['Lost'] }, { timeMs: 600_001 }, {}])
    await writeBackup(bucket.open(), fields)
  await bucket.store.put('manifests/1970-01-01T00-00-04Z', bytesSource(Buffer.of(1)))
  assert.equal((await newestComplete(reader, 0))?.id, '1970-01-01T00-00-01Z')
  assert.equal(read.length, 4, 'No older manifest is read')
})
