/**
 * A steady load on a slow disk, in simulated time. While the load is below the journal's capacity, no acknowledgement
 * takes longer than two fsyncs, regardless of concurrent activity. Under a higher load, producers wait, and the
 * journal's size stays bounded.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import type { Log } from '../log.ts'
import { JournalFixture } from '../testing/journal-fixture.ts'
import { testBatch } from '../testing/log-fixture.ts'

const SYNC_MS = 10
const STEPS = 300
const BATCH = testBatch({ valueBytes: 950 })
const LARGE_BATCH = testBatch({ valueBytes: 5_000 })
/** A checkpoint of 400 logs takes half a second, so the journal sustains about 4 MB/s. */
const LIMITS = { rangeBytesMax: 4_096, fileBytesMax: 64 * 1024, capacityBytes: 4 * 1024 * 1024 }
/**
 * The first fsyncs of 300 logs fill the fsync queue for 750 ms, so a checkpoint makes almost no progress, and only the
 * eighth of the capacity that it starts with is available. The highest load writes 900 KiB in that time, and would
 * exceed the capacity of `LIMITS`.
 */
const BURST_LIMITS = { ...LIMITS, capacityBytes: 8 * 1024 * 1024 }

type Event = (fixture: JournalFixture, parts: { logs: Log[]; idle: Log[] }) => number

/** Many logs receive their first record at once, which fills the fsync queue. */
const burst: Event = (fixture, { idle }) => {
  for (const log of idle) void fixture.send(log)
  return 0
}

/** The faults to inject. Each function returns the extra latency that it may cause. */
const EVENTS: readonly Event[] = [
  // A reader pins the newest batches in memory and never releases them.
  (_, { logs }) => {
    const limits = { maxOffset: Number.POSITIVE_INFINITY, maxBytes: 1 << 20, minOneBatch: true }
    for (const log of logs) void log.read({ offset: log.logEndOffset - 1, ...limits })
    return 0
  },
  burst,
  // A log's files are removed while the broker runs, and the log restarts in an empty directory.
  ({ disk }, { logs }) => {
    const log = logs.pop()!
    log.takeOffline(new Error('removed'))
    void disk.removeTree(log.directory).then(() => disk.makeDirectory(log.directory))
    return 0
  },
  // One log switches to large batches, and continuously fsyncs its segment file.
  (fixture, { logs }) => {
    const log = logs.pop()!
    const endMs = fixture.time.monotonicMs() + STEPS * SYNC_MS
    const send = (): void => {
      void fixture.send(log, LARGE_BATCH)
      if (fixture.time.monotonicMs() < endMs) fixture.time.after(SYNC_MS / 2, send)
    }
    send()
    return 0
  },
  (fixture) => {
    fixture.disk.failNext({ operation: 'sync', path: fixture.files.at(-1)!, code: 'EIO' })
    return 1_000
  },
]

async function started(seed: number, count: number, limits = LIMITS) {
  const fixture = new JournalFixture(seed)
  fixture.tailBytes = 512 * 1024
  await fixture.start(limits)
  const logs = await fixture.openLogs(count)
  await fixture.append(logs.slice(0, 1))
  return { fixture, logs }
}

test('while the load is below the journal’s capacity, an acknowledgement takes at most two fsyncs', async () => {
  await eachSeed({ file: import.meta.url, count: EVENTS.length }, async (seed) => {
    const event = EVENTS[seed % EVENTS.length]!
    const { fixture, logs } = await started(seed, 100 + ((seed * 97) % 300), event === burst ? BURST_LIMITS : LIMITS)
    const { time, random } = fixture
    const idle = await fixture.until(Promise.all(Array.from({ length: 300 }, (_, i) => fixture.opening(`idle-${i}`))))
    await time.run(10)
    fixture.syncMs = () => SYNC_MS
    const [perStep, eventStep] = [1 + random.below(8), 30 + random.below(60)]
    let [excusedUntilMs, worstMs, sent] = [0, 0, 0]
    for (let step = 0; step < STEPS; step++) {
      const sentMs = time.monotonicMs()
      if (step === eventStep) excusedUntilMs = sentMs + event(fixture, { logs, idle })
      const acknowledged = (): void => {
        if (time.monotonicMs() > excusedUntilMs) worstMs = Math.max(worstMs, time.monotonicMs() - sentMs)
      }
      for (let i = 0; i < perStep; i++) fixture.send(logs[sent++ % logs.length]!, BATCH).then(acknowledged, () => {})
      await time.run(SYNC_MS)
    }
    await fixture.until(Promise.all(logs.map((log) => log.whenSynced())))
    assert.ok(worstMs <= 2 * SYNC_MS, `an acknowledgement took ${worstMs} ms`)
    const { error, metadata } = fixture.journal.fallbacks
    const firstRecords = 1 + [...logs, ...idle].filter((log) => log.logEndOffset > 0).length
    assert.ok(error.value <= 2 * perStep && metadata.value <= firstRecords, 'the logs use the journal')
    const { openSegments } = fixture.shared
    for (let i = 0; i < 2; i++) openSegments.unloadIdle()
    const unflushed = logs.filter((log) => log.flushedOffset < log.syncedOffset)
    // The bound is loose because a flush also persists the batches of an in-flight group without advancing
    // `flushedOffset` past them.
    assert.ok(openSegments.fileCount >= Math.floor(unflushed.length / 2), 'segments stay open until they are flushed')
    await fixture.until(fixture.journal.close())
    assert.deepEqual(fixture.files, [])
  })
})

test('when the load exceeds the journal’s capacity, its size stays bounded and producers are throttled', async () => {
  await eachSeed({ file: import.meta.url, count: 1 }, overload)
})

async function overload(seed: number): Promise<void> {
  const { fixture, logs } = await started(seed, 400 + ((seed * 37) % 100))
  fixture.syncMs = () => SYNC_MS
  let worstMs = 0
  for (let round = 0; round < 120; round++) {
    const sentMs = fixture.time.monotonicMs()
    await fixture.append(
      logs.filter((_, index) => index % 4 === round % 4),
      BATCH,
    )
    worstMs = Math.max(worstMs, fixture.time.monotonicMs() - sentMs)
    assert.ok(fixture.journal.bytes <= LIMITS.capacityBytes + 300 * BATCH.length)
  }
  assert.deepEqual([fixture.journal.fullMs.value > 0, fixture.journal.fallbacks.error.value], [true, 0])
  assert.ok(worstMs < fixture.journal.checkpointMs / 4, `an acknowledgement took ${worstMs} ms`)
}

test('a journal that exceeds the replay memory limit is replayed completely', async () => {
  const fixture = new JournalFixture()
  await fixture.start({ fileBytesMax: 64 * 1024 * 1024 })
  const logs = await fixture.openLogs(80)
  for (let i = 0; i < 16; i++) await fixture.append(logs, testBatch({ valueBytes: 30_000 }))
  assert.ok(fixture.journal.bytes > 36 * 1024 * 1024)
  fixture.losePower(logs)
  await fixture.start()
  for (const index of logs.keys()) assert.equal((await fixture.open(`t-${index}`)).logEndOffset, 17)
})
