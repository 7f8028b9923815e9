/** Tests that a log remains available while its compacted segments are being fsynced to a slow disk. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildEndTransactionBatch } from '@ottla/protocol/records'
import type { Log } from '../log.ts'
import { compacted, compactionFixture, contents, keyedBatch } from '../testing/compaction-fixture.ts'
import { DIRECTORY, type LogFixture } from '../testing/log-fixture.ts'

function put(log: Log, batch: Buffer): void {
  log.append(batch, 0, { leaderEpoch: 0, appendTimeMs: 0 })
}

/**
 * Creates a log with three segments: an aborted transaction, its abort marker, and a newer record with the same key.
 */
async function logWithAborted(fixture: LogFixture): Promise<Log> {
  const log = await fixture.finished(fixture.open())
  const producer = { producerId: 1, producerEpoch: 0 }
  put(log, keyedBatch([{ key: 'a', value: '1' }], { ...producer, baseSequence: 0, transactional: true }))
  log.roll()
  put(log, buildEndTransactionBatch({ ...producer, commit: false, coordinatorEpoch: 0, timestampMs: 0 }))
  put(log, keyedBatch([{ key: 'a', value: '2' }]))
  put(log, keyedBatch([{ key: 'a', value: '3' }]))
  log.roll()
  await fixture.finished(log.whenSynced())
  return log
}

/** Calls `act` each time progress is blocked on fsyncs in the log's directory, and then completes those fsyncs. */
async function atEachSync(fixture: LogFixture, running: Promise<unknown>, act: () => Promise<void>): Promise<number> {
  let isOver = false
  const over = running.finally(() => {
    isOver = true
  })
  for (let syncs = 0; ; syncs++) {
    fixture.disk.holdSyncs(DIRECTORY)
    await fixture.time.run(1)
    if (isOver) {
      fixture.disk.releaseSyncs()
      await over
      return syncs
    }
    await act().finally(() => fixture.disk.releaseSyncs())
  }
}

test('appends and reads proceed while the fsync of a segment swap is pending', async () => {
  const fixture = compactionFixture()
  const log = await logWithAborted(fixture)
  const aborted = (await log.abortedTransactions(0, 4))!
  assert.equal(aborted.length, 1)
  // Reopen the log, so that its aborted transactions have not been loaded yet.
  await fixture.finished(log[Symbol.asyncDispose]())
  const reopened = await fixture.finished(fixture.open({ cleanShutdown: true, recoveryPoint: 4 }))
  const running = compacted(reopened, fixture)
  const seen = new Set<string>()
  const syncs = await atEachSync(fixture, running, async () => {
    put(reopened, keyedBatch([{ key: 'b', value: '1' }]))
    const lines = (await contents(reopened, fixture)).filter((line) => line.includes('a='))
    seen.add(lines.join())
    assert.equal(lines.at(-1), '3 a=3')
    if (lines.length === 1) assert.deepEqual(await reopened.abortedTransactions(0, 4), aborted)
  })
  assert.equal((await running).kind, 'compacted')
  assert.ok(syncs >= 3, `${syncs} syncs`)
  assert.deepEqual([...seen], ['0 a=1,2 a=2,3 a=3', '3 a=3'])
  reopened.verify()
})

test('truncation and segment deletion wait until a segment swap is durable', async () => {
  for (const change of ['truncate', 'remove'] as const) {
    const fixture = compactionFixture()
    const log = await logWithAborted(fixture)
    const running = compacted(log, fixture)
    const changes: Promise<unknown>[] = []
    const swapped = () => fixture.disk.list(DIRECTORY).some(({ name }) => name.endsWith('.swap'))
    await atEachSync(fixture, running, async () => {
      if (!swapped()) return
      if (changes.length === 0)
        changes.push(change === 'truncate' ? log.changes.truncateTo(3) : log.changes.removeOldest(4))
      await fixture.time.run(1)
      assert.deepEqual([log.logStartOffset, log.logEndOffset], [0, 4])
    })
    assert.equal(changes.length, 1)
    await fixture.finished(Promise.all(changes))
    assert.deepEqual([log.logStartOffset, log.logEndOffset], change === 'truncate' ? [0, 2] : [4, 4])
    fixture.disk.crash()
    const again = await fixture.finished(fixture.open())
    assert.deepEqual([again.logStartOffset, again.logEndOffset], [log.logStartOffset, log.logEndOffset])
  }
})

test('a compaction renames no segment over one that awaits its deletion, which would free that file on the event loop', async (t) => {
  const fixture = compactionFixture()
  const { disk } = fixture
  const log = await fixture.finished(fixture.open())
  const rename = disk.rename.bind(disk)
  const replaced: boolean[] = []
  t.mock.method(disk, 'rename', (from: string, to: string) => {
    if (to.endsWith('00.log.deleted')) replaced.push(disk.exists(to))
    rename(from, to)
  })
  for (const value of ['1', '2']) {
    for (const _ of [1, 2]) put(log, keyedBatch([{ key: 'a', value }]))
    log.roll()
    await fixture.finished(log.whenSynced())
    assert.equal((await compacted(log, fixture)).kind, 'compacted')
  }
  assert.deepEqual([replaced, await contents(log, fixture)], [[false, false], ['3 a=2']])
})
