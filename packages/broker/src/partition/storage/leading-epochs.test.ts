import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import { LeadingEpochs, NEVER_FAILED } from './leading-epochs.ts'

const imageOf = (replicas: readonly number[], leaderEpoch = 5) => ({
  index: 0,
  replicas,
  isr: [1],
  leader: 1,
  leaderEpoch,
  partitionEpoch: 20,
})

/** Opens a log in leader epoch 5. */
async function opened(replicas: readonly number[], { logEpoch = 5, failed = NEVER_FAILED } = {}) {
  const parts = new LogFixture()
  const log = await parts.finished(parts.open())
  parts.append(log, { leaderEpoch: logEpoch })
  return new LeadingEpochs(imageOf(replicas), { ofLog: log.leaderEpochs, failed })
}

for (const [what, replicas, later, log, leadsFrom, copied] of [
  ['an intact log', [1, 2], [1, 2], {}, 5, NEVER_FAILED],
  ['a log that failed in an earlier epoch', [1, 2], [1, 2], { failed: 4 }, 5, NEVER_FAILED],
  ['a log that failed in this epoch', [1, 2], [1, 2], { failed: 5 }, 6, NEVER_FAILED],
  ['a sole replica that failed', [1], [1], { failed: 5 }, 5, NEVER_FAILED],
  ['an imported log', [1, 2], [1, 2], { logEpoch: 7, failed: 5 }, 8, 7],
  ['an imported sole replica that gains a follower', [1], [1, 2], { logEpoch: 7 }, 5, 7],
] as const) {
  test(`${what} may lead from epoch ${leadsFrom}`, async () => {
    const epochs = await opened(replicas, log)
    const leading = [5, 6, 7, 8].find((epoch) => !epochs.mustWait(imageOf(later, epoch)))
    assert.deepEqual([leading, epochs.copied], [leadsFrom, copied])
  })
}

test('a failure is recorded with its leader epoch, unless the replica is the only one', async () => {
  const epochs = await opened([1, 2], { failed: 3 })
  assert.equal(epochs.failed, 3)
  epochs.logFailed(imageOf([1, 2], 6))
  assert.equal(epochs.failed, 6)
  epochs.logFailed(imageOf([1], 7))
  assert.equal(epochs.failed, -1)
})

test('the imported epoch never decreases', async () => {
  const epochs = await opened([1, 2])
  for (const epoch of [9, 8]) epochs.willCopy(epoch)
  assert.equal(epochs.copied, 9)
})
