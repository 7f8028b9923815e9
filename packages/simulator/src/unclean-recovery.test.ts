/** Tests recovery after all brokers crash and one of them has silently lost fsynced records. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, electLeaders, updateFeatures } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { fileName, LOG_SUFFIX } from '@ottla/storage'
import { SimulatedCluster } from './cluster.ts'

const TOPIC_PARTITION = { topic: 't', partition: 0 }
const RECORDS = 10
const TIMEOUT_MS = 60_000
const SETTINGS = {
  'unclean.recovery.timeout.ms': `${TIMEOUT_MS}`,
  // Disable the recovery checkpoint, which would reveal the loss, and the journal, which would repair it.
  'log.flush.offset.checkpoint.interval.ms': '3600000',
  'replica.high.watermark.checkpoint.interval.ms': '3600000',
  'log.journal': 'false',
}

/**
 * Starts three brokers that all have every record and then lose power together. Broker 3 also loses a segment, which by
 * default is its only segment.
 */
async function crashed({ minInSync = 2, usesElr = true, lostOfSeveral = -1 } = {}) {
  const cluster = await SimulatedCluster.start({ seed: 'unclean recovery', settings: SETTINGS })
  const { time } = cluster
  const client = await cluster.client()
  const noElr = { name: 'eligible.leader.replicas.version', level: 0, direction: 'safe downgrade' } as const
  if (!usesElr) await time.until(updateFeatures(client, [noElr]))
  const configs = { 'min.insync.replicas': `${minInSync}`, ...(lostOfSeveral >= 0 && { 'segment.ms': '1000' }) }
  await time.until(createTopics(client, [{ name: 't', assignments: [[3, 1, 2]], configs }]))
  const producer = new Producer(client)
  for (let i = 0; i < RECORDS; i++) {
    await time.until(producer.send('t', { partition: 0, value: 'value' }))
    if (lostOfSeveral >= 0) await time.run(1_500)
  }
  await time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
  if (lostOfSeveral >= 0) {
    // A clean restart moves the recovery checkpoint above the segment that will be lost.
    await cluster.stopBroker(3)
    await cluster.startBroker(3)
    await time.run(1_000)
  }
  for (const id of cluster.ids) cluster.crashBroker(id, { power: true })
  cluster.loseFiles(3, [`/data/t-0/${fileName(Math.max(lostOfSeveral, 0), LOG_SUFFIX)}`])
  await time.run(15_000)
  const state = () => cluster.image.topicsByName.get('t')!.partitions[0]!
  const endOf = (id: number) =>
    [...cluster.serving(id)!.partitions()].find(({ topicName }) => topicName === 't')!.logEndOffset
  return {
    cluster,
    client,
    state,
    /** Waits until all replicas are in sync, and returns their log end offsets. */
    async ends(): Promise<number[]> {
      await time.untilTrue(() => state().isr.length === 3)
      return cluster.ids.map(endOf)
    },
    async [Symbol.asyncDispose]() {
      await time.until(client[Symbol.asyncDispose]())
      await cluster[Symbol.asyncDispose]()
    },
  }
}

for (const options of [{ minInSync: 2 }, { minInSync: 1 }, { usesElr: false }]) {
  for (const order of [
    [3, 1, 2],
    [1, 3, 2],
    [1, 2, 3],
  ]) {
    test(`elects a leader promptly and loses no record with restart order ${order}: ${JSON.stringify(options)}`, async () => {
      await using w = await crashed(options)
      for (const id of order) await w.cluster.startBroker(id)
      await w.cluster.time.run(500)
      assert.notEqual(w.state().leader, -1)
      assert.deepEqual(await w.ends(), [RECORDS, RECORDS, RECORDS])
    })
  }
}

