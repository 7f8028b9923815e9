import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { LARGE_BLOCK_BYTES } from '@ottla/storage'
import { broker, FetchFixture as Fixture, responseOf, SHARE_BYTES } from '../../testing/fetch-fixture.ts'
import { LEADER } from '../../testing/partition-fixture.ts'
import { ConnectionCloseError } from '../request/handler.ts'

test('the memory of a response is charged to the budget until it is released', async () => {
  const fixture = await Fixture.open()
  await fixture.append(1000, 3)
  const { bytes, release } = await fixture.fetch()
  assert.ok(bytes > 3000)
  assert.equal(fixture.share.usedBytes, bytes)
  release()
  assert.equal(fixture.share.usedBytes, 0)
})

test('a fetch uses at most a quarter of the free memory budget, so that memory remains for other fetches', async () => {
  const fixture = await Fixture.open()
  await fixture.append(100_000, 60)
  const first = await fixture.fetch()
  assert.ok(first.bytes <= SHARE_BYTES / 4 && first.bytes > SHARE_BYTES / 4 - 200_000)
  const second = await fixture.fetch()
  assert.ok(second.bytes <= (SHARE_BYTES - first.bytes) / 4 && second.bytes > 1_000_000)
  first.release()
  second.release()
  assert.equal(fixture.share.usedBytes, 0)
})

test('a fetch still returns one batch when the memory budget is exhausted', async () => {
  const fixture = await Fixture.open()
  await fixture.append(100_000, 3)
  fixture.share.add(SHARE_BYTES + 5)
  const fetched = await fixture.fetch({ minBytes: 1_000_000, maxWaitMs: 1000 })
  assert.ok(fetched.bytes > 100_000 && fetched.bytes < 200_000, 'the fetch does not wait for more than it can receive')
  fetched.release()
  fixture.share.remove(SHARE_BYTES + 5)
})

/** Consumes the responses of all fetches as they arrive, and returns the largest number that were ready at once. */
async function consumeAll(fixture: Fixture, running: readonly ReturnType<Fixture['begin']>[]): Promise<number> {
  const waiting = new Set(running)
  let atOnceMax = 0
  while (waiting.size > 0) {
    await fixture.log.time.settle()
    const completed = [...waiting].filter(({ response }) => response !== undefined)
    assert.ok(completed.length > 0, `${waiting.size} fetches are deadlocked`)
    atOnceMax = Math.max(atOnceMax, completed.length)
    for (const fetch of completed) {
      assert.ok(responseOf(fetch)!.records!.length > 0)
      fetch.release()
      waiting.delete(fetch)
    }
  }
  assert.equal(fixture.share.usedBytes, 0)
  return atOnceMax
}

test('hundreds of consumers that read old records concurrently stay within the budget, and each receives records', async () => {
  const fixture = await Fixture.open({ shareBytes: 2_000_000, tailBytesMax: 200_000 })
  for (let i = 0; i < 3; i++) await fixture.append(10_000, 100)
  const running = Array.from({ length: 300 }, () => fixture.begin({ partitions: 3 }))
  assert.equal(await consumeAll(fixture, running), 30)
  assert.ok(fixture.share.peakBytes <= 2_000_000, `${fixture.share.peakBytes} bytes were taken`)
})

test('batches larger than the memory budget are served one at a time, even in a multi-partition fetch', async () => {
  const fixture = await Fixture.open({ shareBytes: 800_000, tailBytesMax: 200_000 })
  for (let i = 0; i < 4; i++) await fixture.append(900_000)
  const running = Array.from({ length: 10 }, () => fixture.begin({ partitions: 3 }))
  assert.equal(await consumeAll(fixture, running), 1)
  assert.ok(fixture.share.peakBytes <= LARGE_BLOCK_BYTES, `${fixture.share.peakBytes} bytes were taken`)
})

test('a follower does not wait for consumers that hold the whole response budget', async () => {
  const fixture = await Fixture.open({ image: { ...LEADER, replicas: [1, 2] }, tailBytesMax: 200_000 })
  for (let i = 0; i < 2; i++) await fixture.append(10_000, 100)
  fixture.share.takeNow(SHARE_BYTES)
  const consumer = fixture.begin()
  const follower = await fixture.fetch({ follower: 2, version: 17 })
  assert.ok(follower.bytes > 0)
  assert.equal(consumer.response, undefined)
  fixture.share.give(SHARE_BYTES)
  follower.release()
  await consumeAll(fixture, [consumer])
})

