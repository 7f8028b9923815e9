import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { STEP_RECORDS_MAX } from '../runtime/step-records.ts'
import { bytesOfOffset, dayOf } from './dormant-offsets.ts'
import { PATTERN_LENGTH_MAX, SUBSCRIPTIONS_MAX } from './first-subscriptions.ts'
import { decodeGroupRecord, groupTombstone } from './group-records.ts'
import { CHECK_INTERVAL_MS, WEEK_MS } from './testing/group-machine-fixture.ts'
import { SubscriptionFixture } from './testing/subscription-fixture.ts'
import { imageWith, START_MS, testCaller } from './testing/transcript.ts'

for (const protocol of ['classic', 'consumer'] as const) {
  /** The group "g" has committed in `t`, and waits for `later`. The topic `old` is not in its subscription. */
  const started = (): SubscriptionFixture => {
    const fixture = new SubscriptionFixture({ t: 2, old: 1 })
    assert.equal(fixture.visit(['t', 'later'], { protocol, commits: { t: 5 } }), '')
    return fixture
  }

  const CHANGES: [what: string, changes: [topic: string, count: number][], offsets: string][] = [
    [
      'added partitions',
      [
        ['t', 3],
        ['t', 4],
      ],
      't0=5 t1=5 t2=0 t3=0',
    ],
    [
      'the partitions of its only topic after a recreation',
      [
        ['t', 0],
        ['t', 1],
      ],
      't0=0',
    ],
    ['the partitions of a topic that it has been waiting for', [['later', 2]], 'later0=0 later1=0 t0=5 t1=5'],
    [
      'no partition of another topic',
      [
        ['old', 2],
        ['other', 1],
      ],
      't0=5 t1=5',
    ],
  ]
  for (const [what, changes, offsets] of CHANGES)
    for (const isSeen of [true, false])
      test(`${protocol}: a group begins at 0 in ${what}${isSeen ? '' : ', changed during a failover'}`, () => {
        const fixture = started()
        for (const [topic, count] of changes) fixture.setTopic(topic, count, { isSeen })
        if (!isSeen) fixture.restart()
        assert.equal(fixture.offsets(), offsets)
        fixture.transcript.advance(CHECK_INTERVAL_MS)
        fixture.restart()
        assert.equal(fixture.visit(['t', 'later', 'old', 'other'], { protocol }), offsets)
      })

  test(`${protocol}: a group that has committed no offset gets none, and is removed as in Kafka`, () => {
    const fixture = new SubscriptionFixture({ t: 1, u: 1 })
    fixture.visit(['t', 'u', 'later'], { protocol, commits: { u: -1 } })
    for (const [topic, count] of [
      ['t', 2],
      ['later', 1],
      ['u', 0],
      ['u', 1],
    ] as const) {
      fixture.setTopic(topic, count)
      assert.equal(fixture.offsets(), '')
    }
    fixture.transcript.advance(CHECK_INTERVAL_MS)
    assert.deepEqual([fixture.list(), fixture.storedCount], [[], 0])
  })

  test(`${protocol}: a deleted group starts as a new one`, () => {
    const fixture = started()
    fixture.deleteGroups('g')
    assert.equal(fixture.storedCount, 0)
    fixture.setTopic('t', 3)
    fixture.visit(['t', 'old'], { protocol, commits: { old: 1 } })
    assert.equal(fixture.offsets(), 'old0=1')
  })

  test(`${protocol}: a group whose topic stays deleted is removed when its offsets would have expired`, () => {
    const fixture = started()
    fixture.setTopic('t', 0)
    fixture.transcript.advance(WEEK_MS - CHECK_INTERVAL_MS)
    assert.deepEqual([fixture.list().length, fixture.list({ states: ['Dormant'] })], [1, []])
    fixture.transcript.advance(2 * CHECK_INTERVAL_MS)
    assert.deepEqual([fixture.list(), fixture.storedCount], [[], 0])
  })
}

function grown(): SubscriptionFixture {
  const fixture = new SubscriptionFixture({ t: 1, u: 1 })
  fixture.visit(['t', 'u'], { commits: { t: 5, u: 5 } })
  fixture.setTopic('t', 3)
  return fixture
}

