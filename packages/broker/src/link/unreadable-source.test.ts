/** Tests that an incomplete response from the source is detected even if it has no error code. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { surveySource } from '@ottla/client/admin'
import { fakeCluster, metadataResponse } from '@ottla/client/testing/fake-broker.ts'
import { errorCode } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { DescribeAcls } from '@ottla/protocol/apis/29-describe-acls.ts'
import { batchOf } from '../testing/broker-fixture.ts'
import { fetchBatches } from './stored-batches.ts'

const BOUNDS = { timeoutMs: 5000, signal: new AbortController().signal }

function responseWith(records: Buffer) {
  return [{ topic: 't', partitions: [{ partitionIndex: 0, errorCode: 0, highWatermark: 1, records }] }]
}

test('retries a fetch if the source throttles it or returns no records below the high watermark', async () => {
  const { broker, open, time } = await fakeCluster()
  const responses = [[], responseWith(Buffer.alloc(0)), responseWith(batchOf())]
  broker.on(Fetch, () => ({ responses: responses.shift() ?? responseWith(Buffer.alloc(0)) }))
  const client = await open()
  const read = (offset: number) => time.until(fetchBatches(client, { topic: 't', partition: 0, offset }, BOUNDS))
  assert.deepEqual(await read(0), [batchOf()])
  assert.deepEqual(await read(1), [])
  await assert.rejects(read(0), /Cannot read "t-0" at offset 0/)
})

test('link verification reports groups as unknown while a partition of __consumer_offsets has no leader', async () => {
  const { broker, open, time } = await fakeCluster()
  const cluster = metadataResponse({ names: ['t'], partitions: 1 })
  const [topic] = cluster.topics
  const partitions = [{ ...topic!.partitions[0]!, leaderId: -1 }]
  const offsets = { ...topic!, name: '__consumer_offsets', isInternal: true, partitions }
  broker.on(Metadata, () => ({ ...cluster, topics: [topic!, offsets] }))
  broker.on(ListGroups, () => ({ errorCode: 0, groups: [] }))
  broker.on(DescribeAcls, () => ({ errorCode: errorCode('SECURITY_DISABLED'), errorMessage: null, resources: [] }))
  const { uncertain } = await time.until(surveySource(await open(), { topics: ['t'], groups: ['*'] }, BOUNDS))
  assert.deepEqual(
    uncertain.map(({ name, status }) => `${name} ${status}`),
    ['groups unknown'],
  )
})
