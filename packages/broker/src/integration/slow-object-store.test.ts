/** Tests that consumers make progress while the object store is slow or unresponsive, on a broker with little memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { ObjectStoreError } from '@ottla/base/objects'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import {
  BrokerFixture,
  batchOf,
  fetchOne,
  fetchRequest,
  produceError,
  type Settings,
} from '../testing/broker-fixture.ts'
import { TIERED_BROKER } from '../testing/tiered-broker.ts'

const PARTITIONS = [0, 1, 2, 3, 4, 5, 6, 7]
const TIERED = { 'remote.storage.enable': 'true', 'segment.ms': '2000', 'local.retention.ms': '1000' }
const DISKLESS = { 'remote.storage.enable': 'true', 'diskless.enable': 'true' }

/**
 * Starts a broker with empty caches, 4 MiB for responses and room for two chunks. Each partition of `t` and the untiered topic `local` have
 * one batch. Each download of records waits for `delay`.
 */
async function open(configs: Settings, delay: (fixture: BrokerFixture) => Promise<void>): Promise<BrokerFixture> {
  const settings = TIERED_BROKER
  const first = await BrokerFixture.start({ settings })
  const { disk, time, content, network, objects } = first
  await first.createTopic(await first.connect(), 't', { partitions: PARTITIONS.length, configs })
  await first.createTopic(await first.connect(), 'local')
  const client = await first.connect({ allowsDelay: true })
  const batch = batchOf({ records: [{ value: 'v'.repeat(600_000) }] })
  for (const place of [{ topic: 'local' }, ...PARTITIONS.map((partition) => ({ partition }))]) {
    assert.equal(await time.until(produceError(client, batch, place)), 'NONE')
  }
  await time.run(20_000)
  await first[Symbol.asyncDispose]()
  const get = objects.get.bind(objects)
  objects.get = async (key, range) => {
    if (/^diskless|segment$/.test(key)) await delay(first)
    return await get(key, range)
  }
  const fixture = await BrokerFixture.start({
    disk,
    time,
    content,
    network,
    objects,
    settings,
    memoryBytes: 48 * 2 ** 20,
  })
  await time.run(2000)
  return fixture
}

/** Starts a consumer that fetches until it receives records. */
async function consume(fixture: BrokerFixture, place: { topic?: string; partition?: number }) {
  const client = await fixture.connect({ allowsDelay: true })
  const consumer = { hasRecords: false }
  const poll = async () => {
    while (!(await fetchOne(client, place)).records?.length) await fixture.time.sleep(10)
    consumer.hasRecords = true
  }
  poll().catch(() => undefined)
  return consumer
}

test('an unresponsive object store does not block consumers of local logs, and diskless consumers resume afterwards', async () => {
  const recovered = deferred<void>()
  await using fixture = await open(DISKLESS, () => recovered.promise)
  const consumers = await Array.fromAsync(PARTITIONS, (partition) => consume(fixture, { partition }))
  await fixture.time.run(10_000)
  const local = await consume(fixture, { topic: 'local' })
  await fixture.time.run(1000)
  const duringOutage = local.hasRecords
  recovered.resolve()
  await fixture.time.run(5000)
  const stalled = consumers.filter(({ hasRecords }) => !hasRecords).length
  assert.deepEqual({ duringOutage, stalled }, { duringOutage: true, stalled: 0 })
})

test('a consumer makes progress even if the chunks of its timed-out reads are evicted before it retries', async () => {
  await using fixture = await open(TIERED, ({ time }) => time.sleep(600))
  const client = await fixture.connect({ allowsDelay: true })
  const served = new Set<number>()
  for (const partition of [...PARTITIONS, ...PARTITIONS]) {
    if ((await fixture.time.until(fetchOne(client, { partition }))).records?.length) served.add(partition)
  }
  assert.equal(served.size, PARTITIONS.length)
})

for (const [kind, configs] of Object.entries({ tiered: TIERED, diskless: DISKLESS })) {
  test(`clients that do not read their responses do not block other consumers of a ${kind} topic`, async () => {
    await using fixture = await open(configs, () => Promise.resolve())
    for (let clients = 0; clients < 4; clients++) {
      const client = await fixture.connect({ allowsDelay: true })
      client.pause()
      for (let requests = 0; requests < 3; requests++) client.send(Fetch, 12, fetchRequest())
      await fixture.time.run(100)
    }
    const consumer = await consume(fixture, { partition: 1 })
    await fixture.time.run(30_000)
    assert.equal(consumer.hasRecords, true)
  })
}

test('after a retry with the longer timeout has failed, the next fetch has the usual timeout', async () => {
  let isDown = false
  await using fixture = await open(TIERED, async ({ time }) => {
    await time.sleep(isDown ? 3000 : 600)
    if (isDown) throw new ObjectStoreError('The store is down', 'unavailable')
  })
  const { time } = fixture
  const client = await fixture.connect({ allowsDelay: true })
  for (const partition of PARTITIONS) await time.until(fetchOne(client, { partition }))
  await time.run(5000)
  isDown = true
  await time.until(fetchOne(client))
  const startMs = time.monotonicMs()
  await time.until(fetchOne(client))
  assert.equal(time.monotonicMs() - startMs, 500)
})
