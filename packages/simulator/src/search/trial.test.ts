import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Trial } from './trial.ts'

const NAMES = ['a', 'b', 'c', 'd', 'e', 'f']
const SEEDS = Array.from({ length: 300 }, (_, seed) => seed)

function choices(seed: number, without: readonly string[] = []) {
  const trial = new Trial({ seed, faultsMs: 0, without })
  const made = { has: trial.has('has', 3), pick: trial.pick('pick', [1, 2, 1]), some: trial.some(NAMES, 2) }
  return { ...made, features: [...trial.features] }
}

test('enables a feature in the configured fraction of runs, and records only non-default values', () => {
  const all = SEEDS.map((seed) => choices(seed))
  const count = all.filter(({ has }) => has).length
  assert.ok(count > 70 && count < 130, `${count} of 300`)
  assert.deepEqual(new Set(all.flatMap(({ some }) => some)), new Set(NAMES))
  for (const { has, pick, some, features } of all) {
    assert.deepEqual(features, [...(has ? ['has'] : []), ...(pick === 2 ? ['pick'] : []), ...some])
  }
})

test('disabling a feature does not affect other random choices', () => {
  for (const seed of SEEDS) {
    const { has, some } = choices(seed)
    const { features: _, ...without } = choices(seed, ['pick', 'a'])
    assert.deepEqual(without, { has, pick: 1, some: some.filter((name) => name !== 'a') })
  }
})

test('the same seed produces different random choices in different scenarios', () => {
  const [one, other] = ['one', 'other'].map((scenario) =>
    new Trial({ seed: 1, faultsMs: 0, scenario }).random('x').float(),
  )
  assert.notEqual(one, other)
})
