import assert from 'node:assert/strict'
import { test } from 'node:test'
import { oldPartitionCounts, undeclared } from './known-topics.ts'
import type { GroupState } from './offset-requests.ts'

/** Parses subscriptions such as `t:2 /a/:0!`, where the mark stands for a declaration. */
function stateOf(text: string | null, topicsWithRows: string[] = []): GroupState {
  const subscriptions = text?.match(/\S+/g)?.map((one) => {
    const [name, count] = one.split(':')
    return { name: name!, oldPartitionCount: Number.parseInt(count!, 10), isDeclared: one.endsWith('!') }
  })
  const offsets = topicsWithRows.map((topic) => ({ topic, partition: 0, offset: -1, leaderEpoch: -1, metadata: '' }))
  return { offsets, subscriptions: text === null ? null : (subscriptions ?? []) }
}

const ALL = Number.POSITIVE_INFINITY
/** The group has started in `a1`. Each case has the number of partitions of `a2` that start at their end. */
const CASES: [rule: string, state: GroupState, patterns: RegExp[], count: number][] = [
  ['a topic that is added by name is old', stateOf('a1:1!'), [], ALL],
  ['a topic that was missing is new', stateOf('a2:0'), [], 0],
  ['partitions that were added are new', stateOf('a2:2'), [], 2],
  ['a topic that was reset to its end is old', stateOf('a2:0', ['a2']), [], ALL],
  ['a topic that a declared pattern has not found before is new', stateOf('/A/i:0!'), [/A/i], 0],
  ['so it is if a member has joined with it, but stored nothing', stateOf('/a/:0! a2:1'), [/a/], 0],
  ['so it is if the pattern has changed', stateOf('/a/:0!'), [/a|b/], 0],
  ['a topic that only the changed pattern matches is old', stateOf('/a1/:0!'), [/a/], ALL],
  ['a topic that only a former pattern matches is old', stateOf('/a/:0!'), [/a1/], ALL],
  ['a topic that the first pattern of a group adds is old', stateOf('a1:1!'), [/a/], ALL],
  ['a topic whose offsets were deleted is old', stateOf('/a/:0! a2:-1'), [/a/], ALL],
  ['a declaration that is no pattern here matches nothing', stateOf('/(/:0! a:0!'), [/a/], ALL],
  ['on Kafka, a pattern that has started in one topic finds the others new', stateOf(null), [/a/], 0],
  ['so does one of a group that has declared nothing yet', stateOf('a1:1 /b:0'), [/a/], 0],
  ['but not a topic to which another client has subscribed', stateOf('a1:1 a2:2'), [/a/], 2],
  ['unless it was missing then', stateOf('a1:1 a2:0'), [/a/], 0],
  ['on Kafka, a pattern that has started in none finds them old', stateOf(null), [/a1/, /a2/], ALL],
]

for (const [rule, state, patterns, count] of CASES)
  test(rule, () => {
    const topics = [
      { name: 'a1', isStarted: true },
      { name: 'a2', isStarted: false },
    ]
    assert.deepEqual(Object.fromEntries(oldPartitionCounts({ state, topics, patterns })), { a1: 0, a2: count })
  })

test('a subscription declares its patterns and its other topics, once, and nothing on Kafka', () => {
  const lacking = (text: string | null) => undeclared(stateOf(text), ['a1', 't', 'u'], [/a/g, /b/])
  assert.deepEqual([lacking('t:1! u:1 /b/:0!'), lacking(null)], [['/a/g', 'u'], []])
})
