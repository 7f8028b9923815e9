import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { ProtocolError } from '@ottla/protocol'
import type { Coordinator } from '../../coordinator.ts'
import { SessionTimeout } from './session-timeout.ts'

const SETTING = 'consumer.session.timeout.ms'
const AGE_MS_MAX = 300_000

/** Each of `answers` is the value in one response to DescribeConfigs, or the request's error. */
function timeoutOf(...answers: (string | null | Error)[]) {
  const time = new FakeTime()
  const changes: number[] = []
  const once = async ({ request }: { request: unknown }) => {
    assert.deepEqual(request, { resources: [{ resourceType: 32, resourceName: 'g', configurationKeys: [SETTING] }] })
    const value = answers.shift()
    if (value instanceof Error) throw value
    return {
      results: [
        {
          configs: [
            { name: 'other', value: '1' },
            { name: SETTING, value },
          ],
        },
      ],
    }
  }
  const timeout = new SessionTimeout({ key: 'g', client: { ports: { clock: time } }, once } as unknown as Coordinator)
  const listener = {
    onChanged: (timeoutMs: number) => void changes.push(timeoutMs),
    signal: new AbortController().signal,
  }
  const after = async (delayMs: number, response = {}): Promise<number> => {
    await time.run(delayMs)
    time.jumpWall(AGE_MS_MAX)
    const timeoutMs = timeout.of({ groupSessionTimeoutMs: 0, heartbeatIntervalMs: 5_000, ...response }, listener)
    await time.settle()
    return timeoutMs
  }
  return { after, changes, answers }
}

test('a timeout that the broker reports needs no request', async () => {
  const { after, answers } = timeoutOf('7000')
  assert.deepEqual([await after(0, { groupSessionTimeoutMs: 9_000 }), answers.length], [9_000, 1])
})

test('the group’s setting replaces the guess, is read again every five minutes, and is announced if it has changed', async () => {
  const { after, changes, answers } = timeoutOf('7000', '7000', '8000')
  assert.deepEqual([await after(1), await after(AGE_MS_MAX - 1), answers.length], [45_000, 7_000, 2])
  assert.deepEqual([await after(1), await after(AGE_MS_MAX), await after(0)], [7_000, 7_000, 8_000])
  assert.deepEqual(changes, [7_000, 8_000])
})

for (const answer of [null, '0', 'soon', new ProtocolError('GROUP_AUTHORIZATION_FAILED')]) {
  test(`after the answer ${answer}, the guess stays, and the broker is not asked with each heartbeat`, async () => {
    const { after, changes, answers } = timeoutOf(answer, '7000')
    assert.deepEqual([await after(0), await after(1, { heartbeatIntervalMs: 30_000 })], [45_000, 60_000])
    assert.deepEqual([changes, answers.length], [[], 1])
  })
}

test('after a retriable error, the next heartbeat retries', async () => {
  const { after } = timeoutOf(new ProtocolError('NOT_COORDINATOR'), '7000')
  assert.deepEqual([await after(0), await after(1), await after(1)], [45_000, 45_000, 7_000])
})
