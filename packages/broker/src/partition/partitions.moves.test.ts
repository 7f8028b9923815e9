/** Tests adding replicas to and removing replicas from a running broker. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { idOf, PartitionsFixture } from '../testing/partitions-fixture.ts'
import { PromiseWaiter } from './leader/acknowledgements.ts'
import { RETRY_MS_MAX, RETRY_MS_MIN } from './storage/offline-logs.ts'

const DELETE_DELAY_MS = 60_000
const HERE = { id: 'T', partitions: 2 }
const ELSEWHERE = { ...HERE, replicas: [2] }

test('removing a replica closes its log, schedules its directory for deletion, and fails pending produce requests', async () => {
  const one = new PartitionsFixture()
  await one.open([HERE])
  const partition = one.find('T')
  one.disk.holdSyncs()
  const buffer = testBatch()
  const waiter = new PromiseWaiter()
  partition.append({ buffer, at: 0, end: buffer.length, acks: -1, timeoutMs: 1000, waiter })
  let woken = 0
  partition.waiters.add({ wake: () => void woken++ })
  await one.time.settle()
  woken = 0
  one.publish([ELSEWHERE])
  assert.deepEqual([one.partitions.find(idOf('T'), 0), one.partitions.find(idOf('T'), 1)], [undefined, undefined])
  assert.equal(woken, 1, 'a waiting fetch is woken')
  await assert.rejects(waiter.whenAcknowledged!, { error: 'NOT_LEADER_OR_FOLLOWER' })
  one.disk.releaseSyncs()
  await one.time.run(DELETE_DELAY_MS - 1)
  assert.deepEqual(one.names(), ['t-0.#-delete', 't-1.#-delete'])
  await one.time.run(1)
  assert.deepEqual(one.names(), [])
  await one.stop()
  assert.equal(one.partitions.closedCleanly, true)
})

test('a replica that is removed and re-added starts with an empty log', async () => {
  const one = new PartitionsFixture()
  await one.open([HERE])
  await one.append(one.find('T'), { count: 5 })
  await one.until(one.partitions.health.checkpoint())
  one.publish([ELSEWHERE])
  one.publish([HERE])
  await one.until(one.partitions.opened())
  assert.deepEqual([one.find('T').logEndOffset, one.find('T').highWatermark], [0, 0])
  await one.time.run(DELETE_DELAY_MS)
  assert.deepEqual(one.names(), ['t-0', 't-1'])
})

test('reopens a replica that is removed and re-added while its log is still opening', async () => {
  for (let rounds = 0; rounds < 6; rounds++) {
    const one = new PartitionsFixture()
    await one.open([])
    one.disk.holdSyncs()
    one.publish([HERE])
    await one.time.settle()
    one.publish([ELSEWHERE])
    for (let round = 0; round < rounds; round++) {
      one.disk.releaseSyncs()
      one.disk.holdSyncs()
      await one.time.settle()
    }
    one.publish([HERE])
    one.disk.releaseSyncs()
    await one.until(one.partitions.opened())
    assert.equal(one.find('T').logEndOffset, 0, `after ${rounds} rounds of fsyncs`)
  }
})

test('a replica that is removed before its log is open leaves no files', async () => {
  for (const isOpening of [false, true]) {
    const one = new PartitionsFixture()
    await one.open([])
    one.publish([{ ...HERE, partitions: 100 }])
    if (isOpening) await one.time.settle()
    one.publish([{ ...ELSEWHERE, partitions: 100 }])
    await one.until(one.partitions.opened())
    await one.time.run(DELETE_DELAY_MS)
    assert.deepEqual([[...one.partitions.all()].length, one.names().length], [0, 0])
  }
})

test('a failed log that is removed is no longer counted as offline, and is not reopened', async () => {
  for (const delayMs of [0, 5]) {
    const syncDelaysMs: number[] = []
    const one = new PartitionsFixture({ syncDelayMs: () => syncDelaysMs.shift() ?? 0 })
    await one.open([HERE])
    await one.append(one.find('T'), { count: 2 })
    one.disk.failNext({ operation: 'write', code: 'ENOSPC' })
    await one.appendFailing(one.find('T'))
    assert.equal(one.partitions.isOffline(idOf('T'), 0), true)
    // With a delay, the log's recovery is still in progress when the replica is removed.
    syncDelaysMs.push(0, delayMs, delayMs, delayMs)
    if (delayMs > 0) await one.time.run(RETRY_MS_MIN)
    one.publish([ELSEWHERE])
    assert.equal(one.partitions.isOffline(idOf('T'), 0), false)
    await one.time.run(RETRY_MS_MAX + DELETE_DELAY_MS)
    assert.deepEqual(one.names(), [], `${delayMs}`)
    assert.equal(one.partitions.offlineCount, 0)
    await one.stop()
    assert.equal(one.partitions.closedCleanly, true)
  }
})

test('the directory of a partition that was reassigned while the broker was down is renamed at startup', async () => {
  const one = new PartitionsFixture()
  await one.open([HERE])
  await one.append(one.find('T'), { count: 5 })
  await one.open([ELSEWHERE])
  assert.deepEqual(one.names(), ['t-0.#-stray', 't-1.#-stray'])
})
