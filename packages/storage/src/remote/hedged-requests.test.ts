import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { type Deferred, deferred } from '@ottla/base'
import { type ObjectFailure, ObjectStoreError } from '@ottla/base/objects'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { HedgedRequests } from './hedged-requests.ts'

/** A fixture whose requests the test completes manually. */
function fixture() {
  const time = new FakeTime({ isAlone: true })
  const sent: (Deferred<string> & { signal: AbortSignal })[] = []
  const requests = new HedgedRequests({ clock: time, timers: time })
  const outcomes: string[] = []
  const run = (): void => {
    const send = (signal: AbortSignal): Promise<string> => {
      const request = { ...deferred<string>(), signal }
      sent.push(request)
      return request.promise
    }
    requests.run(7, send).then(
      (response) => outcomes.push(response),
      (error: Error) => outcomes.push(error.message),
    )
  }
  const fail = async (index: number, failure: ObjectFailure): Promise<void> => {
    sent[index]!.reject(new ObjectStoreError(`${failure} ${index}`, failure))
    await time.settle()
  }
  return { time, sent, run, fail, outcomes }
}

describe('HedgedRequests', () => {
  test('a hung request is hedged, and aborted when the hedge succeeds', async () => {
    const { time, sent, run, outcomes } = fixture()
    run()
    await time.run(900)
    assert.equal(sent.length, 1)
    await time.run(200)
    assert.equal(sent.length, 2)
    sent[1]!.resolve('answer')
    await time.settle()
    assert.deepEqual(outcomes, ['answer'])
    assert.ok(sent.every(({ signal }) => signal.aborted))
    assert.equal(time.pendingTimers, 0)
  })

  test('a request succeeds soon after an outage in which several hedged requests were dropped', async () => {
    const { time, sent, run, outcomes } = fixture()
    run()
    await time.run(6_000)
    const swallowed = sent.length
    await time.run(1_100)
    assert.deepEqual([swallowed, sent.length], [3, 4])
    sent[3]!.resolve('answer')
    await time.settle()
    assert.deepEqual(outcomes, ['answer'])
  })

  test('during a store outage, sends at most five hedged requests and fails the operation on the second error', async () => {
    const { time, sent, run, fail, outcomes } = fixture()
    run()
    await time.run(60_000)
    assert.equal(sent.length, 5)
    await fail(1, 'unavailable')
    assert.deepEqual(outcomes, [])
    await fail(2, 'unavailable')
    assert.deepEqual(outcomes, ['unavailable 2'])
    assert.ok(sent.every(({ signal }) => signal.aborted))
  })

  test('an error that is specific to the object fails the operation without waiting for other requests', async () => {
    const { time, run, fail, outcomes } = fixture()
    run()
    await time.run(1_500)
    await fail(1, 'absent')
    assert.deepEqual(outcomes, ['absent 1'])
    assert.equal(time.pendingTimers, 0)
  })

  test('an error is returned immediately if no hedged request is in flight', async () => {
    const { time, run, fail, outcomes } = fixture()
    run()
    await fail(0, 'unavailable')
    assert.deepEqual(outcomes, ['unavailable 0'])
    assert.equal(time.pendingTimers, 0)
  })

  test('the hedging delay grows when all requests are slow', async () => {
    const { time, sent, run } = fixture()
    for (let count = 0; count < 5; count++) {
      run()
      await time.run(900)
      sent.at(-1)!.resolve('answer')
      await time.settle()
    }
    sent.length = 0
    run()
    await time.run(3_500)
    assert.equal(sent.length, 1)
    await time.run(200)
    assert.equal(sent.length, 2)
  })
})
