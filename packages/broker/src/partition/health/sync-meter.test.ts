import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk, SyncQueue } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Timers } from '@ottla/base/time'
import { CHECK_INTERVAL_MS, SyncMeter } from './sync-meter.ts'

const PATH = '/data'
/** `lagMs` delays each timer, as in a process that waits for a core. */
const NORMAL = { syncMs: 2, createMs: 0, lagMs: 0, isReadOnly: false }

function metered(conditions: Partial<typeof NORMAL>) {
  const now = { ...NORMAL, ...conditions }
  const time = new FakeTime()
  const disk = new MemoryDisk({ syncDelay: { timers: time, delayMs: () => now.syncMs } })
  const createFile = disk.createFile.bind(disk)
  disk.createFile = (path, content) => time.sleep(now.createMs).then(() => createFile(path, content))
  disk.makeDirectory(PATH)
  disk.readOnly = now.isReadOnly
  const syncs = new SyncQueue(disk, { clock: time })
  const timers = { after: (ms, callback) => time.after(ms + now.lagMs, callback) } as Timers
  return { now, time, disk, syncs, meter: new SyncMeter(PATH, { disk, syncs, clock: time, timers }) }
}

const PROBES: [what: string, conditions: Partial<typeof NORMAL>, [countedMs: number, elapsedMs: number] | null][] = [
  ['a fast disk', {}, [0, 2]],
  ['a slow disk', { syncMs: 305 }, [300, 305]],
  ['a starved process', { syncMs: 305, lagMs: 90 }, [30, 305]],
  ['a hanging fsync', { syncMs: 5000 }, [1000, 1000]],
  ['a slow creation', { createMs: 500 }, [0, 2]],
  ['a hanging creation', { createMs: 5000 }, [1000, 1000]],
  ['a read-only disk', { isReadOnly: true }, null],
]

for (const [what, conditions, expected] of PROBES) {
  test(`a probe times ${what}, and leaves no file`, async () => {
    const { time, disk, meter } = metered(conditions)
    const probe = await time.until(meter.probe())
    await time.run(6000)
    assert.deepEqual([probe && [probe.countedMs, probe.elapsedMs], disk.list(PATH)], [expected, []])
  })
}

test('a hanging probe is not repeated until it has ended', async () => {
  const { now, time, meter } = metered({ syncMs: 3500 })
  const times: (number | null)[] = []
  for (let check = 0; check < 4; check++) {
    times.push(await time.until(meter.upperBoundMs()))
    now.syncMs = 2
    await time.run(CHECK_INTERVAL_MS)
    meter.check()
  }
  assert.deepEqual(times, [1000, 1000, 1000, 2])
})

const OBSERVATIONS: [what: string, syncMs: number, recentMs: (number | null)[]][] = [
  ['a short fsync shows until the disk is idle', 40, [40, null, null, null]],
  ['a long fsync shows as a stall, and then with its time', 3500, [null, 1000, 2000, 3500]],
]

for (const [what, syncMs, expected] of OBSERVATIONS) {
  test(what, async () => {
    const { time, syncs, meter } = metered({ syncMs })
    void syncs.syncNames(PATH)
    for (const recentMs of expected) {
      await time.run(CHECK_INTERVAL_MS)
      meter.check()
      assert.equal(meter.recentMs, recentMs)
    }
  })
}

test('peers get the time of the recent fsyncs if a probe is faster', async () => {
  const { now, time, syncs, meter } = metered({ syncMs: 400 })
  await time.until(syncs.syncNames(PATH))
  meter.check()
  now.syncMs = 2
  assert.equal(await time.until(meter.upperBoundMs()), 400)
})