test('a stored offset wins, even the −1 with which kafkajs resets a partition to its end', () => {
  const fixture = grown()
  fixture.commit({ partition: 1, offset: 7 })
  fixture.commit({ partition: 2, offset: -1 })
  assert.equal(fixture.offsets(), 't0=5 t1=7 u0=5')
  assert.deepEqual(
    [...fixture.machine.offsetsOf('g').get('t')!].map(([index, { offset }]) => `${index}=${offset}`).sort(),
    ['0=5', '1=7', '2=-1'],
  )
})

test('the metrics see implied offsets, and a request for the stored ones gets the subscriptions instead', () => {
  const fixture = grown()
  assert.deepEqual(
    [...fixture.machine.offsetsOf('g').get('t')!].map(([index, { offset }]) => `${index}=${offset}`).sort(),
    ['0=5', '1=0', '2=0'],
  )
  assert.deepEqual([fixture.offsets('g', { storedOnly: true }), fixture.subscriptions()], ['t0=5 u0=5', 't:1 u:1'])
})

test('an open transaction makes an implied offset unstable, and its abort restores it', () => {
  const fixture = grown()
  fixture.commitInTransaction(70, { partition: 1, offset: 9 })
  assert.equal(fixture.offsets('g', { requireStable: true }), 't0=5 t1=unstable t2=0 u0=5')
  fixture.machine.markerAppended({ producerId: 70, outcome: 'abort', endOffset: 0 })
  assert.equal(fixture.offsets('g', { requireStable: true }), 't0=5 t1=0 t2=0 u0=5')
})

const DELETIONS: [partitions: number[], left: string, afterGrowth: string][] = [
  [[0, 1, 2], '', ''],
  [[0], 't1=0 t2=0 ', 't3=0 '],
  [[1], 't0=5 t2=0 ', 't3=0 '],
  [[1, 2], 't0=5 ', 't3=0 '],
]
for (const [partitions, left, afterGrowth] of DELETIONS)
  test(`deleting the offsets of the partitions ${partitions} removes their implied ones, and no other`, () => {
    const fixture = grown()
    fixture.deleteOffsets(partitions)
    assert.equal(fixture.offsets(), `${left}u0=5`)
    fixture.setTopic('t', 4)
    assert.equal(fixture.visit(['t', 'u']), `${left}${afterGrowth}u0=5`)
  })

test('offsets that are set by hand imply none until the group subscribes, as after a restore', () => {
  const fixture = new SubscriptionFixture({ t: 1 })
  fixture.commit()
  fixture.setTopic('t', 2)
  assert.deepEqual([fixture.offsets(), fixture.visit(['t'])], ['t0=5', 't0=5 t1=0'])
})

test('a group that only sets offsets by hand is removed with its topic, as in Kafka', () => {
  const fixture = new SubscriptionFixture({ t: 1 })
  fixture.commit()
  fixture.setTopic('t', 0)
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual([fixture.list(), fixture.storedCount], [[], 0])
})

test('a running group forgets the topics that it has left, and keeps waiting for those that it names', () => {
  const fixture = new SubscriptionFixture({ t: 1, left: 1 })
  fixture.visit(['t', 'left', 'dropped', 'awaited'], { commits: { t: 5, left: 5 } })
  fixture.environment.changedSettings = { consumerSessionTimeoutMs: 30 * DAY_MS }
  fixture.enter(['t', 'awaited'])
  fixture.transcript.advance(WEEK_MS - CHECK_INTERVAL_MS)
  assert.equal(fixture.subscriptions(), 'awaited:0 dropped:0 left:1 t:1')
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.equal(fixture.subscriptions(), 'awaited:0 t:1')
})

test('a classic member that joins a group of the consumer protocol subscribes with its join', () => {
  const fixture = new SubscriptionFixture({ t: 1, u: 1 })
  fixture.enter(['t'])
  fixture.enter(['u'], { protocol: 'classic' })
  assert.equal(fixture.subscriptions(), 't:1 u:1')
})