for (const options of [{ minInSync: 2 }, { minInSync: 1 }, { usesElr: false }]) {
  test(`a broker that restarts before the other brokers are fenced remains a leader candidate: ${JSON.stringify(options)}`, async () => {
    await using w = await crashed(options)
    const { cluster } = w
    for (const id of [1, 2]) await cluster.startBroker(id)
    await cluster.time.run(30_000)
    assert.deepEqual([w.state().leader, w.state().lastKnownElr], [-1, [1, 2]])
    await cluster.time.run(TIMEOUT_MS)
    assert.equal(w.state().leader, 1)
  })
}

test('a replica that lost data is not elected before the other candidates return, even after a controller failover', async () => {
  await using w = await crashed()
  const { cluster } = w
  await cluster.startBroker(3)
  await cluster.time.run(TIMEOUT_MS - 5_000)
  await cluster.stopBroker(3)
  await cluster.startBroker(3)
  await cluster.time.run(TIMEOUT_MS - 5_000)
  assert.equal(w.state().leader, -1)
  for (const id of [1, 2]) await cluster.startBroker(id)
  assert.deepEqual(await w.ends(), [RECORDS, RECORDS, RECORDS])
})

test('the live replica with the most complete log is elected after the unclean recovery timeout', async () => {
  await using w = await crashed()
  const { cluster } = w
  for (const id of [1, 3]) await cluster.startBroker(id)
  await cluster.time.run(TIMEOUT_MS)
  assert.equal(w.state().leader, -1)
  await cluster.time.run(10_000)
  assert.equal(w.state().leader, 1)
})

test('the controller logs one warning while it waits for a live candidate that cannot read its log', async () => {
  await using w = await crashed()
  const { cluster } = w
  cluster.failReads(2, /t-0\/.*\.log/)
  for (const id of cluster.ids) await cluster.startBroker(id)
  await cluster.time.run(30_000)
  const lines = cluster.ids.flatMap((id) => cluster.logger(id).lines)
  const warnings = lines.filter(({ message }) => message.includes('have not reported their log end offsets'))
  assert.equal(warnings.length, 1)
  assert.match(JSON.stringify(warnings), /broker 2 has an offline log/)
})

test('an operator can force an unclean election instead of waiting for offline candidates', async () => {
  await using w = await crashed()
  const { cluster } = w
  for (const id of [1, 3]) await cluster.startBroker(id)
  await cluster.time.run(10_000)
  const [outcome] = await cluster.time.until(electLeaders(w.client, 'unclean', { partitions: [TOPIC_PARTITION] }))
  assert.match(outcome!.replicas!, /broker 1 \(elected\) has offsets 0 to 9.*broker 3 has no records/)
})

for (const lostOfSeveral of [0, 4]) {
  test(`a replica that lost a segment (offset ${lostOfSeveral}) refetches it before becoming leader`, async () => {
    await using w = await crashed({ lostOfSeveral })
    const { time, ids } = w.cluster
    await time.until(Promise.all(ids.map((id) => w.cluster.launchBroker(id))))
    assert.deepEqual(await w.ends(), [RECORDS, RECORDS, RECORDS])
    await time.until(electLeaders(w.client, 'preferred', { partitions: [TOPIC_PARTITION] }))
    await time.untilTrue(() => w.state().leader === 3)
    assert.equal((await time.until(readValues(w.client, 't'))).length, RECORDS)
  })
}

test('a sole candidate that has lost a segment is elected only uncleanly, and keeps its later records', async () => {
  await using w = await crashed({ minInSync: 1 })
  const { cluster } = w
  for (const id of cluster.ids) await cluster.startBroker(id)
  await w.ends()
  for (const id of [1, 2]) await cluster.stopBroker(id)
  const { log } = [...cluster.broker(3).partitions()][0]!
  const producer = new Producer(w.client)
  for (let i = 0; i < 2; i++) {
    log.roll()
    await cluster.time.until(producer.send('t', { partition: 0, value: 'value' }))
  }
  await cluster.time.until(producer.close())
  await cluster.stopBroker(3)
  cluster.loseFiles(3, [`/data/t-0/${fileName(RECORDS, LOG_SUFFIX)}`])
  await cluster.startBroker(3)
  await cluster.time.run(TIMEOUT_MS / 2)
  assert.deepEqual([w.state().leader, w.state().damagedReplica], [-1, 3])
  for (const id of [1, 2]) await cluster.startBroker(id)
  assert.deepEqual(await w.ends(), [RECORDS + 2, RECORDS + 2, RECORDS + 2])
})

