import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import type { Assignment, Assignor, AssignorMember } from './assignor.ts'
import { ASSIGNORS, type AssignorName } from './classic-assignors.ts'
import { decodeSubscription, encodeSubscription } from './consumer-protocol.ts'
import { type GroupPartition, partitionKey } from './membership.ts'

const TOPICS = ['a', 'b', 'c']
const RACKS = ['a', 'b', 'c'] as const
/** Each partition has one replica. Racks are assigned to partitions round-robin. */
const IN_TURN = new Map(TOPICS.map((topic) => [topic, Array.from({ length: 12 }, (_, i) => new Set([RACKS[i % 3]!]))]))
/**
 * The maximum number of rebalances to converge. If subscriptions differ, partitions freed in the previous round may
 * have to move again.
 */
const ROUNDS_MAX = 4

/**
 * Generates members with arbitrary subscriptions, and topics with arbitrary partition counts (0 if the topic does not
 * exist).
 */
const groups = fc.record({
  counts: fc.tuple(...TOPICS.map(() => fc.integer({ min: 0, max: 12 }))),
  wanted: fc.array(fc.subarray(TOPICS, { minLength: 1 }), { minLength: 1, maxLength: 8 }),
  /** The members that remain in the next round, and those that are new. */
  stays: fc.array(fc.boolean(), { minLength: 8, maxLength: 8 }),
  joins: fc.integer({ min: 0, max: 3 }),
  /** Whether the members specify their racks. */
  racks: fc.constantFrom({}, { racks: IN_TURN }),
})

function countsOf(counts: readonly number[]): Map<string, number> {
  return new Map(TOPICS.map((topic, index) => [topic, counts[index]!] as const).filter(([, count]) => count > 0))
}

function fresh(index: number, topics: readonly string[]): AssignorMember {
  const rack = [...RACKS, null][index % 4]!
  return { memberId: `m${index}`, groupInstanceId: null, topics, owned: [], generation: -1, rack }
}

function keysOf(assignment: Assignment): string[] {
  return [...assignment.values()].flat().map(partitionKey).sort()
}

/** Returns the sorted keys of all partitions of the subscribed topics. */
function wantedKeys(members: readonly AssignorMember[], counts: ReadonlyMap<string, number>): string[] {
  const topics = [...counts].filter(([topic]) => members.some((member) => member.topics.includes(topic)))
  return topics
    .flatMap(([topic, count]) => Array.from({ length: count }, (_, partition) => partitionKey({ topic, partition })))
    .sort()
}

for (const name of ['range', 'roundrobin', 'sticky'] as const) {
  test(`${name}: every partition is assigned to exactly one member that subscribes to its topic`, async () => {
    await fc.assert(
      fc.property(groups, (group) => {
        const counts = countsOf(group.counts)
        const members = group.wanted.map((topics, index) => fresh(index, topics))
        const assignment = ASSIGNORS[name](members, counts, group.racks)
        assert.deepEqual(keysOf(assignment), wantedKeys(members, counts))
        assert.equal(assignment.size, members.length)
        for (const { memberId, topics } of members)
          assert.ok(assignment.get(memberId)!.every(({ topic }) => topics.includes(topic)))
      }),
    )
  })
}

for (const name of ['roundrobin', 'sticky', 'cooperative-sticky'] as const) {
  test(`${name}: the assignments of members with equal subscriptions differ in size by at most one`, async () => {
    await fc.assert(
      fc.property(groups, (group) => {
        const members = group.wanted.map((_, index) => fresh(index, TOPICS))
        const sizes = [...ASSIGNORS[name](members, countsOf(group.counts), group.racks).values()].map(
          ({ length }) => length,
        )
        assert.ok(Math.max(...sizes) - Math.min(...sizes) <= 1)
      }),
    )
  })
}

