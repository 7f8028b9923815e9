import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BalancedPartition, Traffic } from './cluster-state.ts'
import { costsOf, Loads } from './loads.ts'

const KIB = 1024

/** The brokers count from 0, and loads are in KiB per second. */
function loadsOf(...values: number[]): Loads {
  const loads = new Loads(values.keys())
  for (const [id, load] of values.entries()) loads.add(id, load * KIB)
  return loads
}

test('a replica costs what is produced, and a leader also what it sends and its requests, unless that is negligible', () => {
  const partitionOf = (traffic?: Partial<Traffic>) =>
    ({
      replicas: [1, 2, 3],
      traffic: traffic && { bytesIn: 0, bytesOut: 0, requests: 0, ...traffic },
    }) as unknown as BalancedPartition
  const partitions = [
    { bytesIn: 100.2, bytesOut: 1_000, requests: 2 },
    { bytesIn: 1, bytesOut: 16_381 },
    { bytesIn: 1, bytesOut: 16_380 },
    undefined,
  ]
  assert.deepEqual(costsOf(partitions.map(partitionOf)), [
    { replica: 100, leader: 200 + 1_000 + 16_384 },
    { replica: 1, leader: 16_383 },
    { replica: 0, leader: 0 },
    { replica: 0, leader: 0 },
  ])
})

test('a broker is overloaded beyond a tenth of the mean and 64 KiB, and stopped brokers do not count', () => {
  const cases = [loadsOf(1_100, 900), loadsOf(1_101, 899), loadsOf(128, 0), loadsOf(130, 0)]
  assert.deepEqual(
    cases.map((loads) => loads.isOverloaded(0)),
    [false, true, false, true],
  )
  const loads = loadsOf(300, 100)
  for (const id of [7, undefined]) loads.add(id, 1e9)
  assert.deepEqual([loads.shareOf(0), loads.shareOf(1)], [1.5, 0.5])
})

for (const [rule, values, load, isImproved, isHarmed] of [
  ['from an overloaded broker', [1_200, 900, 900], 100, true, false],
  ['to an underloaded broker', [1_100, 800, 1_100], 100, true, false],
  ['between brokers at the edges of the tolerance', [1_100, 900], 100, false, false],
  ['that leaves half of the tolerance as a margin', [1_200, 800], 350, true, false],
  ['that leaves less of a margin', [1_200, 800], 351, false, false],
  ['that swaps the loads', [1_200, 800], 400, false, false],
  ['that overshoots', [1_200, 800], 401, false, true],
  ['of nothing', [1_200, 800], 0, false, false],
  ['within the tolerance', [1_000, 1_000], 100, false, false],
  ['beyond the tolerance', [1_000, 1_000], 101, false, true],
  ['that overloads only its target', [1_100, 1_050, 850], 51, false, true],
  ['that underloads only its source', [950, 900, 1_150], 51, false, true],
] as const) {
  test(`a shift ${rule} ${isImproved ? 'improves' : isHarmed ? 'harms' : 'neither improves nor harms'} the loads`, () => {
    const loads = loadsOf(...values)
    const shift = { from: 0, to: 1, load: load * KIB }
    assert.deepEqual([loads.isImprovedBy(shift), loads.isHarmedBy(shift)], [isImproved, isHarmed])
  })
}

test('the overload is what exceeds the tolerance, as a multiple of the mean, and the worst broker counts most', () => {
  const cases = [loadsOf(0, 0), loadsOf(1_100, 900), loadsOf(1_600, 400), loadsOf(1_400, 1_500, 100)]
  assert.deepEqual(
    cases.map(({ overload }) => overload),
    [0, 0, 0.5, 0.5],
  )
})
