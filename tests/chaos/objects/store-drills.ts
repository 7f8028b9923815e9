/**
 * The drills for an object store, with broker processes: kill -9, an outage of the store, and the loss of the cluster.
 */
import assert from 'node:assert/strict'
import { describe, type TestContext, test } from 'node:test'
import { useCloudVariables } from '@ottla/base/testing/cloud-fixture.ts'
import type { FaultyServer } from '@ottla/base/testing/faulty-server.ts'
import { type Client, openClient } from '@ottla/client'
import { createTopics, listOffsets } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { readBackAfterKill } from '../../support/tiered-records.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { recoverOneBroker } from './disaster.ts'
import type { Emulator } from './emulators.ts'

const TOPICS = {
  tiered: { 'remote.storage.enable': 'true', 'segment.bytes': '1048576', 'local.retention.bytes': '1' },
  diskless: { 'remote.storage.enable': 'true', 'diskless.enable': 'true' },
}
/** Each record of this size rolls a segment of the tiered topic. */
const RECORD_BYTES = 600_000
/** More than the attempts of one request, so that the broker has seen calls fail. */
const FAILED_WRITES_MIN = 12

export function storeDrills(name: string, emulator: Pick<Emulator, 'store' | 'connect'>): void {
  const connect = async (t: TestContext): Promise<FaultyServer> => {
    const { server, variables } = await emulator.connect()
    t.after(() => server[Symbol.asyncDispose]())
    useCloudVariables(t, variables)
    return server
  }
  describe(name, () => {
    test('records are offloaded, and are read from the store after kill -9', async (t) => {
      await connect(t)
      await readBackAfterKill(`${emulator.store}/kill`)
    })

    test('tiered and diskless topics keep every record through outages of the store and kill -9', async (t) => {
      await surviveOutages(`${emulator.store}/outage`, await connect(t))
    })

    test('a new cluster serves the committed records of a lost cluster', async (t) => {
      await connect(t)
      await recoverOneBroker(`${emulator.store}/disaster`)
    })
  })
}

async function surviveOutages(store: string, server: FaultyServer): Promise<void> {
  using directory = new TempDirectory('outage')
  const settings = [
    ...['remote.log.storage.system.enable=true', `object.store=${store}`, 'remote.log.manager.task.interval.ms=500'],
    ...['diskless.merge.interval.ms=5000', 'diskless.upload.interval.ms=10'],
    ...['log.retention.check.interval.ms=200', 'log.initial.task.delay.ms=100', 'log.segment.delete.delay.ms=0'],
  ]
  const options = { dataDir: directory.of('data'), args: settings.flatMap((setting) => ['--set', setting]) }
  const acknowledged = { tiered: [] as string[], diskless: [] as string[] }
  const send = async (producer: Producer, topic: keyof typeof TOPICS): Promise<void> => {
    for (let count = 0; count < 3; count++) {
      const value = ''.padEnd(RECORD_BYTES, `${topic} ${acknowledged[topic].length} `)
      await producer.send(topic, { value })
      acknowledged[topic].push(value)
    }
  }
  {
    await using broker = await BrokerProcess.start(options)
    await using client = await openClient({ bootstrap: broker.bootstrap })
    await createTopics(
      client,
      Object.entries(TOPICS).map(([name, configs]) => ({ name, partitions: 1, configs })),
    )
    // A waiting diskless record must not hold up the other topic's records.
    await using other = await openClient({ bootstrap: broker.bootstrap })
    await using tiered = new Producer(client)
    await using diskless = new Producer(other)
    await Promise.all([send(tiered, 'tiered'), send(diskless, 'diskless')])
    await untilUploaded(client, { tiered: 1 })

    server.isDown = true
    server.requests.length = 0
    const waiting = send(diskless, 'diskless')
    await send(tiered, 'tiered')
    const writes = () => server.requests.filter(({ line }) => /^(PUT|POST)/.test(line)).length
    await waitUntil('failed writes', () => writes() >= FAILED_WRITES_MIN)
    assert.equal(acknowledged.diskless.length, 3, 'No diskless record is acknowledged during the outage')
    server.isDown = false
    await waiting

    server.isDown = true
    await send(tiered, 'tiered')
    await broker.kill()
  }
  server.requests.length = 0
  await using broker = await BrokerProcess.start(options)
  await waitUntil('failed requests', () => server.requests.length >= FAILED_WRITES_MIN)
  server.isDown = false
  await using client = await openClient({ bootstrap: broker.bootstrap })
  await using producer = new Producer(client)
  await Promise.all([send(producer, 'tiered'), send(producer, 'diskless')])
  await untilUploaded(client, { tiered: 10, diskless: 8 })
  for (const [topic, values] of Object.entries(acknowledged)) {
    const read = await readValues(client, topic)
    assert.equal(read.length, values.length)
    assert.ok(
      read.every((value, offset) => value === values[offset]),
      `${topic} has other records`,
    )
  }
  await ottlaAt(null)(['bucket', 'verify', store, '--deep'])
}

async function untilUploaded(client: Client, offsets: Record<string, number>): Promise<void> {
  const places = Object.keys(offsets).map((topic) => ({ topic, partition: 0, at: 'last-copied' }) as const)
  await waitUntil('the uploads', async () => {
    const lagging = (await listOffsets(client, places)).find(({ topic, offset }) => offset < offsets[topic]!)
    return lagging === undefined || { missing: JSON.stringify(lagging) }
  })
}