test('range: assigns consecutive partitions per topic, and assigns the remainder to the first members', () => {
  const members = ['m2', 'm0', 'm1'].map((memberId) => ({ ...fresh(0, ['a', 'b']), memberId }))
  const assignment = ASSIGNORS.range(
    members,
    new Map([
      ['a', 7],
      ['b', 2],
    ]),
  )
  const of = (memberId: string): string[] =>
    assignment.get(memberId)!.map(({ topic, partition }) => `${topic}${partition}`)
  assert.deepEqual(
    [of('m0'), of('m1'), of('m2')],
    [
      ['a0', 'a1', 'a2', 'b0'],
      ['a3', 'a4', 'b1'],
      ['a5', 'a6'],
    ],
  )
})

/**
 * Builds the next rebalance: some members have left, some have joined, and the others still own their previous
 * assignment.
 */
function nextRound(
  group: { wanted: string[][]; stays: boolean[]; joins: number },
  before: Assignment,
): AssignorMember[] {
  const staying = group.wanted
    .map((topics, index) => ({ ...fresh(index, topics), owned: before.get(`m${index}`)!, generation: 1 }))
    .filter((_, index) => group.stays[index])
  return [...staying, ...Array.from({ length: group.joins }, (_, index) => fresh(100 + index, TOPICS))]
}

test('sticky: members with equal subscriptions keep their partitions, up to their fair share', async () => {
  await fc.assert(
    fc.property(groups, (group) => {
      const same = { ...group, wanted: group.wanted.map(() => TOPICS) }
      const counts = countsOf(group.counts)
      const before = ASSIGNORS.sticky(
        same.wanted.map((topics, index) => fresh(index, topics)),
        counts,
        group.racks,
      )
      const members = nextRound(same, before)
      if (members.length === 0) return
      const after = ASSIGNORS.sticky(members, counts, group.racks)
      const total = [...counts.values()].reduce((sum, count) => sum + count, 0)
      const least = Math.floor(total / members.length)
      for (const { memberId, owned } of members) {
        const has = new Set(after.get(memberId)!.map(partitionKey))
        const retained = owned.filter((topicPartition) => has.has(partitionKey(topicPartition))).length
        assert.ok(retained >= Math.min(owned.length, least))
      }
    }),
  )
})

test('sticky: the assignment is unchanged if the members and topics are unchanged', async () => {
  await fc.assert(
    fc.property(groups, (group) => {
      const counts = countsOf(group.counts)
      const before = ASSIGNORS.sticky(
        group.wanted.map((topics, index) => fresh(index, topics)),
        counts,
        group.racks,
      )
      const members = group.wanted.map((topics, index) => {
        return { ...fresh(index, topics), owned: before.get(`m${index}`)!, generation: 1 }
      })
      const after = ASSIGNORS.sticky(members, counts, group.racks)
      for (const { memberId } of members)
        assert.deepEqual(after.get(memberId)!.map(partitionKey).sort(), before.get(memberId)!.map(partitionKey).sort())
    }),
  )
})

test('cooperative-sticky: a partition that another member still owns is assigned only in a later rebalance', async () => {
  await fc.assert(
    fc.property(
      groups,
      fc.array(fc.subarray(TOPICS, { minLength: 1 }), { minLength: 8, maxLength: 8 }),
      (group, later) => {
        const assign: Assignor = (some, sizes) => ASSIGNORS['cooperative-sticky'](some, sizes, group.racks)
        const counts = countsOf(group.counts)
        const before = assign(
          group.wanted.map((topics, index) => fresh(index, topics)),
          counts,
        )
        // Subscriptions change too: a member owns unsubscribed partitions until it receives its new assignment.
        const members = nextRound(group, before).map((member, index) => ({ ...member, topics: later[index % 8]! }))
        if (members.length === 0) return
        const first = assign(members, counts)
        for (const { memberId } of members) {
          const others = members.filter((other) => other.memberId !== memberId).flatMap(({ owned }) => owned)
          const taken = new Set(others.map(partitionKey))
          assert.ok(
            first.get(memberId)!.every((topicPartition: GroupPartition) => !taken.has(partitionKey(topicPartition))),
          )
        }
        let assignment = first
        for (let round = 2; round <= ROUNDS_MAX; round++) {
          const owning = members.map((member) => ({
            ...member,
            owned: assignment.get(member.memberId)!,
            generation: round,
          }))
          assignment = assign(owning, counts)
        }
        assert.deepEqual(keysOf(assignment), wantedKeys(members, counts))
      },
    ),
    { numRuns: 500 },
  )
})

