import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { TokenGuesses } from './token-guesses.ts'

const [HOST, NEIGHBOR] = ['192.0.2.7', '192.0.2.8']

/** A number waits for that many ms. `leave` disconnects the callers so far. */
type Step = readonly [address: string, guesses: number] | number | 'leave'

async function outcomeOf(steps: readonly Step[], address: string) {
  const timers = new FakeTime({ isAlone: true })
  const counts = { answered: 0, warnings: 0 }
  const guesses = new TokenGuesses({ service: 'console', timers, logger: { warn: () => counts.warnings++ } })
  let callers = new AbortController()
  for (const step of steps) {
    if (step === 'leave') {
      callers.abort()
      callers = new AbortController()
    } else if (typeof step !== 'number')
      for (let i = 0; i < step[1]; i++) void guesses.wait(step[0], callers.signal).then(() => counts.answered++)
    await timers.run(typeof step === 'number' ? step : 0)
  }
  return [guesses.areTooMany(address), counts.answered, counts.warnings]
}

/** The outcome is whether the address is blocked, the number of answered guesses, and the number of warnings. */
const CASES: readonly (readonly [string, readonly Step[], string, readonly [boolean, number, number]])[] = [
  ['nine pending guesses do not block an address', [[HOST, 9]], HOST, [false, 0, 1]],
  ['ten pending guesses block it for a second', [[HOST, 10], 999], HOST, [true, 0, 1]],
  ['the guesses are answered after that second', [[HOST, 10], 1_000], HOST, [false, 10, 1]],
  ['an answer makes room for a guess', [[HOST, 1], 500, [HOST, 9], 500], HOST, [false, 1, 1]],
  ['an answer makes room for only one guess', [[HOST, 1], 500, [HOST, 9], 500, [HOST, 1]], HOST, [true, 1, 1]],
  ['a guess after a pause is logged again', [[HOST, 2], 1_000, [HOST, 9]], HOST, [false, 2, 2]],
  ['callers that disconnect are no longer pending', [[HOST, 10], 'leave'], HOST, [false, 10, 1]],
  ['another IPv4 address is not blocked', [[HOST, 10], 1, [NEIGHBOR, 1]], NEIGHBOR, [false, 0, 2]],
  ['an IPv6 network is blocked as a whole', [['2001:db8::1', 5], 1, ['2001:db8::2', 5]], '2001:db8::3', [true, 0, 1]],
  ['another IPv6 network is not blocked', [['2001:db8::1', 10]], '2001:db8:0:1::1', [false, 0, 1]],
]

for (const [rule, steps, address, expected] of CASES)
  test(rule, async () => assert.deepEqual(await outcomeOf(steps, address), expected))