test('a regular expression has subscribed to the topics that are created later, and to none that it adds', () => {
  const fixture = new SubscriptionFixture({ a1: 1, a2: 1, b1: 1 })
  fixture.visit([], { regex: 'a.*', commits: { a1: 5 } })
  for (const topic of ['a3', 'b2']) fixture.setTopic(topic, 1)
  assert.equal(fixture.visit(['b2'], { regex: 'a.*' }), 'a10=5 a30=0')
  assert.equal(fixture.visit([], { regex: '[ab].*' }), 'a10=5 a30=0')
  fixture.deleteOffsets([0], { topic: 'a3' })
  assert.match(fixture.subscriptions(), /a3:-1/)
  assert.equal(fixture.visit([], { regex: 'a.*' }), 'a10=5')
})

test('a declaration keeps a group without offsets for the retention, also across a failover', () => {
  const fixture = new SubscriptionFixture({ t: 2 })
  fixture.declare(['t', 'later', '/a.*/u'])
  fixture.restart()
  fixture.transcript.advance(WEEK_MS - CHECK_INTERVAL_MS)
  assert.equal(fixture.subscriptions(), '/a.*/u:0! later:0! t:2!')
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual([fixture.list(), fixture.storedCount], [[], 0])
})

test('a declaration keeps what an earlier subscription has found, and is written once', () => {
  const fixture = grown()
  assert.deepEqual(
    [1, 2].map(() => fixture.written(() => fixture.declare(['t'])).length),
    [1, 0],
  )
  assert.equal(fixture.subscriptions(), 't:1! u:1')
  fixture.setTopic('t', 0)
  assert.equal(fixture.subscriptions(), 't:0! u:1')
})

test('a pattern lasts as long as the group has a member or an offset', () => {
  const fixture = new SubscriptionFixture({ t: 1 })
  fixture.environment.changedSettings = { consumerSessionTimeoutMs: 30 * DAY_MS }
  fixture.declare(['/a/'])
  const { leave } = fixture.enter([])
  fixture.transcript.advance(WEEK_MS + DAY_MS)
  leave()
  fixture.transcript.advance(3 * DAY_MS)
  fixture.commit()
  fixture.transcript.advance(WEEK_MS - DAY_MS)
  assert.equal(fixture.subscriptions(), '/a/:0! t:1')
  fixture.transcript.advance(DAY_MS + CHECK_INTERVAL_MS)
  assert.deepEqual([fixture.list(), fixture.storedCount], [[], 0])
})

test('the groups of an earlier release are covered as soon as they are loaded, and what it has removed stays removed', () => {
  const fixture = new SubscriptionFixture({ t: 1, u: 1 })
  fixture.visit(['t'], { group: 'stopped', commits: { t: 5 } })
  fixture.visit(['t'], { group: 'running', commits: { t: 5 } })
  fixture.enter(['t', 'u'], { group: 'running' })
  const { log } = fixture.transcript
  log.splice(0, log.length, ...log.filter(({ record }) => decodeGroupRecord(record)!.type !== 'firstSubscription'))
  fixture.declare(['later'], 'removed')
  fixture.transcript.append(groupTombstone('groupMetadata', { group: 'removed' }))
  fixture.restart()
  assert.equal(fixture.subscriptions('removed'), '')
  fixture.transcript.advance(0)
  for (const topic of ['t', 'u']) fixture.setTopic(topic, 2)
  const found = [fixture.offsets('stopped'), fixture.offsets('running'), fixture.storedCount]
  assert.deepEqual(found, ['t0=5 t1=0', 't0=5 t1=0 u1=0', 3])
})

test('a large subscription is stored in several batches, up to the limit for missing topics', () => {
  const fixture = new SubscriptionFixture({ t: 1 })
  const missing = Array.from({ length: SUBSCRIPTIONS_MAX + 1 }, (_, i) => `missing-${i}`)
  const first = fixture.written(() => fixture.enter(['not a name', ...missing, 't']))
  assert.equal(first.filter(({ type }) => type === 'firstSubscription').length, STEP_RECORDS_MAX)
  fixture.transcript.advance(0)
  const names = fixture.subscriptions().split(' ')
  assert.deepEqual([names.length, names.includes('t:1'), names.includes('not')], [SUBSCRIPTIONS_MAX + 1, true, false])
})

