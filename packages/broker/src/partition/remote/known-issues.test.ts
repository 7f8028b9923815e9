/** Reproduces entries of docs/reference/known-issues.md. CONTRIBUTING.md explains the `todo` marks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { MANIFEST_NAME } from '@ottla/storage/remote'
import { leader, manifestIn, namesIn, PREFIX, RULES, smallStore } from '../../testing/tiered-leader.ts'
import { historyAfter } from './log-restart.ts'

const DISABLED = { ...RULES, remote: null, deletesRemote: true }

async function removeLocalBelow(
  { fixture, remote }: Awaited<ReturnType<typeof leader>>,
  offset: number,
): Promise<void> {
  const { log } = remote.partition
  while (log.logStartOffset < offset) await fixture.finished(log.changes.removeOldest(offset))
}

test('a replica that has missed the disabling and enabling of tiering reports no gap', async (t) => {
  const objects = new MemoryObjectStore()
  const current = await leader(objects, { leaderEpoch: 1, segments: 3 })
  await current.run()
  const stopped = await leader(objects, { leaderEpoch: 4, segments: 3 })
  await removeLocalBelow(stopped, 3)
  await removeLocalBelow(current, 1)
  Object.assign(current.remote.partition, { leaderEpoch: 2, logStartOffset: 1, knownStartOffset: 1, rules: DISABLED })
  await current.run()
  assert.deepEqual(await namesIn(objects), [MANIFEST_NAME])
  // Only the first of the two remaining segments is uploaded again before the election.
  Object.assign(current.remote.partition, { leaderEpoch: 3, lastStableOffset: 2, rules: RULES })
  await current.run()
  assert.equal((await manifestIn(objects)).segments.at(-1)!.endOffset, 2)
  Object.assign(stopped.remote.partition, { logStartOffset: 1, knownStartOffset: 1 })
  t.todo('A replica reports a gap after tiering was disabled and enabled again')
  await assert.doesNotReject(stopped.run())
})

test('a restored leader continues after the uploaded records, even if all of them are deleted', async (t) => {
  const objects = new MemoryObjectStore()
  const earlier = await leader(objects, { leaderEpoch: 1, segments: 3 })
  await earlier.run()
  await removeLocalBelow(earlier, 3)
  Object.assign(earlier.remote.partition, { logStartOffset: 3, knownStartOffset: 3 })
  await earlier.run()
  assert.deepEqual((await manifestIn(objects)).segments, [])
  const restored = await leader(objects, { leaderEpoch: 2, segments: 1 })
  const restartAfter = t.mock.method(restored.remote.partition, 'restartAfter', async () => {})
  await restored.run()
  const uploadedAgain = (await manifestIn(objects)).segments.filter(({ startOffset }) => startOffset < 3)
  t.todo('Deleted records of a tiered topic reappear after a restore')
  assert.deepEqual([restartAfter.mock.callCount(), uploadedAgain.length], [1, 0])
})

test('disabling tiering empties a full store, even if the records are still in the local log', async (t) => {
  const { objects, room } = smallStore(10_000)
  const { remote, run } = await leader(objects, { leaderEpoch: 1, segments: 3 })
  await run()
  assert.equal((await namesIn(objects)).length, 4)
  room.bytesMax = (await objects.list(PREFIX)).reduce((sum, { size }) => sum + size, 0) / 2
  Object.assign(remote.partition, { leaderEpoch: 2, rules: DISABLED })
  await run().catch((error: Error) => assert.match(error.message, /no space/))
  t.todo('Disabling tiering frees no space in a full object store')
  assert.deepEqual(await namesIn(objects), [MANIFEST_NAME])
})

test('a segment is not uploaded without its producer state', async (t) => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: -1 })
  const { log } = remote.partition
  for (let baseSequence = 0; baseSequence < 3; baseSequence++) {
    fixture.append(log, { leaderEpoch: 1, producerId: 7, producerEpoch: 0, baseSequence })
    await fixture.finished(log.whenSynced())
  }
  await fixture.time.run(1000)
  Object.assign(remote.partition, { highWatermark: 3, lastStableOffset: 3 })
  const file = fixture.disk.open(`${log.directory}/${'2'.padStart(20, '0')}.snapshot`)
  file.write(Buffer.from('junk'), file.size() - 4)
  file.close()
  await run()
  const { segments } = await manifestIn(objects)
  const hasProducers = await Array.fromAsync(segments, async (last) => {
    const history = await fixture.finished(historyAfter(remote, segments, last))
    return (history!.producers?.length ?? 0) > 0
  })
  assert.equal(hasProducers[0], true)
  t.todo('A corrupt producer snapshot is not rebuilt for an upload')
  assert.deepEqual(
    hasProducers,
    hasProducers.map(() => true),
  )
})
