import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { applyRevision, encodeSupports, supportsKey } from '@ottla/metadata'
import { plaintext } from '../../testing/controller-fixture.ts'
import { clusterImage } from '../../testing/plan-image.ts'
import { type PlaceableBroker, placeableBroker, placeableBrokers, placeReplicas, spreadOverRacks } from './placement.ts'

const broker = (id: number, rack: string | null = null, fenced = false): PlaceableBroker => ({ id, rack, fenced })
const request = { count: 3, replicationFactor: 2, start: 0 }

/** Broker ids are assigned to the racks in consecutive blocks. */
function racksOf(...sizes: number[]): PlaceableBroker[] {
  return sizes
    .flatMap((size, rack) => Array.from({ length: size }, () => `r${rack}`))
    .map((rack, id) => broker(id, rack))
}

function heldBy(brokers: readonly PlaceableBroker[], ids: readonly number[]): number[] {
  return brokers.map(({ id }) => ids.filter((one) => one === id).length)
}

const leadersOf = (placed: readonly number[][]): number[] => placed.map(([leader]) => leader!)
const rangeOf = (counts: readonly number[]): number => Math.max(...counts) - Math.min(...counts)

function assertEvenRounds(
  brokers: readonly PlaceableBroker[],
  requested: { replicationFactor: number; start: number },
): void {
  const placed = placeReplicas(brokers, { ...requested, count: 3 * brokers.length })
  for (let first = 0; first < placed.length; first += brokers.length) {
    const round = placed.slice(first, first + brokers.length)
    const ranges = [leadersOf(round), round.flat()].map((ids) => rangeOf(heldBy(brokers, ids)))
    if (ranges.some((range) => range > 0)) assert.fail(`uneven: ${JSON.stringify({ ...requested, round })}`)
  }
}

test('placement balances leaders and replicas in each round, for common cluster sizes and any start index', () => {
  for (const sizes of [[3], [4], [5], [6], [12], [2, 2], [3, 3], [2, 2, 2], [3, 3, 3], [4, 4, 4], [2, 2, 2, 2]]) {
    const brokers = racksOf(...sizes)
    // The placement is periodic in the start index, so testing one full period covers all cases.
    const starts = brokers.length * sizes[0]! * Math.max(1, sizes[0]! - 1) * Math.max(1, sizes.length - 1)
    for (let start = 0; start < starts; start++) {
      for (const replicationFactor of [2, 3]) assertEvenRounds(brokers, { replicationFactor, start })
    }
  }
})

test('replicas are balanced in each placement round if all racks and machines have equal numbers of brokers', async () => {
  const upTo = (max: number) => fc.integer({ min: 1, max })
  const shapes = fc.record({ racks: upTo(4), machines: upTo(3), each: upTo(2), factor: upTo(5), start: fc.nat(30_000) })
  await fc.assert(
    fc.property(shapes, ({ racks, machines, each, factor, start }) => {
      const brokers = racksOf(...Array.from({ length: racks }, () => machines * each)).map((one) => ({
        ...one,
        machine: `m${Math.floor(one.id / each)}`,
      }))
      assertEvenRounds(brokers, { replicationFactor: Math.min(factor, brokers.length), start })
    }),
  )
})

test('the unfenced brokers get equal numbers of replicas while one is fenced', () => {
  const brokers = [1, 2, 3, 4, 5, 6].map((id) => broker(id, null, id === 3))
  for (let start = 0; start < 20; start++) {
    const placed = placeReplicas(brokers, { count: 5, replicationFactor: 3, start })
    assert.deepEqual(heldBy(brokers, placed.flat()), [3, 3, 0, 3, 3, 3])
  }
})

