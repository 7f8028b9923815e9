import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import type { Probes, WithProbes } from '@ottla/base/probes'
import { DAY_MS } from '@ottla/base/time'
import type { ControllerClient } from '../../cluster/commands/controller-client.ts'
import { PartitionsFixture } from '../../testing/partitions-fixture.ts'
import type { MarkersRequest, MarkersResponse } from './marker-delivery.ts'
import { TRANSACTION_TOPIC, TransactionCoordinator } from './transaction-coordinator.ts'

const ID = 'app'

/** A coordinator with one partition. Broker 2 leads the topic `t`, and responds to markers when the test allows it. */
async function fixture({ probes }: WithProbes = {}) {
  const broker = new PartitionsFixture()
  broker.start({ onOpened: (partition) => coordinator.opened(partition) })
  const { time, disk, logger, partitions } = broker
  const responses: (() => void)[] = []
  const coordinator = new TransactionCoordinator({
    brokerId: 1,
    clock: time,
    timers: time,
    logger,
    partitions,
    controller: {} as ControllerClient,
    producerIds: { next: async () => 7 },
    config: () => broker.config,
    image: () => broker.image,
    finalized: () => 0,
    probes,
    writeMarkers: (_, { markers }: MarkersRequest) => {
      const { promise, resolve } = deferred<MarkersResponse>()
      const rows = markers.map(({ producerId }) => ({
        producerId,
        topics: [{ name: 't', partitions: [{ partitionIndex: 0, errorCode: 0 }] }],
      }))
      responses.push(() => resolve({ markers: rows }))
      return promise
    },
  })
  broker.publish([
    { id: 'A', name: TRANSACTION_TOPIC },
    { id: 'B', name: 't', replicas: [2] },
  ])
  coordinator.publish(broker.image)
  await time.run(100)
  const done = async <T>(pending: Promise<T>): Promise<T> => {
    await time.run(1)
    return pending
  }
  const stateOf = async () => (await done(coordinator.describe(ID)))?.state
  return { time, disk, coordinator, responses, done, stateOf }
}

test('a transaction is complete once its markers are written, even if the completion record cannot be stored', async () => {
  const { time, disk, coordinator, responses, done, stateOf } = await fixture()
  const identity = await done(coordinator.initProducerId({ transactionalId: ID, timeoutMs: 60_000, expected: null }))
  const request = { transactionalId: ID, ...identity, version: 0 } as const
  await done(coordinator.addPartitions({ ...request, partitions: new Map([['t', new Set([0])]]) }))
  await done(coordinator.end({ ...request, outcome: 'commit' }))
  assert.equal(await stateOf(), 'PrepareCommit')
  disk.holdSyncs()
  responses[0]!()
  await time.run(1)
  assert.equal(await stateOf(), 'CompleteCommit')
  await time.run(10_000)
  assert.equal(responses.length, 1, 'no marker is resent, because it could end the next transaction')
  disk.releaseSyncs()
  await done(coordinator[Symbol.asyncDispose]())
})

test('a new producer waits for the markers of the previous transaction, and fences the previous producer', async () => {
  const { time, coordinator, responses, done } = await fixture()
  const initRequest = { transactionalId: ID, timeoutMs: 60_000, expected: null }
  const old = { transactionalId: ID, ...(await done(coordinator.initProducerId(initRequest))), version: 2 } as const
  await done(coordinator.addPartitions({ ...old, partitions: new Map([['t', new Set([0])]]) }))
  const next = await done(coordinator.end({ ...old, outcome: 'commit' }))
  const takeover = coordinator.initProducerId(initRequest)
  await time.run(200)
  responses[0]!()
  assert.deepEqual(await done(takeover), { producerId: next.producerId, epoch: next.epoch + 1 })
  await done(assert.rejects(coordinator.end({ ...old, ...next, outcome: 'abort' }), { error: 'PRODUCER_FENCED' }))
  await done(coordinator[Symbol.asyncDispose]())
})

test('a transaction completes when its last marker is written, even while the coordinator is rejecting client requests', async () => {
  let isRejecting = false
  const probes: Probes = {
    reach: () => {},
    knob: () => undefined,
    buggify: (name) => isRejecting && name === 'coordinator.not-coordinator',
  }
  const { time, coordinator, responses, done, stateOf } = await fixture({ probes })
  const identity = await done(coordinator.initProducerId({ transactionalId: ID, timeoutMs: 60_000, expected: null }))
  const request = { transactionalId: ID, ...identity, version: 0 } as const
  await done(coordinator.addPartitions({ ...request, partitions: new Map([['t', new Set([0])]]) }))
  await done(coordinator.end({ ...request, outcome: 'commit' }))
  isRejecting = true
  responses[0]!()
  await time.run(1)
  isRejecting = false
  assert.equal(await stateOf(), 'CompleteCommit')
  await done(coordinator[Symbol.asyncDispose]())
})

test('a transactional id outlasts a jump of the clock until the deletion time follows it', async () => {
  const { time, coordinator, done, stateOf } = await fixture()
  await done(coordinator.initProducerId({ transactionalId: ID, timeoutMs: 60_000, expected: null }))
  const trustedMs = time.wallMs()
  const checkIntervalMs = 3_600_000
  Object.assign(time, { evidence: () => ({ witnessed: [{ fromMs: 0, toMs: trustedMs }] }) })
  time.jumpWall(30 * DAY_MS)
  await time.run(checkIntervalMs)
  assert.equal(await stateOf(), 'Empty')
  Object.assign(time, { evidence: undefined })
  await time.run(checkIntervalMs)
  assert.equal(await stateOf(), undefined)
})

test("a request whose state is not replicated gets a retriable error before the clients' timeout of 30 s", async () => {
  const { time, disk, coordinator, done, stateOf } = await fixture()
  const identity = await done(coordinator.initProducerId({ transactionalId: ID, timeoutMs: 60_000, expected: null }))
  const request = { transactionalId: ID, ...identity, version: 0, partitions: new Map([['t', new Set([0])]]) } as const
  disk.holdSyncs()
  let error: unknown = null
  coordinator.addPartitions(request).catch((rejection) => {
    error = rejection.error
  })
  await time.run(27_000)
  assert.equal(error, null)
  await time.run(2_000)
  assert.equal(error, 'COORDINATOR_NOT_AVAILABLE')
  disk.releaseSyncs()
  await time.run(1)
  await done(coordinator.addPartitions(request))
  assert.equal(await stateOf(), 'Ongoing')
  await done(coordinator[Symbol.asyncDispose]())
})
