/** Tests which expired records of a topic with `retention.share.group` are deleted, and which are moved. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk } from '@ottla/base/testing/walk.ts'
import { DAY_MS } from '@ottla/base/time'
import { partitionRules } from '../partition/topic-rules.ts'
import { brokerConfig } from '../testing/broker-fixture.ts'
import { LEADER } from '../testing/partition-fixture.ts'
import { ACCEPT, ShareFixture, TOPIC } from '../testing/share-fixture.ts'
import { InFlightRecords } from './in-flight-records.ts'
import { RecordCopier } from './record-copies.ts'

const ID = { groupId: 'g', topicId: TOPIC, partition: 0 }
const YEAR_MS = 365 * DAY_MS

async function open(settings: Record<string, string> = {}) {
  const topic = { 'retention.share.group': 'g', ...settings }
  const fixture = await ShareFixture.open({ group: { 'share.auto.offset.reset': 'earliest' }, topic })
  const { time } = fixture
  const { partition } = fixture.source
  const configure = (more: Record<string, string> = {}) => {
    const configs = new Map(Object.entries({ ...topic, ...more }))
    partition.configure(partitionRules(brokerConfig(), { configs }), partition.log.settings)
  }
  configure()
  let [added, members] = [0, 0]
  const read = async (offset: number) => (await time.until(new RecordCopier(partition, time).at(offset)))!
  const headerOf = async (offset: number, name: string) =>
    (await read(offset)).headers.flatMap(({ key, value }) => (key === name ? `${value}` : [])).join()
  return Object.assign(fixture, {
    partition,
    read,
    headerOf,
    configureRules: configure,
    /** Appends one batch of jobs with these delays. The header `job` numbers them. */
    add(...delaysMs: number[]) {
      const headers = delaysMs.map((delayMs) => [
        { key: 'job', value: `${added++}` },
        ...(delayMs === 0 ? [] : [{ key: 'ottla-deliver-at', value: `${time.wallMs() + delayMs}` }]),
      ])
      return fixture.produce({ count: delaysMs.length, headers })
    },
    /** A new member accepts all due jobs, and leaves. Returns their numbers. */
    async work(): Promise<number[]> {
      const member = fixture.consumer(`${members++}`)
      const jobs: number[] = []
      for (let acquired: readonly string[] = ['']; acquired.length > 0;) {
        ;({ acquired } = await member.fetch({ maxWaitMs: 20 }))
        for (const [first, last] of acquired.map((text) => text.split(/[- ]/).map(Number) as [number, number])) {
          assert.equal(await member.acknowledge([first, last, ACCEPT]), 'NONE')
          for (let offset = first; offset <= last; offset++) jobs.push(Number(await headerOf(offset, 'job')))
        }
      }
      await member.die()
      return jobs
    },
    expire(endOffset = partition.highWatermark): Promise<void> {
      fixture.shares.retention.expire(partition, {
        endOffset,
        rules: partition.rules,
        leaderEpoch: partition.leaderEpoch,
      })
      return time.run(100)
    },
  })
}

for (const [what, delaysMs, endOffset, deletions, logEnd] of [
  ['finished records are deleted only as far as they have expired', [0, 0, 0], 2, [2], 3],
  ['a delayed record is moved out of the way of finished ones', [0, YEAR_MS, 0], 3, [3], 4],
  ['delayed records stay if they are the majority', [0, YEAR_MS, YEAR_MS, 0], 4, [1], 4],
  ['a delayed record that has not expired stays', [YEAR_MS, 0, YEAR_MS, 0], 2, [2], 5],
  ['nothing is deleted if nothing is finished', [YEAR_MS], 1, [], 1],
] as const) {
  test(what, async () => {
    const fixture = await open()
    await fixture.add(...delaysMs)
    await fixture.work()
    await fixture.expire(endOffset)
    assert.deepEqual([fixture.deletions, fixture.partition.logEndOffset], [deletions, logEnd])
    assert.equal(fixture.shares.partitions.of('g').length, 0)
  })
}

test('unread, locked and due records are neither deleted nor moved', async () => {
  const fixture = await open()
  await fixture.add(0, 1_000, 0, 0)
  await fixture.expire()
  const member = fixture.consumer('a')
  await member.fetch()
  await member.acknowledge([2, 3, ACCEPT])
  await fixture.time.run(1_000)
  await fixture.expire()
  assert.deepEqual([fixture.deletions, fixture.partition.logEndOffset], [[], 4])
  assert.equal(await member.acknowledge([0, 0, ACCEPT]), 'NONE')
})

