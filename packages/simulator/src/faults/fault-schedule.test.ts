import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimulatedCluster } from '../cluster.ts'
import { Trial } from '../search/trial.ts'
import type { Fault, FaultHost } from './fault.ts'
import { FaultSchedule } from './fault-schedule.ts'

const STATE = 'follower.truncating'
const KINDS = Array.from({ length: 20 }, (_, index) => `kind-${index}`)

/** Runs a schedule in which broker 2 hits a probe once per second, and no randomly timed fault occurs. */
async function run(seed: number) {
  const trial = new Trial({ seed, faultsMs: 0 })
  await using cluster = await SimulatedCluster.start({ seed, trial })
  const { time } = cluster
  const started: { kind: string; id: number; afterMs: number }[] = []
  let [reachedMs, active] = [0, 0]
  const faults = (host: FaultHost): Fault[] =>
    KINDS.map((kind) => [
      kind,
      (id) => {
        started.push({ kind, id, afterMs: time.monotonicMs() - reachedMs })
        active++
        host.after(60_000, () => active--)
      },
    ])
  const schedule = new FaultSchedule({ cluster, trial, faults, pauseMsMax: 2 ** 32 })
  const probes = cluster.probes!.of(2, () => true)
  for (let second = 0; second < 30; second++) {
    reachedMs = time.monotonicMs()
    probes.reach(STATE)
    await time.run(1_000)
  }
  assert.equal(schedule.calmSinceMs, null)
  schedule.heal()
  assert.deepEqual([active, schedule.calmSinceMs], [0, time.monotonicMs()])
  return { started, isTrigger: trial.features.has(`after:${STATE}`) }
}

test('some runs inject a fault within milliseconds of a probe hit, usually into the broker that hit the probe', async () => {
  const runs = []
  for (let seed = 1; seed <= 8; seed++) runs.push(await run(seed))
  assert.deepEqual(new Set(runs.map(({ isTrigger }) => isTrigger)), new Set([true, false]))
  for (const { started, isTrigger } of runs) {
    assert.equal(started.length > 0, isTrigger)
    assert.ok(started.every(({ afterMs }) => afterMs <= 12))
    assert.ok(new Set(started.map(({ kind }) => kind)).size <= 5)
    assert.ok(2 * started.filter(({ id }) => id === 2).length >= started.length)
  }
})