test('with three racks of any size, replica counts within a rack differ by at most one', async () => {
  const size = fc.integer({ min: 1, max: 4 })
  await fc.assert(
    fc.property(fc.tuple(size, size, size), fc.integer({ min: 1, max: 40 }), fc.nat(12_000), (sizes, count, start) => {
      const brokers = racksOf(...sizes)
      const ids = placeReplicas(brokers, { count, replicationFactor: 3, start }).flat()
      for (const rack of Map.groupBy(brokers, (one) => one.rack).values()) assert.ok(rangeOf(heldBy(rack, ids)) <= 1)
    }),
  )
})

test('the first follower of each leader rotates through all brokers in other racks', () => {
  const brokers = racksOf(3, 3, 3)
  const rounds = placeReplicas(brokers, { count: 6 * 9, replicationFactor: 3, start: 4 })
  const topics = Array.from({ length: 6 * 9 }, (_, start) =>
    placeReplicas(brokers, { count: 1, replicationFactor: 3, start }),
  )
  for (const placed of [rounds, topics.flat()]) {
    const followers = placed.filter(([leader]) => leader === 0).map(([, follower]) => follower)
    assert.deepEqual(followers.toSorted(), [3, 4, 5, 6, 7, 8])
  }
})

test('no broker inherits more than half of a failed broker’s leaderships, even with unequal racks or a fenced broker', () => {
  const withFenced = racksOf(2, 2, 2).map((one) => ({ ...one, fenced: one.id === 0 }))
  for (const brokers of [racksOf(3, 2, 2), withFenced]) {
    const count = 12 * brokers.filter(({ fenced }) => !fenced).length
    for (let start = 0; start < 120; start++) {
      const placed = placeReplicas(brokers, { count, replicationFactor: 3, start })
      for (const same of Map.groupBy(placed, ([leader, second]) => `${leader} ${second}`).values()) {
        assert.ok(same.length <= 6, `start index ${start}: ${same.length} of 12 placements are like ${same[0]}`)
      }
    }
  }
})

test('leaders are assigned round robin', () => {
  const placed = placeReplicas([broker(3), broker(1), broker(2)], { ...request, count: 6 })
  assert.deepEqual(
    placed.map(([leader]) => leader),
    [1, 2, 3, 1, 2, 3],
  )
})

test('the second placement round rotates the followers to spread the load of a failed broker', () => {
  const placed = placeReplicas([broker(1), broker(2), broker(3)], { ...request, count: 6 })
  assert.deepEqual(placed, [
    [1, 2],
    [2, 3],
    [3, 1],
    [1, 3],
    [2, 1],
    [3, 2],
  ])
})

test('added partitions keep the leaders and replicas of the topic balanced, for any start index', async () => {
  const brokers = racksOf(2, 2, 2)
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 11 }), fc.nat(6000), fc.nat(6000), (count, first, second) => {
      const existing = placeReplicas(brokers, { count, replicationFactor: 3, start: first })
      const all = [
        ...existing,
        ...placeReplicas(brokers, { existing, count: 12 - count, replicationFactor: 3, start: second }),
      ]
      assert.equal(rangeOf(heldBy(brokers, leadersOf(all))), 0)
      // After a partial round, a broker that leads no partition yet may already have its full share of replicas.
      assert.ok(rangeOf(heldBy(brokers, all.flat())) <= (count === 6 ? 0 : 2))
    }),
  )
})

test('no rack holds two replicas of a partition while another rack holds none', () => {
  const brokers = [broker(1, 'a'), broker(2, 'a'), broker(3, 'b'), broker(4, 'b')]
  for (const replicas of placeReplicas(brokers, { ...request, count: 12 })) {
    assert.equal(new Set(replicas.map((id) => (id < 3 ? 'a' : 'b'))).size, 2)
  }
})

test('replicas are spread evenly across racks, even if there are fewer racks than replicas', () => {
  const brokers = [1, 2, 3, 4, 5, 6].map((id) => broker(id, id < 4 ? 'a' : 'b'))
  for (const replicas of placeReplicas(brokers, { ...request, count: 30, replicationFactor: 4 })) {
    assert.equal(replicas.filter((id) => id < 4).length, 2, `${replicas}`)
  }
})