test('a copy keeps the content, the due time and the first position of its record', async () => {
  const fixture = await open({ 'share.delivery.delay.ms': `${YEAR_MS}` })
  await fixture.produce({ count: 1, timestampsMs: [fixture.time.wallMs()], headers: [[{ key: 'job', value: '-1' }]] })
  const { key, value, createdMs } = await fixture.read(0)
  for (const offset of [2, 4]) {
    await fixture.add(1)
    await fixture.time.run(DAY_MS / 1000)
    await fixture.work()
    await fixture.expire()
    const copy = await fixture.read(offset)
    assert.deepEqual([copy.key, copy.value, fixture.deletions.at(-1)], [key, value, offset])
    assert.equal(await fixture.headerOf(offset, 'ottla-origin'), `0 0 ${createdMs}`)
    assert.equal(await fixture.headerOf(offset, 'ottla-deliver-at'), `${createdMs + YEAR_MS}`)
  }
})

test('many delayed records are moved in batches that the topic accepts', async () => {
  const fixture = await open()
  await fixture.add(...Array.from({ length: 1_200 }, (_, index) => (index < 600 ? YEAR_MS : 0)))
  await fixture.work()
  fixture.configureRules({ 'max.message.bytes': '20000' })
  await fixture.expire()
  assert.deepEqual([fixture.deletions, fixture.partition.logEndOffset], [[1_200], 1_800])
  assert.deepEqual([await fixture.headerOf(1_200, 'job'), await fixture.headerOf(1_799, 'job')], ['0', '599'])
})

for (const [what, settings, events] of [
  ['is too large', { 'max.message.bytes': '70' }, 1],
  ['lacks replicas', { 'min.insync.replicas': '2' }, 0],
  ['would supersede newer values', { 'cleanup.policy': 'compact,delete' }, 0],
] as const) {
  test(`if a copy ${what}, the original stays, and is delivered in time`, async () => {
    const fixture = await open()
    await fixture.add(0, YEAR_MS, 0)
    const member = fixture.consumer('waiting')
    await member.fetch({ maxRecords: 0 })
    await fixture.work()
    fixture.configureRules(settings)
    if (what === 'lacks replicas') await fixture.publish({ ...LEADER, replicas: [1, 2], partitionEpoch: 1 })
    await fixture.expire()
    assert.deepEqual([fixture.deletions, fixture.partition.logEndOffset], [[1], 3])
    const { lines } = fixture.source.parts.logger
    assert.equal(lines.filter(({ fields }) => fields['event'] === 'retention.delayed-record-unmoved').length, events)
    assert.deepEqual(await fixture.work(), [])
    fixture.time.jumpWall(YEAR_MS)
    assert.deepEqual(await fixture.work(), [1])
  })
}

const INTERRUPTIONS: Record<string, (fixture: Awaited<ReturnType<typeof open>>) => unknown> = {
  'the retention is raised': (fixture) => fixture.configureRules({ 'retention.ms': '-1' }),
  'the offsets are reset': ({ states }) => states.initialize(ID, { stateEpoch: 1, startOffset: 0 }),
  'the coordinator fails': ({ states }) => Object.assign(states, { error: 'COORDINATOR_NOT_AVAILABLE' }),
  'there is a new leader epoch': (fixture) => fixture.publish({ ...LEADER, leaderEpoch: 1, partitionEpoch: 1 }),
}

for (const [what, interrupt] of Object.entries(INTERRUPTIONS)) {
  test(`nothing is deleted if ${what} meanwhile`, async () => {
    const fixture = await open()
    await fixture.add(0, 0)
    await fixture.work()
    const writing = deferred<void>()
    fixture.states.held = writing.promise
    await fixture.expire()
    await interrupt(fixture)
    writing.resolve()
    await fixture.time.run(100)
    assert.deepEqual(fixture.deletions, [])
  })
}

test('a record that becomes due while it is moved is delivered once, even if the last member leaves', async () => {
  const fixture = await open()
  await fixture.add(YEAR_MS, 0)
  await fixture.work()
  await fixture.publish({ ...LEADER, replicas: [1, 2], isr: [1, 2], partitionEpoch: 1 })
  await fixture.expire()
  await fixture.expire()
  fixture.time.jumpWall(YEAR_MS)
  assert.deepEqual([await fixture.work(), fixture.deletions], [[], []])
  await fixture.publish({ ...LEADER, replicas: [1, 2], partitionEpoch: 2 })
  await fixture.time.run(100)
  assert.deepEqual([await fixture.work(), fixture.deletions[0]], [[0], 2])
})

