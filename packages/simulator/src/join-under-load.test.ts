/** Followers that catch up under continuous writes, with a network latency longer than the interval between batches. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { alterPartitionReassignments, createTopics } from '@ottla/client/admin'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import { SimulatedCluster } from './cluster.ts'

const TOPIC = 't'
const JOIN_MS_MAX = 3_000

interface Load {
  readonly acks: -1 | 1
  readonly everyMs: number
  /** The maximum latency between two brokers. */
  readonly wayMs: number
}

/** A partition that receives continuous writes until the test ends. */
class Fixture implements AsyncDisposable {
  readonly cluster: SimulatedCluster
  readonly #load: Load
  #isOn = true

  private constructor(cluster: SimulatedCluster, load: Load) {
    this.cluster = cluster
    this.#load = load
  }

  static async start(load: Load, { brokers, replicas }: { brokers: number; replicas: readonly number[] }) {
    const w = new Fixture(await SimulatedCluster.start({ seed: 'under load', brokers }), load)
    const client = await w.cluster.client()
    await w.cluster.time.until(createTopics(client, [{ name: TOPIC, assignments: [replicas] }]))
    await w.cluster.time.until(client[Symbol.asyncDispose]())
    await w.inSync(...replicas)
    w.slow()
    return w
  }

  get partition() {
    return this.cluster.image.topicsByName.get(TOPIC)!.partitions[0]!
  }

  /**
   * Adds latency between all brokers. Call it again after a restart, because a process exit resets its network links.
   */
  slow(): void {
    const { ids, network } = this.cluster
    for (const id of ids) {
      this.cluster.slowSyncs(id, 0)
      for (const other of ids) if (other !== id) network.slow(`broker-${id}`, `broker-${other}`, this.#load.wayMs)
    }
  }

  async writeTo(leader: number): Promise<void> {
    const client = await this.cluster.client()
    const connection = await this.cluster.time.until(client.connections.to(leader, 'main'))
    const write = (): void => {
      if (!this.#isOn) return
      const builder = new BatchBuilder({ bytesMax: 1000 })
      builder.append({ timestampMs: this.cluster.time.wallMs(), key: null, value: Buffer.alloc(100) })
      const topicData = [{ name: TOPIC, partitionData: [{ index: 0, records: Buffer.from(builder.build()) }] }]
      const request = { acks: this.#load.acks, timeoutMs: 30_000, topicData }
      // The request may fail because the leader has stopped.
      connection.request(Produce, request, { versionMax: 12 }).catch(() => {
        this.#isOn = false
      })
      this.cluster.time.after(this.#load.everyMs, write)
    }
    write()
  }

  /** Kills the broker and waits until the cluster detects the failure. */
  async crash(id: number): Promise<void> {
    this.cluster.crashBroker(id, { power: false })
    await this.cluster.time.untilTrue(() => !this.partition.isr.includes(id))
  }

  async inSync(...ids: readonly number[]): Promise<void> {
    const wanted = [...ids].sort().join()
    const { time } = this.cluster
    const isSo = () => [...this.partition.isr].sort().join() === wanted
    const endMs = time.monotonicMs() + JOIN_MS_MAX
    while (!isSo() && time.monotonicMs() < endMs) await time.run(20)
    assert.ok(isSo(), `expected ${wanted} to be in sync within ${JOIN_MS_MAX} ms, but the ISR is ${this.partition.isr}`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOn = false
    await this.cluster[Symbol.asyncDispose]()
  }
}

const LOADS: readonly Load[] = [
  { acks: 1, everyMs: 1, wayMs: 40 },
  { acks: -1, everyMs: 1, wayMs: 20 },
  { acks: -1, everyMs: 10, wayMs: 60 },
]

for (const load of LOADS) {
  const { acks, everyMs, wayMs } = load
  const under = `one batch every ${everyMs} ms, acks=${acks}, latency up to ${wayMs} ms`
  test(`a restarted follower rejoins the ISR promptly: ${under}`, async () => {
    await using w = await Fixture.start(load, { brokers: 2, replicas: [1, 2] })
    await w.crash(2)
    await w.writeTo(1)
    await w.cluster.time.run(200)
    await w.cluster.startBroker(2)
    w.slow()
    await w.inSync(1, 2)
  })
}

test('a reassignment to another broker completes under continuous writes', async () => {
  await using w = await Fixture.start({ acks: -1, everyMs: 1, wayMs: 40 }, { brokers: 2, replicas: [1] })
  await w.writeTo(1)
  await w.cluster.time.run(200)
  const client = await w.cluster.client()
  const wanted = [{ topic: TOPIC, partition: 0, replicas: [2] }]
  const [outcome] = await w.cluster.time.until(alterPartitionReassignments(client, wanted))
  assert.equal(outcome!.error, null)
  await w.inSync(2)
  assert.deepEqual(w.partition.replicas, [2])
})

test('the partition keeps a leader during a rolling restart under load', async () => {
  await using w = await Fixture.start({ acks: 1, everyMs: 1, wayMs: 20 }, { brokers: 2, replicas: [1, 2] })
  await w.writeTo(1)
  await w.cluster.stopBroker(2)
  await w.cluster.startBroker(2)
  w.slow()
  await w.inSync(1, 2)
  await w.cluster.stopBroker(1)
  assert.equal(w.partition.leader, 2)
})
