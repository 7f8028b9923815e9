import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { deferred } from '../deferred.ts'
import { FakeTime } from '../testing/fake-time.ts'
import { withTimeout } from './with-timeout.ts'

function fail(message: string): never {
  throw new Error(message)
}

for (const [name, work, expected] of [
  ['returns', () => 'done', 'done'],
  ['resolves', async () => 'done', 'done'],
  ['throws', () => fail('failed'), 'Error: failed'],
  ['rejects', async () => fail('failed'), 'Error: failed'],
] as const) {
  test(`work that ${name} in time settles the wait, and cancels the timer`, async () => {
    const timers = new FakeTime()
    const onTimeout = mock.fn()
    assert.equal(await withTimeout<string>(work, { timers, timeoutMs: 10, onTimeout }).catch(String), expected)
    await timers.run(10)
    assert.equal(onTimeout.mock.callCount(), 0)
  })
}

for (const [name, options, expected] of [
  ['resolves with undefined', {}, undefined],
  ['resolves with the result of onTimeout', { onTimeout: () => 'late' }, 'late'],
  ['rejects with the error of onTimeout', { onTimeout: () => fail('late') }, 'Error: late'],
] as const) {
  test(`at the timeout, the wait ${name}, and ignores a later failure of the work`, async () => {
    const timers = new FakeTime()
    const work = deferred<string>()
    const outcomes: unknown[] = []
    void withTimeout(() => work.promise, { timers, timeoutMs: 10, ...options })
      .catch(String)
      .then((outcome) => outcomes.push(outcome))
    await timers.run(9)
    assert.deepEqual(outcomes, [])
    await timers.run(1)
    work.reject(new Error('failed'))
    await timers.settle()
    assert.deepEqual(outcomes, [expected])
  })
}

test('the timeout comes before a timer of the work that has the same delay', async () => {
  const timers = new FakeTime()
  const work = deferred<string>()
  const start = (): Promise<string> => {
    timers.after(10, () => work.resolve('done'))
    return work.promise
  }
  const outcome = withTimeout(start, { timers, timeoutMs: 10, onTimeout: () => 'late' })
  await timers.run(10)
  assert.equal(await outcome, 'late')
})

test('an infinite timeout starts no timer', async () => {
  const timers = { after: () => fail('A timer was started') }
  assert.equal(await withTimeout(() => 'done', { timers, timeoutMs: Number.POSITIVE_INFINITY }), 'done')
})
