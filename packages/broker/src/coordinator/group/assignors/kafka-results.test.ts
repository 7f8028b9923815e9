/**
 * Compares with the results of Apache Kafka's assignors for small groups: `range` exactly, `uniform` by balance and
 * number of moves.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assignorNamed } from '../consumer/target-assignment.ts'
import type { SubscribedMember } from './assignors.ts'
import { addTo, countOf, has, type TopicPartitions } from './topic-partitions.ts'

/** Each topic is written as a letter: `a01 b2` means partitions 0 and 1 of topic a, and partition 2 of topic b. */
function parsed(text: string): TopicPartitions {
  const all = new Map<string, Set<number>>()
  for (const [topic = '', ...partitions] of text.split(' ').filter((word) => word !== '')) {
    for (const partition of partitions) addTo(all, topic, Number(partition))
  }
  return all
}

type Members = Readonly<Record<string, readonly [topics: string, before: string]>>

function assign(name: 'range' | 'uniform', counts: Readonly<Record<string, number>>, members: Members) {
  const subscriptions = new Map<string, readonly string[]>()
  const subscribed = new Map<string, SubscribedMember>()
  for (const [memberId, [topics, before]] of Object.entries(members)) {
    const topicIds = subscriptions.get(topics) ?? [...topics]
    subscriptions.set(topics, topicIds)
    subscribed.set(memberId, { topicIds, assigned: parsed(before), instanceId: null })
  }
  return assignorNamed(name)!({ members: subscribed, partitionCount: (topicId) => counts[topicId]! })
}

test('the range assignor returns the same assignment as Kafka’s range assignor', () => {
  const cases: [counts: Record<string, number>, members: Members, assigned: Record<string, string>][] = [
    [
      { a: 3, b: 2 },
      { A: ['ab', ''], B: ['ab', ''] },
      { A: 'a01 b0', B: 'a2 b1' },
    ],
    [
      { a: 3, b: 3, c: 2 },
      { A: ['ab', ''], B: ['c', ''], C: ['bc', ''] },
      { A: 'a012 b01', B: 'c0', C: 'b2 c1' },
    ],
    [
      { a: 3, b: 2 },
      { A: ['ab', ''], B: ['ab', ''], C: ['ab', ''] },
      { A: 'a0 b0', B: 'a1 b1', C: 'a2' },
    ],
    [
      { a: 4, b: 4 },
      { A: ['ab', 'a01 b01'], B: ['ab', 'a2 b2'] },
      { A: 'a01 b01', B: 'a23 b23' },
    ],
    [
      { a: 3, b: 3 },
      { A: ['ab', 'a01 b01'], B: ['ab', 'a2 b2'], C: ['ab', ''] },
      { A: 'a0 b0', B: 'a1 b1', C: 'a2 b2' },
    ],
  ]
  for (const [counts, members, assigned] of cases) {
    const expected = new Map(Object.entries(assigned).map(([id, text]) => [id, parsed(text)]))
    assert.deepEqual(assign('range', counts, members), expected)
  }
})

test('the uniform assignor is as balanced as Kafka’s uniform assignor, and does not move more partitions', () => {
  const cases: [counts: Record<string, number>, members: Members, sizes: string, moves: number][] = [
    [{ a: 3, b: 3 }, { A: ['ab', 'a01 b01'], B: ['ab', 'a2 b2'] }, '3 3', 1],
    [{ a: 6, b: 5 }, { A: ['ab', 'a02 b0'], B: ['ab', 'a1 b12'] }, '5 6', 5],
    [{ a: 3, b: 3 }, { A: ['ab', 'a02 b0'], B: ['ab', 'a1 b12'], C: ['ab', ''] }, '2 2 2', 2],
    [{ a: 2, b: 2 }, { A: ['b', 'a0 b0'], B: ['b', 'a1 b1'] }, '1 1', 0],
    // The remaining cases have heterogeneous subscriptions.
    [{ a: 3, b: 6 }, { A: ['ab', ''], B: ['b', ''] }, '4 5', 9],
    [{ a: 6, b: 4, c: 4 }, { A: ['a', 'a012'], B: ['ab', 'a3 b0'], C: ['abc', 'a45 b123 c0123'] }, '4 5 5', 4],
    [{ a: 6, b: 5, c: 3, d: 3 }, { A: ['ac', 'a0123 c01'], B: ['abcd', 'b012 d012'] }, '8 9', 5],
    [{ a: 6, b: 7 }, { A: ['a', 'a02 b0'], B: ['ab', 'a1 b12'], C: ['ab', ''] }, '4 4 5', 8],
    [{ a: 3, b: 5 }, { A: ['a', 'a02 b13'], B: ['ab', 'a1 b024'] }, '3 5', 3],
  ]
  for (const [counts, members, sizes, moves] of cases) {
    const result = assign('uniform', counts, members)
    assert.equal([...result.values()].map(countOf).sort().join(' '), sizes)
    let moved = 0
    for (const [memberId, assigned] of result) {
      const before = parsed(members[memberId]![1])
      for (const [topicId, partitions] of assigned)
        for (const one of partitions) if (!has(before, topicId, one)) moved++
    }
    assert.equal(moved, moves)
  }
})
