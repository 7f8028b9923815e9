import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BrokerConnection } from '@ottla/client/connection'
import { errorName } from '@ottla/protocol'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { SimulatedCluster } from './cluster.ts'

/**
 * A cluster without partitions, whose controller still reaches the store, but not the given number of other brokers.
 */
async function cutOff(seed: string, count: number, brokerCount = 3) {
  const cluster = await SimulatedCluster.start({ seed, brokers: brokerCount })
  const { time, network } = cluster
  const { controllerId, brokers } = cluster.image
  const addressOf = (id: number) => brokers.get(id)!.listeners[0]!
  const others = cluster.ids.filter((id) => id !== controllerId)
  for (const id of others.slice(0, count)) network.cut(addressOf(controllerId).host, addressOf(id).host)
  const { host, port } = addressOf(others[0]!)
  const ports = { network: network.join('admin'), clock: time, timers: time }
  const connection = await time.until(BrokerConnection.open({ host, port, ...ports, clientId: 'admin' }))
  return {
    cluster,
    controllerId,
    heal: () => network.heal(addressOf(controllerId).host, host),
    reports: () =>
      [...cluster.image.sessions].flatMap(([id, one]) => (one.unreachable ? `${id}: ${one.unreachable}` : [])),
    async create(name: string, timeoutMs: number) {
      const topics = [{ name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }]
      const startMs = time.monotonicMs()
      const response = await time.until(connection.request(CreateTopics, { topics, timeoutMs }))
      return {
        error: errorName(response.topics[0]!.errorCode),
        seconds: Math.round((time.monotonicMs() - startMs) / 1000),
      }
    },
    async [Symbol.asyncDispose]() {
      await time.until(Promise.resolve(connection[Symbol.asyncDispose]()))
      await cluster[Symbol.asyncDispose]()
    },
  }
}

for (const seed of ['first', 'second', 'third']) {
  test(`a controller that no other broker can reach is replaced, even if only one of them has called it (${seed})`, async () => {
    await using w = await cutOff(seed, 2)
    const { controllerEpoch, sessions } = w.cluster.image
    assert.deepEqual(await w.create('t', 2000), { error: 'REQUEST_TIMED_OUT', seconds: 2 })
    await w.cluster.time.run(25_000)
    const { image } = w.cluster
    assert.ok(image.controllerEpoch > controllerEpoch)
    assert.notEqual(image.controllerId, w.controllerId)
    assert.deepEqual(image.sessions.get(w.controllerId), sessions.get(w.controllerId), 'It remains a broker')
    assert.equal(image.topicsByName.has('t'), false, 'A request that has timed out is not sent afterwards')
    assert.equal((await w.create('t', 2000)).error, 'NONE')
  })
}

test('a third broker replaces a controller that one broker cannot reach, and stays when the link is mended', async () => {
  await using w = await cutOff('one', 1)
  await w.create('t', 2000)
  await w.cluster.time.run(10_000)
  const { controllerId, controllerEpoch } = w.cluster.image
  assert.deepEqual([w.controllerId, w.reports(), controllerId], [1, ['2: 1'], 3])
  assert.equal((await w.create('t', 2000)).error, 'NONE')
  await w.cluster.time.run(40_000)
  w.heal()
  await w.cluster.time.run(2000)
  assert.deepEqual([w.reports(), w.cluster.image.controllerEpoch], [[], controllerEpoch])
})

test('in a cluster of two, a controller that the other broker cannot reach is replaced, but only once', async () => {
  await using w = await cutOff('two', 1, 2)
  assert.equal((await w.create('t', 2000)).error, 'REQUEST_TIMED_OUT')
  await w.cluster.time.run(10_000)
  const { controllerId, controllerEpoch } = w.cluster.image
  assert.notEqual(controllerId, w.controllerId)
  assert.equal((await w.create('t', 2000)).error, 'NONE')
  await w.cluster.time.run(60_000)
  assert.equal(w.cluster.image.controllerEpoch, controllerEpoch)
})
