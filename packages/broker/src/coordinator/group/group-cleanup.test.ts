import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { emptyImage, type TopicImage } from '@ottla/metadata'
import { errorName, ZERO_UUID } from '@ottla/protocol'
import { type Step, step } from '../runtime/state-machine.ts'
import { bytesOfOffset, dormantBytesMax, firstKeptDay } from './dormant-offsets.ts'
import { FirstSubscriptions } from './first-subscriptions.ts'
import type { OffsetAging } from './group.ts'
import { Cleanup } from './group-cleanup.ts'
import { groupTombstone } from './group-records.ts'
import type { AnyGroup } from './groups-by-id.ts'
import { GroupOffsets } from './offsets-of-groups.ts'
import { CHECK_INTERVAL_MS, GroupMachineFixture, WEEK_MS } from './testing/group-machine-fixture.ts'
import { decoded, imageWith, START_MS, topicIdOf } from './testing/transcript.ts'

/** One check interval before the one-week offset retention period ends. */
const BEFORE_A_WEEK_MS = WEEK_MS - CHECK_INTERVAL_MS
/** The upper bound for the size of a tombstone batch, well below the maximum batch size. */
const PIECE_BYTES_MAX = 300_000

const RETENTION_MS = 7_200_000

/** A cleanup over groups that are empty by default. Its steps are not executed, except through `run`. */
class Groups {
  readonly groups = new Map<string, AnyGroup>()
  readonly offsets = new GroupOffsets()
  deletionMs = START_MS
  retentionMs = RETENTION_MS
  /** The budget for dormant offsets. Null if none are kept. */
  bytesMax: number | null = null
  readonly evicted: string[] = []
  readonly cleanup: Cleanup = new Cleanup({
    dormancy: {
      firstKeptDay: () => (this.bytesMax === null ? null : firstKeptDay([this.cleanup.dormantBytes], this.bytesMax)),
      evicted: (groupId) => void this.evicted.push(groupId),
    },
    evidence: () => ({ witnessed: [{ fromMs: 0, toMs: this.deletionMs }] }),
    groups: this.groups,
    offsets: this.offsets,
    subscriptions: new FirstSubscriptions(this.offsets, () => emptyImage),
    retentionMs: () => this.retentionMs,
    checkIntervalMs: () => CHECK_INTERVAL_MS,
    removal: ({ groupId }) =>
      step({ records: [groupTombstone('groupMetadata', { group: groupId })], cancelled: [groupId] }),
  })

  add(
    groupId: string,
    { kind = 'classic', isEmpty = true, aging = 'from commit', subscribed = 'u' }: GroupText = {},
  ): void {
    const group = {
      groupId,
      kind,
      isEmpty: () => isEmpty,
      offsetAging: () => aging,
      subscribedTopics: () => new Set([subscribed]),
    }
    this.groups.set(groupId, group as unknown as AnyGroup)
  }

  commit(
    group: string,
    { ageMs = 0, topic = 't', partition = 0, expiresInMs, producerId = -1 }: OffsetText = {},
  ): void {
    const times = {
      commitTimestamp: START_MS - ageMs,
      expireTimestamp: expiresInMs === undefined ? -1 : START_MS + expiresInMs,
    }
    const value = { offset: 5, leaderEpoch: -1, metadata: '', topicId: ZERO_UUID, ...times }
    this.offsets.apply({ type: 'offsetCommit', key: { group, topic, partition }, value }, { ...ORIGIN, producerId })
  }

  pass(nowMs = START_MS): Step {
    return this.cleanup.nextPass().timers[0]!.fire(nowMs)
  }

  topicChanged(before: string | undefined, after: string | undefined, name = 't'): Step {
    const topicOf = (id: string | undefined) => (id === undefined ? undefined : ({ id } as TopicImage))
    return this.cleanup.imageChanged({
      before: emptyImage,
      image: emptyImage,
      topics: [{ name, before: topicOf(before), after: topicOf(after) }],
    })
  }

