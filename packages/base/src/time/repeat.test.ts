import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '../testing/fake-time.ts'
import { pause, repeat } from './repeat.ts'

test('a pause ends after its time, or quietly with the signal', async () => {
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

test('an attempt is repeated after the wait that its error asks for, until one succeeds', async () => {
  const timers = new FakeTime()
  const attemptsAtMs: number[] = []
  const attempt = async (): Promise<string> => {
    attemptsAtMs.push(timers.monotonicMs())
    if (attemptsAtMs.length < 4) throw new Error('not yet')
    return 'done'
  }
  const startMs = timers.monotonicMs()
  const outcome = repeat(attempt, { timers, waitMs: (_, failures) => 10 * failures })
  await timers.run(60)
  assert.equal(await outcome, 'done')
  assert.deepEqual(
    attemptsAtMs.map((atMs) => atMs - startMs),
    [0, 10, 30, 60],
  )
})

test('the last error comes back when there is no further attempt, and the reason of the signal when that ends the wait', async () => {
  const timers = new FakeTime()
  const failing = async (): Promise<never> => {
    throw new Error('no')
  }
  await assert.rejects(repeat(failing, { timers, waitMs: () => null }), { message: 'no' })
  const stop = new AbortController()
  const waiting = repeat(failing, { timers, signal: stop.signal, waitMs: () => 1000 })
  stop.abort(new Error('stopping'))
  await assert.rejects(waiting, { message: 'stopping' })
})
