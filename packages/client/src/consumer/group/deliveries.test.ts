/** Tests when a member begins a delivery, and when it holds one back. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { settled } from '../../testing/fake-broker.ts'
import { classicFixture, partitionsOf } from '../../testing/group-fixture.ts'

const SESSION_MS = 10_000

test('a reader that waits for its lease ends when its signal aborts', async () => {
  const { time, broker, join } = await classicFixture()
  const consumer = await join({ sessionTimeoutMs: SESSION_MS })
  broker.hang()
  await time.run(SESSION_MS)
  assert.equal(consumer.isAssignmentCurrent, false)
  const stopping = new AbortController()
  const reading = consumer.forEach(async () => assert.fail('The lease has run out'), { signal: stopping.signal })
  await time.run(10)
  stopping.abort()
  await settled(
    time,
    reading.catch((error: Error) => assert.equal(error.name, 'AbortError')),
  )
})

test('a loop gets no further record of its batch after blocking beyond the session', async () => {
  const { time, broker, script, join } = await classicFixture()
  script.assigned = partitionsOf(0)
  const consumer = await join({ sessionTimeoutMs: SESSION_MS })
  const offsets: number[] = []
  void consumer.forEach(({ offset }) => {
    offsets.push(offset)
    broker.hang()
    time.stall(SESSION_MS)
  })
  await time.run(5_000)
  assert.deepEqual(offsets, [0])
})

test('partitions are handled concurrently unless one has failed', async () => {
  const { time, join } = await classicFixture()
  const consumer = await join()
  const begun: number[] = []
  const handle = async ({ partition }: { partition: number }): Promise<void> => {
    begun.push(partition)
    await time.sleep(1_000)
  }
  void consumer.forEach(handle, { concurrency: 3 })
  await time.run(500)
  assert.deepEqual(begun.sort(), [0, 1, 2])
})

test('a handler gets no further record if the lease has run out in a step that is too short to yield after', async () => {
  const { time, broker, script, join } = await classicFixture()
  script.assigned = partitionsOf(0)
  const consumer = await join({ sessionTimeoutMs: SESSION_MS })
  const offsets: number[] = []
  void consumer.forEach(async ({ offset }) => {
    offsets.push(offset)
    broker.hang()
    // Time passes only in the synchronous steps, so the lease's timer has not fired when the handler returns.
    while (consumer.isAssignmentCurrent) {
      await time.sleep(0)
      time.stall(10)
    }
  })
  await time.run(2 * SESSION_MS)
  assert.deepEqual(offsets, [0])
})
