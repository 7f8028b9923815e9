import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { deferred } from '../deferred.ts'
import { seededRandom } from '../random.ts'
import { FakeTime } from './fake-time.ts'

describe('FakeTime', () => {
  test('the fake clock advances only when the test advances it', () => {
    const time = new FakeTime({ wallMs: 1_000 })
    assert.deepEqual([time.wallMs(), time.monotonicMs()], [1_000, 0])
    time.advance(5)
    assert.deepEqual([time.wallMs(), time.monotonicMs()], [1_005, 5])
  })

  test('a wall clock jump does not affect the monotonic clock', () => {
    const time = new FakeTime({ wallMs: 1_000 })
    time.jumpWall(-500)
    assert.deepEqual([time.wallMs(), time.monotonicMs()], [500, 0])
  })

  test('timers that become due during a stall fire after the stall', () => {
    const time = new FakeTime()
    const fired: number[] = []
    for (const dueMs of [10, 20, 40]) time.after(dueMs, () => fired.push(time.monotonicMs()))
    time.stall(30)
    assert.deepEqual(fired, [])
    time.advance(10)
    assert.deepEqual(fired, [30, 30, 40])
  })

  test('timers fire at their due time, and timers with the same due time fire in creation order', () => {
    const time = new FakeTime()
    const random = seededRandom(7)
    const fired: { dueMs: number; call: number; atMs: number }[] = []
    for (let call = 0; call < 500; call++) {
      const dueMs = random.below(50)
      time.after(dueMs, () => fired.push({ dueMs, call, atMs: time.monotonicMs() }))
    }
    time.advance(49)
    assert.equal(fired.length, 500)
    assert.ok(fired.every(({ dueMs, atMs }) => dueMs === atMs))
    assert.deepEqual(
      fired,
      fired.toSorted((left, right) => left.dueMs - right.dueMs || left.call - right.call),
    )
  })

  test('timers added during advance() fire if they become due within the advanced interval', () => {
    const time = new FakeTime()
    const fired: number[] = []
    const again = () => {
      fired.push(time.monotonicMs())
      time.after(10, again)
    }
    time.after(10, again)
    time.advance(35)
    assert.deepEqual(fired, [10, 20, 30])
    assert.equal(time.monotonicMs(), 35)
  })

  test('a cancelled timer never fires and is not pending', () => {
    const time = new FakeTime()
    const timer = time.after(10, () => assert.fail('it fired'))
    assert.equal(time.pendingTimers, 1)
    timer.cancel()
    assert.equal(time.pendingTimers, 0)
    time.advance(10)
  })

  test('turn() runs the queued callbacks, and defers newly queued ones to the next turn', () => {
    const time = new FakeTime()
    const order: string[] = []
    time.endOfTurn(() => {
      order.push('a')
      time.endOfTurn(() => order.push('c'))
    })
    time.endOfTurn(() => order.push('b'))
    time.turn()
    assert.deepEqual(order, ['a', 'b'])
    assert.equal(time.pendingTurn, true)
    time.turn()
    assert.deepEqual(order, ['a', 'b', 'c'])
  })

  test('run() processes promise callbacks and deferred callbacks between consecutive timers', async () => {
    const time = new FakeTime()
    const order: string[] = []
    const work = async () => {
      await time.sleep(10)
      order.push(`slept ${time.monotonicMs()}`)
      time.endOfTurn(() => order.push('turn'))
      await time.sleep(10)
      order.push(`slept ${time.monotonicMs()}`)
    }
    void work()
    await time.run(25)
    assert.deepEqual(order, ['slept 10', 'turn', 'slept 20'])
  })

  test('with isAlone, run() also waits for all promise callbacks and soon() callbacks', async () => {
    const time = new FakeTime({ isAlone: true })
    const chain = async (links: number): Promise<void> => {
      for (let link = 0; link < links; link++) {
        for (let at = 0; at < 5; at++) await null
        const { promise, resolve } = deferred<void>()
        time.soon(resolve)
        await promise
      }
    }
    for (let round = 0; round < 300; round++) {
      const done: number[] = []
      for (const links of [0, 1, 7, 2]) void chain(links).then(() => void done.push(links))
      time.endOfTurn(() => void chain(3).then(() => void done.push(3)))
      await time.run(1)
      assert.deepEqual(
        done.toSorted((left, right) => left - right),
        [0, 1, 2, 3, 7],
      )
    }
  })

  test('with isAlone, untilTrue() fires each timer on time, and ends in the first millisecond in which the condition is true', async () => {
    const time = new FakeTime({ isAlone: true })
    const wokenMs: number[] = []
    for (const delayMs of [1, 2.5, 40]) void time.sleep(delayMs).then(() => wokenMs.push(time.monotonicMs()))
    await time.untilTrue(() => time.monotonicMs() >= 17)
    assert.equal(time.monotonicMs(), 17)
    await time.untilTrue(() => wokenMs.length === 3)
    assert.deepEqual([wokenMs, time.monotonicMs()], [[1, 2.5, 40], 40])
  })

  test('until() advances time only until the promise settles, and returns its outcome', async () => {
    const time = new FakeTime()
    const respond = async (): Promise<string> => {
      await time.sleep(250)
      return 'answer'
    }
    assert.equal(await time.until(Promise.resolve('at once')), 'at once')
    assert.equal(time.monotonicMs(), 0)
    assert.equal(await time.until(respond()), 'answer')
    assert.equal(time.monotonicMs(), 250)
    const failure = time.sleep(50).then(() => Promise.reject(new Error('refused')))
    await assert.rejects(time.until(failure), /refused/)
    assert.equal(time.monotonicMs(), 300)
  })

  test('until() rejects if the promise never settles or the predicate throws', async () => {
    const time = new FakeTime({ isAlone: true })
    const never = deferred<void>().promise
    await assert.rejects(time.until(never, { withinMs: 500 }), /Still pending after 500 simulated ms/)
    const check = (): void => assert.ok(time.monotonicMs() < 510, 'crashed')
    await assert.rejects(time.until(never, { check }), /crashed/)
    assert.equal(time.monotonicMs(), 510)
  })

  test('a sleep that is aborted rejects with the reason and leaves no timer', async () => {
    const time = new FakeTime()
    const controller = new AbortController()
    const sleeping = time.sleep(10, { signal: controller.signal })
    controller.abort(new Error('enough'))
    await assert.rejects(sleeping, /enough/)
    assert.equal(time.pendingTimers, 0)
  })
})
