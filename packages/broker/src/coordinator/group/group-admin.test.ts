import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { describeClassic, describeConsumer, describeShare, describeStreams, filterGroups } from './group-admin.ts'
import type { AnyGroup } from './groups-by-id.ts'
import { GroupMachineFixture } from './testing/group-machine-fixture.ts'

const DELETIONS: [
  rule: string,
  prepare: (fixture: GroupMachineFixture) => unknown,
  error: string,
  tombstones: string[],
][] = [
  ['a missing group cannot be deleted', () => {}, 'GROUP_ID_NOT_FOUND', []],
  [
    'an empty group is deleted after its offsets',
    (fixture) => fixture.commit(),
    'NONE',
    ['offsetCommit', 'firstSubscription', 'groupMetadata'],
  ],
  [
    'a group is deleted with the offsets of an open transaction',
    (fixture) => fixture.commitInTransaction(70),
    'NONE',
    ['offsetCommit', 'groupMetadata'],
  ],
  [
    'a classic group with a member is retained',
    (fixture) => [fixture.commit(), fixture.joined()],
    'NON_EMPTY_GROUP',
    [],
  ],
  [
    'a consumer group with a member is retained',
    (fixture) => [fixture.commit(), fixture.consumerHeartbeat()],
    'NON_EMPTY_GROUP',
    [],
  ],
]

for (const [rule, prepare, error, tombstones] of DELETIONS) {
  test(rule, () => {
    const fixture = new GroupMachineFixture()
    fixture.commit({ group: 'other' })
    prepare(fixture)
    const written = fixture.written(() => assert.deepEqual(fixture.deleteGroups('g'), [`g: ${error}`]))
    assert.deepEqual(
      written.map(({ type, value }) => [type, value]),
      tombstones.map((type) => [type, null]),
    )
    assert.deepEqual(fixture.fetch({ group: 'other' }), ['t-0=5'])
  })
}

test('a group is listed if it matches both filters, whatever their case and surrounding whitespace', () => {
  const groups = [
    { groupId: 'a', protocolType: '', groupState: 'Stable', groupType: 'classic' },
    { groupId: 'b', protocolType: '', groupState: 'NotReady', groupType: 'streams' },
  ] as const
  for (const [statesFilter, typesFilter, ids] of [
    [[], [], ['a', 'b']],
    [[' STABLE '], [], ['a']],
    [['Not_Ready'], [], ['b']],
    [[], ['Streams'], ['b']],
    [['stable'], ['streams'], []],
  ] as [string[], string[], string[]][]) {
    assert.deepEqual(
      filterGroups(groups, { statesFilter, typesFilter }, () => false).map(({ groupId }) => groupId),
      ids,
    )
  }
})

const DESCRIBERS = {
  classic: (group?: AnyGroup) => describeClassic(group, 'g', 6),
  consumer: (group?: AnyGroup) => describeConsumer(group, 'g'),
  share: (group?: AnyGroup) => describeShare(group, 'g'),
  streams: (group?: AnyGroup) => describeStreams(group, 'g', () => assert.fail()),
}
const groupOf = (kind: string) => ({ kind, describe: () => 'described' }) as unknown as AnyGroup

for (const [kind, describe] of Object.entries(DESCRIBERS)) {
  test(`only a ${kind} group is described as one`, () => {
    assert.equal(describe(groupOf(kind)), 'described')
    const rejections = [describe(), describe(groupOf(kind === 'share' ? 'classic' : 'share'))]
    assert.deepEqual(
      rejections.map(({ errorCode, errorMessage }) => `${errorName(errorCode)}: ${errorMessage}`),
      ['GROUP_ID_NOT_FOUND: Group g not found.', `GROUP_ID_NOT_FOUND: Group g is not a ${kind} group.`],
    )
  })
}

test('a group of another kind is described without details, and without an error before DescribeGroups version 6', () => {
  assert.deepEqual(describeClassic(groupOf('share'), 'g', 5), describeClassic(undefined, 'g', 5))
  const { errorCode, errorMessage, ...details } = describeConsumer(groupOf('share'), 'g')
  assert.deepEqual(details, {
    groupId: 'g',
    groupState: '',
    groupEpoch: 0,
    assignmentEpoch: 0,
    assignorName: '',
    members: [],
  })
})
