import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { COLLECT_MS, IsrChangeLog, NAMED_MAX } from './isr-change-log.ts'

function fixture() {
  const [time, logger] = [new FakeTime(), new MemoryLogger()]
  const log = new IsrChangeLog({ brokerId: 1, timers: time, logger })
  const change = (index: number, before: number[], after: number[]) =>
    log.observe('t', { index, leader: before[0]!, isr: before }, { index, leader: after[0]!, isr: after })
  return { time, log, change, lines: () => logger.lines.map(({ fields }) => fields) }
}

test('the leader logs ISR shrinks and expansions with the old and the new ISR', async () => {
  const { time, change, lines } = fixture()
  change(0, [1, 2, 3], [1, 2])
  change(1, [3, 1], [1])
  change(2, [1], [1, 2])
  await time.run(COLLECT_MS)
  assert.deepEqual(lines(), [
    { event: 'isr.shrunk', count: 2, partitions: 't-0: [1,2,3] -> [1,2]; t-1: [3,1] -> [1]' },
    { event: 'isr.expanded', count: 1, partitions: 't-2: [1] -> [1,2]' },
  ])
})

test('logs nothing on a follower, or on a leader whose ISR membership is unchanged', async () => {
  const { time, change, lines } = fixture()
  change(0, [2, 1, 3], [2, 1])
  change(1, [2, 1], [1, 2])
  await time.run(COLLECT_MS)
  assert.deepEqual(lines(), [])
})

test('aggregates thousands of ISR changes into one log line per second, with a bounded length', async () => {
  const { time, change, lines } = fixture()
  for (let step = 0; step < 20; step++) {
    for (let i = 0; i < 250; i++) change(step * 250 + i, [1, 2], [1])
    await time.run(COLLECT_MS / 10)
  }
  const sizes = lines().map(({ count, partitions }) => [count, String(partitions).split('; ').length])
  assert.deepEqual(sizes, [
    [2500, NAMED_MAX],
    [2500, NAMED_MAX],
  ])
})

test('pending ISR changes are logged at shutdown', () => {
  const { log, change, lines } = fixture()
  change(0, [1, 2], [1])
  log[Symbol.dispose]()
  assert.equal(lines().length, 1)
})
