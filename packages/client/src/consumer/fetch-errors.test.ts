/** How a reader handles partition errors: transient errors are retried, and persistent errors are reported. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import { assignOffset, BatchBuilder } from '@ottla/protocol/records'
import { fakeCluster, metadataResponse, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { classicFixture, END } from '../testing/group-fixture.ts'
import { AssignedConsumer } from './assigned-consumer.ts'
import { encodeAssignment } from './group/consumer-protocol.ts'

const RECORDS = 3

function batch(offset: number, value = String(offset)): Buffer {
  const builder = new BatchBuilder()
  builder.append({ timestampMs: 1, key: `key ${offset}`, value, headers: [{ key: 'h', value: 'x' }] })
  const bytes = Buffer.from(builder.build())
  assignOffset(bytes, 0, offset, 0)
  return bytes
}

/** Serves three records, one per batch. `script` determines the result of each fetch. */
async function openFixture() {
  const cluster = await fakeCluster()
  const batches = Array.from({ length: RECORDS }, (_, offset) => batch(offset))
  const script = { error: (): ErrorName => 'NONE' }
  cluster.broker.on(Fetch, async ({ topics, maxWaitMs }) => {
    const error = script.error()
    const records = error === 'NONE' ? Buffer.concat(batches.slice(topics[0]!.partitions[0]!.fetchOffset)) : null
    if (error === 'NONE' && records!.length === 0) await cluster.time.sleep(maxWaitMs)
    const row = { partitionIndex: 0, errorCode: errorCode(error), highWatermark: RECORDS, abortedTransactions: null }
    return { responses: [{ topic: 't', topicId: TOPIC_ID, partitions: [{ ...row, records }] }] }
  })
  const client = await cluster.open()
  const open = async () => {
    const assignments = [{ topic: 't', partition: 0, from: 0 }]
    return await settled(cluster.time, AssignedConsumer.open(client, { assignments }))
  }
  return { ...cluster, batches, script, client, open }
}

/** Consumes records for up to a minute or until an error occurs, and returns their values and the error. */
async function readUntilError(fixture: Awaited<ReturnType<typeof openFixture>>) {
  const consumer = await fixture.open()
  const values: string[] = []
  const reading = async (): Promise<string> => {
    try {
      for await (const { value } of consumer.records()) values.push(String(value))
      return 'ended'
    } catch (error) {
      return String(error)
    }
  }
  return { values, error: await settled(fixture.time, reading(), 60_000) }
}

test('reports the fetch position if the broker fails to read its log', async () => {
  for (const error of ['CORRUPT_MESSAGE', 'UNKNOWN_SERVER_ERROR'] as const) {
    const fixture = await openFixture()
    fixture.script.error = () => error
    assert.match((await readUntilError(fixture)).error, new RegExp(`"t-0" at offset 0: ${error}`))
    assert.ok(fixture.broker.count(Fetch) < 100)
  }
})

test('a transient server error does not fail a reader', async () => {
  const fixture = await openFixture()
  const consumer = await fixture.open()
  let left = 5
  fixture.script.error = () => (left-- > 0 ? 'UNKNOWN_SERVER_ERROR' : 'NONE')
  assert.equal((await settled(fixture.time, consumer.records().next(), 10_000)).value?.offset, 0)
})

test('a reader that loses authorization for the topic fails immediately', async () => {
  const fixture = await openFixture()
  const consumer = await fixture.open()
  const records = consumer.records()
  for (let offset = 0; offset < RECORDS; offset++) await settled(fixture.time, records.next())
  const rejected = assert.rejects(records.next(), /Cannot use topic "t": TOPIC_AUTHORIZATION_FAILED/)
  fixture.broker.on(Metadata, () =>
    metadataResponse({ names: ['t'], partitions: 0, error: 'TOPIC_AUTHORIZATION_FAILED' }),
  )
  await settled(fixture.time, fixture.client.metadata.refresh(), 200)
  await settled(fixture.time, rejected, 2000)
})

test('valid records before a corrupt batch are delivered before the error', async () => {
  const fixture = await openFixture()
  fixture.batches[2]![fixture.batches[2]!.length - 2]! ^= 1
  const { values, error } = await readUntilError(fixture)
  assert.deepEqual(values, ['0', '1'])
  assert.match(error, /offset 2 of "t-0": its checksum is invalid/)
})

test('a retained record does not keep its fetch response in memory', async () => {
  const fixture = await openFixture()
  fixture.batches[1] = batch(1, 'x'.repeat(500_000))
  const { value: record } = await settled(fixture.time, (await fixture.open()).records().next())
  assert.ok(record)
  const retained = [record.key!, record.value!, record.headers[0]!.value!]
  assert.deepEqual(retained.map(String), ['key 0', '0', 'x'])
  for (const { buffer } of retained) assert.ok(buffer.byteLength < 100_000, `${buffer.byteLength} bytes are retained`)
})

test('a group member continues while a deleted topic is still assigned to it', async () => {
  const fixture = await classicFixture()
  const response = { protocolType: 'consumer', leader: 'another', members: [], generationId: 1 }
  fixture.broker.on(JoinGroup, ({ memberId, protocols }) => {
    const error = memberId === '' ? 'MEMBER_ID_REQUIRED' : 'NONE'
    return { ...response, protocolName: protocols[0]!.name, errorCode: errorCode(error), memberId: memberId || 'm' }
  })
  const assigned = ['t', 'deleted'].map((topic) => ({ topic, partition: 0 }))
  fixture.broker.on(SyncGroup, () => ({ errorCode: 0, assignment: encodeAssignment(assigned) }))
  const consumer = await fixture.join({ topics: ['t', 'deleted'] })
  const records = consumer.records()
  for (let offset = 0; offset < END; offset++) await settled(fixture.time, records.next(), 1000)
  let outcome = 'reads on'
  records.next().catch((error: Error) => {
    outcome = error.message
  })
  await fixture.time.run(300_000)
  assert.equal(outcome, 'reads on')
  await settled(fixture.time, consumer.leave(), 10_000)
})