  /** Applies the step's offset tombstones. Returns the number of its records, and the delays of its timers. */
  run({ records, timers }: Step): number[] {
    for (const record of decoded(records)) if (record.type === 'offsetCommit') this.offsets.apply(record, ORIGIN)
    return [records.length, ...timers.map(({ afterMs }) => afterMs)]
  }
}

const ORIGIN = { timestampMs: START_MS, producerId: -1, producerEpoch: -1, baseOffset: 0, endOffset: 0 }
type GroupText = { kind?: string; isEmpty?: boolean; aging?: OffsetAging; subscribed?: string }
type OffsetText = { ageMs?: number; topic?: string; partition?: number; expiresInMs?: number; producerId?: number }
const OLD = { ageMs: RETENTION_MS }
const emptyFor = (ms: number) => ({ aging: { fromMs: START_MS - ms } })

test('an offset ages by the deletion time', () => {
  const one = new Groups()
  one.add('g')
  one.commit('g', OLD)
  one.commit('g', { partition: 1, ageMs: RETENTION_MS + 1 })
  one.deletionMs = START_MS - 1
  one.run(one.pass())
  assert.equal(one.offsets.countOf('g'), 1)
})

test('a short limit counts only witnessed time too', () => {
  const one = new Groups()
  one.retentionMs = 60_000
  one.deletionMs = START_MS - 1
  for (const group of ['from the last member', 'from the commit']) one.add(group, emptyFor(60_000))
  one.commit('from the last member', OLD)
  one.commit('from the commit', { ...OLD, expiresInMs: 0 })
  one.run(one.pass())
  assert.equal(one.offsets.groupIds().length, 2)
  one.deletionMs = START_MS
  one.run(one.pass())
  assert.deepEqual(one.offsets.groupIds(), [])
})

/** `removed` lists the partitions whose offsets expire, and then the group. */
const EXPIRIES: [rule: string, group: GroupText, offsets: OffsetText[], removed: (number | 'group')[]][] = [
  ['an empty group without offsets is removed', {}, [], ['group']],
  ['a group with members is retained', { isEmpty: false }, [], []],
  ['an empty share group is retained', { kind: 'share' }, [], []],
  ['an offset is retained within the retention period', {}, [{ ageMs: RETENTION_MS - 1 }], []],
  ['an offset expires at the end of the retention period', {}, [OLD], [0, 'group']],
  ['one recent offset retains the group', {}, [OLD, { partition: 1 }], [0]],
  ['a subscriber retains the offset', { isEmpty: false, subscribed: 't' }, [OLD], []],
  ['a subscriber of another topic does not', { isEmpty: false }, [OLD], [0]],
  ['a group may retain all its offsets', { aging: 'kept' }, [{ ...OLD, expiresInMs: -1 }], []],
  ['an offset is retained if the group became empty recently', emptyFor(RETENTION_MS - 1), [OLD], []],
  [
    'an offset expires when the group has been empty for the retention period',
    emptyFor(RETENTION_MS),
    [OLD],
    [0, 'group'],
  ],
  ['a recent offset of a long empty group is retained', emptyFor(WEEK_MS), [{ ageMs: RETENTION_MS - 1 }], []],
  ['an old offset is retained before its own expiry time', {}, [{ ...OLD, expiresInMs: 1 }], []],
  ['a recent offset expires at its own expiry time', {}, [{ expiresInMs: 0 }], [0, 'group']],
  ['a transaction retains the offset that it may change', {}, [OLD, { producerId: 70 }], []],
  ['a transaction in another partition retains only the group', {}, [OLD, { producerId: 70, partition: 1 }], [0]],
]

for (const [rule, group, offsets, removed] of EXPIRIES) {
  test(rule, () => {
    const groups = new Groups()
    groups.add('g', group)
    for (const offset of offsets) groups.commit('g', offset)
    const { records, cancelled, timers } = groups.pass()
    assert.deepEqual(
      [
        decoded(records).map(({ key }) => ('partition' in key ? key.partition : 'group')),
        cancelled,
        timers.map(({ afterMs }) => afterMs),
      ],
      [removed, removed.includes('group') ? ['g'] : [], [CHECK_INTERVAL_MS]],
    )
  })
}

