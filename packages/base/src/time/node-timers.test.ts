import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { deferred } from '../deferred.ts'
import { realTime } from './clock.ts'
import { systemTimers } from './node-timers.ts'

function turns(): Promise<void> {
  const { promise, resolve } = deferred<void>()
  systemTimers.endOfTurn(() => systemTimers.endOfTurn(resolve))
  return promise
}

describe('systemTimers', () => {
  test('callbacks deferred to the end of an event loop iteration run asynchronously and in order, after promise callbacks', async () => {
    const order: string[] = []
    systemTimers.endOfTurn(() => order.push('first'))
    systemTimers.endOfTurn(() => order.push('second'))
    void Promise.resolve().then(() => order.push('promise'))
    assert.deepEqual(order, [])
    await turns()
    assert.deepEqual(order, ['promise', 'first', 'second'])
  })

  test('callbacks queued by another callback run in the next event loop iteration', async () => {
    const order: string[] = []
    systemTimers.endOfTurn(() => {
      systemTimers.endOfTurn(() => order.push('next turn'))
      setImmediate(() => order.push('after the next turn'))
    })
    systemTimers.endOfTurn(() => order.push('same turn'))
    await turns()
    await turns()
    assert.deepEqual(order, ['same turn', 'next turn', 'after the next turn'])
  })

  test('if a callback throws, the callbacks after it still run', async (context) => {
    const { promise, resolve } = deferred<unknown>()
    const others = process.listeners('uncaughtException')
    process.removeAllListeners('uncaughtException')
    context.after(() => others.forEach((listener) => void process.on('uncaughtException', listener)))
    process.once('uncaughtException', resolve)
    const error = new Error('from a callback')
    const laterCallback = deferred<void>()
    systemTimers.endOfTurn(() => {
      throw error
    })
    systemTimers.endOfTurn(laterCallback.resolve)
    assert.equal(await promise, error)
    await laterCallback.promise
  })

  test('a soon() callback runs after the callbacks of all settled promises', async () => {
    const order: string[] = []
    await turns()
    systemTimers.soon(() => order.push('soon'))
    void Promise.resolve()
      .then(() => order.push('one'))
      .then(() => order.push('two'))
    await turns()
    assert.deepEqual(order, ['one', 'two', 'soon'])
  })

  test('a timer fires exactly once, and a cancelled timer never fires', async () => {
    const fired = deferred<void>()
    let cancelledFired = false
    const cancelled = systemTimers.after(0, () => {
      cancelledFired = true
    })
    cancelled.cancel()
    cancelled.cancel()
    const hold = setInterval(() => {}, 1_000)
    const timer = systemTimers.after(1, fired.resolve)
    await fired.promise
    clearInterval(hold)
    timer.cancel()
    assert.equal(cancelledFired, false)
  })

  test('a timer whose delay exceeds Node’s maximum does not fire immediately', async (context) => {
    context.mock.timers.enable({ apis: ['setTimeout'] })
    context.mock.method(realTime, 'setTimeout', setTimeout)
    let fired = 0
    systemTimers.after(2 ** 31 + 10, () => fired++)
    context.mock.timers.tick(2 ** 31 - 1)
    assert.equal(fired, 0)
    context.mock.timers.tick(10)
    assert.equal(fired, 0)
    context.mock.timers.tick(1)
    assert.equal(fired, 1)
  })

  test('timers still fire while a test mocks the global timer functions', async (context) => {
    context.mock.timers.enable({ apis: ['setTimeout', 'setImmediate'] })
    await systemTimers.sleep(1)
    await new Promise<void>((resolve) => systemTimers.endOfTurn(resolve))
  })

  test('sleep leaves no pending timer, whether it completes or is aborted', async () => {
    const timerCount = () => process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length
    await systemTimers.sleep(1)
    // Other tests in this process may have left timers running.
    const before = timerCount()
    const reason = new Error('enough')
    await assert.rejects(systemTimers.sleep(60_000, { signal: AbortSignal.abort(reason) }), reason)
    const controller = new AbortController()
    const sleeping = systemTimers.sleep(60_000, { signal: controller.signal })
    controller.abort(reason)
    await assert.rejects(sleeping, reason)
    assert.equal(timerCount(), before)
  })
})
