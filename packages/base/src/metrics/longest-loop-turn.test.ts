import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '../time/clock.ts'
import { systemTimers } from '../time/node-timers.ts'
import { LongestTurn } from './longest-loop-turn.ts'

test('measures the longest event loop iteration, including all callbacks, and resets on each read', async () => {
  using turns = new LongestTurn()
  await systemTimers.sleep(1)
  turns.takeMs()
  const endMs = systemClock.monotonicMs() + 30
  while (systemClock.monotonicMs() < endMs);
  await systemTimers.sleep(1)
  const longestMs = turns.takeMs()
  assert.ok(longestMs >= 29, `${longestMs}`)
  assert.equal(turns.takeMs(), 0)
})
