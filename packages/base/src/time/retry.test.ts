import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '../testing/fake-time.ts'
import { retry } from './retry.ts'
import { pause } from './timers.ts'

test('pause() resolves after its delay, or early when the signal aborts', async () => {
  const timers = new FakeTime()
  const stop = new AbortController()
  const ended: string[] = []
  void pause(10, { timers, signal: stop.signal }).then(() => ended.push('short'))
  void pause(1000, { timers, signal: stop.signal }).then(() => ended.push('long'))
  await timers.run(10)
  assert.deepEqual(ended, ['short'])
  stop.abort()
  await timers.settle()
  assert.deepEqual(ended, ['short', 'long'])
  await pause(1000, { timers, signal: stop.signal })
})

test('retries with backoff until an attempt succeeds', async () => {
  const timers = new FakeTime()
  const attemptsAtMs: number[] = []
  const attempt = async (): Promise<string> => {
    attemptsAtMs.push(timers.monotonicMs())
    if (attemptsAtMs.length < 4) throw new Error('not yet')
    return 'done'
  }
  const startMs = timers.monotonicMs()
  const outcome = retry(attempt, { timers, canRetry: () => true, backoffMs: (failures) => 10 * failures })
  await timers.run(60)
  assert.equal(await outcome, 'done')
  assert.deepEqual(
    attemptsAtMs.map((atMs) => atMs - startMs),
    [0, 10, 30, 60],
  )
})

test('rejects with the last error when retries are exhausted, or with the abort reason when aborted during backoff', async () => {
  const timers = new FakeTime()
  const failing = async (): Promise<never> => {
    throw new Error('no')
  }
  await assert.rejects(retry(failing, { timers, canRetry: () => false, backoffMs: () => 0 }), { message: 'no' })
  const stop = new AbortController()
  const waiting = retry(failing, { timers, signal: stop.signal, canRetry: () => true, backoffMs: () => 1000 })
  stop.abort(new Error('stopping'))
  await assert.rejects(waiting, { message: 'stopping' })
})

test('the last attempt may begin at the deadline, but not after it', async () => {
  const timers = new FakeTime()
  const startMs = timers.monotonicMs()
  const failing = async (): Promise<never> => {
    throw new Error(`at ${timers.monotonicMs() - startMs}`)
  }
  const deadline = { clock: timers, atMs: startMs + 20 }
  const outcome = retry(failing, { timers, deadline, canRetry: () => true, backoffMs: () => 10 })
  await assert.rejects(timers.until(outcome), { message: 'at 20' })
})
