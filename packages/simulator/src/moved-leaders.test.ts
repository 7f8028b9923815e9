/**
 * Moves a leader's replica between log directories while producers without idempotence send each batch exactly once.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { batchOf } from '@ottla/broker/testing/broker-fixture.ts'
import { RawClient } from '@ottla/broker/testing/raw-client.ts'
import { TIERED_BROKER } from '@ottla/broker/testing/tiered-broker.ts'
import { adminRequest, alterGroupOffsets, createTopics, listGroupOffsets } from '@ottla/client/admin'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { AlterReplicaLogDirs } from '@ottla/protocol/apis/34-alter-replica-log-dirs.ts'
import { SimulatedCluster } from './cluster.ts'
import { DATA_DIRECTORY, SECOND_DIRECTORY } from './machine.ts'

const IDS = [1, 2, 3]
const PRODUCE_VERSION = 9
const SEND_INTERVAL_MS = 20
const TIERED = { 'remote.storage.enable': 'true', 'internal.segment.bytes': '4000', 'local.retention.bytes': '1' }

type Settings = Readonly<Record<string, string>>

/** Three brokers, and the partition `t-0`, which broker 1 leads. */
class MovedLeader {
  readonly cluster: SimulatedCluster
  readonly errors: string[] = []
  longestWaitMs = 0
  readonly #sent: string[] = []
  readonly #loads: Promise<void>[] = []
  #isSending = true

  static async start(configs: Settings = {}): Promise<MovedLeader> {
    // Held fsyncs stand for a follower that only lags.
    const settings = { ...TIERED_BROKER, 'replica.lag.time.max.ms': '8000' }
    const cluster = await SimulatedCluster.start({ seed: 'moved leader', twoDirectories: IDS, settings })
    const client = await cluster.client()
    await cluster.time.until(createTopics(client, [{ name: 't', assignments: [IDS], configs }]))
    await cluster.time.until(Promise.resolve(client[Symbol.asyncDispose]()))
    await cluster.time.run(2000)
    // With these delays, some batch is nearly always waiting for its fsyncs.
    for (const id of IDS) cluster.slowSyncs(id, 30)
    return new MovedLeader(cluster)
  }

  private constructor(cluster: SimulatedCluster) {
    this.cluster = cluster
  }

  get partition() {
    const partitions = this.cluster.broker(1).partitions()
    return partitions.find(({ topicName }) => topicName === 't')
  }

  isIn(path: string): boolean {
    return this.partition?.log.directory === `${path}/t-0`
  }

  eventCount(event: string): number {
    return this.cluster.logger(1).lines.filter(({ fields }) => fields.event === event).length
  }

  /** Starts a producer that pipelines its requests on one connection. */
  produce(acks: -1 | 0 | 1): void {
    this.#loads.push(this.#produce(acks))
  }

