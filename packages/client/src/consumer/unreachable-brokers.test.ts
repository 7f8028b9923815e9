/** Tests that the process does not exit while the client is waiting for unavailable brokers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { Producer } from '../producer/producer.ts'
import { fakeCluster, metadataResponse, settled } from '../testing/fake-broker.ts'
import { Fetcher } from './fetcher.ts'
import { WakeableSleep } from './group/wakeable-sleep.ts'
import { PartitionPosition } from './partition-position.ts'

/** Whether a `sleep` is pending. No other timer keeps the process alive. */
function heldBy(time: FakeTime): () => boolean {
  const sleep = time.sleep.bind(time)
  let sleeping = 0
  time.sleep = async (delayMs, options) => {
    sleeping++
    await sleep(delayMs, options).finally(() => sleeping--)
  }
  return () => sleeping > 0
}

test('a reader keeps the process alive while no broker is reachable, until it is disposed', async () => {
  const { time, network, open } = await fakeCluster()
  const client = await open()
  await settled(time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  const isHeld = heldBy(time)
  network.crash('broker')
  const fetcher = new Fetcher(client)
  fetcher.add([new PartitionPosition({ topic: 't', partition: 0, offset: 0, untilOffset: Infinity })])
  const reading = assert.rejects(fetcher.next({ ends: false }), /disposed/)
  for (let step = 0; step < 100; step++) {
    await time.run(50)
    assert.ok(isHeld(), `after ${step} steps`)
  }
  await fetcher[Symbol.asyncDispose]()
  await reading
  await time.run(0)
  assert.ok(!isHeld())
})

test('a pending record for a leaderless partition keeps the process alive after the last broker fails', async () => {
  const { time, network, broker, open } = await fakeCluster()
  const response = metadataResponse({ names: ['t'], partitions: 1 })
  const [topic] = response.topics
  const partitions = topic!.partitions.map((row) => ({ ...row, leaderId: -1 }))
  broker.on(Metadata, () => ({ ...response, topics: [{ ...topic!, partitions }] }))
  const client = await open()
  const isHeld = heldBy(time)
  const producer = new Producer(client)
  const sending = assert.rejects(producer.send('t', { value: 'x' }), /disposed/)
  await time.run(1000)
  network.crash('broker')
  for (let step = 0; step < 100; step++) {
    await time.run(50)
    assert.ok(isHeld(), `after ${step} steps`)
  }
  await producer.discard()
  await client[Symbol.asyncDispose]()
  await sending
  await time.run(0)
  assert.ok(!isHeld())
})

test('a producer without a producer id backs off before reconnecting to a broker', async () => {
  const { time, network, ports, open } = await fakeCluster()
  const client = await open()
  await settled(time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  network.crash('broker')
  const { connect } = ports.network
  let attempts = 0
  ports.network.connect = async (options) => {
    attempts++
    // Simulate the latency of a refused connection.
    await time.sleep(1)
    return await connect(options)
  }
  const producer = new Producer(client)
  const sending = assert.rejects(producer.send('t', { value: 'x' }), /disposed/)
  await time.run(1000)
  await producer.discard()
  await sending
  assert.ok(attempts < 50, `${attempts} attempts in a second`)
})

test('the sleep between heartbeats keeps the process alive until it is interrupted or aborted', async () => {
  const { time } = await fakeCluster()
  const isHeld = heldBy(time)
  const sleeping = new WakeableSleep(time)
  const ending = new AbortController()
  const first = sleeping.sleep(1000, ending.signal)
  assert.ok(isHeld())
  sleeping.wake()
  await settled(time, first)
  assert.ok(!isHeld())
  const second = assert.rejects(sleeping.sleep(1000, ending.signal), /the end/)
  assert.ok(isHeld())
  ending.abort(new Error('the end'))
  await second
  assert.ok(!isHeld())
})
