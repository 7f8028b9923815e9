/** Reproduces entries of docs/reference/known-issues.md. CONTRIBUTING.md explains the `todo` marks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { MANIFEST_NAME } from '@ottla/storage/remote'
import { leader, manifestIn, namesIn, RULES } from '../../testing/tiered-leader.ts'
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