  async requestMove(path: string): Promise<void> {
    const { time } = this.cluster
    using admin = await time.until(this.#connect())
    const dirs = [{ path, topics: [{ name: 't', partitions: [0] }] }]
    await time.until(admin.request(AlterReplicaLogDirs, 2, { dirs }))
  }

  /** Moves the replica, and checks at every step that the high watermark does not decrease. */
  async move(path: string): Promise<void> {
    let highest = this.partition!.highWatermark
    await this.requestMove(path)
    await this.cluster.time.untilTrue(() => {
      const highWatermark = this.partition?.highWatermark ?? highest
      assert.ok(highWatermark >= highest)
      highest = highWatermark
      return this.isIn(path)
    })
    await this.cluster.time.run(600)
  }

  async stopProducers(): Promise<void> {
    this.#isSending = false
    await this.cluster.time.until(Promise.all(this.#loads))
  }

  /**
   * Checks that no producer has seen an error, and that the partition has each producer's records once and in order.
   */
  async assertExact(): Promise<void> {
    const { time } = this.cluster
    await this.stopProducers()
    assert.deepEqual(this.errors, [])
    await time.run(2000)
    const client = await this.cluster.client()
    const byProducer = (values: readonly unknown[]) => Map.groupBy(values, (value) => `${value}`.split(' ')[0])
    assert.deepEqual(byProducer(await time.until(readValues(client, 't'))), byProducer(this.#sent))
    await time.until(Promise.resolve(client[Symbol.asyncDispose]()))
  }

  async #connect(): Promise<RawClient> {
    const [host, port] = this.cluster.bootstrap.split(',')[0]!.split(':')
    const network = this.cluster.network.join('producer')
    return new RawClient(await network.connect({ host: host!, port: Number(port), timeoutMs: 1000 }))
  }

  async #produce(acks: -1 | 0 | 1): Promise<void> {
    const { time } = this.cluster
    using connection = await this.#connect()
    let responses = Promise.resolve()
    for (let number = 0; this.#isSending && !connection.ended; number++) {
      const [value, sentMs] = [`${acks} ${number}`, time.monotonicMs()]
      const records = batchOf({ records: [{ value, timestampMs: time.wallMs() }] })
      const topicData = [{ name: 't', partitionData: [{ index: 0, records }] }]
      this.#sent.push(value)
      connection.send(Produce, PRODUCE_VERSION, { acks, timeoutMs: 30_000, topicData })
      if (acks !== 0) responses = responses.then(() => this.#receive(connection, sentMs))
      await time.sleep(SEND_INTERVAL_MS)
    }
    await responses
    await time.sleep(1000)
    if (connection.ended) this.errors.push(`The connection with acks=${acks} was closed`)
  }

  async #receive(connection: RawClient, sentMs: number): Promise<void> {
    const response = await connection.receive(Produce, PRODUCE_VERSION)
    if (response === null) return
    const { errorCode } = response.responses[0]!.partitionResponses[0]!
    if (errorCode !== 0) this.errors.push(errorName(errorCode))
    this.longestWaitMs = Math.max(this.longestWaitMs, this.cluster.time.monotonicMs() - sentMs)
  }
}

const KINDS: Readonly<Record<string, Settings>> = {
  plain: {},
  tiered: TIERED,
  diskless: { ...TIERED, 'diskless.enable': 'true' },
}

for (const [kind, configs] of Object.entries(KINDS)) {
  test(`the producers of a ${kind} partition see no error, duplicate or loss while its leader moves without the metadata store`, async () => {
    const moved = await MovedLeader.start(configs)
    await using cluster = moved.cluster
    for (const acks of [-1, 0, 1] as const) moved.produce(acks)
    await cluster.time.run(500)
    await moved.move(SECOND_DIRECTORY)
    cluster.storeIsDown(true)
    await moved.move(DATA_DIRECTORY)
    await moved.stopProducers()
    cluster.storeIsDown(false)
    await moved.assertExact()
  })
}

test('a move keeps the leader epoch, and the followers resume without a backoff', async () => {
  const moved = await MovedLeader.start()
  await using cluster = moved.cluster
  moved.produce(-1)
  for (const path of [SECOND_DIRECTORY, DATA_DIRECTORY, SECOND_DIRECTORY]) await moved.move(path)
  await moved.assertExact()
  assert.equal(cluster.image.topicsByName.get('t')!.partitions[0]!.partitionEpoch, 0)
  assert.ok(moved.longestWaitMs < 800, `${moved.longestWaitMs} ms`)
})

test('batches stay held for longer than a second if the disk is slow', async () => {
  const moved = await MovedLeader.start()
  await using cluster = moved.cluster
  for (const acks of [-1, 0] as const) moved.produce(acks)
  await moved.requestMove(SECOND_DIRECTORY)
  await cluster.time.untilTrue(() => moved.partition === undefined)
  cluster.disk(1).holdSyncs()
  await cluster.time.run(3000)
  cluster.disk(1).releaseSyncs()
  await cluster.time.untilTrue(() => moved.isIn(SECOND_DIRECTORY))
  await moved.assertExact()
})

test('held batches are rejected after 15 s if the disk hangs', async () => {
  const moved = await MovedLeader.start()
  await using cluster = moved.cluster
  await moved.requestMove(SECOND_DIRECTORY)
  await cluster.time.untilTrue(() => moved.partition === undefined)
  cluster.disk(1).holdSyncs()
  moved.produce(1)
  await cluster.time.run(10)
  await moved.stopProducers()
  cluster.disk(1).releaseSyncs()
  assert.deepEqual(moved.errors, ['NOT_LEADER_OR_FOLLOWER'])
  assert.ok(moved.longestWaitMs > 14_000 && moved.longestWaitMs < 16_100, `${moved.longestWaitMs} ms`)
})

test('a move releases its batches and tries again if a follower does not confirm the appended ones', async () => {
  const moved = await MovedLeader.start()
  await using cluster = moved.cluster
  cluster.disk(3).holdSyncs()
  for (const acks of [-1, 1] as const) moved.produce(acks)
  await cluster.time.run(100)
  await moved.requestMove(SECOND_DIRECTORY)
  await cluster.time.untilTrue(() => moved.eventCount('replica.move-postponed') === 1)
  const { logEndOffset } = moved.partition!
  await cluster.time.run(100)
  assert.ok(moved.isIn(DATA_DIRECTORY) && moved.partition!.logEndOffset > logEndOffset)
  cluster.disk(3).releaseSyncs()
  await cluster.time.untilTrue(() => moved.isIn(SECOND_DIRECTORY))
  await moved.assertExact()
})

test('a move waits for a pending ISR expansion, which a reopened leader would not know of', async () => {
  const moved = await MovedLeader.start()
  await using cluster = moved.cluster
  const { time } = cluster
  cluster.disk(3).holdSyncs()
  moved.produce(1)
  await time.untilTrue(() => moved.partition!.image.isr.length === 2)
  await moved.stopProducers()
  cluster.storeIsDown(true)
  cluster.disk(3).releaseSyncs()
  await time.untilTrue(() => moved.partition!.leaderRole!.hasProposal)
  await moved.requestMove(SECOND_DIRECTORY)
  await time.run(2000)
  assert.ok(moved.isIn(DATA_DIRECTORY))
  cluster.storeIsDown(false)
  await time.untilTrue(() => moved.isIn(SECOND_DIRECTORY))
  assert.equal(moved.partition!.image.isr.length, 3)
  await moved.assertExact()
})

test('a leader whose log cannot be reopened after a move gives up its epoch', async () => {
  const moved = await MovedLeader.start()
  await using cluster = moved.cluster
  const { time } = cluster
  moved.produce(-1)
  await time.run(200)
  await moved.stopProducers()
  cluster.storeIsDown(true)
  const repair = cluster.failReads(1, new RegExp(`^${SECOND_DIRECTORY}/t-0/`))
  await moved.requestMove(SECOND_DIRECTORY)
  await time.untilTrue(() => moved.eventCount('log.open-failed') > 0)
  repair()
  await time.untilTrue(() => moved.isIn(SECOND_DIRECTORY))
  assert.equal(moved.partition!.epochs.awaitsBump, true)
  cluster.storeIsDown(false)
  await moved.assertExact()
})

test('a group keeps its offsets, and commits again, when its coordinator moves within its epoch', async () => {
  const settings = { 'offsets.topic.num.partitions': '1' }
  await using cluster = await SimulatedCluster.start({ seed: 'moved coordinator', twoDirectories: IDS, settings })
  const { time } = cluster
  const client = await cluster.client()
  await time.until(createTopics(client, [{ name: 't', assignments: [IDS] }]))
  const commit = (offset: number) =>
    time.until(alterGroupOffsets(client, 'g', { offsets: [{ topic: 't', partition: 0, offset }] }))
  const committed = async () => (await time.until(listGroupOffsets(client, 'g')))[0]?.offset
  const state = () => cluster.image.topicsByName.get('__consumer_offsets')!.partitions[0]!
  await commit(1)
  const { leader: nodeId, leaderEpoch, isr } = state()
  const moveCount = () => cluster.logger(nodeId).lines.filter(({ fields }) => fields.event === 'replica.moved').length
  for (const [offset, path] of [DATA_DIRECTORY, SECOND_DIRECTORY, DATA_DIRECTORY].entries()) {
    const request = { dirs: [{ path, topics: [{ name: '__consumer_offsets', partitions: [0] }] }] }
    await time.until(adminRequest(client, { api: AlterReplicaLogDirs, request, reads: false, nodeId }, {}))
    await time.run(500)
    assert.equal(await committed(), offset + 1)
    await commit(offset + 2)
  }
  assert.deepEqual([await committed(), isr.length, state().leaderEpoch], [4, 3, leaderEpoch])
  assert.ok(moveCount() >= 2)
  await time.until(Promise.resolve(client[Symbol.asyncDispose]()))
})
