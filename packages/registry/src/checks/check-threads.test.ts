import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { BackgroundThreads } from '@ottla/base/threads'
import { CHECK_MS_MAX, checkInThreads, WAITING_CHECKS_MAX } from './check-threads.ts'
import type { Check } from './check-types.ts'

const { signal } = new AbortController()
const sourceOf = (text: string) => ({ type: 'AVRO', text, references: [], subjects: [], isStored: false }) as const
const comparing = (text: string): Check => ({
  kind: 'can-read',
  source: sourceOf(text),
  writer: sourceOf(text),
  policy: 'STRICT',
})

/**
 * Creates a runner whose threads echo the schema text. They hang on the schema `slow`, and respond after a minute for
 * `delayed`.
 */
function open({ cores = 1 } = {}) {
  const time = new FakeTime()
  const counts = { started: 0, stopped: 0 }
  const threads: BackgroundThreads = {
    start(_, { onMessage }) {
      counts.started++
      time.after(1, () => onMessage(null))
      return {
        post(check) {
          const { text } = (check as Check).source
          if (text !== 'slow') time.after(text === 'delayed' ? 60_000 : 1, () => onMessage({ invalid: text }))
        },
        keepProcess() {},
        [Symbol.asyncDispose]: async () => void counts.stopped++,
      }
    },
  }
  return { time, counts, run: checkInThreads({ threads, timers: time, cpuMs: () => cores * time.monotonicMs() }) }
}

test('a slow compatibility check does not delay schema parsing, and is terminated when it times out', async () => {
  const { time, counts, run } = open()
  const startMs = time.monotonicMs()
  const slow = assert.rejects(run(comparing('slow'), signal), { kind: 'TOO_LARGE' })
  const next = run(comparing('next'), signal)
  assert.deepEqual(await time.until(run({ kind: 'parse', source: sourceOf('quick'), normalize: false }, signal)), {
    invalid: 'quick',
  })
  assert.ok(time.monotonicMs() - startMs < CHECK_MS_MAX)
  await time.until(slow)
  assert.deepEqual([await time.until(next), counts], [{ invalid: 'next' }, { started: 3, stopped: 1 }])
})

test('a check does not time out while the process is starved of CPU', async () => {
  const { time, run } = open({ cores: 0.05 })
  assert.deepEqual(await time.until(run(comparing('delayed'), signal), { withinMs: 61_000 }), { invalid: 'delayed' })
})

test('a check does not time out while the process is paused', async () => {
  const { time, run } = open()
  const checking = run(comparing('delayed'), signal)
  await time.run(10)
  time.stall(60_000)
  assert.deepEqual(await time.until(checking), { invalid: 'delayed' })
})

test('rejects a check immediately when the queue is full', async () => {
  const { time, run } = open()
  const waiting = Array.from({ length: WAITING_CHECKS_MAX }, () => run(comparing('quick'), signal))
  await assert.rejects(run(comparing('quick'), signal), { kind: 'TOO_MANY_REQUESTS' })
  await time.until(Promise.all(waiting))
})
