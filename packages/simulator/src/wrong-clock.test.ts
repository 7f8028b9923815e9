/** Tests that a wrong clock deletes nothing, and that deletion by age resumes without an operator. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import {
  alterGroupOffsets,
  createTopics,
  listGroupOffsets,
  listTaskFailures,
  listTransactions,
  trustClock,
} from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readRecords } from '@ottla/protocol/records'
import { readBatches } from '@ottla/storage/testing/log-fixture.ts'
import { DATA_DIRECTORY } from './machine.ts'
import { numbers, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

const HOUR_MS = 3_600_000
const RECORDS = 4
const UNTIERED = { 'remote.storage.enable': 'false' }

async function filled(options: Parameters<typeof tieredFixture>[0]) {
  const w = await tieredFixture({ checksClocks: true, ...options })
  const { cluster } = w
  await w.put(RECORDS)
  // The brokers exchange their times every ten seconds.
  await cluster.time.run(11_000)
  return Object.assign(w, {
    starts: () => cluster.ids.map((id) => w.held(id).logStartOffset),
    clockLines: (id: number) =>
      cluster.logger(id).lines.flatMap(({ fields }) => (fields['task'] === 'clock' ? [fields['event']] : [])),
  })
}

test('a follower that is eight days ahead for ten seconds deletes nothing, and reports its clock meanwhile', async () => {
  await using w = await filled({ replicas: [1, 3, 2], configs: UNTIERED })
  const { cluster } = w
  const tasks = async () => (await cluster.time.until(listTaskFailures(w.client))).map(({ task }) => task)
  cluster.jumpClock(3, 8 * DAY_MS)
  await cluster.time.run(10_000)
  assert.deepEqual(
    [w.starts(), await tasks()],
    [
      [0, 0, 0],
      ['clock', 'retention-behind'],
    ],
  )
  cluster.jumpClock(3, -8 * DAY_MS)
  await cluster.time.run(2_000)
  assert.deepEqual([await tasks(), w.clockLines(1), w.clockLines(3)], [[], [], ['clock.doubted', 'clock.trusted']])
  await cluster.stopBroker(1)
  assert.deepEqual([w.state().leader, await w.read()], [3, numbers(RECORDS)])
})

test('a broker that restarts with a wrong clock deletes nothing for as long as the others contradict it', async () => {
  for (const hasStoredTime of [true, false]) {
    await using w = await filled({ replicas: [1, 2, 3], configs: UNTIERED })
    const { cluster } = w
    await cluster.stopBroker(3)
    if (!hasStoredTime) cluster.loseFiles(3, [`${DATA_DIRECTORY}/.ottla_clock`, `${DATA_DIRECTORY}/.ottla_uptime`])
    cluster.jumpClock(3, 8 * DAY_MS)
    await cluster.startBroker(3)
    await cluster.time.run(3_000)
    cluster.time.stall(2 * HOUR_MS)
    await cluster.time.run(15_000)
    assert.deepEqual([w.starts(), w.clockLines(1), w.clockLines(3).at(-1)], [[0, 0, 0], [], 'clock.doubted'])
  }
})

test('a broker that was off for eight days deletes at once, because the others confirm its clock', async () => {
  await using w = await filled({ replicas: [3], configs: UNTIERED })
  const { cluster } = w
  await cluster.stopBroker(3)
  cluster.time.stall(8 * DAY_MS)
  await cluster.time.run(15_000)
  await cluster.startBroker(3)
  await cluster.time.run(3_000)
  assert.deepEqual([w.held(3).logStartOffset, w.clockLines(3)], [RECORDS, []])
})

test('clocks that jump together do not confirm each other, and deletion by size goes on', async () => {
  await using w = await filled({ replicas: [1, 2, 3], configs: { ...UNTIERED, 'retention.bytes': '2600' } })
  w.cluster.time.jumpWall(8 * DAY_MS)
  await w.put(1)
  await w.cluster.time.run(21_000)
  assert.deepEqual(w.starts(), [1, 1, 1])
})

test('a sole broker keeps everything after a jump, also across a restart, until it has run for as long as the limits', async () => {
  const settings = {
    'log.cleaner.backoff.ms': '500',
    'offsets.retention.check.interval.ms': '1000',
    'offsets.retention.minutes': '10080',
    'transaction.remove.expired.transaction.cleanup.interval.ms': '1000',
    'offsets.topic.replication.factor': '1',
    'transaction.state.log.replication.factor': '1',
    'transaction.state.log.min.isr': '1',
  }
  await using w = await filled({ brokers: 1, replicas: [1], settings })
  const { cluster, client } = w
  const { time } = cluster
  const configs = { 'cleanup.policy': 'compact', 'internal.segment.bytes': '200', 'min.cleanable.dirty.ratio': '0' }
  await time.until(createTopics(client, [{ name: 'keys', assignments: [[1]], configs }]))
  await time.until(alterGroupOffsets(client, 'group', { offsets: [{ ...TOPIC_PARTITION, offset: 1 }] }))
  const [plain, transactional] = [new Producer(client), new Producer(client, { transactionalId: 'id' })]
  await time.until(transactional.transaction((transaction) => transaction.send('keys', { key: 'k', value: 'v' })))
  await time.until(plain.send('keys', { key: 'k', value: null }))
  const keys = () => [...cluster.broker(1).partitions()].find(({ topicName }) => topicName === 'keys')!
  const kept = async () => {
    for (const value of ['1', '2']) await time.until(plain.send('keys', { key: 'other', value: value.repeat(100) }))
    await time.run(5_000)
    return {
      records: w.held(1).logStartOffset === 0,
      objects: (await w.objects()).length > 0,
      producers: w.held(1).log.producers.count > 0,
      tombstone: (await time.until(readBatches(keys().log))).some((batch) =>
        readRecords(batch).some(({ value }) => value === null),
      ),
      offsets: (await time.until(listGroupOffsets(client, 'group'))).length > 0,
      transactionalId: (await time.until(listTransactions(client))).length > 0,
    }
  }
  const all = (isKept: boolean) => ({
    records: isKept,
    objects: isKept,
    producers: isKept,
    tombstone: isKept,
    offsets: isKept,
    transactionalId: isKept,
  })
  assert.deepEqual(await kept(), all(true))
  cluster.jumpClock(1, 8 * DAY_MS)
  assert.deepEqual(await kept(), all(true))
  await cluster.stopBroker(1)
  await cluster.startBroker(1)
  assert.deepEqual(await kept(), all(true))
  time.stall(2 * HOUR_MS)
  await time.run(5_000)
  assert.deepEqual(await kept(), all(true))
  time.stall(7 * DAY_MS)
  await time.run(5_000)
  assert.deepEqual(await kept(), all(false))
  for (const producer of [plain, transactional]) await time.until(producer.close())
})

const STAMPED = { ...UNTIERED, 'message.timestamp.type': 'LogAppendTime' }

for (const [what, configs] of [
  ['LogAppendTime records', STAMPED],
  ['records that age by their append time', { ...UNTIERED, 'retention.time.basis': 'append' }],
] as const) {
  for (const replicas of [[3, 1, 2], [1]]) {
    test(`a leader among ${replicas.length} that is eight days behind, also across a restart, loses no ${what} or offsets`, async () => {
      const settings = {
        'offsets.retention.check.interval.ms': '1000',
        'offsets.retention.minutes': '10080',
        'offsets.topic.num.partitions': '3',
      }
      await using w = await tieredFixture({ checksClocks: true, brokers: replicas.length, replicas, configs, settings })
      const { cluster, client } = w
      const [id, groups] = [replicas[0]!, ['a', 'b', 'c']]
      const offsets = [{ ...TOPIC_PARTITION, offset: 1 }]
      await cluster.time.run(11_000)
      cluster.jumpClock(id, -8 * DAY_MS)
      await w.put(RECORDS)
      for (const group of groups) await cluster.time.until(alterGroupOffsets(client, group, { offsets }))
      for (const byMs of [0, 8 * DAY_MS]) {
        await cluster.stopBroker(id)
        cluster.jumpClock(id, byMs)
        await cluster.startBroker(id)
        await w.put(1)
      }
      cluster.time.stall(2 * HOUR_MS)
      await cluster.time.run(15_000)
      for (const one of cluster.ids) assert.equal(w.held(one).logStartOffset, 0)
      for (const group of groups) assert.equal((await cluster.time.until(listGroupOffsets(client, group))).length, 1)
    })
  }
}

test('after a night off, short limits expire what the new run has written', async () => {
  const settings = {
    'offsets.retention.minutes': '1',
    'offsets.retention.check.interval.ms': '1000',
    'offsets.topic.replication.factor': '1',
    'producer.id.expiration.ms': '60000',
    'transactional.id.expiration.ms': '60000',
    'transaction.remove.expired.transaction.cleanup.interval.ms': '1000',
    'transaction.state.log.replication.factor': '1',
    'transaction.state.log.min.isr': '1',
    'log.cleaner.backoff.ms': '500',
  }
  await using w = await filled({ brokers: 1, replicas: [1], settings, configs: { 'retention.ms': '60000' } })
  const { cluster, client } = w
  const { time } = cluster
  await cluster.stopBroker(1)
  time.jumpWall(9 * HOUR_MS)
  await cluster.startBroker(1)
  const lags = { 'min.compaction.lag.ms': '1000', 'max.compaction.lag.ms': '2000', 'delete.retention.ms': '1000' }
  const configs = { 'cleanup.policy': 'compact', ...lags }
  await time.until(createTopics(client, [{ name: 'keys', assignments: [[1]], configs }]))
  await time.until(alterGroupOffsets(client, 'group', { offsets: [{ ...TOPIC_PARTITION, offset: 1 }] }))
  const [plain, transactional] = [new Producer(client), new Producer(client, { transactionalId: 'id' })]
  await time.until(transactional.transaction((transaction) => transaction.send('keys', { key: 'k', value: 'v' })))
  await time.until(plain.send('keys', { key: 'k', value: null }))
  await w.put(RECORDS)
  for (const value of ['1', '2']) {
    time.stall(61_000)
    await time.run(3_000)
    await time.until(plain.send('keys', { key: 'other', value }))
  }
  await time.run(10_000)
  const keys = [...cluster.broker(1).partitions()].find(({ topicName }) => topicName === 'keys')!
  const records = (await time.until(readBatches(keys.log))).flatMap((batch) => readRecords(batch))
  assert.deepEqual(
    {
      doubt: w.clockLines(1),
      start: w.held(1).logStartOffset,
      objects: await w.objects(),
      producers: w.held(1).log.producers.count,
      hasKey: records.some(({ key }) => `${key}` === 'k'),
      offsets: await time.until(listGroupOffsets(client, 'group')),
      transactionalIds: await time.until(listTransactions(client)),
    },
    {
      doubt: ['clock.doubted'],
      start: 2 * RECORDS,
      objects: [],
      producers: 0,
      hasKey: false,
      offsets: [],
      transactionalIds: [],
    },
  )
  for (const producer of [plain, transactional]) await time.until(producer.close())
})

test('a wrong clock deletes the local copies of uploaded segments, and no record', async () => {
  await using w = await filled({
    brokers: 1,
    replicas: [1],
    configs: { 'local.retention.bytes': '-2', 'local.retention.ms': `${DAY_MS}` },
  })
  w.cluster.jumpClock(1, 8 * DAY_MS)
  await w.cluster.time.run(5_000)
  assert.deepEqual([w.held(1).log.logStartOffset, await w.read()], [RECORDS, numbers(RECORDS)])
})

type Fixture = Awaited<ReturnType<typeof filled>>

async function runFor({ cluster: { time } }: Pick<Fixture, 'cluster'>, ms: number): Promise<void> {
  time.stall(ms)
  await time.run(15_000)
}

const tasksOf = async ({ cluster, client }: Fixture) =>
  (await cluster.time.until(listTaskFailures(client))).map(({ task }) => task)

test('a broker that is off every night expires its records after their retention in running time', async () => {
  await using w = await filled({
    brokers: 1,
    replicas: [1],
    configs: { ...UNTIERED, 'retention.ms': `${20 * HOUR_MS}` },
  })
  const { cluster } = w
  const days = []
  for (let day = 0; day < 3; day++) {
    await runFor(w, 8 * HOUR_MS)
    days.push([w.held(1).logStartOffset, await tasksOf(w)])
    await cluster.stopBroker(1)
    cluster.time.jumpWall(16 * HOUR_MS)
    await cluster.startBroker(1)
  }
  assert.deepEqual(days, [
    [0, []],
    [0, ['retention-behind']],
    [RECORDS, []],
  ])
})

for (const replicas of [[1], [1, 2, 3]]) {
  test(`on ${replicas.length} brokers, a retention of minutes continues right after a long stop`, async () => {
    await using w = await filled({ brokers: replicas.length, replicas, configs: { 'retention.ms': '120000' } })
    const { cluster } = w
    for (const id of cluster.ids) await cluster.stopBroker(id)
    cluster.time.jumpWall(10 * DAY_MS)
    await cluster.time.until(Promise.all(cluster.ids.map((id) => cluster.launchBroker(id))))
    await runFor(w, 60_000)
    assert.deepEqual(
      w.starts(),
      replicas.map(() => 0),
    )
    await runFor(w, 60_000)
    assert.deepEqual(
      w.starts(),
      replicas.map(() => RECORDS),
    )
  })
}

for (const [tier, configs] of [
  ['local', UNTIERED],
  ['tiered', {}],
] as const) {
  test(`a downtime of all brokers expires no ${tier} record on one that starts late or is replaced, until trust-clock`, async () => {
    await using w = await filled({ replicas: [3, 2, 1], configs })
    const { cluster, client } = w
    const { time } = cluster
    for (const id of cluster.ids) await cluster.stopBroker(id)
    time.jumpWall(10 * DAY_MS)
    await time.until(Promise.all([1, 2].map((id) => cluster.launchBroker(id))))
    await runFor(w, 2 * HOUR_MS)
    await cluster.startBroker(3)
    await runFor(w, 2 * HOUR_MS)
    await cluster.stopBroker(2)
    cluster.replaceDisk(2)
    await cluster.startBroker(2)
    await runFor(w, 2 * HOUR_MS)
    assert.deepEqual([w.starts(), [...new Set(await tasksOf(w))]], [[0, 0, 0], ['retention-behind']])
    await time.until(trustClock(client, { nodeId: 1 }))
    await runFor(w, 0)
    assert.deepEqual([w.starts(), await tasksOf(w)], [[RECORDS, RECORDS, RECORDS], []])
  })
}

for (const wrongDays of [-30, 0]) {
  test(`the copies of a replacement whose clock is off by ${wrongDays} days keep their age`, async () => {
    await using w = await filled({ brokers: 2, replicas: [1, 2], configs: UNTIERED })
    const { cluster } = w
    await runFor(w, 3 * DAY_MS)
    await cluster.stopBroker(2)
    cluster.replaceDisk(2)
    cluster.jumpClock(2, wrongDays * DAY_MS)
    await cluster.startBroker(2)
    await cluster.time.untilTrue(() => w.state().isr.length === 2)
    cluster.jumpClock(2, -wrongDays * DAY_MS)
    await runFor(w, 0)
    await cluster.stopBroker(1)
    await runFor(w, 4 * DAY_MS - HOUR_MS)
    assert.equal(w.held(2).logStartOffset, 0)
    await runFor(w, HOUR_MS)
    assert.equal(w.held(2).logStartOffset, RECORDS)
  })
}

test('the first broker of a cluster expires a backfill by its timestamps, and a new broker whose peers are down its own records', async () => {
  const configs = { ...UNTIERED, 'retention.time.basis': 'timestamp', 'retention.ms': `${DAY_MS}` }
  await using w = await tieredFixture({ checksClocks: true, brokers: 2, replicas: [1], configs })
  const { cluster, client } = w
  const { time } = cluster
  const producer = new Producer(client)
  await time.until(producer.send(TOPIC_PARTITION.topic, { value: 'old', timestampMs: time.wallMs() - 2 * DAY_MS }))
  await time.run(5_000)
  assert.equal(w.held(1).logStartOffset, 1)
  for (const id of cluster.ids) await cluster.stopBroker(id)
  cluster.replaceDisk(2)
  await cluster.startBroker(2)
  await time.until(createTopics(client, [{ name: 'new', assignments: [[2]], configs: { 'retention.ms': '1000' } }]))
  await time.until(producer.send('new', { value: 'new' }))
  await time.run(5_000)
  assert.equal([...cluster.broker(2).partitions()].find(({ topicName }) => topicName === 'new')!.logStartOffset, 1)
  await time.until(producer.close())
})