test('if two members claim a partition, the member with the higher generation keeps it, and on a tie neither member does', () => {
  const topicPartition = { topic: 'a', partition: 0 }
  const claim = (index: number, generation: number): AssignorMember => {
    return { ...fresh(index, ['a']), owned: [topicPartition], generation }
  }
  const ownerOf = (name: AssignorName, members: readonly AssignorMember[]): string | undefined =>
    [...ASSIGNORS[name](members, new Map([['a', 1]]))].find(([, topicPartitions]) => topicPartitions.length > 0)?.[0]
  assert.equal(ownerOf('sticky', [claim(0, 1), claim(1, 2)]), 'm1')
  assert.equal(ownerOf('cooperative-sticky', [claim(0, 1), claim(1, 2)]), 'm1')
  assert.equal(ownerOf('cooperative-sticky', [claim(0, 2), claim(1, 2)]), undefined)
})

test('range and roundrobin: static members sort before dynamic members regardless of member id', () => {
  const pods = ['pod-0', 'pod-1'].map((groupInstanceId, i) => ({ ...fresh(i, ['a']), groupInstanceId }))
  for (const memberId of ['analysis-1f', 'worker-1f']) {
    const members = [{ ...fresh(2, ['a']), memberId }, ...pods]
    const of = (name: AssignorName) =>
      ASSIGNORS[name](members, new Map([['a', 6]]))
        .get('m0')!
        .map((one) => one.partition)
    assert.deepEqual(
      [of('range'), of('roundrobin')],
      [
        [0, 1],
        [0, 3],
      ],
    )
  }
})

for (const name of ['range', 'cooperative-sticky'] as const) {
  test(`${name}: members are assigned the partitions that have a replica in their rack`, () => {
    const members = [0, 1, 2].map((index) => fresh(index, TOPICS))
    const assignment = ASSIGNORS[name](members, countsOf([12, 6, 3]), { racks: IN_TURN })
    for (const [index, { memberId }] of members.entries())
      assert.ok(assignment.get(memberId)!.every(({ partition }) => partition % 3 === index))
  })
}

test('cooperative-sticky: partitions that an eager member revoked before joining are assigned immediately', () => {
  const owned = [0, 1, 2, 3].map((partition) => ({ topic: 'a', partition }))
  const bytes = [
    encodeSubscription({ topics: ['a'], owned, generation: 1, rack: null }, { eager: true }),
    encodeSubscription({ topics: ['a'], owned: [], generation: -1, rack: null }, { eager: false }),
  ]
  const members = bytes.map((one, index) => {
    return { ...fresh(index, []), ...decodeSubscription(one, 'cooperative-sticky') }
  })
  const sizes = Array.from(
    ASSIGNORS['cooperative-sticky'](members, new Map([['a', 4]])).values(),
    ({ length }) => length,
  )
  assert.deepEqual(sizes, [2, 2])
})

test('assigns thousands of topics to hundreds of members without examining every topic-member pair', () => {
  const counts = new Map(Array.from({ length: 5000 }, (_, i) => [`topic ${i}`, 1]))
  const members = Array.from({ length: 300 }, (_, index) => fresh(index, [...counts.keys()]))
  for (const assign of Object.values(ASSIGNORS)) assert.equal(keysOf(assign(members, counts)).length, 5000)
})

test('assigns ten thousand partitions to a thousand members without scanning all members per partition', () => {
  const members = Array.from({ length: 1000 }, (_, index) => fresh(index, ['a']))
  const sizes = [...ASSIGNORS.sticky(members, new Map([['a', 10_000]])).values()].map(({ length }) => length)
  assert.deepEqual([Math.min(...sizes), Math.max(...sizes)], [10, 10])
})
