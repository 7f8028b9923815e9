/** A broker whose disk is full or hangs hands its partitions over to the replicas that can write. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, electLeaders } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { type ClusterOptions, SimulatedCluster } from './cluster.ts'

const RESERVE_BYTES = 4 * 1024 * 1024
const HUNG_MS = 30_000

/** The broker `id` is the preferred leader of the topic `t`, and has the sole replica of `sole`. */
async function fixture({
  isController = false,
  ...options
}: Partial<ClusterOptions> & { isController?: boolean } = {}) {
  const settings = { 'log.disk.reserve.bytes': `${RESERVE_BYTES}`, 'leader.imbalance.check.interval.seconds': '5' }
  const cluster = await SimulatedCluster.start({
    seed: 'hand-over',
    ...options,
    settings: { ...settings, ...options.settings },
  })
  const { time } = cluster
  const client = await cluster.client()
  const producer = new Producer(client)
  const id = cluster.ids.find((one) => (one === cluster.image.controllerId) === isController)!
  const others = cluster.ids.filter((one) => one !== id)
  const create = (name: string, replicas: number[]) =>
    time.until(createTopics(client, [{ name, assignments: [replicas], configs: { 'min.insync.replicas': '2' } }]))
  const put = (value: string, topic = 't') => time.until(producer.send(topic, { partition: 0, value }))
  await create('t', [id, ...others])
  await create('sole', [id])
  await put('a')
  await put('a', 'sole')
  await time.run(1000)
  return {
    cluster,
    time,
    client,
    producer,
    id,
    others,
    create,
    put,
    read: (topic = 't') => time.until(readValues(client, topic)),
    state: (topic = 't') => cluster.image.topicsByName.get(topic)!.partitions[0]!,
    /** Leaves too little space for a leader, but enough for a follower. */
    fill: (broker: number) => cluster.fillDisk(broker, RESERVE_BYTES * 0.9)!,
    async [Symbol.asyncDispose]() {
      await time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
      await time.until(Promise.resolve(client[Symbol.asyncDispose]()))
      await cluster[Symbol.asyncDispose]()
    },
  }
}

test('a broker at its reserve hands over, stays in the ISR, and is not elected again until it has space', async () => {
  await using w = await fixture()
  const { time, id, others, state } = w
  const free = w.fill(id)
  await time.untilTrue(() => state().leader === others[0], 2100)
  const { partitionEpoch } = state()
  await w.put('b')
  const outcomes = await time.until(electLeaders(w.client, 'preferred'))
  assert.deepEqual(
    outcomes.map(({ error }) => error?.error),
    ['PREFERRED_LEADER_NOT_AVAILABLE'],
  )
  await time.run(20_000)
  assert.deepEqual([state().partitionEpoch, state().isr.length], [partitionEpoch, 3])
  assert.deepEqual([state('sole').leader, await w.read('sole')], [id, ['a']])
  await w.create('new', [id, ...others])
  assert.deepEqual([state('new').leader, state('new').leaderEpoch], [others[0], 0])
  free()
  await time.untilTrue(() => state().leader === id, 8000)
  await w.put('c')
  assert.deepEqual(await w.read(), ['a', 'b', 'c'])
})

test('leadership stays where it is while all disks are full, and moves to the first replica that has space again', async () => {
  await using w = await fixture()
  const { time, id, others, state } = w
  const frees = [...others, id].map(w.fill)
  await time.run(7000)
  const { partitionEpoch } = state()
  await time.run(20_000)
  assert.deepEqual([state().leader, state().partitionEpoch, await w.read()], [id, partitionEpoch, ['a']])
  frees[1]!()
  await time.untilTrue(() => state().leader === others[1], 2100)
  await w.put('b')
  assert.deepEqual(await w.read(), ['a', 'b'])
})

test('a broker that restarts with a full disk is not elected', async () => {
  await using w = await fixture()
  const { cluster, time, id, state } = w
  await cluster.stopBroker(id)
  const { leaderEpoch } = state()
  w.fill(id)
  await cluster.startBroker(id)
  await time.run(12_000)
  assert.deepEqual([state().leaderEpoch, state().isr.length], [leaderEpoch, 3])
})

for (const isController of [false, true]) {
  test(`a ${isController ? 'controller' : 'leader'} whose only disk hangs gives up its session, and rejoins afterwards`, async () => {
    await using w = await fixture({ isController })
    const { cluster, time, id, state } = w
    cluster.disk(id).holdSyncs()
    const startMs = time.monotonicMs()
    await w.put('b')
    const waitedMs = time.monotonicMs() - startMs
    assert.ok(waitedMs > HUNG_MS && waitedMs < HUNG_MS + 5000, `${waitedMs} ms`)
    await time.run(20_000)
    const reports = cluster
      .logger(w.others[0]!)
      .lines.filter(({ fields }) => fields.event === 'log-directory.peer-hung')
    assert.deepEqual(
      reports.map(({ fields }) => fields['subject']),
      [`${id}`],
    )
    assert.deepEqual([cluster.image.sessions.has(id), state().isr.toSorted()], [false, w.others])
    cluster.disk(id).releaseSyncs()
    await time.untilTrue(() => state().leader === id, 15_000)
    await w.put('c')
    assert.deepEqual([await w.read(), await w.read('sole')], [['a', 'b', 'c'], ['a']])
  })
}

