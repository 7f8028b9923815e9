import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { difference, recordsIn, replicaLog } from './checkers/replica-logs.ts'
import { SimulatedCluster } from './cluster.ts'

const TOPIC = 't'
const TOPIC_PARTITION = { topic: TOPIC, partition: 0 }
const LOG_PATH = '/data/t-0/00000000000000000000.log'
const IDS = [1, 2, 3]
/** Disables the journal, which would defer the fsyncs of the log's segment files. */
const OWN_SYNCS = { 'log.journal': 'false' }
const RECOVERY_TIMEOUT_MS = 20_000

async function fixture(seed: string, configs: { [name: string]: string } = {}) {
  const settings = { ...OWN_SYNCS, 'unclean.recovery.timeout.ms': `${RECOVERY_TIMEOUT_MS}` }
  const cluster = await SimulatedCluster.start({ seed, settings })
  const client = await cluster.client()
  const topic = { name: TOPIC, assignments: [IDS], configs: { 'min.insync.replicas': '2', ...configs } }
  await cluster.time.until(createTopics(client, [topic]))
  const producer = new Producer(client)
  return {
    cluster,
    send: (value: string) => cluster.time.until(producer.send(TOPIC, { partition: 0, value })),
    state: () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!,
    failSync: (id: number) => cluster.disk(id).failNext({ operation: 'sync', path: LOG_PATH, code: 'EIO' }),
    /** Stops every broker and returns the contents of the replicas, which must be equal. */
    async contents() {
      for (const id of IDS) if (cluster.isRunning(id)) await cluster.stopBroker(id)
      const logs = IDS.map((id) => replicaLog(cluster.disk(id), id, TOPIC_PARTITION))
      for (const log of logs) assert.equal(difference(logs[0]!, log), null)
      return recordsIn(logs[0]!, TOPIC_PARTITION).records.map(({ value }) => value)
    },
    async [Symbol.asyncDispose]() {
      await cluster.time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
      await cluster.time.until(Promise.resolve(client[Symbol.asyncDispose]()))
      await cluster[Symbol.asyncDispose]()
    },
  }
}

test('producers resume within two seconds of a leader’s fsync failure, and the replica later rejoins as a follower', async () => {
  await using w = await fixture('leader')
  await w.send('a')
  w.failSync(1)
  const startMs = w.cluster.time.monotonicMs()
  await w.send('b')
  const tookMs = w.cluster.time.monotonicMs() - startMs
  assert.ok(tookMs <= 2000, `${tookMs} ms`)
  assert.notEqual(w.state().leader, 1)
  await w.cluster.time.untilTrue(() => w.state().isr.length === 3)
  await w.send('c')
  assert.deepEqual(await w.contents(), ['a', 'b', 'c'])
})

test('a follower’s fsync failure delays acks=all writes only until the leader is notified', async () => {
  await using w = await fixture('follower')
  await w.send('a')
  w.failSync(3)
  const startMs = w.cluster.time.monotonicMs()
  await w.send('b')
  const tookMs = w.cluster.time.monotonicMs() - startMs
  assert.ok(tookMs <= 500, `${tookMs} ms`)
  assert.deepEqual(w.state().isr.toSorted(), [1, 2])
  assert.equal(w.state().leader, 1)
  await w.cluster.time.untilTrue(() => w.state().isr.length === 3)
  assert.deepEqual(await w.contents(), ['a', 'b'])
})

test('a leader with a failed log and no other candidate is re-elected in a new epoch once the log reopens', async () => {
  await using w = await fixture('alone', { 'min.insync.replicas': '1' })
  await w.send('a')
  for (const id of [2, 3]) w.cluster.crashBroker(id, { power: false })
  await w.cluster.time.untilTrue(() => w.state().isr.length === 1)
  const { leaderEpoch } = w.state()
  w.failSync(1)
  await w.send('b')
  assert.deepEqual([w.state().leader, w.state().leaderEpoch], [1, leaderEpoch + 1])
  for (const id of [2, 3]) await w.cluster.startBroker(id)
  await w.cluster.time.untilTrue(() => w.state().isr.length === 3)
  await w.send('c')
  assert.deepEqual(await w.contents(), ['a', 'b', 'c'])
})

test('a replica whose failed log lost records above its checkpoint is not elected after the log reopens', async () => {
  await using w = await fixture('damaged')
  for (const value of ['a', 'b', 'c']) await w.send(value)
  for (const id of [2, 3]) await w.cluster.stopBroker(id)
  const file = w.cluster.disk(1).open(LOG_PATH)
  file.write(Buffer.from('?'), file.size() - 2)
  file.close()
  const [partition] = w.cluster.broker(1).partitions()
  partition!.log.takeOffline(new DiskError('I/O error', 'EIO'))
  await w.cluster.time.run(10_000)
  for (const id of [2, 3]) await w.cluster.startBroker(id)
  await w.cluster.time.untilTrue(() => w.state().isr.length === 3)
  assert.deepEqual(await w.contents(), ['a', 'b', 'c'])
})

