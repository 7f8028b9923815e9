/** Changes a leader by each planned operation while producers without idempotence are sending to it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { batchOf } from '@ottla/broker/testing/broker-fixture.ts'
import { RawClient } from '@ottla/broker/testing/raw-client.ts'
import type { Client } from '@ottla/client'
import { alterPartitionReassignments, createTopics, electLeaders } from '@ottla/client/admin'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { SimulatedCluster } from './cluster.ts'

const PRODUCE_VERSION = 9
const SEND_INTERVAL_MS = 5
const PERIODIC = { 'auto.leader.rebalance.enable': 'true', 'leader.imbalance.check.interval.seconds': '1' }
const DEMOTING = { 'slow.disk.demotion.enable': 'true' }

interface Sent {
  readonly value: string
  /** The error name of the response, or `closed` if the connection ended first. */
  readonly outcome: string
  readonly waitMs: number
}

/** Four brokers, and the partition `t-0` on three of them. */
class Transfer implements AsyncDisposable {
  readonly cluster: SimulatedCluster
  readonly client: Client
  /** The replicas at the start. The first one leads. */
  readonly replicas: readonly [number, number, number]
  readonly spare: number
  readonly sent: Sent[] = []
  readonly #loads: Promise<void>[] = []
  #isSending = true

  static async start({ isOnController = false, settings = {} } = {}): Promise<Transfer> {
    const cluster = await SimulatedCluster.start({ seed: 'leader transfer', brokers: 4, settings })
    const transfer = new Transfer(cluster, { client: await cluster.client(), isOnController })
    await cluster.time.until(createTopics(transfer.client, [{ name: 't', assignments: [transfer.replicas] }]))
    await cluster.time.run(2000)
    // With these delays, some batch is nearly always waiting for its fsyncs.
    for (const id of cluster.ids) cluster.slowSyncs(id, 30)
    return transfer
  }

  private constructor(cluster: SimulatedCluster, options: { client: Client; isOnController: boolean }) {
    const { controllerId } = cluster.image
    const [a, b, c] = cluster.ids.filter((id) => id !== controllerId) as [number, number, number]
    this.cluster = cluster
    this.client = options.client
    this.replicas = [options.isOnController ? controllerId : a, b, c]
    this.spare = options.isOnController ? a : controllerId
  }

  get leader(): number {
    return this.cluster.image.topicsByName.get('t')!.partitions[0]!.leader
  }

  get undrainedCount(): number {
    const lines = this.cluster.ids.flatMap((id) => this.cluster.logger(id).lines)
    return lines.filter(({ fields }) => fields.event === 'election.leader-not-drained').length
  }

  hostOf(id: number): string {
    return this.cluster.image.brokers.get(id)!.listeners[0]!.host
  }

  async reassign(replicas: readonly number[]): Promise<void> {
    await this.cluster.time.until(alterPartitionReassignments(this.client, [{ topic: 't', partition: 0, replicas }]))
  }

  /** Makes the second replica the preferred one, which changes no leader. */
  async preferNext(): Promise<void> {
    const [first, second, third] = this.replicas
    await this.reassign([second, first, third])
  }

  /** Returns how long the election took. */
  async elect(): Promise<number> {
    const { time } = this.cluster
    const startMs = time.monotonicMs()
    await time.until(electLeaders(this.client, 'preferred', { partitions: [{ topic: 't', partition: 0 }] }))
    return time.monotonicMs() - startMs
  }

  /**
   * Starts a producer that pipelines its requests to the first leader, until a batch is rejected or the connection
   * ends.
   */
  produce(acks: -1 | 0 | 1, { intervalMs = SEND_INTERVAL_MS, topic = 't' } = {}): void {
    this.#loads.push(this.#produce(acks, { intervalMs, topic }))
  }

