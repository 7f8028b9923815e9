import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { eventsIn, lineOf, type StoredEvent } from '../testing/audit-events.ts'
import { EventQueue, QUIET_FAILURE_MS } from './event-queue.ts'
import type { AuditEvent } from './events.ts'

const RUN = { id: 'run', brokerId: 1 }

function eventOf(bytes: number, more: Partial<AuditEvent> = {}): AuditEvent {
  const gap = { code: 'EVENTS_NOT_ITEMIZED', message: 'x'.repeat(bytes), run: RUN } as const
  return { what: { kind: 'gap', gap }, timeMs: 0, ...more }
}

function queueOf(bytesMax?: number) {
  const time = new FakeTime()
  const logger = new MemoryLogger()
  const topic = { isAvailable: true, attempts: 0, batches: [] as StoredEvent[][] }
  const write = async (batch: Buffer): Promise<void> => {
    topic.attempts++
    if (topic.isAvailable) topic.batches.push(eventsIn(batch))
    // A leader writes into the batch, even if it then fails.
    batch.fill(0)
    if (!topic.isAvailable) throw new Error('no leader')
  }
  const options = { run: RUN, clusterId: () => 'c', write, clock: time, timers: time, logger }
  const queue = new EventQueue({ ...options, ...(bytesMax && { bytesMax }) })
  return { time, topic, queue, logged: () => logger.lines.map(({ fields }) => fields['event']) }
}

test('nothing is written before the start, and then a backlog is written in order, in bounded batches', async () => {
  const { time, topic, queue, logged } = queueOf()
  for (let i = 0; i < 5; i++) queue.offer(eventOf(100_000), 'routine')
  await time.run(1_000)
  assert.equal(topic.attempts, 0)
  queue.start()
  await time.until(queue.emptied())
  const sequences = topic.batches.map((batch) => batch.map(({ metadata }) => metadata.sequence).join())
  assert.deepEqual([sequences, queue.storedCount, logged()], [['0,1,2', '3,4'], 5, []])
})

test('the events of one request share a batch', async () => {
  const { time, topic, queue } = queueOf()
  queue.start()
  for (let i = 0; i < 3; i++) queue.offer(eventOf(1), 'change')
  await time.settle()
  assert.deepEqual(
    topic.batches.map(({ length }) => length),
    [3],
  )
})

test('an empty queue takes an event of any size, and stored events make room again', async () => {
  const { time, queue } = queueOf(10_000)
  queue.start()
  for (const sizes of [[20_000], [4_000, 4_000], [4_000, 4_000, 4_000]]) {
    assert.equal(queue.droppedCount, 0)
    for (const bytes of sizes) queue.offer(eventOf(bytes), 'change')
    await time.until(queue.emptied())
  }
  assert.equal(queue.droppedCount, 1)
})

test('a flood of one class of events leaves room for each more important class', () => {
  const { queue } = queueOf(100_000)
  for (const eventClass of ['routine', 'access', 'attempt', 'change'] as const) {
    const { length, droppedCount } = queue
    for (let i = 0; i < 100; i++) queue.offer(eventOf(1_000), eventClass)
    assert.ok(queue.length > length && queue.droppedCount > droppedCount, eventClass)
  }
})

test('a gap has the occurrences and the period of the dropped events, and is logged once', async () => {
  const { time, topic, queue, logged } = queueOf(1)
  for (const more of [{}, { timeMs: 5, count: 7 }, { timeMs: 9 }]) queue.offer(eventOf(1, more), 'change')
  assert.deepEqual([queue.hasUnreportedLoss, queue.droppedCount, logged()], [true, 8, ['audit.events-dropped']])
  queue.start()
  await time.until(queue.emptied())
  const gap = topic.batches.flat().at(-1)!
  assert.equal(lineOf(gap), 'Gap EVENTS_LOST')
  assert.partialDeepStrictEqual(gap, { count: 8, start_time: 5, end_time: 9 })
  assert.equal(queue.hasUnreportedLoss, false)
})

test('an outage is retried with a backoff, and logged every five minutes', async () => {
  const { time, topic, queue, logged } = queueOf()
  topic.isAvailable = false
  queue.start()
  queue.add(eventOf(1))
  await time.run(QUIET_FAILURE_MS + 6 * 60_000)
  assert.ok(topic.attempts > 180 && topic.attempts < 200, `${topic.attempts}`)
  topic.isAvailable = true
  await time.until(queue.emptied())
  assert.deepEqual(logged(), ['audit.write-failed', 'audit.write-failed', 'audit.recovered'])
  assert.equal(topic.batches.flat().length, 1)
})

test('a disposed queue stops retrying, and takes no event for stored', async () => {
  const { time, topic, queue } = queueOf()
  topic.isAvailable = false
  queue.start()
  queue.add(eventOf(1), () => assert.fail('The event is not stored'))
  await time.settle()
  queue[Symbol.dispose]()
  await time.settle()
  assert.deepEqual([topic.attempts, queue.length, queue.storedCount, time.pendingTimers], [1, 1, 0, 0])
})
