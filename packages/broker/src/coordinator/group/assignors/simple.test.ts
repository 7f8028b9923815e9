import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { assignShares, type SharingMember } from './simple.ts'
import { countOf, has, NO_PARTITIONS, type TopicPartitions } from './topic-partitions.ts'

type Counts = ReadonlyMap<string, number>

function assign(counts: Counts, members: ReadonlyMap<string, SharingMember>): Map<string, TopicPartitions> {
  return assignShares({ members, partitionsOf: (topicId) => Array(counts.get(topicId)).keys() })
}

function group(size: number, topicIds: readonly string[], assigned = NO_PARTITIONS): Map<string, SharingMember> {
  return new Map(Array.from({ length: size }, (_, i) => [`m${i}`, { topicIds, assigned }]))
}

const sizes = (result: ReadonlyMap<string, TopicPartitions>): number[] => [...result.values()].map(countOf).sort()

test('assigns at least one partition to every member, and the same number of members to every partition', () => {
  assert.deepEqual(sizes(assign(new Map([['a', 3]]), group(2, ['a']))), [1, 2])
  assert.deepEqual(sizes(assign(new Map([['a', 2]]), group(3, ['a']))), [1, 1, 2])
  assert.deepEqual(sizes(assign(new Map([['a', 1]]), group(4, ['a']))), [1, 1, 1, 1])
  assert.deepEqual(sizes(assign(new Map([['a', 0]]), group(2, ['a']))), [0, 0])
  assert.equal(assign(new Map(), new Map()).size, 0)
})

test('distributes each topic separately if the members have different subscriptions', () => {
  const members = new Map([...group(1, ['a', 'b']), ['other', { topicIds: ['b'], assigned: NO_PARTITIONS }]])
  const result = assign(new Map([...[['a', 2] as const], ['b', 2]]), members)
  assert.deepEqual(sizes(result), [1, 3])
  assert.equal(result.get('other')!.has('a'), false)
})

test('assignments stay balanced and sticky while members, subscriptions and partitions change', async () => {
  await eachSeed({ file: import.meta.url, count: 300 }, (seed) => {
    const random = seededRandom(seed)
    const counts = new Map([...'abcd'].slice(0, 1 + random.below(4)).map((id) => [id, 1 + random.below(9)]))
    const all = [...counts.keys()]
    let members = group(1 + random.below(12), all)
    for (let round = 0; round < 8; round++) {
      const result = assign(counts, members)
      const isEqual = members.values().every(({ topicIds }) => topicIds === all)
      for (const topics of isEqual ? [all] : all.map((id) => [id])) verify(result, { members, counts, topics })
      const again = new Map(Array.from(members, ([id, member]) => [id, { ...member, assigned: result.get(id)! }]))
      assert.deepEqual(assign(counts, again), result, 'the assignment is unchanged if its input is unchanged')
      const event = random.below(4)
      const leaving = [...again.keys()][random.below(again.size)]!
      if (event === 0 && again.size > 1) again.delete(leaving)
      else if (event === 1) again.set(`n${round}`, { topicIds: all, assigned: NO_PARTITIONS })
      else if (event === 2) counts.set('a', counts.get('a')! + 1)
      else again.set(leaving, { ...again.get(leaving)!, topicIds: random.below(2) === 0 ? ['a'] : all })
      members = again
    }
  })
})

/**
 * Verifies an assignment in which the partitions of all given topics are distributed together among their subscribers.
 */
function verify(
  result: ReadonlyMap<string, TopicPartitions>,
  of: { members: ReadonlyMap<string, SharingMember>; counts: Counts; topics: readonly string[] },
): void {
  const subscribers = [...of.members].filter(([, { topicIds }]) => topicIds.includes(of.topics[0]!)).map(([id]) => id)
  if (subscribers.length === 0) return
  const topicPartitions = of.topics.flatMap((topic) =>
    Array.from({ length: of.counts.get(topic)! }, (_, i) => [topic, i] as const),
  )
  const sharing = topicPartitions.map(
    ([topic, i]) => [...result.values()].filter((assigned) => has(assigned, topic, i)).length,
  )
  const expected = Math.ceil(subscribers.length / topicPartitions.length)
  assert.deepEqual(new Set(sharing), new Set([expected]))
  const loads = subscribers.map((id) => topicPartitions.filter(([topic, i]) => has(result.get(id)!, topic, i)).length)
  assert.ok(Math.max(...loads) - Math.min(...loads) <= 1, `${loads}`)
}