test('a broker with a permanently failed disk loses leadership and is removed from the ISR', async () => {
  await using w = await fixture('permanent failure')
  await w.send('a')
  w.failSync(1)
  // Every attempt to reopen the log fails.
  for (let i = 0; i < 50; i++)
    w.cluster.disk(1).failNext({ operation: 'create', path: '/data/.ottla-probe', code: 'ENOSPC' })
  for (const value of ['b', 'c', 'd']) {
    await w.send(value)
    await w.cluster.time.run(3000)
  }
  const { leader, isr, leaderEpoch } = w.state()
  assert.notEqual(leader, 1)
  assert.deepEqual([isr.toSorted(), leaderEpoch], [[2, 3], 1])
})

for (const [name, damage] of Object.entries({
  'stays unreadable': (cluster: SimulatedCluster): void => void cluster.failReads(1, /t-0/),
  'has lost records': (cluster: SimulatedCluster) => {
    const file = cluster.disk(1).open(LOG_PATH)
    file.write(Buffer.from('?'), file.size() - 2)
    file.close()
  },
})) {
  test(`restarted followers take over from a leader whose log ${name}`, async () => {
    await using w = await fixture('late followers')
    for (const value of ['a', 'b']) await w.send(value)
    for (const id of [2, 3]) w.cluster.crashBroker(id, { power: false })
    await w.cluster.time.untilTrue(() => w.state().isr.length === 1)
    damage(w.cluster)
    const [partition] = w.cluster.broker(1).partitions()
    partition!.log.takeOffline(new DiskError('I/O error', 'EIO'))
    await w.cluster.time.run(10_000)
    for (const id of [2, 3]) await w.cluster.startBroker(id)
    await w.cluster.time.run(3 * RECOVERY_TIMEOUT_MS)
    assert.ok([2, 3].includes(w.state().leader), `broker ${w.state().leader} leads`)
    assert.equal((await w.send('c')).offset, 2)
  })
}

for (const isDamaged of [true, false]) {
  test(`a follower whose truncation failed ${isDamaged ? 'does not lead if it has lost records' : 'can become leader'}`, async () => {
    await using w = await fixture('truncation')
    for (const value of ['a', 'b', 'c']) await w.send(value)
    await w.cluster.stopBroker(3)
    await w.cluster.time.run(1000)
    const { log } = [...w.cluster.broker(2).partitions()][0]!
    const disk = w.cluster.disk(2)
    const committedBytes = disk.stat(LOG_PATH)!.size
    log.append(testBatch(), 0, { leaderEpoch: 0, appendTimeMs: 0 })
    disk.failNext({ operation: 'truncate', path: LOG_PATH, code: 'EIO' })
    await assert.rejects(w.cluster.time.until(log.changes.truncateTo(3)))
    const file = disk.open(LOG_PATH)
    file.truncate(committedBytes)
    if (isDamaged) file.write(Buffer.from('?'), committedBytes - 2)
    file.close()
    await w.cluster.stopBroker(1)
    await w.cluster.time.run(10_000)
    assert.equal(w.state().leader, isDamaged ? -1 : 2)
    for (const id of [1, 3]) await w.cluster.startBroker(id)
    await w.cluster.time.untilTrue(() => w.state().isr.length === 3)
    assert.deepEqual(await w.contents(), ['a', 'b', 'c'])
  })
}

for (const [name, { configs, isCrash }] of Object.entries({
  'the election of an eligible leader replica': { configs: { 'min.insync.replicas': '3' }, isCrash: false },
  'the election of a replica that shut down uncleanly': { configs: { 'min.insync.replicas': '3' }, isCrash: true },
  'an unclean election': { configs: { 'unclean.leader.election.enable': 'true' }, isCrash: false },
})) {
  test(`when two leader candidates have unreadable logs, leadership is restored through ${name}`, async () => {
    await using w = await fixture('two unreadable', configs)
    await w.send('a')
    if (isCrash) w.cluster.crashBroker(3, { power: false })
    else await w.cluster.stopBroker(3)
    await w.cluster.time.untilTrue(() => w.state().isr.length === 2)
    for (const id of [1, 2]) {
      w.cluster.failReads(id, /t-0/)
      const [partition] = w.cluster.broker(id).partitions()
      partition!.log.takeOffline(new DiskError('I/O error', 'EIO'))
    }
    await w.cluster.time.run(5000)
    await w.cluster.startBroker(3)
    await w.cluster.time.run(3 * RECOVERY_TIMEOUT_MS)
    assert.equal(w.state().leader, 3)
    assert.equal([...w.cluster.broker(3).partitions()][0]!.logEndOffset, 1)
  })
}

test('the controller logs one warning for a partition whose leader candidates have all lost their logs', async () => {
  await using w = await fixture('no candidates', { 'min.insync.replicas': '3' })
  await w.send('a')
  for (const id of IDS) await w.cluster.stopBroker(id)
  for (const id of IDS) w.cluster.disk(id).replaceFile(LOG_PATH, Buffer.alloc(0))
  for (const id of IDS) await w.cluster.startBroker(id)
  await w.cluster.time.run(2 * RECOVERY_TIMEOUT_MS)
  assert.equal(w.state().leader, -1)
  const lines = IDS.flatMap((id) => w.cluster.logger(id).lines)
  assert.equal(lines.filter(({ message }) => message.includes('no candidates')).length, 1)
})