test('a waiting fetch holds no memory from the budget', async () => {
  const fixture = await Fixture.open()
  await fixture.append(1000)
  const running = fixture.begin({ minBytes: 100_000, maxWaitMs: 1000 })
  await fixture.log.time.settle()
  assert.deepEqual([running.response, fixture.share.usedBytes], [undefined, 0])
  await fixture.log.time.run(1000)
  assert.ok(running.response && fixture.share.usedBytes > 1000)
  running.release()
  assert.equal(fixture.share.usedBytes, 0)
})

test('a follower fetch waits for minBytes, and completes as soon as enough records are appended', async () => {
  const fixture = await Fixture.open({ image: { ...LEADER, replicas: [1, 2] } })
  await fixture.append(1000)
  const requested = { follower: 2, version: 17, minBytes: 2000, maxWaitMs: 1000 }
  const running = fixture.begin(requested)
  await fixture.log.time.settle()
  assert.equal(running.response, undefined)
  await fixture.append(1000)
  assert.equal(responseOf(running)?.errorCode, 0, 'The fetch then returns immediately')
  running.release()
})

test('the response for a disconnected client is dropped, and its memory released', async () => {
  const fixture = await Fixture.open()
  await fixture.append(1000)
  const running = fixture.begin({ minBytes: 100_000, maxWaitMs: 1000 })
  await fixture.log.time.settle()
  fixture.close()
  await fixture.log.time.settle()
  // The broker is shutting down but the connection is still open. If this response were omitted, the client would
  // mistake the next response for this one.
  assert.ok(running.error instanceof ConnectionCloseError)
  // Release the memory, as the dispatcher does when there is no response.
  running.release()
  assert.deepEqual([fixture.share.usedBytes, fixture.log.time.pendingTimers], [0, 0])
})

test('a waiting fetch is woken when its partition is removed', async () => {
  const fixture = await Fixture.open()
  const running = fixture.begin({ maxWaitMs: 1000 })
  await fixture.log.time.settle()
  fixture.isHere = false
  fixture.partition.resign()
  await fixture.log.time.settle()
  assert.equal(errorName(running.response!.responses[0]!.partitions[0]!.errorCode), 'NOT_LEADER_OR_FOLLOWER')
})

test('a waiting fetch fails when the leader of its partition changes', async () => {
  const fixture = await Fixture.open()
  const running = fixture.begin({ maxWaitMs: 1000, currentLeaderEpoch: 0 })
  await fixture.log.time.settle()
  fixture.partition.update({ ...LEADER, leader: 2, isr: [2], replicas: [1, 2], leaderEpoch: 1, partitionEpoch: 1 })
  await fixture.log.time.settle()
  assert.equal(errorName(running.response!.responses[0]!.partitions[0]!.errorCode), 'FENCED_LEADER_EPOCH')
})

test('a fetch does not wait if its partition changed during a file read', async () => {
  const fixture = await Fixture.open({ tailBytesMax: 200_000 })
  for (let i = 0; i < 2; i++) await fixture.append(10_000, 30)
  const running = fixture.begin({ minBytes: 1_000_000, maxWaitMs: 1000, maxBytes: 1_000_000, currentLeaderEpoch: 0 })
  assert.equal(running.response, undefined, 'it reads')
  fixture.partition.update({ ...LEADER, leaderEpoch: 1, partitionEpoch: 1 })
  await fixture.log.time.settle()
  assert.equal(errorName(responseOf(running)!.errorCode), 'FENCED_LEADER_EPOCH')
  running.release()
})

test('discards records read from disk during a leader change, because they may come from the new leader', async () => {
  const fixture = await Fixture.open({ tailBytesMax: 200_000, image: { ...LEADER, replicas: [1, 2] } })
  for (let i = 0; i < 2; i++) await fixture.append(10_000, 30)
  const running = fixture.begin({ follower: 2, version: 17, currentLeaderEpoch: 0 })
  fixture.partition.update({ ...LEADER, replicas: [1, 2], leader: 2, isr: [2], leaderEpoch: 1, partitionEpoch: 1 })
  await fixture.log.time.settle()
  const { errorCode, records } = responseOf(running)!
  assert.deepEqual([errorName(errorCode), records?.length], ['FENCED_LEADER_EPOCH', 0])
  running.release()
  assert.equal(fixture.share.usedBytes, 0)
})

