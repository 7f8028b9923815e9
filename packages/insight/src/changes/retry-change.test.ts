import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { BrokersUnreachableError, ConnectionClosedError } from '@ottla/client/errors'
import { retryChange } from './retry-change.ts'

const { signal } = new AbortController()
const UNKNOWN = Object.assign(new Error('The request timed out'), { error: 'REQUEST_TIMED_OUT' })

/**
 * Runs a change whose attempts have the given results. The last result is used for all further attempts, and a result
 * that is an error is thrown.
 */
function changing(...results: readonly unknown[]) {
  const time = new FakeTime()
  const client = {
    backoff: { firstMs: 100, maxMs: 1000 },
    ports: { clock: time, timers: time, random: seededRandom(1) },
  }
  const attempts: boolean[] = []
  const change = async (mayBeDone: boolean): Promise<unknown> => {
    attempts.push(mayBeDone)
    const attemptResult = results[Math.min(attempts.length, results.length) - 1]
    if (attemptResult instanceof Error) throw attemptResult
    return attemptResult
  }
  return { time, attempts, done: retryChange(client as never, change, { signal }) }
}

test('retries a request whose outcome is unknown, and indicates that it may already have been applied', async () => {
  const known = [{ name: 't', error: null }]
  const { time, attempts, done } = changing(
    new ConnectionClosedError('Lost'),
    [{ error: UNKNOWN }],
    [UNKNOWN],
    UNKNOWN,
    known,
  )
  await time.run(10_000)
  assert.equal(await done, known)
  assert.deepEqual(attempts, [false, true, true, true, true])
})

test('returns partial results if one outcome stays unknown, and does not retry a non-retriable error', async () => {
  const partly = [
    { name: 'a', error: null },
    { name: 'b', error: UNKNOWN },
  ]
  const { time, done } = changing(partly)
  await time.run(40_000)
  assert.equal(await done, partly)
  const rejected = changing(new Error('Refused'))
  await assert.rejects(rejected.done, /Refused/)
  assert.deepEqual(rejected.attempts, [false])
})

test('retries retriable errors after a lost response, and reports an unknown outcome if they persist', async () => {
  const unreachable = new BrokersUnreachableError('Nobody answers')
  const known = changing(new ConnectionClosedError('Lost'), unreachable, unreachable, 'known')
  await known.time.run(10_000)
  assert.equal(await known.done, 'known')
  const unknown = changing(new ConnectionClosedError('Lost'), unreachable)
  const rejected = assert.rejects(unknown.done, /Lost/)
  await unknown.time.run(40_000)
  await rejected
  const unasked = changing(unreachable)
  await assert.rejects(unasked.done, unreachable)
  assert.deepEqual(unasked.attempts, [false])
})
