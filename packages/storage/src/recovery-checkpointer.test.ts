/**
 * When logs that share a journal write their recovery checkpoints. recovery/recovery-checkpoint.test.ts covers their
 * use.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RECOVERY_CHECKPOINT_NAME } from './recovery/recovery-checkpoint.ts'
import { JournalFixture } from './testing/journal-fixture.ts'
import { testBatch } from './testing/log-fixture.ts'

const MARKS = { bytesMin: 1000, bytesMax: 100_000, intervalMs: 60_000, bytesPerProducer: 0 }

/** Four logs whose next batch of `bytesMin` makes a checkpoint due. */
async function started() {
  const fixture = new JournalFixture()
  await fixture.start()
  const logs = await fixture.until(Promise.all([0, 1, 2, 3].map((i) => fixture.opening(`t-${i}`, { marks: MARKS }))))
  await fixture.append(logs)
  await fixture.time.run(MARKS.intervalMs)
  /** Appends to every log, and returns the number of logs that have a checkpoint. */
  const append = async (valueBytes: number): Promise<number> => {
    await fixture.append(logs, testBatch({ valueBytes }))
    return logs.filter(({ directory }) => fixture.disk.exists(`${directory}/${RECOVERY_CHECKPOINT_NAME}`)).length
  }
  return { fixture, append }
}

test('logs that become due together write their checkpoints one after another', async () => {
  const { append } = await started()
  assert.deepEqual([await append(MARKS.bytesMin), await append(1), await append(1), await append(1)], [1, 2, 3, 4])
})

test('a checkpoint is not postponed beyond the size that bounds recovery', async () => {
  const { append } = await started()
  assert.equal(await append(MARKS.bytesMax), 4)
})

test('a checkpoint is postponed for at most one more interval', async () => {
  const { fixture, append } = await started()
  assert.equal(await append(MARKS.bytesMin), 1)
  await fixture.time.run(MARKS.intervalMs)
  assert.equal(await append(1), 4)
})