test('only idle records that are not due are locked for a move, a limited number at a time', () => {
  const ranges = [
    { first: 0, last: 9, dueMs: 101 },
    { first: 10, last: 19, dueMs: 100 },
    { first: 20, last: 29, dueMs: 101 },
  ]
  const batches = [
    { firstOffset: 2, lastOffset: 3, deliveryState: 0, deliveryCount: 1 },
    { firstOffset: 5, lastOffset: 5, deliveryState: 2, deliveryCount: 1 },
  ]
  const records = new InFlightRecords({ startOffset: 0, batches }, { index: { endOffset: 30, rangeSize: 64, ranges } })
  const lock = (recordsMax: number) =>
    records.lockDelayed(100, { endOffset: 25, recordsMax }).map(({ first, last }) => `${first}-${last}`)
  assert.deepEqual([lock(5), lock(3), lock(9), lock(9)], [['0-1', '4-4', '6-7'], ['8-9', '20-20'], ['21-24'], []])
  assert.equal(records.counts.locked, 12)
  records.verify()
})

/** Starts to move the offsets 0 and 1, one batch each. The first copy waits for a follower. */
async function moving() {
  const fixture = await open()
  await fixture.add(YEAR_MS, YEAR_MS, 0, 0)
  await fixture.work()
  fixture.configureRules({ 'max.message.bytes': '200' })
  await fixture.publish({ ...LEADER, replicas: [1, 2], isr: [1, 2], partitionEpoch: 1 })
  await fixture.expire()
  assert.equal(fixture.partition.logEndOffset, 5)
  return fixture
}

test('no further record is copied if the original of a copy cannot be archived', async () => {
  const fixture = await moving()
  fixture.states.error = 'COORDINATOR_NOT_AVAILABLE'
  await fixture.publish({ ...LEADER, replicas: [1, 2], partitionEpoch: 2 })
  await fixture.time.run(100)
  assert.deepEqual([fixture.partition.logEndOffset, fixture.deletions], [5, []])
})

test('a waiting member gets the records of a failed move at once', async () => {
  const fixture = await moving()
  fixture.time.jumpWall(YEAR_MS)
  const waiting = fixture.consumer('a').send({ maxWaitMs: 600_000 })
  const { responses } = await fixture.time.until(waiting, { withinMs: 121_000 })
  assert.deepEqual(responses[0]!.partitions[0]!.acquiredRecords, [{ firstOffset: 0, lastOffset: 1, deliveryCount: 1 }])
})

test('a report that arrives during a move is handled afterwards, unless its rules have changed', async () => {
  for (const isChanged of [false, true]) {
    const fixture = await open()
    await fixture.add(0, 0, YEAR_MS, 0)
    await fixture.work()
    const writing = deferred<void>()
    fixture.states.held = writing.promise
    await fixture.expire(1)
    await fixture.expire(4)
    if (isChanged) fixture.configureRules({ 'retention.share.group': '' })
    writing.resolve()
    await fixture.time.run(100)
    assert.deepEqual([fixture.deletions, fixture.partition.logEndOffset], isChanged ? [[], 4] : [[1, 4], 5])
  }
})

test('nothing happens while the state cannot be loaded', async () => {
  const fixture = await open()
  await fixture.add(0, 0)
  await fixture.work()
  fixture.states.error = 'COORDINATOR_NOT_AVAILABLE'
  await fixture.expire()
  assert.deepEqual(
    [fixture.deletions, fixture.source.parts.logger.lines.filter(({ level }) => level === 'warn')],
    [[], []],
  )
})

test('each job is delivered once, and only finished records are deleted', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 100 : 5 }, async (walk) => {
    const fixture = await open()
    const done: number[] = []
    let count = 0
    const work = async () => {
      const deletedBelow = Math.max(0, ...fixture.deletions)
      assert.ok((fixture.states.of(ID)?.startOffset ?? 0) >= deletedBelow, 'An unfinished record was deleted')
      done.push(...(await fixture.work()))
    }
    await walk.take(30, {
      'jobs are added': [
        2,
        () => {
          count += 3
          return fixture.add(...[0, 1, 2].map(() => walk.pick([0, 0, 0, DAY_MS, 3 * DAY_MS, YEAR_MS])))
        },
      ],
      'a member works': [2, work],
      'a day passes': () => fixture.time.jumpWall(DAY_MS),
      'records expire': [2, () => fixture.expire(fixture.partition.highWatermark - walk.random.below(3))],
      'the size limit changes': () => fixture.configureRules({ 'max.message.bytes': walk.pick(['400', '100000']) }),
      'records expire while the coordinator is down': async () => {
        fixture.states.error = 'COORDINATOR_NOT_AVAILABLE'
        await fixture.expire()
        fixture.states.error = null
      },
    })
    fixture.time.jumpWall(YEAR_MS)
    await work()
    await fixture.expire()
    assert.deepEqual(
      done.toSorted((a, b) => a - b),
      Array.from({ length: count }, (_, index) => index),
    )
    assert.equal(fixture.deletions.at(-1) ?? 0, fixture.partition.logEndOffset)
  })
})