test('a pattern above the length limit is not stored', () => {
  const fixture = new SubscriptionFixture()
  fixture.declare([PATTERN_LENGTH_MAX, PATTERN_LENGTH_MAX + 1].map((length) => '/'.padEnd(length, 'a')))
  assert.equal(fixture.storedCount, 1)
})

test('a group outlives the deletion of more topics than one batch holds, and of the same topic again', () => {
  const names = Array.from({ length: STEP_RECORDS_MAX + 1 }, (_, i) => `t${i}`)
  const fixture = new SubscriptionFixture()
  fixture.change(imageWith(Object.fromEntries(names.map((name) => [name, 1])), 2))
  fixture.visit(names, { commits: Object.fromEntries(names.map((name) => [name, 5])) })
  fixture.change(imageWith({}, 3))
  assert.equal(fixture.machine.offsetCount, 0)
  fixture.transcript.advance(WEEK_MS - DAY_MS)
  fixture.setTopic('t7', 1)
  assert.equal(fixture.visit([], { commits: { t7: 3 } }), 't70=0')
  fixture.setTopic('t7', 0)
  fixture.transcript.advance(WEEK_MS - DAY_MS)
  fixture.setTopic('t7', 1)
  assert.equal(fixture.offsets(), 't70=0')
})

test('a commit that is rejected in part declares nothing', () => {
  const fixture = new SubscriptionFixture({ t: 2 })
  const partitions = ['', 'x'.repeat(5000)].map((committedMetadata, partitionIndex) => {
    return { partitionIndex, committedOffset: 1, committedLeaderEpoch: -1, committedMetadata }
  })
  const topics = [{ name: 't', topicId: fixture.image.topicsByName.get('t')!.id, partitions }]
  const identity = { groupId: 'g', memberId: '', generationIdOrMemberEpoch: -1, groupInstanceId: null }
  const request = { ...identity, retentionTimeMs: -1, topics, declared: ['/t/'] }
  fixture.transcript.submit((machine, ticket, nowMs) =>
    machine.commitOffsets({ request, caller: testCaller(), ticket }, nowMs),
  )
  assert.deepEqual([fixture.offsets(), fixture.subscriptions()], ['t0=1', ''])
})

test('groups that wait for a topic become dormant, count towards the budget, and are evicted like offsets', () => {
  const fixture = new SubscriptionFixture({ t: 2 })
  const evicted: string[] = []
  let firstKeptDay = Number.NEGATIVE_INFINITY
  fixture.options = { dormancy: { firstKeptDay: () => firstKeptDay, evicted: (groupId) => evicted.push(groupId) } }
  fixture.restart()
  fixture.declare(['later', '/a/'])
  fixture.declare(['t', 'later', '/a/'], 'h')
  fixture.commit({ group: 'h' })
  assert.deepEqual(fixture.list({ states: ['Dormant'] }), [])
  fixture.transcript.advance(WEEK_MS + CHECK_INTERVAL_MS)
  assert.equal(fixture.list({ states: ['Dormant'] }).length, 2)
  const bytes =
    2 * bytesOfOffset('', { id: 'g', offsets: 2 }) + 2 * bytesOfOffset('', { id: 'h', offsets: 2 }) + 5 * 400
  assert.deepEqual([...fixture.machine.dormantBytes], [[dayOf(START_MS), bytes]])
  firstKeptDay = dayOf(START_MS) + 1
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual([evicted.sort(), fixture.list(), fixture.storedCount], [['g', 'h'], [], 0])
})

test('a topic whose offsets were deleted is new to a pattern again once it has been recreated', () => {
  const fixture = new SubscriptionFixture({ t: 1, u: 1 })
  fixture.visit([], { regex: '[tu]', commits: { t: 5, u: 5 } })
  fixture.deleteOffsets([0])
  assert.deepEqual([fixture.offsets(), fixture.subscriptions()], ['u0=5', '/[tu]:0 t:-1 u:1'])
  for (const count of [0, 1]) fixture.setTopic('t', count)
  assert.deepEqual([fixture.offsets(), fixture.subscriptions()], ['u0=5', '/[tu]:0 u:1'])
  assert.equal(fixture.visit([], { regex: '[tu]' }), 't0=0 u0=5')
})
