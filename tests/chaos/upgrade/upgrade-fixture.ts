/**
 * Three brokers of any version on one etcd, and two continuous producers with acks=all: librdkafka's idempotent
 * producer in its own process, and Ottla's producer. The run fails if a client receives a fatal error, or if an
 * acknowledged record is not stored exactly once and in order.
 */
import assert from 'node:assert/strict'
import { type Client, openClient } from '@ottla/client'
import {
  createTopics,
  deleteTopics,
  describeConfigs,
  describeTopics,
  incrementalAlterConfigs,
} from '@ottla/client/admin'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { METADATA_FEATURE } from '@ottla/metadata'
import { BrokerCluster, untilIsr } from '../../support/broker-cluster.ts'
import { reservePorts } from '../../support/ports.ts'
import { OTTLA } from '../../support/processes.ts'
import { connect } from '../../support/requests.ts'
import { ConfluentProducer } from '../crash/confluent-producer.ts'
import { Lane } from '../crash/lanes.ts'
import { Load } from '../etcd/load.ts'

const IDS = [1, 2, 3]
const [OURS, THEIRS] = ['of-ottla', 'of-librdkafka']
const LEADERS = [
  [1, 2, 3],
  [2, 3, 1],
  [3, 1, 2],
]
/** The number of records that must be acknowledged between two upgrade steps. */
const RECORDS = 20

export class UpgradeFixture implements AsyncDisposable {
  readonly cluster: BrokerCluster
  readonly client: Client
  readonly load: Load
  readonly #stack: AsyncDisposableStack
  readonly #producer: ConfluentProducer
  #steps = 0

  /** `ottla` is the command with which all brokers are started initially. */
  static async start(ottla: string): Promise<UpgradeFixture> {
    await using stack = new AsyncDisposableStack()
    const ports = await reservePorts(IDS.length)
    const listen = (id: number): string => `127.0.0.1:${ports[id - 1]}`
    const cluster = stack.use(await BrokerCluster.start({ brokers: IDS.length, ottla, listen }))
    const client = stack.use(await openClient({ bootstrap: cluster.bootstrap }))
    const configs = { 'min.insync.replicas': '2' }
    const topics = [
      { name: OURS, assignments: [[1, 2, 3]], configs },
      { name: THEIRS, assignments: LEADERS, configs },
    ]
    for (const { error } of await createTopics(client, topics)) assert.equal(error, null)
    const load = stack.use(new Load(client, OURS))
    const lanes = LEADERS.map((_, partition) => new Lane(THEIRS, partition))
    const producer = stack.use(new ConfluentProducer({ bootstrap: cluster.bootstrap, lanes }))
    return new UpgradeFixture({ cluster, client, load, producer, stack: stack.move() })
  }

  private constructor(parts: {
    cluster: BrokerCluster
    client: Client
    load: Load
    producer: ConfluentProducer
    stack: AsyncDisposableStack
  }) {
    this.cluster = parts.cluster
    this.client = parts.client
    this.load = parts.load
    this.#producer = parts.producer
    this.#stack = parts.stack
  }

  /**
   * Returns the broker ids in upgrade order. The controller comes last, so that it manages brokers of the other version
   * before one of them takes over.
   */
  async inOrder(): Promise<number[]> {
    const controllerId = await this.cluster.controllerId()
    return [...IDS.filter((id) => id !== controllerId), controllerId]
  }

  /**
   * Stops or kills a broker, and starts it with the command `ottla`, by default this version's. Resolves when it is
   * back in sync and both clients have written more records.
   */
  async become(
    id: number,
    { ottla = OTTLA, by = 'SIGTERM' }: { ottla?: string; by?: 'SIGTERM' | 'SIGKILL' } = {},
  ): Promise<void> {
    await this.load.more(RECORDS)
    if (by === 'SIGKILL') await this.cluster.broker(id).kill()
    else assert.equal((await this.cluster.broker(id).stop()).exitCode, 0, `broker ${id} stops`)
    await this.load.more(RECORDS)
    await this.cluster.restart(id, { ottla })
    await untilIsr(this.client, OURS, IDS)
    await this.administrate()
    await this.load.more(RECORDS)
  }

  /** Sends each broker requests that must be forwarded to the controller, regardless of the controller's version. */
  async administrate(): Promise<void> {
    this.#steps++
    for (const id of IDS) {
      await using client = await openClient({ bootstrap: this.cluster.broker(id).bootstrap })
      const name = `step-${this.#steps}-by-${id}`
      const [created] = await createTopics(client, [{ name, partitions: 2, replicationFactor: 3 }])
      assert.equal(created?.error, null)
      const resource = { type: 'topic', name } as const
      const changes = [{ name: 'retention.ms', operation: 'set', value: '1000' } as const]
      const [altered] = await incrementalAlterConfigs(client, [{ resource, changes }])
      assert.equal(altered?.error, null)
      const [config] = await describeConfigs(client, [resource])
      assert.equal(config?.entries.find((entry) => entry.name === 'retention.ms')?.value, '1000')
      const [deleted] = await deleteTopics(client, [name])
      assert.equal(deleted?.error, null)
    }
  }

  async level(): Promise<number | null> {
    return (await this.cluster.image()).features.levels.get(METADATA_FEATURE) ?? null
  }

  /**
   * Stops the load. Checks that every acknowledged record is stored exactly once and in order. Returns the record
   * count.
   */
  async finish(): Promise<number> {
    await this.load.stop()
    await this.#producer.finish()
    assert.deepEqual(await readValues(this.client, OURS), this.load.acknowledged)
    const [described] = await describeTopics(this.client, [THEIRS])
    let count = this.load.acknowledged.length
    for (const [i, lane] of this.#producer.lanes.entries()) {
      const { host, port } = this.cluster.broker(described!.partitions[i]!.leader)
      await using connection = await connect({ host, port })
      await lane.checkAll(connection)
      count += lane.acknowledged
    }
    return count
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync()
  }
}
