import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { drainForStop, drainForTransfer, TransferHold } from './transfer-hold.ts'

/** A leader in epoch 4, with five uncommitted records. */
function leader() {
  const time = new FakeTime()
  const partition = {
    isLeader: true,
    leaderEpoch: 4,
    highWatermark: 5,
    log: { logEndOffset: 10, releasedOffset: 10 },
    batchHold: { hasAdmitted: false },
    leaderRole: { transferHold: new TransferHold(time), isUnderMinIsr: false },
  }
  const drain = async (leaderEpoch = 4): Promise<[isDrained: boolean, tookMs: number]> => {
    const startMs = time.monotonicMs()
    const request = { timeoutMs: 1000, partitions: [{ topicId: 't', index: 0, leaderEpoch }] }
    const isDrained = await drainForTransfer(request, {
      partitions: { find: () => partition },
      clock: time,
      timers: time,
    })
    return [isDrained, time.monotonicMs() - startMs]
  }
  return { time, partition, drain, hold: partition.leaderRole.transferHold }
}

test('a drain waits for the admitted batches, their commit and their acknowledgement, but not for later records', async () => {
  const { time, partition, drain } = leader()
  partition.batchHold.hasAdmitted = true
  partition.highWatermark = 10
  time.after(99, () => {
    partition.batchHold.hasAdmitted = false
    partition.log.logEndOffset = 11
  })
  time.after(199, () => {
    partition.log.logEndOffset = 20
    partition.highWatermark = 11
  })
  time.after(299, () => (partition.log.releasedOffset = 11))
  assert.deepEqual(await time.until(drain()), [true, 300])
})

test('a drain ends at its timeout, and at once if nothing can be committed', async () => {
  const { time, partition, drain } = leader()
  assert.deepEqual(await time.until(drain()), [false, 1000])
  partition.leaderRole.isUnderMinIsr = true
  assert.deepEqual(await time.until(drain()), [false, 0])
})

test('a request for an earlier epoch holds nothing', async () => {
  const { drain, hold } = leader()
  assert.deepEqual([await drain(3), hold.isActive], [[true, 0], false])
})

test('repeated requests hold the batches for three seconds in thirty', async () => {
  const { time, partition, drain, hold } = leader()
  partition.highWatermark = 10
  const held: number[] = []
  for (let second = 0; second < 40; second++) {
    const [isDrained] = await drain()
    assert.equal(isDrained, hold.isActive)
    if (isDrained) held.push(second)
    await time.run(1000)
  }
  assert.deepEqual(held, [0, 1, 2, 30, 31, 32])
})

test('each hold keeps back batches with acks=0 only until the admitted batches are in the log', async () => {
  const { time, partition, drain, hold } = leader()
  const holds = () => [-1, 1, 0].map((acks) => hold.holds(acks))
  for (let round = 0; round < 2; round++) {
    assert.deepEqual(holds(), [false, false, false])
    partition.batchHold.hasAdmitted = true
    void drain()
    await time.run(100)
    assert.deepEqual(holds(), [true, true, true])
    partition.batchHold.hasAdmitted = false
    await time.run(100)
    assert.deepEqual(holds(), [true, true, false])
    await time.run(30_000)
  }
})

/** A stopping broker with a partition that lags, one that is committed, and one that no other broker could lead. */
function stopping() {
  const { time, partition: lagging } = leader()
  const another = () => {
    const leaderRole = { transferHold: new TransferHold(time), isUnderMinIsr: false }
    return { ...lagging, log: { ...lagging.log }, leaderRole }
  }
  const committed = { ...another(), highWatermark: 10 }
  const alone = another()
  const all = [lagging, committed, alone]
  const startMs = time.monotonicMs()
  const mayMove = (one: typeof alone) => one !== alone
  const stop = () =>
    time.until(
      drainForStop(all, { timeoutMs: 12_000, mayMove, clock: time, timers: time }).then(
        () => time.monotonicMs() - startMs,
      ),
    )
  return { time, lagging, committed, stop, held: () => all.map(({ leaderRole }) => leaderRole.transferHold.isActive) }
}

test('a stop holds batches only once the earlier ones are committed, and then until the controller has asked', async () => {
  const { time, lagging, committed, stop, held } = stopping()
  const seen: boolean[][] = []
  time.after(1999, () => {
    seen.push(held())
    lagging.highWatermark = 10
    committed.log = { logEndOffset: 11, releasedOffset: 11 }
  })
  time.after(2999, () => seen.push(held()))
  time.after(7999, () => {
    seen.push(held())
    committed.highWatermark = 11
  })
  assert.equal(await stop(), 8000)
  for (const delayMs of [2999, 1]) {
    await time.run(delayMs)
    seen.push(held())
  }
  committed.leaderRole.transferHold.begin(1000)
  assert.deepEqual(
    [...seen, held()].map((one) => one.map(Number).join('')),
    ['000', '110', '010', '110', '000', '010'],
  )
})

test('an upload that hangs during a stop holds the other partitions only briefly', async () => {
  const { time, lagging, stop, held } = stopping()
  Object.assign(lagging, { highWatermark: 10, batchHold: { hasAdmitted: true } })
  let seen: boolean[] = []
  time.after(1001, () => {
    seen = held()
  })
  assert.deepEqual([await stop(), seen], [12_000, [true, false, false]])
})

test('a stop gives up at its timeout without a hold', async () => {
  const { stop, held } = stopping()
  assert.deepEqual([await stop(), held()], [12_000, [false, false, false]])
})

test('a stop does not wait for a partition that can commit nothing, or that has another leader', async () => {
  for (const change of [{ isUnderMinIsr: true }, null]) {
    const { time, lagging, stop } = stopping()
    time.after(99, () => Object.assign(lagging, { leaderRole: change && { ...lagging.leaderRole, ...change } }))
    assert.equal(await stop(), 100)
  }
})