test('replicas are balanced within a rack, and partitions with the same leader get different first followers', () => {
  const brokers = ['a', 'a', 'b', 'b', 'c', 'c', 'c'].map((rack, i) => broker(i + 1, rack))
  const placed = placeReplicas(brokers, { ...request, count: 7 * 12, replicationFactor: 3 })
  const held = brokers.map(({ id }) => placed.filter((replicas) => replicas.includes(id)).length)
  assert.deepEqual(held, [42, 42, 42, 42, 28, 28, 28])
  const nextOfFirst = placed.filter(([leader]) => leader === 1).map(([, second]) => second)
  assert.ok(new Set(nextOfFirst).size >= 4, `${nextOfFirst}`)
})

test('replicas are spread evenly over different machines without any configuration', () => {
  const brokers = [1, 2, 3, 4, 5, 6].map((id) => ({ ...broker(id), machine: `m${Math.ceil(id / 2)}` }))
  const placed = placeReplicas(brokers, { ...request, count: 60, replicationFactor: 3 })
  for (const replicas of placed) assert.equal(new Set(replicas.map((id) => Math.ceil(id / 2))).size, 3, `${replicas}`)
  const held = brokers.map(({ id }) => placed.filter((replicas) => replicas.includes(id)).length)
  assert.deepEqual(new Set(held), new Set([30]))
})

test('placement ignores a machine id reported by an earlier incarnation of the broker', () => {
  const machineAfter = (incarnation: string): string | undefined => {
    const value = encodeSupports({ incarnation, ranges: new Map(), machine: 'm' })
    const image = applyRevision(clusterImage([{}]), 21, [{ key: supportsKey(2), value, revision: 21 }])
    return placeableBroker(image, 2)?.machine
  }
  assert.equal(machineAfter(plaintext(2).incarnation), 'm')
  assert.equal(machineAfter('another'), undefined)
})

test('brokers without a machine id are treated as running on separate machines', () => {
  const reported = [1, 2, 3, 4].map((id) => ({ ...broker(id), machine: `m${9 - id}` }))
  const untold = [1, 2, 3, 4].map((id) => broker(id))
  const mixed = [{ ...broker(1), machine: 'm' }, { ...broker(2), machine: 'm' }, broker(3)]
  const many = { ...request, count: 24, replicationFactor: 3 }
  assert.deepEqual(placeReplicas(reported, many), placeReplicas(untold, many))
  for (const replicas of placeReplicas(mixed, { ...request, count: 12 })) assert.ok(replicas.includes(3))
})

test('two replicas of a partition are placed on the same machine or rack only if there are too few machines or racks', async () => {
  const machines = fc.array(
    fc.record({ rack: fc.constantFrom('a', 'b', 'c'), brokers: fc.integer({ min: 1, max: 3 }) }),
    {
      minLength: 1,
      maxLength: 5,
    },
  )
  await fc.assert(
    fc.property(machines, fc.nat(100), fc.integer({ min: 1, max: 4 }), (all, start, rf) => {
      const names = all.flatMap(({ rack, brokers }, i) =>
        Array.from({ length: brokers }, () => ({ rack, machine: `m${i}` })),
      )
      const brokers = names.map((place, i) => ({ ...broker(i + 1), ...place }))
      const replicationFactor = Math.min(rf, brokers.length)
      const racks = new Set(all.map(({ rack }) => rack)).size
      for (const replicas of placeReplicas(brokers, { count: 12, replicationFactor, start })) {
        const places = replicas.map((id) => names[id - 1]!)
        assert.equal(new Set(places.map(({ machine }) => machine)).size, Math.min(replicationFactor, all.length))
        assert.equal(new Set(places.map(({ rack }) => rack)).size, Math.min(replicationFactor, racks))
      }
    }),
  )
})

