import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { SendScheduler, SLICE_BYTES_MIN } from './send-scheduler.ts'

const KIB = 1024
const SLICES_BYTES_MAX = 8192 * KIB

function setUp() {
  const time = new FakeTime()
  return {
    time,
    sends: new SendScheduler({ clock: time, timers: time, files: null, slicesBytesMax: SLICES_BYTES_MAX }),
  }
}

/** Adds senders that always have more to send. Returns the time that each has been given. */
function addBusy(sends: SendScheduler, count: number, lane?: 'brokers'): number[] {
  const givenMs = Array<number>(count).fill(0)
  for (const index of givenMs.keys()) {
    const send = (shareMs: number): number => {
      givenMs[index]! += shareMs
      sends.add({ send }, lane)
      return shareMs
    }
    sends.add({ send }, lane)
  }
  return givenMs
}

test('a turn sends for a quarter of the time since the previous sends, between 0.5 and 4 ms, and a short one skips the next', () => {
  const { time, sends } = setUp()
  time.advance(1000)
  const givenMs = addBusy(sends, 1)
  const turnAfter = (ms: number): number => {
    time.advance(ms)
    time.turn()
    return givenMs.splice(0, 1, 0)[0]!
  }
  assert.deepEqual([0, 0, 1, 1, 4, 4, 8, 100].map(turnAfter), [4, 0.5, 0, 0.5, 0, 2, 2, 4])
})

test('a request that arrives during short sends is written before the next ones', () => {
  const { time, sends } = setUp()
  const givenMs = addBusy(sends, 1)
  for (const _ of [1, 2]) time.turn()
  const beforeMs = givenMs[0]!
  let waitedMs = -1
  time.endOfTurn(() => {
    waitedMs = givenMs[0]! - beforeMs
  })
  time.turn()
  assert.equal(waitedMs, 0)
})

test('senders take turns in order, and those that a turn leaves out come first in the next', () => {
  const { time, sends } = setUp()
  const givenMs = addBusy(sends, 20)
  for (const served of [16, 18, 18, 20]) {
    time.turn()
    assert.deepEqual(givenMs, Array(20).fill(0).fill(0.25, 0, served))
  }
})

test('a sender is called once for each request, even if it has to wait for a later turn', () => {
  const { time, sends } = setUp()
  let calls = 0
  for (let count = 0; count < 3; count++) sends.add({ send: () => 100 + calls++ })
  const afterTurns = [0, 1, 2, 3].map(() => {
    time.turn()
    return [calls, time.pendingTurn]
  })
  assert.deepEqual(afterTurns.flat(), [1, true, 2, true, 2, true, 3, false])
})

test('a slice is the smallest that holds its bytes, and has one user at a time', () => {
  const { slices } = setUp().sends
  const taken = [1, 16 * KIB, 16 * KIB + 1, 256 * KIB + 1, 4096 * KIB].map((bytes) => slices.take(bytes))
  assert.deepEqual(
    taken.map(({ length }) => length / KIB),
    [16, 16, 256, 1024, 1024],
  )
  slices.give(taken[0]!)
  assert.equal(slices.take(1), taken[0])
  assert.ok(!taken.includes(slices.take(1)))
})

test('a thousand stalled connections hold small slices, and large ones return when they are gone', () => {
  const { slices } = setUp().sends
  const taken = Array.from({ length: 1000 }, () => slices.take(1024 * KIB))
  assert.equal(
    taken.reduce((sum, { length }) => sum + length, 0),
    SLICES_BYTES_MAX + 992 * SLICE_BYTES_MIN,
  )
  assert.equal(slices.isShort, true)
  for (const slice of taken) slices.give(slice)
  assert.deepEqual([slices.isShort, slices.take(1024 * KIB).length], [false, 1024 * KIB])
})

test('only slices that nobody has used between two checks are freed', () => {
  const { slices } = setUp().sends
  const [idle, used] = [slices.take(1), slices.take(1)]
  slices.give(idle)
  slices.freeIdle()
  assert.equal(idle.length, SLICE_BYTES_MIN)
  slices.freeIdle()
  assert.deepEqual([idle.length, used.length, slices.take(1).length], [0, SLICE_BYTES_MIN, SLICE_BYTES_MIN])
})

test('a follower gets the whole budget of a turn beside a hundred consumers, which together get half as much', () => {
  const { time, sends } = setUp()
  const consumers = addBusy(sends, 100)
  const follower = addBusy(sends, 1, 'brokers')
  time.turn()
  assert.deepEqual([follower, consumers.reduce((sum, ms) => sum + ms)], [[4], 2])
})

test('slices are short as soon as only the smallest size is left', () => {
  const { slices } = setUp().sends
  for (let count = 0; count < 31; count++) slices.take(256 * KIB)
  assert.equal(slices.isShort, false)
  slices.take(1)
  assert.deepEqual([slices.isShort, slices.take(256 * KIB).length], [true, SLICE_BYTES_MIN])
})
