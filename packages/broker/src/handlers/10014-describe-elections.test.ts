import assert from 'node:assert/strict'
import { test } from 'node:test'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { describeElections } from './10014-describe-elections.ts'

const OUTLOOKS = [{ topic: 't', partition: 3, awaited: [2], dueInMs: 7_000 }]
const served = describeElections({ electionOutlooks: () => OUTLOOKS })

test('only a caller that may describe the cluster learns what its partitions are waiting for', async () => {
  const describe = (denied: Denied) => call(served, { version: 0, request: {}, denied })
  assert.deepEqual(await describe([]), { throttleTimeMs: 0, errorCode: 0, partitions: OUTLOOKS })
  await assert.rejects(describe([['describe', 'cluster', 'kafka-cluster']]), { error: 'CLUSTER_AUTHORIZATION_FAILED' })
})

test('a request that fails gets the error, and no partitions', () => {
  assert.deepEqual(served.failedReply({}, { code: 7, message: '', version: 0 }), { errorCode: 7, partitions: [] })
})
