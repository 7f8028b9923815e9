import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { type DiskState, DiskWatch, HUNG_MS_MAX } from './disk-watch.ts'

/** `stuck` has one fsync that never ends. `slow` always has one in flight, and completes one just within the bound. */
type Disk = 'idle' | 'low' | 'stuck' | 'slow'

function watching(disks: readonly Disk[], metadata: Disk | null) {
  const [time, logger] = [new FakeTime(), new MemoryLogger()]
  const progressOf = (disk: Disk) => {
    const progress = { started: disk === 'stuck' || disk === 'slow' ? 8 : 7, ended: 7 }
    const next = (): void => {
      progress.started++
      progress.ended++
      time.after(HUNG_MS_MAX - 1, next)
    }
    if (disk === 'slow') next()
    return progress
  }
  const directories = disks.map((disk, at) => ({
    path: `/${at}`,
    reserve: { isLow: disk === 'low' },
    syncs: progressOf(disk),
  }))
  const states: DiskState[] = []
  const metadataWrites = metadata && progressOf(metadata)
  const watch = new DiskWatch({ directories, metadataWrites, onState: (one) => states.push(one), timers: time, logger })
  watch.start()
  return { time, logger, directories, states, watch }
}

const CASES: [disks: Disk[], metadata: Disk | null, before: DiskState, after: DiskState][] = [
  [['idle'], 'idle', 'writable', 'writable'],
  [['slow'], 'slow', 'writable', 'writable'],
  [['low'], null, 'impaired', 'impaired'],
  [['idle', 'low'], 'idle', 'impaired', 'impaired'],
  [['stuck', 'idle'], 'idle', 'writable', 'impaired'],
  [['stuck', 'low'], 'idle', 'impaired', 'impaired'],
  [['stuck'], null, 'writable', 'hung'],
  [['stuck', 'stuck'], 'idle', 'writable', 'hung'],
  [['idle', 'low'], 'stuck', 'impaired', 'hung'],
]

for (const [disks, metadata, before, after] of CASES) {
  test(`with disks that are ${disks} and a metadata copy that is ${metadata}, a broker is ${after} at the bound`, async () => {
    const { time, states } = watching(disks, metadata)
    await time.run(HUNG_MS_MAX - 1)
    assert.deepEqual([...new Set(states.splice(0))], [before])
    await time.run(1)
    assert.deepEqual(states, [after])
    await time.run(3 * HUNG_MS_MAX)
    assert.deepEqual([...new Set(states)], [after])
  })
}

test('a hung disk is logged once, and recovers with its first fsync', async () => {
  const { time, logger, directories, states, watch } = watching(['idle', 'stuck'], null)
  await time.run(2 * HUNG_MS_MAX)
  directories[1]!.syncs.ended++
  await time.run(1000)
  assert.deepEqual(states.slice(-2), ['impaired', 'writable'])
  assert.deepEqual(
    logger.lines.map(({ fields }) => [fields.event, fields['directory']]),
    [
      ['log-directory.hung', '/1'],
      ['log-directory.responsive', '/1'],
    ],
  )
  watch[Symbol.dispose]()
  assert.equal(time.pendingTimers, 0)
})

test('a watch can be disposed before it has started', () => {
  const options = { directories: [], metadataWrites: null, timers: new FakeTime(), logger: new MemoryLogger() }
  assert.doesNotThrow(() => new DiskWatch({ ...options, onState: assert.fail })[Symbol.dispose]())
})
