import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nextTurn, systemClock, systemTimers } from '@ottla/base/time'
import { DialQueue, queuedMsSince } from './dial-queue.ts'

test('connections start in order, and other work runs between them', async () => {
  const queue = new DialQueue(systemClock, systemTimers)
  for (const count of [40, 30]) {
    const started: number[] = []
    const all = Array.from({ length: count }, (_, index) => queue.admit().then(() => started.push(index)))
    await all[0]
    await nextTurn(systemTimers)
    assert.ok(started.length < count / 2)
    await Promise.all(all)
    assert.deepEqual(started, [...all.keys()])
  }
})

test('only the wait after a record was due counts as its time in the queue', () => {
  const queuedMs = [50, 130, 200, 900].map((dueMs) => queuedMsSince({ fromMs: 100, toMs: 200 }, dueMs))
  assert.deepEqual(queuedMs, [100, 70, 0, 0])
})
