import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { DelayedRemovals } from './delayed-removals.ts'

function setUp(disk: MemoryDisk) {
  const time = new FakeTime()
  const logger = new MemoryLogger()
  for (let i = 0; i < 10; i++) disk.open(`/${i}`, { create: true }).close()
  return { time, logger, removals: new DelayedRemovals({ disk, timers: time, logger }) }
}

function namesOf(disk: MemoryDisk): string {
  return disk
    .list('/')
    .map(({ name }) => name)
    .join('')
}

test('files are not looked up or removed until the deletion delay has elapsed', async () => {
  const disk = new MemoryDisk()
  const { time, removals } = setUp(disk)
  removals.after(100, () => ['/3', '/4'])
  removals.after(50, () => ['/5'])
  await time.run(49)
  assert.equal(namesOf(disk), '0123456789')
  await time.run(1)
  assert.equal(namesOf(disk), '012346789')
  assert.equal(removals.count, 1)
  await time.run(50)
  assert.equal(namesOf(disk), '0126789')
  assert.equal(removals.count, 0)
})

test('a file that cannot be removed is logged, and the other files are still removed', async () => {
  const disk = new MemoryDisk()
  const { time, logger, removals } = setUp(disk)
  disk.failNext({ operation: 'remove', path: '/3', code: 'EIO' })
  removals.remove(['/3', '/4', '/missing'])
  await time.settle()
  assert.equal(namesOf(disk), '012356789')
  assert.deepEqual(
    logger.lines.map(({ level, fields }) => [level, fields['path']]),
    [['warn', '/3']],
  )
})

test('a removal pauses between its steps, unless space is needed at once', async () => {
  class SteppingDisk extends MemoryDisk {
    override async removeTree(path: string, options?: { pause?: () => Promise<void> }): Promise<void> {
      for (let step = 0; step < 10; step++) await options!.pause!()
      await super.removeTree(path)
    }
  }
  const { time, removals } = setUp(new SteppingDisk())
  const durationMs = async (path: string, { isUrgent }: { isUrgent: boolean }): Promise<number> => {
    const startMs = time.monotonicMs()
    removals.remove([path])
    if (isUrgent) removals.skipDelays()
    await time.until(removals.idle())
    return time.monotonicMs() - startMs
  }
  assert.equal(await durationMs('/0', { isUrgent: false }), 100)
  assert.equal(await durationMs('/1', { isUrgent: true }), 10)
  assert.equal(await durationMs('/2', { isUrgent: false }), 100)
})