test('a leader that hands over because its disk hangs loses no record with acks=1', async () => {
  await using w = await fixture()
  const { cluster, time, id } = w
  const client = await cluster.client()
  const producer = new Producer(client, { acks: 1 })
  const values = Array.from({ length: 180 }, (_, at) => `${at}`)
  cluster.disk(id).holdSyncs()
  // The hang is noticed once an fsync is pending.
  const waiting = w.producer.send('sole', { partition: 0, value: 'b' })
  for (const value of values) {
    await time.until(producer.send('t', { partition: 0, value }))
    await time.run(200)
  }
  const { leader } = w.state()
  cluster.disk(id).releaseSyncs()
  await time.until(waiting)
  await time.until(producer[Symbol.asyncDispose]().then(() => client[Symbol.asyncDispose]()))
  assert.deepEqual([leader, await w.read()], [w.others[0], ['a', ...values]])
})

/**
 * Sends records with `acks=1` to a new topic, while all disks but the controller's hang for 35 s. The disk of its
 * leader responds again `lateMs` after the others.
 */
async function hangAllDisks({ replicas = 3, configs = {}, lateMs = 0 }) {
  // The followers soon reach their limit for fetching ahead, as they would under load.
  await using w = await fixture({ brokers: 4, settings: { 'replica.fetch.response.max.bytes': '300' } })
  const { cluster, time, id } = w
  const hung = cluster.ids.filter((one) => one !== cluster.image.controllerId)
  const assignments = [hung.slice(0, replicas)]
  await time.until(createTopics(w.client, [{ name: 'new', assignments, configs }]))
  await w.put('a', 'new')
  const client = await cluster.client()
  const producer = new Producer(client, { acks: 1 })
  for (const one of hung) {
    cluster.disk(one).holdSyncs()
    time.after(HUNG_MS + 5000 + (one === id ? lateMs : 0), () => cluster.disk(one).releaseSyncs())
  }
  // The hang is noticed once an fsync is pending.
  const waiting = w.producer.send('t', { partition: 0, value: 'b' })
  const sent = Array.from({ length: 80 }, (_, at) => `${at}`)
  let longestMs = 0
  for (const value of sent) {
    const startMs = time.monotonicMs()
    await time.until(producer.send('new', { partition: 0, value }))
    longestMs = Math.max(longestMs, time.monotonicMs() - startMs)
    await time.run(500)
  }
  await time.until(waiting)
  await time.until(producer[Symbol.asyncDispose]().then(() => client[Symbol.asyncDispose]()))
  return { sent: ['a', ...sent], stored: await w.read('new'), longestMs }
}

test('a hung leader appends no batch that it cannot acknowledge, even if the ISR needs its replica', async () => {
  const { sent, stored } = await hangAllDisks({ replicas: 2, configs: { 'min.insync.replicas': '2' }, lateMs: -2000 })
  assert.deepEqual(stored, sent)
})

test('a hung leader without followers still accepts acks=1', async () => {
  const { sent, stored, longestMs } = await hangAllDisks({ replicas: 1 })
  assert.deepEqual(stored, sent)
  assert.ok(longestMs < 2000, `${longestMs} ms`)
})

test('a hang of all disks loses no record with acks=1', async (t) => {
  const { sent, stored } = await hangAllDisks({ lateMs: 10_000 })
  t.todo('A hang of all disks can lose or repeat records with acks=1')
  assert.deepEqual(stored, sent)
})

test('a hang of all disks does not delay a topic with write.caching', async (t) => {
  const { longestMs } = await hangAllDisks({ configs: { 'write.caching': 'true' } })
  t.todo('A hang of all disks also stops topics with write.caching')
  assert.ok(longestMs < 2000, `${longestMs} ms`)
})

test('transactions do not wait for their timeout if the disk of their coordinator or their leader hangs', async () => {
  await using w = await fixture({ settings: { 'transaction.state.log.num.partitions': '3' } })
  const { cluster, time, id } = w
  await w.create('followed', [...w.others, id])
  const stack = new AsyncDisposableStack()
  const commits: (() => Promise<unknown>)[] = []
  // The ids of each topic have three different coordinators.
  for (const topic of ['t', 'followed']) {
    for (const number of [1, 2, 3]) {
      const producer = stack.use(
        new Producer(stack.use(await cluster.client()), { transactionalId: `${topic}${number}` }),
      )
      commits.push(() => producer.transaction((one) => one.send(topic, { partition: 0, value: 'b' })))
    }
  }
  const commitAll = () => time.until(Promise.all(commits.map((commit) => commit())))
  await commitAll()
  cluster.disk(id).holdSyncs()
  const startMs = time.monotonicMs()
  await commitAll()
  const waitedMs = time.monotonicMs() - startMs
  cluster.disk(id).releaseSyncs()
  await time.until(stack.disposeAsync())
  assert.ok(waitedMs < HUNG_MS + 10_000, `${waitedMs} ms`)
})

test('a broker with one hung disk of two hands over, and keeps its session and its sole replicas', async () => {
  await using w = await fixture({ twoDirectories: [1, 2, 3] })
  const { cluster, time, id, state } = w
  const { log } = [...cluster.broker(id).partitions()].find(({ topicName }) => topicName === 't')!
  cluster.disk(id).holdSyncs(log.directory.slice(0, log.directory.lastIndexOf('/')))
  await w.put('b')
  assert.deepEqual([state().leader, cluster.image.brokers.get(id)!.fenced], [w.others[0], false])
  await w.put('b', 'sole')
  cluster.disk(id).releaseSyncs()
  await time.untilTrue(() => state().leader === id, 15_000)
  assert.deepEqual(await w.read(), ['a', 'b'])
})
