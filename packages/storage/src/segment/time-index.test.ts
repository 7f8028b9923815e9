import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogFixture, NOW_MS } from '../testing/log-fixture.ts'

test('timestamp lookup and retention handle timestamps at or near 0 after a restart', async () => {
  for (const times of [[0], [0, 0, 5]]) {
    const fixture = new LogFixture({ settings: { indexIntervalBytes: 0 } })
    const log = await fixture.finished(fixture.open())
    for (const timestampMs of times) fixture.append(log, { timestampsMs: [timestampMs] })
    log.roll()
    fixture.append(log)
    await fixture.finished(log[Symbol.asyncDispose]())
    const again = await fixture.finished(fixture.open({ cleanShutdown: true }))
    assert.deepEqual(await fixture.finished(again.offsetForTimestamp(0)), { offset: 0, timestamp: 0 })
    await fixture.finished(again.learnRetentionTime(0))
    assert.equal(again.retainedSegments[0]!.retentionTimeMs, times.at(-1))
  }
})

test('after a restart, a timestamp lookup loads the indexes of only one segment', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  for (let offset = 0; offset < 20; offset++) {
    fixture.append(log, { timestampsMs: [NOW_MS + offset] })
    log.roll()
  }
  await fixture.finished(log[Symbol.asyncDispose]())
  for (const search of ['timestamp', 'largest'] as const) {
    const again = await fixture.finished(fixture.open({ cleanShutdown: true }))
    const loaded = new Set<string>()
    const open = fixture.disk.open.bind(fixture.disk)
    fixture.disk.open = (path, options) => {
      if (path.endsWith('.index')) loaded.add(path)
      return open(path, options)
    }
    const found = search === 'largest' ? again.maxTimestampOffset() : again.offsetForTimestamp(NOW_MS + 19)
    assert.deepEqual(await fixture.finished(found), { offset: 19, timestamp: NOW_MS + 19 })
    assert.equal(loaded.size, 1, search)
    fixture.disk.open = open
  }
})
