import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { listOffsets } from './offsets.ts'
import { FakeBroker, fakeCluster, metadataResponse, settled } from './testing/fake-broker.ts'

test('an offset lookup waits for a broker that is being restarted', async () => {
  const { time, network, open } = await fakeCluster()
  const client = await open()
  await settled(time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  network.crash('broker')
  await time.settle()
  const lookup = listOffsets(client, [{ topic: 't', partition: 0, at: 'end' }])
  await time.run(10_000)
  const broker = await FakeBroker.start(network.join('broker'), 9092)
  broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 1 }))
  broker.on(ListOffsets, () => ({
    topics: [{ name: 't', partitions: [{ partitionIndex: 0, errorCode: 0, offset: 7 }] }],
  }))
  assert.equal((await settled(time, lookup, 5000))[0]?.offset, 7)
})

test('looking up a timestamp before the Unix epoch returns the first offset rather than the end offset', async () => {
  const { time, broker, open } = await fakeCluster()
  const requested: number[] = []
  broker.on(ListOffsets, ({ topics }) => {
    requested.push(topics[0]!.partitions[0]!.timestamp)
    return { topics: [{ name: 't', partitions: [{ partitionIndex: 0, errorCode: 0, offset: 0 }] }] }
  })
  const client = await open()
  await settled(time, listOffsets(client, [{ topic: 't', partition: 0, at: { timestampMs: -1 } }]))
  assert.deepEqual(requested, [0])
})

for (const [error, timeoutMs, requests] of [
  ['LEADER_NOT_AVAILABLE', 0, 1],
  ['LEADER_NOT_AVAILABLE', 1, 2],
  ['TOPIC_AUTHORIZATION_FAILED', 30_000, 1],
] as const) {
  test(`an offset lookup with a timeout of ${timeoutMs} ms rejects with ${error} after attempt ${requests}`, async () => {
    const { time, broker, open } = await fakeCluster()
    broker.on(ListOffsets, () => ({
      topics: [{ name: 't', partitions: [{ partitionIndex: 0, errorCode: errorCode(error) }] }],
    }))
    const lookup = listOffsets(await open(), [{ topic: 't', partition: 0, at: 'end' }], { timeoutMs })
    await assert.rejects(settled(time, lookup, 5_000), { error })
    assert.equal(broker.count(ListOffsets), requests)
  })
}
