/** Tests the upgrade to a version with one more level of `ottla.metadata`, and the migration from the earlier levels. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '@ottla/client'
import { createTopics, updateFeatures } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { encodeFeatures, FEATURES_KEY } from '@ottla/metadata'
import { SimulatedCluster } from './cluster.ts'
import type { Version } from './machine.ts'

const FEATURE = 'ottla.metadata'
const NEXT = 7
const TOPIC = 't'

/** Three brokers of one version, and a client that records its acknowledged writes. */
class Fixture implements AsyncDisposable {
  readonly cluster: SimulatedCluster
  readonly client: Client
  readonly #producer: Producer
  readonly #acknowledged: string[] = []

  static async start(version: Version): Promise<Fixture> {
    const cluster = await SimulatedCluster.start({ seed: `versions from ${version}`, version })
    const client = await cluster.client()
    const configs = { 'min.insync.replicas': '2' }
    const [created] = await cluster.time.until(
      createTopics(client, [{ name: TOPIC, assignments: [[1, 2, 3]], configs }]),
    )
    assert.equal(created?.error, null)
    return new Fixture(cluster, client)
  }

  private constructor(cluster: SimulatedCluster, client: Client) {
    this.cluster = cluster
    this.client = client
    this.#producer = new Producer(client)
  }

  /**
   * Restarts the broker cleanly, as an operator would, with acknowledged writes before, during and after the restart.
   */
  async restart(id: number, version: Version): Promise<void> {
    await this.produce()
    await this.cluster.stopBroker(id)
    await this.produce()
    this.cluster.install(id, version)
    await this.cluster.startBroker(id)
    await this.cluster.time.untilTrue(() => this.#isr().length === 3)
    await this.produce()
  }

  async produce(): Promise<void> {
    const value = `record ${this.#acknowledged.length}`
    await this.cluster.time.until(this.#producer.send(TOPIC, { partition: 0, value }))
    this.#acknowledged.push(value)
  }

  async raise(): Promise<void> {
    await this.cluster.time.until(updateFeatures(this.client, [{ name: FEATURE, level: NEXT }]))
  }

  /** Sets the metadata level directly in the store, bypassing the validation of the admin API. */
  async force(level: number): Promise<void> {
    const { levels, epoch } = this.cluster.image.features
    const value = encodeFeatures(new Map([...levels, [FEATURE, level]]))
    const ifRevision = [{ key: FEATURES_KEY, revision: epoch }]
    await this.cluster.store.commit({ ifRevision, puts: [{ key: FEATURES_KEY, value }], deletes: [] })
  }

  get level(): number | undefined {
    return this.cluster.image.features.levels.get(FEATURE)
  }

  async nothingIsLost(): Promise<void> {
    assert.deepEqual(await this.cluster.time.until(readValues(this.client, TOPIC)), this.#acknowledged)
  }

  #isr(): readonly number[] {
    return this.cluster.image.topicsByName.get(TOPIC)!.partitions[0]!.isr
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster.time.until(this.#producer[Symbol.asyncDispose]())
    await this.cluster.time.until(this.client[Symbol.asyncDispose]())
    await this.cluster[Symbol.asyncDispose]()
  }
}

test('a rolling upgrade keeps the metadata level until all brokers are upgraded, and loses no records', async () => {
  await using w = await Fixture.start('current')
  assert.equal(w.level, NEXT - 1)
  await w.restart(2, NEXT)
  // Restart the controller too, so that a broker of the previous version becomes the controller.
  await w.restart(1, NEXT)
  await assert.rejects(w.raise(), {
    error: 'INVALID_UPDATE_VERSION',
    // Broker 3 may be the controller, in which case the message refers to the controller.
    message: /ottla\.metadata to level 7: (broker 3 supports only 1 to 6|the supported levels are 1 to 6)/,
  })
  assert.equal(w.level, NEXT - 1)
  await w.restart(3, NEXT)
  assert.equal(w.level, NEXT - 1, 'only an operator raises the level')
  await w.raise()
  assert.equal(w.level, NEXT)
  await w.restart(1, NEXT)
  await w.nothingIsLost()
})

test('a downgrade by one version succeeds as long as the metadata level was not raised', async () => {
  await using w = await Fixture.start('current')
  for (const id of [1, 2, 3]) await w.restart(id, NEXT)
  for (const id of [3, 1, 2]) await w.restart(id, 'current')
  await w.nothingIsLost()
})

test('the metadata level cannot be raised while a stopped broker of the previous version is registered', async () => {
  await using w = await Fixture.start('current')
  await w.restart(1, NEXT)
  await w.restart(2, NEXT)
  await w.cluster.stopBroker(3)
  await assert.rejects(w.raise(), { error: 'INVALID_UPDATE_VERSION', message: /broker 3/ })
  w.cluster.install(3, NEXT)
  await w.cluster.startBroker(3)
  await w.raise()
  await w.nothingIsLost()
})

test('a downgraded broker re-registers with the older version, replacing its previous registration', async () => {
  await using w = await Fixture.start('current')
  for (const id of [1, 2, 3]) await w.restart(id, NEXT)
  await w.restart(2, 'current')
  await assert.rejects(w.raise(), { error: 'INVALID_UPDATE_VERSION', message: /broker 2 supports only 1 to 6/ })
})

test('a new cluster starts at the latest metadata level, and a broker that does not support that level fails to start', async () => {
  await using w = await Fixture.start(NEXT)
  assert.equal(w.level, NEXT)
  await w.cluster.stopBroker(3)
  w.cluster.install(3, 'current')
  await assert.rejects(w.cluster.startBroker(3), {
    name: 'UnsupportedFeatureError',
    message: /supports levels 1 to 6/,
  })
  await w.nothingIsLost()
})

test('brokers shut down and fail to restart if the metadata level is higher than they support', async () => {
  await using w = await Fixture.start(NEXT)
  await w.force(NEXT + 1)
  await w.cluster.time.untilTrue(() => w.cluster.ids.every((id) => !w.cluster.isRunning(id)))
  await assert.rejects(w.cluster.startBroker(1), {
    name: 'UnsupportedFeatureError',
    message: /feature ottla\.metadata is at level 8, and this version of Ottla supports levels 1 to 7/,
  })
})

for (const level of [1, 4, 5]) {
  test(`the first broker that starts raises a stopped cluster from level ${level}, also if it crashes at once`, async () => {
    await using w = await Fixture.start(level)
    const { cluster } = w
    await w.produce()
    const others = new Map(cluster.image.features.levels)
    for (const id of cluster.ids) cluster.crashBroker(id, { power: false })
    for (const id of [1, 2]) cluster.install(id, 'current')
    await cluster.startBroker(1)
    assert.deepEqual(new Map(cluster.image.features.levels), others.set(FEATURE, 6))
    cluster.crashBroker(1, { power: true })
    await assert.rejects(cluster.startBroker(3), { name: 'UnsupportedFeatureError' })
    cluster.install(3, 'current')
    for (const id of cluster.ids) await cluster.startBroker(id)
    await w.produce()
    await w.nothingIsLost()
  })
}

test('a broker does not raise the level while brokers run that would stop at it', async () => {
  await using w = await Fixture.start(5)
  await w.cluster.stopBroker(1)
  w.cluster.install(1, 'current')
  await assert.rejects(w.cluster.startBroker(1), { name: 'UnsupportedFeatureError', message: /runs on brokers 2, 3\./ })
  assert.equal(w.level, 5)
  w.cluster.install(1, 5)
  await w.cluster.startBroker(1)
  await w.produce()
  await w.nothingIsLost()
})
