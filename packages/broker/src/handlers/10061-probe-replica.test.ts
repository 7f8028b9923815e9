import assert from 'node:assert/strict'
import { test } from 'node:test'
import { probeReplica } from './10061-probe-replica.ts'
import type { RequestContext } from './request/handler.ts'

test('ProbeReplica needs ClusterAction, and vouches for no replica that the broker lacks', async () => {
  const partitions = { find: () => undefined }
  const { handle } = probeReplica({ partitions } as never)
  const ask = async (allowed: string) => {
    const context = { authorize: (operation: string) => operation === allowed } as unknown as RequestContext
    return await handle(context, { topicId: 'unknown', index: 0, offset: 0 })
  }
  assert.deepEqual(await ask('clusterAction'), { errorCode: 0, nextOffset: -1 })
  await assert.rejects(ask('describe'), { error: 'CLUSTER_AUTHORIZATION_FAILED' })
})
