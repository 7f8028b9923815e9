/** Tests mixed-version clusters, where the earlier version's highest `ottla.metadata` level is one lower. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '@ottla/client'
import { createTopics, incrementalAlterConfigs, updateFeatures } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { encodeFeatures, FEATURES_KEY } from '@ottla/metadata'
import type { ProtocolError } from '@ottla/protocol'
import { SimulatedCluster } from './cluster.ts'
import type { Version } from './machine.ts'

const FEATURE = 'ottla.metadata'
const NOW = 6
const TOPIC = 't'
const TIERED = { 'remote.log.storage.system.enable': 'true', 'object.store': 'file:///objects' }

/** Three brokers of one version, and a client that records its acknowledged writes. */
class Fixture implements AsyncDisposable {
  readonly cluster: SimulatedCluster
  readonly client: Client
  readonly #producer: Producer
  readonly #acknowledged: string[] = []

  static async start(version: Version): Promise<Fixture> {
    const cluster = await SimulatedCluster.start({ seed: `versions from ${version}`, version, settings: TIERED })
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
    await this.cluster.time.until(updateFeatures(this.client, [{ name: FEATURE, level: NOW }]))
  }

  /** Creates a link. Returns the error, or null. */
  async link(): Promise<ProtocolError | null> {
    const settings = { 'bootstrap.servers': 'other:9092', topics: 'orders' }
    const changes = Object.entries(settings).map(([name, value]) => ({ name, operation: 'set', value }) as const)
    const resource = { type: 'link', name: 'other' } as const
    const [outcome] = await this.cluster.time.until(incrementalAlterConfigs(this.client, [{ resource, changes }]))
    return outcome!.error
  }

  /** Creates a diskless topic. Returns the error, or null. */
  async diskless(): Promise<ProtocolError | null> {
    const configs = { 'remote.storage.enable': 'true', 'diskless.enable': 'true' }
    const topic = { name: 'diskless', assignments: [[1, 2, 3]], configs }
    const [created] = await this.cluster.time.until(createTopics(this.client, [topic]))
    return created!.error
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
  await using w = await Fixture.start('previous')
  assert.equal(w.level, NOW - 1)
  await w.restart(2, 'current')
  // Restart the controller too, so that a broker of the previous version becomes the controller.
  await w.restart(1, 'current')
  await assert.rejects(w.raise(), {
    error: 'INVALID_UPDATE_VERSION',
    // Broker 3 may be the controller, in which case the message refers to the controller.
    message: /ottla\.metadata to level 6: (broker 3 supports only 1 to 5|the supported levels are 1 to 5)/,
  })
  assert.equal(w.level, NOW - 1)
  await w.restart(3, 'current')
  assert.equal(w.level, NOW - 1, 'only an operator raises the level')
  await w.raise()
  assert.equal(w.level, NOW)
  await w.restart(1, 'current')
  await w.nothingIsLost()
})

test('a downgrade by one version succeeds as long as the metadata level was not raised', async () => {
  await using w = await Fixture.start('previous')
  for (const id of [1, 2, 3]) await w.restart(id, 'current')
  for (const id of [3, 1, 2]) await w.restart(id, 'previous')
  await w.nothingIsLost()
})

test('the metadata level cannot be raised while a stopped broker of the previous version is registered', async () => {
  await using w = await Fixture.start('previous')
  await w.restart(1, 'current')
  await w.restart(2, 'current')
  await w.cluster.stopBroker(3)
  await assert.rejects(w.raise(), { error: 'INVALID_UPDATE_VERSION', message: /broker 3/ })
  w.cluster.install(3, 'current')
  await w.cluster.startBroker(3)
  await w.raise()
  await w.nothingIsLost()
})

test('a downgraded broker re-registers with the older version, replacing its previous registration', async () => {
  await using w = await Fixture.start('previous')
  for (const id of [1, 2, 3]) await w.restart(id, 'current')
  await w.restart(2, 'previous')
  await assert.rejects(w.raise(), { error: 'INVALID_UPDATE_VERSION', message: /broker 2 supports only 1 to 5/ })
})

test('a new cluster starts at the latest metadata level, and a broker that does not support that level fails to start', async () => {
  await using w = await Fixture.start('current')
  assert.equal(w.level, NOW)
  await w.cluster.stopBroker(3)
  w.cluster.install(3, 'previous')
  await assert.rejects(w.cluster.startBroker(3), {
    name: 'UnsupportedFeatureError',
    message: /supports levels 1 to 5/,
  })
  await w.nothingIsLost()
})

test('cluster links and diskless topics cannot be created until the metadata level supports them', async () => {
  await using w = await Fixture.start('current')
  await w.force(2)
  await w.cluster.time.run(100)
  // Links must be rejected, because a broker of the previous version would let producers write to mirror topics.
  assert.match(String(await w.link()), /cluster features --set ottla\.metadata=3/)
  // Such a broker would also misread the object references of a diskless topic as records.
  assert.match(String(await w.diskless()), /cluster features --set ottla\.metadata=4/)
  await w.raise()
  assert.equal(await w.link(), null)
  assert.equal(await w.diskless(), null)
})

test('brokers shut down and fail to restart if the metadata level is higher than they support', async () => {
  await using w = await Fixture.start('current')
  await w.force(NOW + 1)
  await w.cluster.time.untilTrue(() => w.cluster.ids.every((id) => !w.cluster.isRunning(id)))
  await assert.rejects(w.cluster.startBroker(1), {
    name: 'UnsupportedFeatureError',
    message: /feature ottla\.metadata is at level 7, and this version of Ottla supports levels 1 to 6/,
  })
})