test('does not return records that were deleted during a disk read or while the fetch waited for memory', async () => {
  for (const usedBytes of [0, SHARE_BYTES]) {
    const fixture = await Fixture.open({ tailBytesMax: 200_000 })
    for (let i = 0; i < 2; i++) await fixture.append(10_000, 30)
    fixture.share.tryTake(usedBytes)
    const running = fixture.begin()
    await fixture.log.time.turn()
    fixture.partition.logStart.advance(1)
    fixture.share.give(usedBytes)
    await fixture.log.time.settle()
    const { errorCode, records } = responseOf(running)!
    assert.deepEqual([errorName(errorCode), records?.length], ['OFFSET_OUT_OF_RANGE', 0])
    running.release()
    assert.equal(fixture.share.usedBytes, 0)
  }
})

test('an older leader epoch is fenced, and a fetcher with a diverged log receives the diverging epoch', async () => {
  const fixture = await Fixture.open()
  await fixture.append(10, 4)
  fixture.partition.update({ ...LEADER, leaderEpoch: 3, partitionEpoch: 1 })
  await fixture.append(10, 2)
  const error = (currentLeaderEpoch: number) => fixture.errorOf({ currentLeaderEpoch })
  assert.deepEqual(
    [await error(2), await error(3), await error(4)],
    ['FENCED_LEADER_EPOCH', 'NONE', 'UNKNOWN_LEADER_EPOCH'],
  )
  const rows: [lastFetchedEpoch: number, offset: number, expected: unknown][] = [
    [0, 4, undefined],
    [0, 5, { epoch: 0, endOffset: 4 }],
    [1, 4, { epoch: 0, endOffset: 4 }],
    [3, 6, undefined],
    [3, 7, { epoch: 3, endOffset: 6 }],
  ]
  for (const [lastFetchedEpoch, offset, expected] of rows) {
    const { partition, bytes } = await fixture.fetch({ lastFetchedEpoch, offset })
    assert.deepEqual(
      [partition.errorCode, partition.divergingEpoch],
      [0, expected],
      `epoch ${lastFetchedEpoch} at ${offset}`,
    )
    if (expected) assert.equal(bytes, 0)
  }
  assert.equal(await fixture.errorOf({ lastFetchedEpoch: 4, offset: 1 }), 'OFFSET_OUT_OF_RANGE')
})

test('several changes of the high watermark in one event loop turn wake a fetch once', async () => {
  const fixture = await Fixture.open()
  const running = fixture.begin({ maxWaitMs: 1000 })
  await fixture.log.time.settle()
  await fixture.append(10, 20)
  assert.equal(
    (running.response!.responses[0]!.partitions[0]!.records as Buffer[]).length,
    1,
    'all twenty batches are returned by one read',
  )
  running.release()
  assert.equal(fixture.log.time.pendingTimers, 0)
})

test('a fetch names the leader only with an error that a new leader explains, and never an abandoned leader', async () => {
  const image = { ...LEADER, replicas: [1, 2], isr: [1, 2], leaderEpoch: 4 }
  const fixture = await Fixture.open({ image, brokers: [broker(1), broker(2)] })
  const outcomeOf = async (currentLeaderEpoch: number) => {
    const { partition } = await fixture.fetch({ version: 16, currentLeaderEpoch })
    return [errorName(partition.errorCode), partition.currentLeader?.leaderId]
  }
  assert.deepEqual(await outcomeOf(4), ['NONE', undefined])
  assert.deepEqual(await outcomeOf(5), ['UNKNOWN_LEADER_EPOCH', undefined])
  assert.deepEqual(await outcomeOf(3), ['FENCED_LEADER_EPOCH', 1])
  await fixture.abandon()
  assert.deepEqual(await outcomeOf(4), ['NOT_LEADER_OR_FOLLOWER', undefined])
  await fixture.publish({ ...image, leader: 2, leaderEpoch: 5, partitionEpoch: 1 })
  assert.deepEqual(await outcomeOf(4), ['FENCED_LEADER_EPOCH', 2])
  fixture.isHere = false
  assert.deepEqual(await outcomeOf(5), ['NOT_LEADER_OR_FOLLOWER', 2])
})
