import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bareResult, type Case, type Result, replayCommand } from './case.ts'
import { SHRINK_RUNS_MAX, shrink } from './fuzz.ts'

/** A scenario with `count` features, whose anomalies depend on which features are enabled. */
function scenario(count: number, anomalies: (features: readonly string[], faultsMs: number) => string[]) {
  const all = Array.from({ length: count }, (_, index) => `f${index}`)
  const ran: Case[] = []
  const run = async (one: Case): Promise<Result> => {
    ran.push(one)
    const features = all.filter((feature) => !one.without?.includes(feature))
    return { ...bareResult(one, { anomalies: anomalies(features, one.faultsMs!), cpuMs: 0 }), features }
  }
  return { ran, shrunk: async () => await shrink(await run({ focus: 'x', seed: 1, faultsMs: 8_000 }), run) }
}

test('shrinking keeps only the features and the fault duration that the failure needs', async () => {
  const { shrunk } = scenario(16, (on, ms) =>
    on.includes('f2') && on.includes('f11') && ms >= 1_400 ? ['lost: x'] : [],
  )
  const { features, case: one } = await shrunk()
  assert.deepEqual([features, one.faultsMs], [['f2', 'f11'], 1_500])
})

test('shrinking does not switch to a different kind of anomaly', async () => {
  const { features, anomalies } = await scenario(4, (on) => [on.includes('f1') ? 'lost: x' : 'stuck: y']).shrunk()
  assert.deepEqual([features, anomalies], [['f1'], ['lost: x']])
})

test('shrinking ends after a bounded number of runs', async () => {
  const { ran, shrunk } = scenario(500, (on) => (on.length === 500 ? ['lost: x'] : []))
  assert.equal((await shrunk()).features.length, 500)
  assert.equal(ran.length, 1 + SHRINK_RUNS_MAX)
})

test('the replay command quotes arguments that a shell would split', () => {
  assert.equal(replayCommand({ focus: 'log', seed: 7 }), 'npm run fuzz -- --focus log --seed 7')
  assert.equal(
    replayCommand({ focus: 'a', seed: 0, faultsMs: 5, plant: 'b', without: ['fault:kill', "it's"] }),
    `npm run fuzz -- --focus a --seed 0 --faults-ms 5 --plant b --without 'fault:kill,it'\\''s'`,
  )
})
