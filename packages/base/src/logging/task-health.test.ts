import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '../testing/fake-time.ts'
import { MemoryLogger } from '../testing/memory-logger.ts'
import { FAILURES_MAX, TaskHealth, taskFields } from './task-health.ts'

function observed() {
  const [time, log] = [new FakeTime(), new MemoryLogger()]
  const health = new TaskHealth(time)
  return { time, log, health, logger: health.observing(log) }
}

test('logs a task failure, and reports the failure and its cause until the task recovers', async () => {
  const { time, log, health, logger } = observed()
  logger.warn('Not from a task')
  logger.child({ topic: 't' }).warn('Cannot copy', { ...taskFields('link', 'old'), error: new Error('denied') })
  await time.run(3_600_000)
  const failure = { task: 'link', subject: 'old', message: 'Cannot copy (t: denied)', durationMs: 3_600_000 }
  assert.deepEqual([health.failures(), log.lines.length], [[failure], 2])
  logger.info('Recovered', taskFields('link', 'another'))
  assert.equal(health.failures().length, 1)
  logger.info('Recovered', taskFields('link', 'old'))
  assert.deepEqual(health.failures(), [])
})

test('a task failure expires if the task stops reporting it', async () => {
  const { time, health, logger } = observed()
  for (let retries = 0; retries < 3; retries++) {
    logger.warn('Cannot append', taskFields('replication'))
    await time.run(40_000)
  }
  assert.equal(health.failures()[0]?.durationMs, 120_000)
  await time.run(40_000)
  assert.deepEqual(health.failures(), [])
})

test('a failure that has not been repeated shows its age', async () => {
  const { time, health, logger } = observed()
  logger.warn('Cannot upload', taskFields('object-store'))
  await time.run(200_000)
  assert.equal(health.failures()[0]?.message, 'Cannot upload. The last failure was 3 min ago, so it may have recovered')
  logger.warn('Cannot upload', taskFields('object-store'))
  assert.equal(health.failures()[0]?.message, 'Cannot upload')
})

test('lists a failure that was omitted due to the per-task limit once earlier failures are resolved', () => {
  const { health, logger } = observed()
  for (let i = 0; i <= FAILURES_MAX; i++) logger.warn('Cannot copy', taskFields('link', `t-${i}`))
  for (let i = 0; i < FAILURES_MAX; i++) logger.info('Recovered', taskFields('link', `t-${i}`))
  assert.deepEqual(
    health.failures().map(({ subject }) => subject),
    [`t-${FAILURES_MAX}`],
  )
})

test('many failures of one task do not hide the failures of another task', () => {
  const { health, logger } = observed()
  for (let i = 0; i < 2 * FAILURES_MAX; i++) logger.error('Cannot compact', taskFields('uncleanable-log', `t-${i}`))
  logger.warn('Cannot write', taskFields('journal'))
  assert.equal(health.failures().length, FAILURES_MAX + 1)
})
