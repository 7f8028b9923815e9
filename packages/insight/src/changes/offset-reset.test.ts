import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords, deleteTopics, describeGroups } from '@ottla/client/admin'
import { offsetsOf, onTwoBrokers, reasonOf, type TwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { executeOffsetReset, planOffsetReset, type ResetTarget } from './offset-reset.ts'

const COMMITTED = 'a0=1 a1=3 b0=2'

/** Plans for the partitions of `COMMITTED`, and with `all` also for one without a commit. */
function planOf({ client }: TwoBrokers, target: ResetTarget, all = false) {
  const committed = offsetsOf(COMMITTED)
  const partitions = [...committed, ...(all ? [{ topic: 'b', partition: 1 }] : [])]
  return planOffsetReset(
    client,
    partitions.map((one) => ({ ...one, target })),
    { committed },
  )
}

const TARGETS: [target: ResetTarget, offsets: string, firstWanted: number | null][] = [
  [{ kind: 'beginning' }, '0 2 0', 0],
  [{ kind: 'end' }, '4 4 5', 4],
  [{ kind: 'offset', offset: 1 }, '1 2 1', 1],
  [{ kind: 'offset', offset: 5 }, '4 4 5', 5],
  [{ kind: 'shift', count: -2 }, '0 2 0', -1],
  [{ kind: 'shift', count: 2 }, '3 4 4', 3],
  [{ kind: 'before-end', count: 3 }, '1 2 2', 1],
  [{ kind: 'time', timeMs: 1_000 }, '0 2 0', 0],
  [{ kind: 'time', timeMs: 4_000 }, '3 3 3', 3],
  [{ kind: 'time', timeMs: 4_001 }, '4 4 5', null],
  [{ kind: 'time', timeMs: 4_000, hasReadIt: true }, '4 4 3', 4],
  [{ kind: 'time', timeMs: 3_999, hasReadIt: true }, '3 3 3', 3],
]

test(
  'each target gives an offset within its partition, and a plan covers all partitions or none',
  onTwoBrokers(async (fixture) => {
    await fixture.fill('a', 'b')
    await fixture.append('b', [4_000])
    await deleteRecords(fixture.client, [{ topic: 'a', partition: 1, beforeOffset: 2 }])
    for (const [target, ...expected] of TARGETS) {
      const plan = await planOf(fixture, target)
      assert.deepEqual([plan.map((row) => row.new).join(' '), plan[0]!.wanted], expected, JSON.stringify(target))
    }
    await assert.rejects(planOf(fixture, { kind: 'shift', count: 1 }, true), /no committed offset for "b-1"/)
    await fixture.stopSecond()
    await assert.rejects(planOf(fixture, { kind: 'end' }), /"a-1" has no leader/)
  }),
)

const ALL = 'a0=4 a1=4 b0=4 b1=4'

const CASES: [event: string, act: (cluster: TwoBrokers) => unknown, result: RegExp, committed: string][] = [
  ['records arrive', (fixture) => fixture.append('a', [5_000]), /^a0 a1 b0 b1$/, ALL],
  ['another group commits', (fixture) => fixture.commit('h', 'a0=2'), /^a0 a1 b0 b1$/, ALL],
  ['the response is lost', (fixture) => fixture.faults.loseResponse(OffsetCommit), /^a0 a1 b0 b1$/, ALL],
  [
    'a topic is denied',
    (fixture) => fixture.deny('read topic b'),
    /^a0 a1( b\d:TOPIC_AUTHORIZATION_FAILED){2}$/,
    'a0=4 a1=4 b0=2',
  ],
  ['a topic is deleted', (fixture) => deleteTopics(fixture.client, ['a']), /"a-0" since the preview/, 'b0=2'],
  ['a member joins', (fixture) => fixture.join('g', 'a'), /^(\w+:UNKNOWN_MEMBER_ID ?){4}$/, COMMITTED],
  ['the group is rewound', (fixture) => fixture.commit('g', 'a1=2'), /"a-1" since the preview/, 'a0=1 a1=2 b0=2'],
  [
    'a partition gets its first commit',
    (fixture) => fixture.commit('g', 'b1=0'),
    /"b-1" since the preview/,
    `${COMMITTED} b1=0`,
  ],
]

for (const [event, act, result, committed] of CASES) {
  test(
    `a reset reports each partition if ${event} after the preview`,
    onTwoBrokers(async (fixture) => {
      await fixture.fill('a', 'b')
      await fixture.commit('g', COMMITTED)
      const plan = await planOf(fixture, { kind: 'end' }, true)
      await act(fixture)
      const nameOf = ({ topic, partition }: (typeof plan)[number]) => topic + partition
      const text = await executeOffsetReset(fixture.client, 'g', { plan, isPreviewed: true }).then(
        ({ done, failed }) =>
          [...done.map(nameOf), ...failed.map(({ part, error }) => `${nameOf(part)}:${reasonOf(error)}`)].join(' '),
        reasonOf,
      )
      assert.match(text, result)
      assert.equal(await fixture.committed('g'), committed)
    }),
  )
}

test(
  'a plan without a preview ignores the current offsets, and creates the requested type of group',
  onTwoBrokers(async (fixture) => {
    await fixture.fill('a', 'b')
    const plan = await planOf(fixture, { kind: 'end' }, true)
    await executeOffsetReset(fixture.client, 'g', { plan })
    await executeOffsetReset(fixture.client, 'h', { plan, share: true })
    const types = (await describeGroups(fixture.client, ['g', 'h'])).map(({ type }) => type)
    assert.deepEqual(
      [...types, await fixture.committed('g'), await fixture.committed('h')],
      ['classic', 'share', ALL, ALL],
    )
  }),
)
