/** Tests the total retention of a tiered partition. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ObjectStoreError } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { ENDLESS, leader, manifestIn, PREFIX, RULES } from '../../testing/tiered-leader.ts'
import type { RemoteParts } from './remote-parts.ts'

test('retention.bytes counts records once even if two leaders uploaded them in different segments', async () => {
  const objects = new MemoryObjectStore()
  const first = await leader(objects, { leaderEpoch: 3, segments: 3 })
  await first.run()
  const next = await leader(objects, { leaderEpoch: 4, segments: 4, segmentBytes: 200 })
  const { log } = next.remote.partition
  const sizes = log.retainedSegments.map(({ bytes }) => bytes)
  assert.deepEqual(
    log.retainedSegments.map(({ baseOffset }) => baseOffset),
    [0, 2, 4],
  )
  const retentionBytes = sizes.reduce((sum, bytes) => sum + bytes, 0)
  Object.assign(next.remote.partition, { rules: { ...RULES, retention: { ...ENDLESS, retentionBytes } } })
  await next.run()
  assert.deepEqual(
    (await manifestIn(objects)).segments.map(({ startOffset, endOffset }) => [startOffset, endOffset]),
    [
      [0, 1],
      [1, 2],
      [2, 3],
      [3, 4],
    ],
  )
})

test('while the manifest is unreadable, time-based retention keeps expired local segments, because earlier remote segments may not have expired', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 3, segments: 3 })
  await run()
  const { partition } = remote
  await fixture.finished(partition.log.changes.removeOldest(1))
  objects.get = async () => {
    throw new ObjectStoreError('The store is unavailable', 'unavailable')
  }
  const retention = { ...ENDLESS, retentionMs: 1 }
  Object.assign(partition, { leaderEpoch: 4, rules: { ...RULES, retention } })
  await fixture.time.run(10)
  await assert.rejects(run(), ObjectStoreError)
})

test('retention does not expire the records after a gap together with the last segment before it', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: -1 })
  const { partition, parts } = remote
  const { log } = partition
  const nowMs = fixture.time.wallMs()
  for (const laterMs of [0, 9000, 9000, 9000, 9000])
    fixture.append(log, { leaderEpoch: 1, timestampsMs: [nowMs + laterMs] })
  await fixture.finished(log.whenSynced())
  Object.assign(partition, { lastStableOffset: 5, highWatermark: 5 })
  await run()
  while (log.logStartOffset < 4) await fixture.finished(log.changes.removeOldest(4))
  await objects.delete((await manifestIn(objects)).segments.slice(1).map(({ name }) => PREFIX + name))
  await remote.update((segments) => segments.slice(0, 1), 1)
  const advanceLogStart: RemoteParts['advanceLogStart'] = async (_, offset) => {
    Object.assign(partition, { logStartOffset: offset, knownStartOffset: offset })
  }
  Object.assign(parts, { advanceLogStart })
  Object.assign(partition, { leaderEpoch: 2, rules: { ...RULES, retention: { ...ENDLESS, retentionMs: 5000 } } })
  const starts: number[] = []
  for (const elapsedMs of [9000, 0, 9000]) {
    fixture.time.jumpWall(elapsedMs)
    await run().catch((error) => assert.match(error.message, /covers offsets 1 to 3/))
    starts.push(partition.logStartOffset)
  }
  assert.deepEqual(starts, [1, 1, 5])
})
