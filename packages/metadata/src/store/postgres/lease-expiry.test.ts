import assert from 'node:assert/strict'
import { test } from 'node:test'
import { expiredLeases, needsWriteProbe, type Observation, observe } from './lease-expiry.ts'

/** Null is a failed request. */
type Step = readonly [atMs: number, renewals: number, server?: string] | null

function after(steps: readonly Step[]): Observation {
  return steps.reduce<Observation | null>((previous, step) => {
    if (step === null) return null
    const [atMs, renewals, server = 'first'] = step
    return observe(previous, { server, atMs, leases: [{ id: '1', ttlMs: 1500, renewals }] })
  }, null)!
}

// biome-ignore format: a table
const CASES: readonly (readonly [name: string, steps: readonly Step[], state: 'fresh' | 'overdue' | 'expired'])[] = [
  ['is new', [[9000, 0]], 'fresh'],
  ['has been silent for less than a third of its TTL', [[1, 0], [500, 0]], 'fresh'],
  ['has been silent for a third of its TTL', [[1, 0], [501, 0]], 'overdue'],
  ['has been silent for nearly its TTL', [[0, 0], [1000, 0], [1499, 0]], 'overdue'],
  ['has been silent for its TTL', [[0, 0], [1000, 0], [1500, 0]], 'expired'],
  ['was renewed', [[0, 0], [1000, 0], [1500, 1]], 'fresh'],
  ['was silent while the server or the observer was paused', [[0, 0], [60_000, 0]], 'overdue'],
  ['was silent before an outage', [[0, 0], [1000, 0], null, [1500, 0]], 'fresh'],
  ['was silent on another server', [[0, 0], [1000, 0], [1500, 0, 'second']], 'fresh'],
]

for (const [name, steps, state] of CASES) {
  test(`a lease that ${name} is ${state}`, () => {
    const observation = after(steps)
    assert.equal(needsWriteProbe(observation), state !== 'fresh')
    assert.equal(expiredLeases(observation).length, state === 'expired' ? 1 : 0)
  })
}

test('each lease has its own time, and one overdue lease requires the write', () => {
  const leases = ['1', '2'].map((id) => ({ id, ttlMs: 1500, renewals: 0 }))
  const observation = observe(after([[0, 0]]), { server: 'first', atMs: 600, leases })
  assert.deepEqual(
    observation.leases.map(({ silentMs }) => silentMs),
    [600, 0],
  )
  assert.deepEqual([needsWriteProbe(observation), needsWriteProbe(null)], [true, false])
})