test('the timeout never elects an out-of-sync replica while the damaged sole candidate is away', async () => {
  await using w = await crashed({ minInSync: 1 })
  const { cluster } = w
  const { time } = cluster
  for (const id of cluster.ids) await cluster.startBroker(id)
  await w.ends()
  for (const id of [1, 2]) await cluster.stopBroker(id)
  const { log } = [...cluster.broker(3).partitions()][0]!
  const producer = new Producer(w.client)
  for (let i = 0; i < 2; i++) {
    log.roll()
    await time.until(producer.send('t', { partition: 0, value: 'value' }))
  }
  await time.until(producer.close())
  await cluster.stopBroker(3)
  cluster.loseFiles(3, [`/data/t-0/${fileName(RECORDS, LOG_SUFFIX)}`])
  await cluster.startBroker(3)
  await time.untilTrue(() => w.state().damagedReplica === 3)
  // The operator stops the broker to check its disk.
  await cluster.stopBroker(3)
  await cluster.startBroker(1)
  await time.run(2 * TIMEOUT_MS)
  assert.equal(w.state().leader, -1)
  await cluster.startBroker(3)
  await time.untilTrue(() => w.state().leader >= 0, 2 * TIMEOUT_MS)
  await cluster.startBroker(2)
  assert.deepEqual(await w.ends(), [RECORDS + 2, RECORDS + 2, RECORDS + 2])
})

for (const rebooted of [1, 2]) {
  test(`a host that reboots in a live cluster serves again without waiting for a session to expire: ${rebooted}`, async () => {
    await using cluster = await SimulatedCluster.start({ seed: 'one reboot' })
    const { time, image } = cluster
    assert.equal(image.controllerId, 1)
    cluster.powerOff(rebooted)
    cluster.powerOn(rebooted, { hasNewAddress: false })
    const startMs = time.monotonicMs()
    await cluster.startBroker(rebooted)
    assert.ok(time.monotonicMs() - startMs < 1_000)
  })
}

const SECOND_FAULTS: Record<string, (cluster: SimulatedCluster) => Promise<void>> = {
  'the store stops again': async (cluster) => {
    cluster.storeIsDown(true)
    await cluster.time.run(30_000)
    cluster.storeIsDown(false)
  },
  'one that had shut down cleanly is killed': async (cluster) => {
    cluster.crashBroker(2, { power: false })
    void cluster.launchBroker(2)
  },
}
for (const [fault, inject] of Object.entries(SECOND_FAULTS)) {
  test(`a host that stays down keeps no partition offline if, while the others wait for old sessions, ${fault}`, async () => {
    await using cluster = await SimulatedCluster.start({ seed: 'second fault', settings: SETTINGS })
    const { time } = cluster
    const client = await cluster.client()
    await time.until(createTopics(client, [{ name: 't', assignments: [[3, 1]] }]))
    await time.until(client[Symbol.asyncDispose]())
    await cluster.stopBroker(2)
    for (const id of cluster.ids) cluster.powerOff(id)
    for (const id of [1, 2]) {
      cluster.powerOn(id, { hasNewAddress: false })
      void cluster.launchBroker(id)
    }
    await time.run(2_000)
    await inject(cluster)
    await time.untilTrue(() => cluster.image.topicsByName.get('t')!.partitions[0]!.leader === 1, 2 * TIMEOUT_MS)
  })
}
