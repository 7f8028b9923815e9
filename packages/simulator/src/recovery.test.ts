/**
 * Tests the cases of `ottla cluster recover` in which it refuses, or the operator chooses. `restore-scenario.ts` covers
 * the usual ones.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { describeRecovery, type RecoveryOptions, recover } from '@ottla/broker/recovery'
import { createTopics, describeTopics, incrementalAlterConfigs, listTaskFailures } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { StoreView } from '@ottla/metadata/memory'
import { type ClusterOptions, SimulatedCluster } from './cluster.ts'

async function fixture(options: Partial<ClusterOptions> = {}) {
  const cluster = await SimulatedCluster.start({ seed: 'recovery', ...options })
  const { time } = cluster
  const client = await cluster.client()
  const producer = new Producer(client)
  const create = (name: string) => time.until(createTopics(client, [{ name, assignments: [[1, 2, 3]] }]))
  await create('t')
  const ports = { store: new StoreView(cluster.store), clock: time, timers: time, random: seededRandom('recover') }
  const given = { ...ports, signal: new AbortController().signal, without: [], force: false, waitMs: 5_000 }
  return {
    cluster,
    client,
    create,
    put: (value: string) => time.until(producer.send('t', { partition: 0, value })),
    read: () => time.until(readValues(client, 't')),
    plan: (more: Partial<RecoveryOptions> = {}) => time.until(describeRecovery({ ...given, ...more })),
    recover: (more: Partial<RecoveryOptions> = {}) => time.until(recover({ ...given, ...more })),
    async stopAll() {
      for (const id of cluster.ids) if (cluster.isRunning(id)) await cluster.stopBroker(id)
    },
  }
}

test('a cluster on hold tells clients why, reports no topic as unknown, and stays on hold until the plan is executed', async () => {
  const { cluster, client, put, read, plan, recover } = await fixture()
  await put('a')
  cluster.emptyMetadata()
  const planned = await plan()
  assert.deepEqual([planned!.timeline, planned!.counts.topics, planned!.store], [1, 1, null])
  await cluster.time.run(5_000)
  const failures = await cluster.time.until(client.metadata.refresh().then(() => listTaskFailures(client)))
  assert.match(failures[0]!.message, /on hold, because the metadata in the store is missing .*ottla cluster recover/)
  const [unknown, known] = await cluster.time.until(describeTopics(client, ['newer', 't']))
  assert.deepEqual([known!.partitions[0]!.leader, unknown!.error?.error], [-1, 'LEADER_NOT_AVAILABLE'])
  assert.deepEqual(await recover(), planned)
  await put('b')
  assert.deepEqual(await read(), ['a', 'b'])
  assert.equal(await recover(), null)
})

test('a recovery waits for a broker that is down, until the operator gives it up', async () => {
  const { cluster, put, read, recover } = await fixture()
  await put('a')
  cluster.crashBroker(3, { power: true })
  cluster.emptyMetadata()
  await assert.rejects(recover(), /broker 3 has not reported.*--without 3/)
  await assert.rejects(recover({ without: [33] }), /broker 33: it is not registered/)
  await recover({ without: [3] })
  await put('b')
  await cluster.startBroker(3)
  await cluster.time.untilTrue(() => cluster.image.topicsByName.get('t')!.partitions[0]!.isr.length === 3)
  assert.deepEqual(await read(), ['a', 'b'])
})

test('if brokers have served with the restored metadata, the operator chooses, and the other side cannot join', async () => {
  const { cluster, create, put, read, recover } = await fixture()
  await put('a')
  const restore = cluster.snapshotMetadata()
  const { controllerId } = cluster.image
  const others = cluster.ids.filter((id) => id !== controllerId)
  for (const id of others) cluster.crashBroker(id, { power: false })
  await create('lost')
  cluster.crashBroker(controllerId, { power: false })
  restore()
  await cluster.time.until(Promise.all(others.map((id) => cluster.launchBroker(id))))
  await cluster.time.until(cluster.time.sleep(1_000))
  const late = cluster.launchBroker(controllerId)
  late.catch(() => {})
  await assert.rejects(recover(), new RegExp(`different histories.*--without ${controllerId} or --without ${others}`))
  await recover({ without: [controllerId] })
  await assert.rejects(cluster.time.until(late), /has given up. Move the directory aside/)
  cluster.replaceDisk(controllerId)
  await cluster.startBroker(controllerId)
  await put('b')
  assert.deepEqual(await read(), ['a', 'b'])
})

test('after a restore of all disks and the store, a forced recovery lets a running client continue', async () => {
  const { cluster, put, read, recover, stopAll } = await fixture()
  const startAll = () => cluster.time.until(Promise.all(cluster.ids.map((id) => cluster.launchBroker(id))))
  await stopAll()
  for (const id of cluster.ids) cluster.copyData(id)
  const restore = cluster.snapshotMetadata()
  for (let count = 0; count < 3; count++) {
    await startAll()
    await read()
    await stopAll()
  }
  for (const id of cluster.ids) cluster.replaceDisk(id, { isRestored: true })
  restore({ isBumped: false })
  await assert.rejects(recover({ force: true }), /broker 1, 2, 3 has not reported/)
  await startAll()
  assert.equal((await recover({ force: true }))!.source, null)
  await put('a')
  assert.deepEqual(await read(), ['a'])
})

test('a controller whose disk hangs resigns, so that the other brokers can change the metadata', async () => {
  const { cluster, create } = await fixture()
  const { controllerId } = cluster.image
  cluster.slowSyncs(controllerId, 10_000_000)
  await create('other').catch(() => {})
  await cluster.time.untilTrue(() => ![controllerId, -1].includes(cluster.image.controllerId), 10_000)
})

for (const isAlone of [false, true]) {
  test(`a broker applies new settings while its ${isAlone ? 'only' : 'first'} disk hangs${isAlone ? ', or gives up its session until it can' : ''}`, async () => {
    const { cluster, client } = await fixture({ twoDirectories: isAlone ? [] : [1, 2, 3] })
    const { time } = cluster
    const id = cluster.ids.find((one) => one !== cluster.image.controllerId)!
    await time.run(1_000)
    cluster.disk(id).holdSyncs('/data')
    const changes = [{ name: 'max.message.bytes', operation: 'set', value: '5000' } as const]
    await time.until(incrementalAlterConfigs(client, [{ resource: { type: 'topic', name: 't' }, changes }]))
    await time.run(10_000)
    const failures = await time.until(listTaskFailures(client, { nodeIds: [id] }))
    assert.deepEqual(
      failures.map(({ task }) => task),
      isAlone ? ['metadata-copy'] : [],
    )
    if (isAlone) {
      await time.untilTrue(() => cluster.image.brokers.get(id)!.fenced, 22_000)
      cluster.disk(id).releaseSyncs()
      await time.untilTrue(() => !cluster.image.brokers.get(id)!.fenced, 2_000)
    }
    assert.equal([...cluster.broker(id).partitions()][0]!.rules.append.maxMessageBytes, 5000)
  })
}
