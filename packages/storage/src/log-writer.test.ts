/** Tests the cases in which a log fsyncs even though no caller is waiting for the fsync. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogFixture } from './testing/log-fixture.ts'

test('flush.ms triggers an fsync even if no caller is waiting, and does not leak a timer', async () => {
  const fixture = new LogFixture({ settings: { flushMs: 500 } })
  const log = await fixture.open()
  fixture.append(log)
  await fixture.time.run(499)
  assert.equal(log.syncedOffset, 0)
  await fixture.time.run(1)
  assert.equal(log.syncedOffset, 1)
  await fixture.finished(log[Symbol.asyncDispose]())
  assert.equal(fixture.time.pendingTimers, 0)
})

test('batches written with write.caching are fsynced when the setting is disabled', async () => {
  const fixture = new LogFixture({ settings: { writeCaching: true } })
  const log = await fixture.open()
  fixture.append(log)
  await fixture.time.settle()
  assert.equal(log.syncedOffset, 0)
  log.configure({ ...log.settings, writeCaching: false })
  await fixture.time.settle()
  assert.equal(log.syncedOffset, 1)
  await fixture.finished(log[Symbol.asyncDispose]())
})