  async stopProducers(): Promise<void> {
    this.#isSending = false
    await this.cluster.time.until(Promise.all(this.#loads))
  }

  async storedValues(): Promise<string[]> {
    await this.cluster.time.run(3000)
    return (await this.cluster.time.until(readValues(this.client, 't'))).toSorted()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster.time.until(Promise.resolve(this.client[Symbol.asyncDispose]()))
    await this.cluster[Symbol.asyncDispose]()
  }

  /** Connects to the first leader. */
  async connect(): Promise<RawClient> {
    const { network, image } = this.cluster
    const { host, port } = image.brokers.get(this.replicas[0])!.listeners[0]!
    return new RawClient(await network.join('producer').connect({ host, port, timeoutMs: 1000 }))
  }

  async #produce(acks: -1 | 0 | 1, { intervalMs, topic }: { intervalMs: number; topic: string }): Promise<void> {
    const { time } = this.cluster
    using connection = await this.connect()
    let responses = Promise.resolve()
    let endMs = Number.POSITIVE_INFINITY
    for (let number = 0; this.#isSending && !connection.ended && time.monotonicMs() < endMs; number++) {
      const [value, sentMs] = [`${acks} ${number}`, time.monotonicMs()]
      const records = batchOf({ records: [{ value, timestampMs: time.wallMs() }] })
      const topicData = [{ name: topic, partitionData: [{ index: 0, records }] }]
      connection.send(Produce, PRODUCE_VERSION, { acks, timeoutMs: 30_000, topicData })
      const receive = async (): Promise<void> => {
        const response = await connection.receive(Produce, PRODUCE_VERSION)
        const outcome =
          response === null ? 'closed' : errorName(response.responses[0]!.partitionResponses[0]!.errorCode)
        this.sent.push({ value, outcome, waitMs: time.monotonicMs() - sentMs })
        // A client continues to send until it has refreshed its metadata.
        if (outcome !== 'NONE') endMs = Math.min(endMs, time.monotonicMs() + 250)
      }
      if (acks !== 0) responses = responses.then(receive)
      await time.sleep(intervalMs)
    }
    await responses
  }
}

const OPERATIONS: Readonly<Record<string, (transfer: Transfer) => Promise<unknown>>> = {
  'a preferred election': (transfer) => transfer.preferNext().then(() => transfer.elect()),
  'the periodic preferred election': (transfer) => transfer.preferNext(),
  'a reassignment that only removes the leader': (transfer) => transfer.reassign(transfer.replicas.slice(1)),
  'a reassignment to a new broker': (transfer) => transfer.reassign([transfer.spare]),
  'a controlled shutdown': ({ cluster, replicas }) => cluster.stopBroker(replicas[0]),
}

for (const [name, operate] of Object.entries(OPERATIONS)) {
  for (const isOnController of [false, true]) {
    test(`after ${name}, the log has exactly the acknowledged batches${isOnController ? ' of the controller' : ''}`, async () => {
      const settings = name.includes('periodic') ? PERIODIC : {}
      await using transfer = await Transfer.start({ isOnController, settings })
      const { time } = transfer.cluster
      for (const acks of [-1, 1] as const) transfer.produce(acks)
      await time.run(200)
      await operate(transfer)
      await time.untilTrue(() => transfer.leader !== transfer.replicas[0])
      await time.run(1000)
      await transfer.stopProducers()
      const byOutcome = Map.groupBy(transfer.sent, ({ outcome }) => outcome)
      const acknowledged = byOutcome.get('NONE')!.map(({ value }) => value)
      assert.deepEqual(await transfer.storedValues(), acknowledged.toSorted())
      assert.deepEqual([...byOutcome.keys()], ['NONE', 'NOT_LEADER_OR_FOLLOWER'])
      assert.equal(transfer.undrainedCount, 0)
    })
  }
}

for (const isOnController of [false, true]) {
  test(`after the demotion of a slow ${isOnController ? 'controller' : 'leader'}, the log has exactly the acknowledged batches`, async () => {
    await using transfer = await Transfer.start({ isOnController, settings: DEMOTING })
    const { cluster, replicas } = transfer
    cluster.delaySyncs(replicas[0], () => 1200)
    for (const acks of [-1, 1] as const) transfer.produce(acks, { intervalMs: 200 })
    await cluster.time.untilTrue(() => transfer.leader !== replicas[0], 40_000)
    await cluster.time.run(6000)
    cluster.delaySyncs(replicas[0], () => 0)
    await transfer.stopProducers()
    const acknowledged = transfer.sent.filter(({ outcome }) => outcome === 'NONE').map(({ value }) => value)
    assert.deepEqual([await transfer.storedValues(), transfer.undrainedCount], [acknowledged.toSorted(), 0])
  })
}

for (const [when, stallsAtMs] of [
  ['before', -500],
  ['just as', 0],
] as const) {
  for (const stallMs of [2_500, 60_000]) {
    for (const isOnController of [false, true]) {
      test(`a successor stalls for ${stallMs} ms ${when} the ${isOnController ? 'controller' : 'leader'} stops, and the log has exactly the acknowledged batches`, async () => {
        await using transfer = await Transfer.start({ isOnController })
        const { cluster, replicas } = transfer
        for (const acks of [-1, 1] as const) transfer.produce(acks, { intervalMs: 20 })
        await cluster.time.run(200)
        cluster.pauseBroker(replicas[1])
        const resuming = cluster.time.after(stallMs, () => cluster.continueBroker(replicas[1]))
        await cluster.time.run(-stallsAtMs)
        const startMs = cluster.time.monotonicMs()
        await cluster.stopBroker(replicas[0])
        const tookMs = cluster.time.monotonicMs() - startMs
        resuming.cancel()
        if (stallMs > tookMs) cluster.continueBroker(replicas[1])
        await transfer.stopProducers()
        const acknowledged = transfer.sent.filter(({ outcome }) => outcome === 'NONE').map(({ value }) => value)
        assert.deepEqual([await transfer.storedValues(), transfer.undrainedCount], [acknowledged.toSorted(), 0])
        // The session of a follower ends after 9 s, and the listener then waits 3 s for it to close its connection.
        assert.ok(tookMs < Math.min(stallMs, 12_000) + 1_500, `${tookMs} ms`)
      })
    }
  }
}

test('a stop that waits for a stalled follower serves its other partitions, and ends if the follower stays in the ISR', async () => {
  await using transfer = await Transfer.start()
  const { cluster, client, replicas } = transfer
  await cluster.time.until(createTopics(client, [{ name: 'other', assignments: [[replicas[0], replicas[2]]] }]))
  await cluster.time.run(1000)
  cluster.network.cut(transfer.hostOf(replicas[0]), transfer.hostOf(replicas[1]))
  using stalled = await cluster.time.until(transfer.connect())
  const topicData = [{ name: 't', partitionData: [{ index: 0, records: batchOf() }] }]
  stalled.send(Produce, PRODUCE_VERSION, { acks: -1, timeoutMs: 30_000, topicData })
  transfer.produce(-1, { intervalMs: 200, topic: 'other' })
  await cluster.time.run(200)
  const startMs = cluster.time.monotonicMs()
  await cluster.stopBroker(replicas[0])
  const tookMs = cluster.time.monotonicMs() - startMs
  await transfer.stopProducers()
  const longestMs = Math.max(...transfer.sent.map(({ waitMs }) => waitMs))
  assert.ok(tookMs < 17_000 && longestMs < 1_500, `the stop took ${tookMs} ms, and a batch ${longestMs} ms`)
})

for (const intervalMs of [20, 100]) {
  test(`of batches every ${intervalMs} ms, few are stored but not acknowledged while a follower is stalled`, async () => {
    await using transfer = await Transfer.start({ settings: { 'replica.lag.time.max.ms': '70000' } })
    const { cluster, replicas } = transfer
    const { time } = cluster
    using connection = await time.until(transfer.connect())
    cluster.disk(replicas[1]).holdSyncs()
    const count = 12_000 / intervalMs
    for (let number = 0; number < count; number++) {
      const records = batchOf({ records: [{ value: `${number}`, timestampMs: time.wallMs() }] })
      const topicData = [{ name: 't', partitionData: [{ index: 0, records }] }]
      connection.send(Produce, PRODUCE_VERSION, { acks: -1, timeoutMs: 5_000, topicData })
      await time.run(intervalMs)
    }
    cluster.disk(replicas[1]).releaseSyncs()
    const resumedMs = time.monotonicMs()
    let failed = 0
    for (let number = 0; number < count; number++) {
      const response = await time.until(connection.receive(Produce, PRODUCE_VERSION))
      const { errorCode, baseOffset } = response!.responses[0]!.partitionResponses[0]!
      if (errorCode !== 0) failed++
      else assert.equal(baseOffset, number)
    }
    // Those of the first 100 ms time out, and then one in each timeout.
    assert.equal(failed, 100 / intervalMs + 2)
    assert.ok(time.monotonicMs() - resumedMs < 1_000, 'The waiting batches must share their fsyncs')
  })
}

for (const syncMs of [150, 400]) {
  test(`followers that always need about ${syncMs} ms do not stall a producer that pipelines to many partitions`, async () => {
    await using transfer = await Transfer.start()
    const { cluster, client, replicas, spare } = transfer
    const { time } = cluster
    const followers = [replicas[1], replicas[2], spare]
    const assignments = [...followers, ...followers].map((id) => [replicas[0], id])
    await time.until(createTopics(client, [{ name: 'many', assignments }]))
    await time.run(2000)
    // The partitions commit at different times, so one of them has always waited for long.
    for (const [at, id] of followers.entries()) cluster.delaySyncs(id, () => syncMs * (1 + at / 5))
    using connection = await time.until(transfer.connect())
    const count = 600
    for (let number = 0; number < count; number++) {
      const records = batchOf({ records: [{ value: `${number}`, timestampMs: time.wallMs() }] })
      const topicData = [{ name: 'many', partitionData: [{ index: number % assignments.length, records }] }]
      connection.send(Produce, PRODUCE_VERSION, { acks: -1, timeoutMs: 30_000, topicData })
      await time.run(10)
    }
    const sentMs = time.monotonicMs()
    for (let number = 0; number < count; number++) await time.until(connection.receive(Produce, PRODUCE_VERSION))
    const lagMs = time.monotonicMs() - sentMs
    assert.ok(lagMs < 3 * syncMs, `the last batch waited ${lagMs} ms`)
  })
}

test('a demotion loses no batch with acks=1 if the successor stalls', async (t) => {
  await using transfer = await Transfer.start({ settings: DEMOTING })
  const { cluster, replicas } = transfer
  cluster.delaySyncs(replicas[0], () => 300)
  for (const acks of [-1, 1] as const) transfer.produce(acks, { intervalMs: 500 })
  await cluster.time.run(8000)
  cluster.pauseBroker(replicas[1])
  await cluster.time.untilTrue(() => transfer.leader === replicas[1], 20_000)
  await cluster.time.run(2000)
  cluster.continueBroker(replicas[1])
  cluster.delaySyncs(replicas[0], () => 0)
  await transfer.stopProducers()
  const stored = new Set(await transfer.storedValues())
  const lost = transfer.sent.filter(({ value, outcome }) => outcome === 'NONE' && !stored.has(value))
  assert.ok(lost.every(({ value }) => value.startsWith('1 ')))
  t.todo('A stalled successor can lose records with acks=1')
  assert.deepEqual(lost, [])
})

test('a demotion does not delay acks=1 on a topic with two replicas', async () => {
  await using transfer = await Transfer.start({ settings: DEMOTING })
  const { cluster, replicas } = transfer
  await transfer.reassign(replicas.slice(0, 2))
  cluster.delaySyncs(replicas[0], () => 1200)
  transfer.produce(-1, { intervalMs: 500 })
  await cluster.time.untilTrue(() => cluster.image.offlineReplicas.get(replicas[0])?.slow !== undefined, 40_000)
  transfer.produce(1, { intervalMs: 500 })
  await cluster.time.run(3000)
  cluster.delaySyncs(replicas[0], () => 0)
  await transfer.stopProducers()
  const waitsMs = transfer.sent.filter(({ value }) => value.startsWith('1 ')).map(({ waitMs }) => waitMs)
  assert.ok(waitsMs.length > 0 && Math.max(...waitsMs) < 100, `${waitsMs} ms`)
})

for (const syncMs of [7000, 14_000, 25_000]) {
  for (const demotes of [false, true]) {
    test(`with fsyncs of ${syncMs} ms, a leader ${demotes ? 'is demoted' : 'stays by default'}, and loses no acknowledged batch`, async () => {
      await using transfer = await Transfer.start({ settings: demotes ? DEMOTING : {} })
      const { cluster, client, replicas } = transfer
      await cluster.time.until(createTopics(client, [{ name: 'followed', assignments: [replicas.toReversed()] }]))
      await cluster.time.run(1000)
      cluster.delaySyncs(replicas[0], () => syncMs)
      for (const acks of [-1, 1] as const) transfer.produce(acks, { intervalMs: 500 })
      await cluster.time.run(28_000)
      cluster.delaySyncs(replicas[0], () => 0)
      await cluster.time.run(syncMs)
      await transfer.stopProducers()
      const stored = new Set(await transfer.storedValues())
      const lost = transfer.sent.filter(({ value, outcome }) => outcome === 'NONE' && !stored.has(value))
      assert.deepEqual([lost, transfer.leader !== replicas[0]], [[], demotes])
    })
  }
}

for (const [name, operate] of Object.entries(OPERATIONS)) {
  test(`${name} loses no batch with acks=1 if the leader's disk is slower than the hold`, async () => {
    await using transfer = await Transfer.start({ settings: name.includes('periodic') ? PERIODIC : {} })
    const { cluster, replicas } = transfer
    cluster.delaySyncs(replicas[0], () => 7000)
    transfer.produce(1, { intervalMs: 500 })
    await cluster.time.run(1000)
    await operate(transfer)
    await cluster.time.run(15_000)
    cluster.delaySyncs(replicas[0], () => 0)
    await transfer.stopProducers()
    assert.notEqual(transfer.leader, replicas[0])
    const stored = new Set(await transfer.storedValues())
    const lost = transfer.sent.filter(({ value, outcome }) => outcome === 'NONE' && !stored.has(value))
    assert.deepEqual(lost, [])
  })
}

test('acks=1 does not keep waiting for the followers after a hold without a change of leader', async () => {
  await using transfer = await Transfer.start()
  const { cluster, replicas } = transfer
  const partitions = cluster.broker(replicas[0]).partitions()
  partitions.find(({ topicName }) => topicName === 't')!.leaderRole!.transferHold.begin(1000)
  transfer.produce(1, { intervalMs: 200 })
  await cluster.time.run(4000)
  cluster.disk(replicas[1]).holdSyncs()
  const before = transfer.sent.length
  await cluster.time.run(2000)
  const outcomes = new Set(transfer.sent.slice(before).map(({ outcome }) => outcome))
  cluster.disk(replicas[1]).releaseSyncs()
  await transfer.stopProducers()
  assert.deepEqual([...outcomes], ['NONE'])
})

test('held batches with acks=1 do not wait for a dead follower if the leader stays', async () => {
  await using transfer = await Transfer.start()
  const { cluster, replicas } = transfer
  const partitions = cluster.broker(replicas[0]).partitions()
  partitions.find(({ topicName }) => topicName === 't')!.leaderRole!.transferHold.begin(1000)
  cluster.pauseBroker(replicas[1])
  transfer.produce(1, { intervalMs: 200 })
  await cluster.time.run(1000)
  await transfer.stopProducers()
  cluster.continueBroker(replicas[1])
  assert.deepEqual(new Set(transfer.sent.map(({ outcome }) => outcome)), new Set(['NONE']))
  const longestMs = Math.max(...transfer.sent.map(({ waitMs }) => waitMs))
  assert.ok(longestMs < 4000, `${longestMs} ms`)
})

test('batches with acks=0 are appended during the hold, and do not prolong it', async () => {
  await using transfer = await Transfer.start()
  const { cluster, replicas } = transfer
  await transfer.preferNext()
  transfer.produce(0)
  const partitions = cluster.broker(replicas[0]).partitions()
  const partition = partitions.find(({ topicName }) => topicName === 't')!
  const request = electLeaders(transfer.client, 'preferred', { partitions: [{ topic: 't', partition: 0 }] })
  await cluster.time.untilTrue(() => partition.leaderRole!.transferHold.isActive)
  const { logEndOffset } = partition
  await cluster.time.untilTrue(() => !partition.isLeader)
  assert.ok(partition.logEndOffset > logEndOffset)
  await cluster.time.until(request)
  await transfer.stopProducers()
  assert.equal(transfer.undrainedCount, 0)
})

test('a former leader responds to Metadata before it disconnects, and loses no batch with acks=0 that it can append', async () => {
  await using transfer = await Transfer.start()
  const { cluster, client, replicas } = transfer
  const { time } = cluster
  await time.until(createTopics(client, [{ name: 'stays', assignments: [replicas] }]))
  await transfer.preferNext()
  await transfer.elect()
  await time.run(1000)
  using connection = await time.until(transfer.connect())
  const send = (name: string, value: string, acks = 0): void => {
    const records = batchOf({ records: [{ value, timestampMs: time.wallMs() }] })
    const topicData = [{ name, partitionData: [{ index: 0, records }] }]
    connection.send(Produce, PRODUCE_VERSION, { acks, timeoutMs: 30_000, topicData })
  }
  // A paused client stands for a distant one, which has not received the FIN yet.
  connection.pause()
  send('t', 'misdirected')
  connection.send(Metadata, 12, { topics: [{ name: 't' }] })
  send('stays', 'before the FIN')
  await time.run(200)
  send('t', 'misdirected')
  send('stays', 'would be sent again', 1)
  send('stays', 'after the FIN')
  connection.resume()
  const metadata = await time.until(connection.receive(Metadata, 12))
  assert.equal(metadata!.topics[0]!.partitions[0]!.leaderId, replicas[1])
  assert.equal(await time.until(connection.frame()), null)
  await time.run(1000)
  assert.deepEqual(await time.until(readValues(client, 'stays')), ['before the FIN', 'after the FIN'])
})

const OBSTACLES: Readonly<Record<string, (transfer: Transfer) => () => void>> = {
  'the leader is unresponsive': ({ cluster, replicas: [leader] }) => {
    cluster.pauseBroker(leader)
    return () => cluster.continueBroker(leader)
  },
  'a follower confirms nothing': ({ cluster, replicas: [, , follower] }) => {
    cluster.disk(follower).holdSyncs()
    return () => cluster.disk(follower).releaseSyncs()
  },
}

for (const [name, obstruct] of Object.entries(OBSTACLES)) {
  test(`an election waits for only a second if ${name}, and loses nothing that was committed`, async () => {
    await using transfer = await Transfer.start()
    const { cluster, replicas } = transfer
    await transfer.preferNext()
    transfer.produce(-1)
    await cluster.time.run(200)
    const repair = obstruct(transfer)
    await cluster.time.run(50)
    const startMs = cluster.time.monotonicMs()
    const request = electLeaders(transfer.client, 'preferred', { partitions: [{ topic: 't', partition: 0 }] })
    await cluster.time.untilTrue(() => transfer.leader === replicas[1])
    const tookMs = cluster.time.monotonicMs() - startMs
    repair()
    await cluster.time.until(request)
    await transfer.stopProducers()
    assert.ok(tookMs >= 1000 && tookMs < 1300, `${tookMs} ms`)
    assert.equal(transfer.undrainedCount, 1)
    const stored = new Set(await transfer.storedValues())
    assert.ok(transfer.sent.every(({ value, outcome }) => outcome !== 'NONE' || stored.has(value)))
  })
}

test('the held batches are appended if the change cannot be committed', async () => {
  await using transfer = await Transfer.start()
  const { cluster, replicas } = transfer
  await transfer.preferNext()
  transfer.produce(-1)
  await cluster.time.run(200)
  cluster.storeIsDown(true)
  const request = electLeaders(transfer.client, 'preferred').catch(() => null)
  await cluster.time.run(4000)
  await transfer.stopProducers()
  assert.equal(transfer.leader, replicas[0])
  cluster.storeIsDown(false)
  await cluster.time.until(request)
  assert.ok(transfer.sent.every(({ outcome }) => outcome === 'NONE'))
  const longestMs = Math.max(...transfer.sent.map(({ waitMs }) => waitMs))
  assert.ok(longestMs > 2900 && longestMs < 3300, `${longestMs} ms`)
})

test('the held batches are appended if the controller fails before it commits', async () => {
  await using transfer = await Transfer.start()
  const { cluster, replicas, spare: controller } = transfer
  await transfer.preferNext()
  transfer.produce(-1)
  await cluster.time.run(200)
  const { leaderRole } = cluster
    .broker(replicas[0])
    .partitions()
    .find(({ topicName }) => topicName === 't')!
  cluster.disk(replicas[1]).holdSyncs()
  await cluster.time.run(50)
  void electLeaders(transfer.client, 'preferred').catch(() => null)
  await cluster.time.untilTrue(() => leaderRole!.transferHold.isActive)
  cluster.pauseBroker(controller)
  cluster.disk(replicas[1]).releaseSyncs()
  await cluster.time.run(3500)
  await transfer.stopProducers()
  assert.ok(transfer.sent.every(({ outcome, waitMs }) => outcome === 'NONE' && waitMs < 3300))
  cluster.continueBroker(controller)
  assert.deepEqual(await transfer.storedValues(), transfer.sent.map(({ value }) => value).toSorted())
})

test('a replica that fails during the wait is not elected', async () => {
  await using transfer = await Transfer.start()
  const { cluster, replicas } = transfer
  await transfer.preferNext()
  cluster.disk(replicas[1]).holdSyncs()
  transfer.produce(-1)
  await cluster.time.run(50)
  const { leaderEpoch } = cluster.image.topicsByName.get('t')!.partitions[0]!
  const request = electLeaders(transfer.client, 'preferred', { partitions: [{ topic: 't', partition: 0 }] })
  await cluster.time.run(300)
  cluster.loseLease(replicas[1])
  cluster.pauseBroker(replicas[1])
  await cluster.time.run(1000)
  cluster.continueBroker(replicas[1])
  await cluster.time.until(request)
  cluster.disk(replicas[1]).releaseSyncs()
  await transfer.stopProducers()
  assert.equal(cluster.image.topicsByName.get('t')!.partitions[0]!.leaderEpoch, leaderEpoch)
})
