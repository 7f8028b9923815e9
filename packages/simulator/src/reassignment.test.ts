/** Partition reassignments under produce and consume load, with broker failures. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import {
  alterPartitionReassignments,
  createTopics,
  describeTopics,
  listPartitionReassignments,
} from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { checkConsumed, checkProduced } from './checkers/history.ts'
import { difference, recordsIn, replicaLog } from './checkers/replica-logs.ts'
import { SimulatedCluster } from './cluster.ts'
import { DATA_DIRECTORY } from './machine.ts'
import { ProduceAndRead } from './workloads/produce-and-read.ts'
import type { TopicPartition } from './workloads/workload.ts'

const TOPIC = 't'
const TOPIC_PARTITIONS: readonly TopicPartition[] = [0, 1].map((partition) => ({ topic: TOPIC, partition }))
const LOAD_MS = 3_000
const DELETE_DELAY_MS = 1_000
const SETTINGS = {
  'broker.session.timeout.ms': '3000',
  'replica.lag.time.max.ms': '4000',
  'log.segment.delete.delay.ms': String(DELETE_DELAY_MS),
  // With these settings, a reassignment takes several fetches.
  'replica.fetch.max.bytes': '1000',
  'replica.fetch.response.max.bytes': '2000',
}

class Fixture implements AsyncDisposable {
  readonly cluster: SimulatedCluster
  readonly #workload: ProduceAndRead
  readonly #stack = new AsyncDisposableStack()

  private constructor(cluster: SimulatedCluster, seed: string) {
    this.cluster = cluster
    this.#workload = new ProduceAndRead({
      time: cluster.time,
      random: seededRandom(`workload of ${seed}`),
      pauseMsMax: 800,
      fetchWaitMs: 500,
    })
  }

  /**
   * Starts four brokers, creates two partitions on the first three, and continuously produces to and consumes from both
   * partitions.
   */
  static async start(seed: string): Promise<Fixture> {
    const w = new Fixture(await SimulatedCluster.start({ seed, brokers: 4, settings: SETTINGS }), seed)
    const assignments = [
      [1, 2, 3],
      [2, 3, 1],
    ]
    const configs = { 'min.insync.replicas': '2' }
    const [created] = await w.withClient((admin) => createTopics(admin, [{ name: TOPIC, assignments, configs }]))
    assert.equal(created?.error, null)
    w.#workload.produce(await w.#client(), { name: 'producer', acks: 'all', topicPartitions: TOPIC_PARTITIONS })
    w.#workload.read(await w.#client(), { name: 'reader', topicPartitions: TOPIC_PARTITIONS })
    await w.cluster.time.run(LOAD_MS)
    return w
  }

  async #client() {
    const client = await this.cluster.client()
    this.#stack.defer(() => this.cluster.time.until(client[Symbol.asyncDispose]()))
    return client
  }

  /** Runs the operation with a new client that connects to the live brokers. */
  async withClient<T>(operation: (client: Awaited<ReturnType<SimulatedCluster['client']>>) => Promise<T>): Promise<T> {
    const client = await this.cluster.client()
    const result = await this.cluster.time.until(operation(client))
    await this.cluster.time.until(client[Symbol.asyncDispose]())
    return result
  }

  async reassign(...replicas: readonly (readonly number[] | null)[]): Promise<void> {
    const wanted = replicas.map((one, partition) => ({ topic: TOPIC, partition, replicas: one }))
    const outcomes = await this.withClient((admin) => alterPartitionReassignments(admin, wanted))
    for (const { error } of outcomes) assert.equal(error, null)
  }

  running() {
    return this.withClient((admin) => listPartitionReassignments(admin))
  }

  partition(index = 0) {
    return this.cluster.image.topicsByName.get(TOPIC)!.partitions[index]!
  }

  get controller(): number {
    return this.cluster.image.controllerId
  }

  /** Waits until exactly these replicas are assigned and in sync, regardless of intermediate assignments. */
  async untilOn(...replicas: readonly (readonly number[])[]): Promise<void> {
    await this.cluster.time.untilTrue(() =>
      replicas.every((wanted, index) => {
        const { replicas: found, isr } = this.partition(index)
        return `${found.toSorted()}` === `${wanted.toSorted()}` && `${isr.toSorted()}` === `${wanted.toSorted()}`
      }),
    )
  }

  /**
   * Asserts that every acknowledged record is on all replicas exactly once and in order, was consumed, and is on no
   * other broker's disk.
   */
  async check(): Promise<void> {
    await this.cluster.time.run(LOAD_MS)
    this.#workload.endProducing()
    await this.cluster.time.untilTrue(
      () => this.#workload.unsettled === 0 && TOPIC_PARTITIONS.every((topicPartition) => this.#isRead(topicPartition)),
    )
    await this.cluster.time.run(DELETE_DELAY_MS)
    for (const topicPartition of TOPIC_PARTITIONS) this.#checkPartition(topicPartition)
  }

  #isRead(topicPartition: TopicPartition): boolean {
    const { replicas } = this.partition(topicPartition.partition)
    const ends = replicas.map((id) => this.#held(id, topicPartition)?.logEndOffset)
    return ends.every((end) => end === this.#workload.readTo(topicPartition))
  }

  #held(id: number, { partition }: TopicPartition) {
    return [...this.cluster.broker(id).partitions()].find((one) => one.topicName === TOPIC && one.index === partition)
  }

  #checkPartition(topicPartition: TopicPartition): void {
    const { replicas } = this.partition(topicPartition.partition)
    const logs = replicas.map((id) => replicaLog(this.cluster.disk(id), id, topicPartition))
    for (const other of logs.slice(1)) assert.equal(difference(logs[0]!, other), null)
    const { records, wrong } = recordsIn(logs[0]!, topicPartition)
    assert.equal(wrong, null)
    assert.ok(records.length > 0)
    const log = { ...topicPartition, records }
    assert.deepEqual(checkProduced(log, this.#workload.sent), [])
    for (const reading of this.#workload.readings.filter(({ partition }) => partition === topicPartition.partition)) {
      assert.deepEqual(checkConsumed(log, reading), [])
    }
    const others = this.cluster.ids.filter((id) => !replicas.includes(id))
    const name = `${TOPIC}-${topicPartition.partition}`
    for (const id of others) {
      const left = this.cluster
        .disk(id)
        .list(DATA_DIRECTORY)
        .filter((entry) => entry.name.startsWith(name))
      // A broker that was down when its replica was removed has renamed the directory instead of deleting it.
      assert.deepEqual(
        left.filter((entry) => !entry.name.endsWith('-stray')),
        [],
        `of ${name} on broker ${id}`,
      )
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster.time.until(this.#workload[Symbol.asyncDispose]())
    await this.#stack.disposeAsync()
    await this.cluster[Symbol.asyncDispose]()
  }
}

test('partitions and their leaders move to other brokers under load without data loss', async () => {
  await using w = await Fixture.start('moves')
  const before = w.partition()
  await w.reassign([4, 2, 3], [3, 4])
  const running = await w.running()
  if (running.length > 0) assert.deepEqual(running[0]!.adding, [4])
  await w.untilOn([4, 2, 3], [3, 4])
  assert.deepEqual(await w.running(), [])
  assert.deepEqual(
    [w.partition(0).replicas, w.partition(1).replicas],
    [
      [4, 2, 3],
      [3, 4],
    ],
    'in order of preference',
  )
  assert.equal(w.partition().leader, 4, 'the previous leader was removed from the replicas')
  assert.ok(w.partition().leaderEpoch > before.leaderEpoch)
  const [described] = await w.withClient((admin) => describeTopics(admin, [TOPIC]))
  assert.deepEqual(
    described!.partitions.map(({ replicas }) => replicas),
    [
      [4, 2, 3],
      [3, 4],
    ],
  )
  await w.reassign([1, 2, 3], [2, 3, 1])
  await w.untilOn([1, 2, 3], [2, 3, 1])
  await w.check()
})

test('a reassignment continues when the old replica, the new replica or the controller dies', async () => {
  for (const who of ['source', 'target', 'controller'] as const) {
    await using w = await Fixture.start(`dies: ${who}`)
    w.cluster.slowSyncs(4, 200)
    await w.reassign([4, 2, 3], [4, 3, 1])
    assert.notDeepEqual(await w.running(), [], 'the reassignment is still in progress')
    const id = who === 'source' ? w.partition().leader : who === 'target' ? 4 : w.controller
    w.cluster.crashBroker(id, { power: true })
    await w.cluster.time.run(LOAD_MS)
    await w.cluster.startBroker(id)
    await w.untilOn([4, 2, 3], [4, 3, 1])
    await w.check()
  }
})

test('a reassignment to an offline broker stays pending and can be cancelled', async () => {
  await using w = await Fixture.start('taken back')
  w.cluster.crashBroker(4, { power: false })
  await w.cluster.time.untilTrue(() => w.cluster.image.brokers.get(4)!.fenced)
  await w.reassign([4, 2, 3], [4, 3, 1])
  await w.cluster.time.run(LOAD_MS)
  assert.equal((await w.running()).length, 2)
  await w.reassign(null)
  await w.untilOn([1, 2, 3])
  assert.deepEqual(
    (await w.running()).map(({ partition }) => partition),
    [1],
  )
  await w.cluster.startBroker(4)
  await w.untilOn([1, 2, 3], [4, 3, 1])
  await w.check()
})

test('a cancelled reassignment leaves no data on the new replica', async () => {
  await using w = await Fixture.start('taken back in the middle')
  w.cluster.slowSyncs(4, 200)
  await w.reassign([4, 2, 3], [4, 3, 1])
  await w.cluster.time.run(300)
  assert.equal((await w.running()).length, 2)
  await w.reassign(null, null)
  await w.untilOn([1, 2, 3], [2, 3, 1])
  await w.check()
})

test('a topic accepts writes at its old replication factor while replicas are added', async () => {
  const settings = { ...SETTINGS, 'min.insync.replicas': '2' }
  await using cluster = await SimulatedCluster.start({ seed: 'more replicas', brokers: 3, settings })
  const client = await cluster.client()
  await cluster.time.until(createTopics(client, [{ name: TOPIC, assignments: [[1]] }]))
  const producer = new Producer(client, { deliveryTimeoutMs: 1000, requestTimeoutMs: 500 })
  const send = () => cluster.time.until(producer.send(TOPIC, { partition: 0, value: 'x'.repeat(500) }))
  for (let i = 0; i < 20; i++) await send()
  for (const id of [2, 3]) cluster.slowSyncs(id, 400)
  await cluster.time.until(alterPartitionReassignments(client, [{ topic: TOPIC, partition: 0, replicas: [1, 2, 3] }]))
  const partition = () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!
  for (let i = 0; i < 5; i++) await send()
  assert.deepEqual(partition().isr, [1], 'the other replicas are still catching up')
  await cluster.time.untilTrue(() => partition().addingReplicas === undefined)
  for (const part of [producer, client]) await cluster.time.until(part[Symbol.asyncDispose]())
})
