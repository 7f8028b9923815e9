import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import type { ClusterState } from './cluster-state.ts'
import { planBalance, TooFewBrokersError } from './plan.ts'
import { weakenedBy } from './redundancy.ts'

/** `racks` and `hosts` have a letter for each broker from 1 on. The others have a digit for each broker. */
interface Given {
  readonly racks?: string
  readonly hosts?: string
  readonly from: string
  /** The target of a move in progress. */
  readonly moving?: string
  readonly lagging?: string
  readonly stopped?: string
}

const idsIn = (digits = ''): number[] => Array.from(digits, Number)

function clusterOf({ racks = '', hosts = 'stuvwx', from, moving = from, lagging, stopped = '' }: Given) {
  const all = Array.from(hosts, (host, index) => ({ id: index + 1, host, rack: racks[index] ?? null }))
  const named = { topic: 't', partition: 0 }
  const isMoving = moving !== from
  const state = {
    brokers: all.filter(({ id }) => !stopped.includes(`${id}`)),
    partitions: [{ ...named, replicas: idsIn(moving), leader: 1, bytes: 1, isMoving, lagging: idsIn(lagging) }],
  }
  const adding = idsIn(moving).filter((id) => !from.includes(`${id}`))
  const removing = idsIn(from).filter((id) => !moving.includes(`${id}`))
  return { state, running: isMoving ? [{ ...named, replicas: [...idsIn(moving), ...removing], adding, removing }] : [] }
}

// biome-ignore format: a table
const CASES: readonly (readonly [rule: string, Given, to: string | null, weakening: string])[] = [
  ['two and two replicas become three and one', { racks: 'aabbab', from: '1234' }, '1235', 'rack 2>1'],
  ['a replica moves within its rack', { racks: 'aabbab', from: '1234' }, '1236', ''],
  ['two and one replicas become one and two', { racks: 'aabb', from: '123' }, '134', ''],
  ['three and one replicas become two and two', { racks: 'aabbab', from: '1235' }, '1234', ''],
  ['a rack is left', { racks: 'abca', from: '123' }, '124', 'rack 2>1'],
  ['a replica joins another on its host', { hosts: 'stus', from: '123' }, '124', 'host 2>1'],
  ['a host is gained at the cost of a rack', { racks: 'aabba', hosts: 'stuuv', from: '1234' }, '1235', 'rack 2>1'],
  ['the replication factor falls, on a single host', { hosts: 'sss', from: '123' }, '12', 'broker 2>1'],
  ['a lagging replica is removed', { from: '123', lagging: '3' }, '12', ''],
  ['a stopped broker is replaced in another rack', { racks: 'aabba', from: '1234', stopped: '4' }, '1235', ''],
  ['an unfinished copy is cancelled', { from: '123', moving: '423', lagging: '4' }, null, ''],
  ['a copy in the ISR is cancelled', { from: '123', moving: '423', lagging: '3' }, null, 'broker 2>1'],
  ['a copy in the ISR is cancelled, on a single host', { hosts: 'ssss', from: '12', moving: '42', lagging: '2' }, null, 'broker 1>0'],
  ['a new target drops a copy in the ISR', { from: '123', moving: '423', lagging: '3' }, '125', 'broker 2>1'],
  ['a new target keeps it', { from: '123', moving: '423', lagging: '3' }, '421', ''],
  ['a move ends with fewer replicas than it has had in between', { from: '12', moving: '34', lagging: '4' }, '35', ''],
]

for (const [rule, given, to, expected] of CASES) {
  test(`a partition is ${expected === '' ? 'not ' : ''}weakened if ${rule}`, () => {
    const weakened = weakenedBy(clusterOf(given), [{ topic: 't', partition: 0, to: to === null ? null : idsIn(to) }])
    assert.equal(weakened.map(({ loss, before, after }) => `${loss} ${before}>${after}`).join(), expected)
  })
}

const clusters = fc
  .array(fc.record({ rack: fc.constantFrom('a', 'a', 'b', 'b', 'c'), machine: fc.nat(2) }), {
    minLength: 3,
    maxLength: 9,
  })
  .chain((places) => {
    const brokers = places.map(({ rack, machine }, index) => ({ id: index + 1, rack, host: `${rack}${machine}` }))
    const replicas = fc.shuffledSubarray(
      brokers.map(({ id }) => id),
      { minLength: 2, maxLength: Math.min(5, brokers.length) },
    )
    return fc
      .array(fc.record({ replicas, bytes: fc.nat(1000) }), { minLength: 1, maxLength: 16 })
      .map((rows): ClusterState => {
        const partitions = rows.map((row, partition) => ({
          ...row,
          topic: 't',
          partition,
          leader: row.replicas[0]!,
          isMoving: false,
        }))
        return { brokers, partitions }
      })
  })

function mostInOne({ brokers }: ClusterState, replicas: readonly number[], domain: 'rack' | 'host'): number {
  return Math.max(
    ...Array.from(Map.groupBy(replicas, (id) => brokers[id - 1]![domain]).values(), ({ length }) => length),
  )
}

test('a balance never adds to the fullest rack or host of a partition, however unequal the racks are', async () => {
  const property = fc.property(clusters, (state) => {
    for (const { from, to } of planBalance(state).moves)
      for (const domain of ['rack', 'host'] as const)
        assert.ok(mostInOne(state, to, domain) <= mostInOne(state, from, domain), `${from} to ${to}`)
  })
  await fc.assert(property, { numRuns: 300 })
})

test('a drain weakens a partition only if every other broker would', async () => {
  const property = fc.property(clusters, (state) => {
    fc.pre(state.partitions.every(({ replicas }) => replicas.length < state.brokers.length))
    const cluster = { state, running: [] }
    for (const { topic, partition } of weakenedBy(cluster, planBalance(state, { drain: [1] }).moves)) {
      const { replicas } = state.partitions[partition]!
      for (const { id } of state.brokers.filter((one) => !replicas.includes(one.id))) {
        const to = replicas.map((one) => (one === 1 ? id : one))
        assert.equal(weakenedBy(cluster, [{ topic, partition, to }]).length, 1, `${replicas} to ${to}`)
      }
    }
  })
  await fc.assert(property, { numRuns: 300 })
})

test('three replicas in one of two racks and one in the other become two and two', () => {
  const { moves } = planBalance(clusterOf({ racks: 'aaabbb', from: '1234' }).state)
  assert.deepEqual(moves[0]!.to.map((id) => 'aaabbb'[id - 1]).sort(), ['a', 'a', 'b', 'b'])
})

test('a replica is drained only to a broker in each of whose log directories it fits', () => {
  const drain = (replicaBytesMax: number) => {
    const brokers = [
      { id: 1, rack: null },
      { id: 2, rack: null, freeBytes: 200, replicaBytesMax },
    ]
    const partitions = [{ topic: 't', partition: 0, replicas: [1], leader: 1, bytes: 100, isMoving: false }]
    return planBalance({ brokers, partitions }, { drain: [1] })
  }
  assert.equal(drain(100).moves.length, 1)
  assert.throws(() => drain(99), TooFewBrokersError)
})