test('a slice checks 500 groups, and skips a group that was deleted since the pass began', () => {
  const groups = new Groups()
  for (let group = 0; group < 502; group++) groups.add(`g${group}`)
  const first = groups.pass()
  groups.groups.delete('g0')
  assert.deepEqual(
    [first, first.timers[0]!.fire(START_MS)].map((each) => groups.run(each)),
    [
      [500, 0],
      [1, CHECK_INTERVAL_MS],
    ],
  )
  assert.deepEqual(groups.run(first.rejected!('NOT_COORDINATOR')), [0, CHECK_INTERVAL_MS])
})

/** Nine offsets of this group. Each tombstone counts as 32 KiB, so eight fill a step. */
function withLargeGroup(): Groups {
  const [groups, groupId] = [new Groups(), 'g'.repeat(32_768 - 16 - 11)]
  groups.add(groupId)
  for (let partition = 0; partition < 9; partition++) groups.commit(groupId, { ...OLD, partition })
  return groups
}

test('a group whose tombstones fill a step is removed only with its last offset', () => {
  const groups = withLargeGroup()
  const first = groups.pass()
  assert.deepEqual(
    [groups.run(first), groups.run(first.timers[0]!.fire(START_MS))],
    [
      [8, 0],
      [2, CHECK_INTERVAL_MS],
    ],
  )
})

test('the offsets of a deleted topic are removed in steps, each of which is retried if it is rejected', () => {
  const groups = withLargeGroup()
  let next = groups.topicChanged('a', undefined).timers[0]!.fire(START_MS)
  for (const expected of [
    [8, 0],
    [1, 0],
  ]) {
    const retry = next.rejected!('NOT_COORDINATOR')
    const retried = retry.timers[0]!.fire(START_MS)
    assert.deepEqual([groups.run(retry), groups.run(retried)], [[0, 1_000], expected])
    next = retried.timers[0]?.fire(START_MS) ?? next
  }
  assert.deepEqual([next, groups.topicChanged('b', 'b', 'u')], [step(), step()])
})

test('the offsets of a deleted topic vanish at once, and are removed 500 at a time, except for those of a new topic with its name', () => {
  const groups = new Groups()
  for (let group = 0; group < 600; group++) for (const partition of [0, 1]) groups.commit(`g${group}`, { partition })
  const fetched = () =>
    groups.offsets
      .fetchAll('g0', () => ZERO_UUID, { requireStable: true, reading: groups.offsets.reading('g0', true) })
      .flatMap(({ partitions }) => partitions).length
  let next = groups.topicChanged('a', 'b')
  assert.deepEqual([groups.run(next), fetched()], [[0, 0], 0])
  groups.commit('g0')
  const counts: number[] = []
  while (next.timers.length > 0) {
    next = next.timers[0]!.fire(START_MS)
    counts.push(groups.run(next)[0]!)
  }
  assert.deepEqual([counts, groups.offsets.count, fetched()], [[500, 500, 199, 0], 1, 1])
})

for (const [rule, before, after, name, isRemoved] of [
  ['a deleted topic loses its offsets', 'a', undefined, 't', true],
  ['a recreated topic loses its offsets', 'a', 'b', 't', true],
  ['a changed topic retains its offsets', 'a', 'a', 't', false],
  ['a new topic retains offsets that were committed before it', undefined, 'a', 't', false],
  ['the deletion of another topic removes nothing', 'a', undefined, 'u', false],
] as const) {
  test(rule, () => {
    const groups = new Groups()
    groups.commit('g')
    const taken = groups.topicChanged(before, after, name)
    if (isRemoved) assert.deepEqual([groups.run(taken.timers[0]!.fire(START_MS)), groups.offsets.count], [[1, 0], 0])
    else assert.deepEqual(taken, step())
  })
}