test('a fenced broker is never placed as the leader, and is the last choice for a follower', () => {
  const brokers = [broker(1, 'a', true), broker(2, 'b'), broker(3, 'c')]
  for (const [leader, second] of placeReplicas(brokers, { ...request, count: 9, replicationFactor: 3 })) {
    assert.ok(leader !== 1 && second !== 1)
  }
})

test('a partition’s replicas are distinct and leader counts differ by at most one, for any set of brokers', async () => {
  const brokers = fc.uniqueArray(
    fc.record({ id: fc.nat(50), rack: fc.constantFrom(null, 'a', 'b'), fenced: fc.constant(false) }),
    {
      selector: ({ id }) => id,
      minLength: 1,
      maxLength: 9,
    },
  )
  await fc.assert(
    fc.property(
      brokers,
      fc.nat(100),
      fc.integer({ min: 1, max: 9 }),
      fc.integer({ min: 1, max: 40 }),
      (all, start, rf, count) => {
        const replicationFactor = Math.min(rf, all.length)
        const placed = placeReplicas(all, { count, replicationFactor, start })
        for (const replicas of placed) assert.equal(new Set(replicas).size, replicationFactor)
        const led = all.map(({ id }) => placed.filter(([leader]) => leader === id).length)
        assert.ok(Math.max(...led) - Math.min(...led) <= 1)
      },
    ),
  )
})

// The brokers have the ids 1, 2 and so on. A capital letter is a broker that is down.
// biome-ignore format: a table
const ON_HOSTS: [rule: string, brokers: string, racks: string, replicationFactor: number, hosts: string[]][] = [
  ['each host gets one replica', 'aabbcc', '', 3, ['abc']],
  ['hosts of unequal size get one replica each', 'aaaabc', '', 3, ['abc']],
  ['a host that is down gets its replica', 'aabbCC', '', 3, ['abc']],
  ['a host that is down gets no replica if others are left', 'aabbCC', '', 2, ['ab']],
  ['a running broker is preferred to a stopped one on its host', 'aAbBcC', '', 3, ['abc']],
  ['the hosts of one rack get one replica each', 'aabbcc', 'xxxxyy', 3, ['abc']],
  ['replicas share a host if there are too few', 'aabb', '', 3, ['aab', 'abb']],
  ['all replicas are on the only host', 'aaaA', '', 3, ['aaa']],
]

for (const [rule, letters, racks, replicationFactor, expected] of ON_HOSTS) {
  test(`with several brokers on a host, ${rule}`, () => {
    const hosts = letters.toLowerCase()
    const ids = Array.from(letters, (_, i) => i + 1)
    const fenced = ids.filter((id) => letters[id - 1] !== hosts[id - 1])
    const registrations = Object.fromEntries(ids.map((id) => [id, { rack: racks[id - 1] ?? null }]))
    const brokers = placeableBrokers(clusterImage([], { brokers: ids, hosts, fenced, registrations }))
    const placed = ids.flatMap((start) => placeReplicas(brokers, { count: 12, replicationFactor, start }))
    const found = placed.map((replicas) =>
      replicas
        .map((id) => hosts[id - 1])
        .toSorted()
        .join(''),
    )
    assert.deepEqual([...new Set(found)].toSorted(), expected)
    for (const id of placed.flat()) assert.ok(!fenced.includes(id) || !letters.includes(hosts[id - 1]!), `${id}`)
    for (const [leader] of placed) assert.ok(!fenced.includes(leader!))
  })
}

test('a name that spans racks, as that of a load balancer does, does not keep replicas out of a rack', () => {
  const brokers = Array.from('xyzx', (rack, i) => ({ ...broker(i + 1, rack), host: i < 3 ? 'lb' : 'own' }))
  const placed = placeReplicas(brokers, { count: 12, replicationFactor: 3, start: 0 })
  for (const ids of placed) assert.deepEqual(ids.map((id) => brokers[id - 1]!.rack).toSorted(), ['x', 'y', 'z'])
  assert.deepEqual(spreadOverRacks(brokers.slice(1), { beside: brokers.slice(0, 1), count: 2 }), [2, 3])
})
