import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import { LeadingEpochs, NEVER_FAILED } from './leading-epochs.ts'

const imageOf = (replicas: readonly number[], leaderEpoch = 5, leader = 1) => ({
  index: 0,
  replicas,
  isr: [1],
  leader,
  leaderEpoch,
  partitionEpoch: 20,
})

/** Opens a log on broker 1, in leader epoch 5. `bumps` lists the leader epochs in which a bump was requested. */
async function opened(replicas: readonly number[], { logEpoch = 5, failed = NEVER_FAILED } = {}) {
  const parts = new LogFixture()
  const log = await parts.finished(parts.open())
  parts.append(log, { leaderEpoch: logEpoch })
  const partition = { image: imageOf(replicas) }
  const bumps: number[] = []
  const ports = { brokerId: 1, epochNeeded: () => void bumps.push(partition.image.leaderEpoch) }
  return { partition, bumps, epochs: new LeadingEpochs(partition, { ports, ofLog: log.leaderEpochs, failed }) }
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
    const { partition, epochs } = await opened(replicas, log)
    const leading = [5, 6, 7, 8].find((epoch) => {
      partition.image = imageOf(later, epoch)
      return !epochs.awaitsBump
    })
    assert.deepEqual([leading, epochs.copied], [leadsFrom, copied])
  })
}

test('a failure is recorded with its leader epoch, unless the replica is the only one', async () => {
  const { partition, epochs } = await opened([1, 2], { failed: 3 })
  assert.equal(epochs.failed, 3)
  partition.image = imageOf([1, 2], 6)
  epochs.logFailed()
  assert.equal(epochs.failed, 6)
  partition.image = imageOf([1], 7)
  epochs.logFailed()
  assert.equal(epochs.failed, -1)
})

test('the imported epoch never decreases', async () => {
  const { epochs } = await opened([1, 2])
  for (const epoch of [9, 8]) epochs.needAbove(epoch)
  assert.equal(epochs.copied, 9)
})

for (const [what, leader, epoch, isBelowCopied, bumps] of [
  ['a leader at the imported epoch', 1, 5, true, [5]],
  ['a leader above the imported epoch', 1, 4, false, []],
  ['a follower', 2, 5, false, []],
] as const) {
  test(`${what} requests ${bumps.length} epoch bumps, and does not stop leading for them`, async () => {
    const one = await opened([1, 2])
    one.partition.image = imageOf([1, 2], 5, leader)
    one.epochs.needAbove(epoch)
    assert.deepEqual([one.epochs.isBelowCopied, one.bumps, one.epochs.awaitsBump], [isBelowCopied, bumps, false])
  })
}

test('a follower awaits no epoch bump, even if its log has failed in this epoch', async () => {
  const { partition, epochs } = await opened([1, 2], { failed: 5 })
  partition.image = imageOf([1, 2], 5, 2)
  assert.equal(epochs.awaitsBump, false)
})