test('offsets of a group without members expire based on commit time, and the group is removed when its last offset expires', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.transcript.advance(BEFORE_A_WEEK_MS)
  fixture.commit({ partition: 1 })
  assert.deepEqual(fixture.fetch(), ['t-0=5', 't-1=5'])
  const first = fixture.written(() => fixture.transcript.advance(CHECK_INTERVAL_MS))
  assert.deepEqual(
    first.map(({ type, key, value }) => [type, key, value]),
    [
      ['offsetCommit', { group: 'g', topic: 't', partition: 0 }, null],
      ['firstSubscription', { group: 'g', name: 't' }, null],
    ],
  )
  const rest = fixture.written(() => fixture.transcript.advance(WEEK_MS))
  assert.deepEqual(
    rest.map(({ type, value }) => [type, value]),
    [
      ['offsetCommit', null],
      ['groupMetadata', null],
    ],
  )
  assert.deepEqual([fixture.list(), fixture.machine.groups.size], [[], 0])
})

test('the retention time in an OffsetCommit request overrides the broker’s setting, even after a failover', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ retentionTimeMs: CHECK_INTERVAL_MS * 2, apiVersion: 4 })
  fixture.restart()
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual(fixture.fetch(), [])
})

test('an offset with unlimited retention never expires', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ retentionTimeMs: Number.MAX_SAFE_INTEGER, apiVersion: 4 })
  fixture.transcript.advance(WEEK_MS * 10)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
})

test('no offset expires while the subscription of a member cannot be parsed', () => {
  const fixture = new GroupMachineFixture()
  fixture.environment.changedSettings = { offsetsRetentionMs: 60_000 }
  const { memberId, generationId } = fixture.joined()
  fixture.sync(memberId, generationId!)
  const commit = { memberId, generation: generationId! }
  fixture.commit(commit)
  // Keep committing, so that the member's session does not expire before the next expiry check.
  for (let passedMs = 0; passedMs <= CHECK_INTERVAL_MS; passedMs += 5000) {
    assert.equal(fixture.commit({ ...commit, partition: 1 }), 'NONE')
    fixture.transcript.advance(5000)
  }
  assert.deepEqual(fixture.fetch(), ['t-0=5', 't-1=5'])
})

test('the retention period of a group’s offsets starts when the group becomes empty', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.joined()
  fixture.transcript.advance(WEEK_MS - CHECK_INTERVAL_MS)
  // The member's session expired after ten seconds.
  assert.deepEqual(fixture.list(), ['g classic Empty "consumer"'])
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.transcript.advance(CHECK_INTERVAL_MS * 2)
  assert.deepEqual([fixture.fetch(), fixture.list()], [[], []])
})

test('an open transaction prevents its pending offsets and their group from expiring', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.commitInTransaction(70)
  fixture.transcript.advance(WEEK_MS * 2)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.machine.markerAppended({ producerId: 70, outcome: 'abort', endOffset: 0 })
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual([fixture.fetch(), fixture.list()], [[], []])
})

test('offsets of subscribed topics are retained, and offsets of other topics expire', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.commit({ topic: 'u' })
  fixture.consumerHeartbeat()
  for (let passedMs = 0; passedMs < WEEK_MS + CHECK_INTERVAL_MS; passedMs += 40_000) {
    fixture.transcript.advance(40_000)
    fixture.consumerHeartbeat({ memberEpoch: 0 })
  }
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  assert.deepEqual(fixture.list(), ['g consumer Stable "consumer"'])
})

test('a transaction commits offsets of a recreated topic only after the old ones are removed, which would delete them too', () => {
  const fixture = new GroupMachineFixture(imageWith({ t: 1 }))
  fixture.commit()
  const topics = [{ name: 't', before: { id: 'a', partitions: [] }, after: { id: 'b', partitions: [] } }]
  const removal = fixture.machine.imageChanged({ before: emptyImage, image: emptyImage, topics: topics as never })
  assert.equal(fixture.transactionalTicket(70).error, 'COORDINATOR_LOAD_IN_PROGRESS')
  fixture.transcript.run(removal)
  fixture.transcript.advance(0)
  fixture.commitInTransaction(70)
})

test('a new coordinator removes the offsets of topics that were deleted before it, and no others', () => {
  const fixture = new GroupMachineFixture(imageWith({ gone: 2, t: 2, u: 1 }))
  const stored = () => ['g', 'h'].map((group) => fixture.fetch({ group }))
  for (const group of ['g', 'h']) {
    fixture.commit({ group, topic: 'gone', topicId: topicIdOf('gone') })
    fixture.commit({ group, topic: 'gone', partition: 1 })
    fixture.commit({ group, topic: 't', topicId: topicIdOf('the first t') })
    fixture.commit({ group, topic: 'u', topicId: topicIdOf('u') })
    fixture.commit({ group, topic: 'without an id' })
  }
  fixture.commit({ topic: 't', partition: 1, topicId: topicIdOf('t') })
  fixture.environment.currentImage = imageWith({ t: 2, u: 1 })
  fixture.restart()
  const left = [
    ['t-1=5', 'u-0=5', 'without an id-0=5'],
    ['u-0=5', 'without an id-0=5'],
  ]
  assert.deepEqual(stored(), left)
  fixture.transcript.advance(0)
  assert.deepEqual([stored(), fixture.machine.offsetCount], [left, 5])
})

test('retries offset expiration in the next cleanup pass if appending the tombstones fails', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.transcript.advance(WEEK_MS - 1)
  fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  fixture.transcript.advance(1)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual(fixture.fetch(), [])
})

test('thousands of expired groups are removed in batches within the size limit', () => {
  const fixture = new GroupMachineFixture(imageWith({ t: 4 }))
  // The first pass removes them. A week has a thousand passes, each of which would check every group.
  fixture.environment.changedSettings = { offsetsRetentionMs: CHECK_INTERVAL_MS }
  const groups = Array.from({ length: 1200 }, (_, i) => `${i}${'x'.repeat(300)}`)
  for (const group of groups) for (const partition of [0, 1]) fixture.commit({ group, partition })
  const pieces: number[] = []
  const run = fixture.transcript.run.bind(fixture.transcript)
  fixture.transcript.run = (step) => {
    pieces.push(step.records.reduce((bytes, { key }) => bytes + key.length, 0))
    return run(step)
  }
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual([fixture.machine.offsetCount, fixture.list()], [0, []])
  assert.ok(pieces.filter((bytes) => bytes > 0).length >= 3, 'In pieces')
  assert.ok(
    pieces.every((bytes) => bytes < PIECE_BYTES_MAX),
    'No batch is too large',
  )
})

test('an offset committed to a group that has been empty for a long time is retained for the full retention period', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ partition: 1 })
  fixture.joined()
  fixture.transcript.advance(BEFORE_A_WEEK_MS)
  // An operator resets the offsets, and the application restarts later.
  assert.equal(fixture.commit(), 'NONE')
  fixture.restart()
  fixture.transcript.advance(BEFORE_A_WEEK_MS)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.transcript.advance(CHECK_INTERVAL_MS * 2)
  assert.deepEqual(fixture.fetch(), [])
})

test('an old committed offset does not expire while the only consumer of the group is restarting', () => {
  const fixture = new GroupMachineFixture()
  fixture.consumerHeartbeat()
  fixture.commit({ memberId: 'member', generation: 2 })
  for (let passedMs = 0; passedMs < WEEK_MS; passedMs += 40_000) {
    fixture.transcript.advance(40_000)
    fixture.consumerHeartbeat({ memberEpoch: 2 })
  }
  fixture.consumerHeartbeat({ memberEpoch: -1 })
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.restart()
  fixture.transcript.advance(BEFORE_A_WEEK_MS - CHECK_INTERVAL_MS)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.transcript.advance(CHECK_INTERVAL_MS * 3)
  assert.deepEqual([fixture.fetch(), fixture.list()], [[], []])
})

test('no offset expires or is deleted while a new regular expression is unresolved', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.transcript.advance(BEFORE_A_WEEK_MS)
  fixture.consumerHeartbeat({ subscribedTopicNames: null, subscribedTopicRegex: 't.*' })
  assert.equal(errorName(fixture.deleteOffsets([0]).topics[0]!.partitions[0]!.errorCode), 'GROUP_SUBSCRIBED_TO_TOPIC')
  for (let passedMs = 0; passedMs < CHECK_INTERVAL_MS; passedMs += 40_000) {
    fixture.transcript.advance(40_000)
    fixture.consumerHeartbeat({ memberEpoch: 1 })
  }
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
})

test('dormant offsets expire only beyond their budget, those of the oldest day first', () => {
  const one = new Groups()
  for (const days of [10, 30, 20, 0]) {
    one.add(`g${days}`)
    for (const partition of [0, 1]) one.commit(`g${days}`, { ageMs: days * DAY_MS, partition })
  }
  const keptWith = (bytesMax: number) => {
    one.bytesMax = bytesMax
    for (let passes = 0; passes < 3; passes++) one.run(one.pass())
    return one.offsets.groupIds()
  }
  const groupBytes = 2048 + 2 * 'g10'.length + 2 * 200
  assert.deepEqual(keptWith(3 * groupBytes), ['g10', 'g30', 'g20', 'g0'])
  assert.deepEqual(keptWith(3 * groupBytes - 1), ['g10', 'g20', 'g0'])
  assert.deepEqual(keptWith(0), ['g0'])
  assert.deepEqual(one.evicted.toSorted(), ['g10', 'g20', 'g30'])
})

test('the budget of dormant offsets follows the memory limit, and covers all partitions of a broker', () => {
  const MIB = 1024 * 1024
  assert.deepEqual(
    [512, 4096, 65_536].map((limit) => dormantBytesMax(limit * MIB) / MIB),
    [16, 128, 128],
  )
  const usages = [new Map([[5, 10]]), new Map([[5, 10]]).set(7, 10)]
  assert.deepEqual(
    [30, 29, 9].map((bytesMax) => firstKeptDay(usages, bytesMax)),
    [-Infinity, 6, 8],
  )
})

test('an offset with a retention of its own is not kept beyond it', () => {
  const one = new Groups()
  one.bytesMax = Infinity
  one.add('g')
  one.commit('g', { ...OLD, expiresInMs: 0 })
  one.run(one.pass())
  assert.equal(one.offsets.countOf('g'), 0)
})

test('a group loses the dormant offsets of a topic after it has run for a whole day without that topic', () => {
  const one = new Groups()
  one.bytesMax = Infinity
  one.commit('g', OLD)
  const countAt = (days: number, isEmpty: boolean) => {
    one.add('g', { isEmpty })
    one.deletionMs = START_MS + days * DAY_MS
    one.run(one.pass(one.deletionMs))
    return [one.offsets.countOf('g'), one.cleanup.isDormant(one.groups.get('g')!, one.deletionMs)]
  }
  assert.deepEqual(
    [countAt(0, false), countAt(0.9, true)],
    [
      [1, false],
      [1, true],
    ],
  )
  assert.deepEqual(
    [countAt(1, false), countAt(1.5, false), countAt(2, false)],
    [
      [1, false],
      [1, false],
      [0, false],
    ],
  )
})

test('a group is not dormant without offsets, while its offsets do not age, or if one topic has a recent commit', () => {
  const one = new Groups()
  for (const group of ['bare', 'old', 'mixed']) one.add(group)
  one.add('kept', { aging: 'kept' })
  for (const group of ['old', 'mixed', 'kept']) one.commit(group, OLD)
  one.commit('mixed', { topic: 'other' })
  const dormant = [...one.groups.values()].filter((group) => one.cleanup.isDormant(group, START_MS))
  assert.deepEqual(
    dormant.map(({ groupId }) => groupId),
    ['old'],
  )
})

test('the dormant offsets of a pass count only when it is complete, with their metadata', () => {
  const one = new Groups()
  one.bytesMax = Infinity
  for (let index = 0; index < 501; index++) {
    one.add(`g${index}`)
    one.commit(`g${index}`, OLD)
  }
  const { timers } = one.pass()
  assert.equal(one.cleanup.dormantBytes.size, 0)
  timers[0]!.fire(START_MS)
  assert.equal(one.cleanup.dormantBytes.size, 1)
  assert.equal(bytesOfOffset('note', { id: 'g', offsets: 2 }), 200 + 8 + 1025)
})
