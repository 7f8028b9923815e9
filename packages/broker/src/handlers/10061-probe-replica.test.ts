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

test('ProbeReplica gives the offsets only of a log that can be read and has all its files', async () => {
  const missing = [{ from: 3, to: 5 }]
  const whole = { errorCode: 0, nextOffset: 7, log: { startOffset: 2, endOffset: 9, missing } }
  for (const [checked, hasFiles, expected] of [
    [7, true, whole],
    [7, false, { errorCode: 0, nextOffset: -1 }],
    [null, true, { errorCode: 0, nextOffset: -1 }],
  ] as const) {
    const partition = { reads: { check: async () => checked }, log: { logStartOffset: 2, logEndOffset: 9, missing } }
    const partitions = { find: () => partition, lostFiles: { hasAllFiles: async () => hasFiles } }
    const context = { authorize: () => true } as unknown as RequestContext
    const request = { topicId: 't', index: 0, offset: 6 }
    assert.deepEqual(await probeReplica({ partitions } as never).handle(context, request), expected)
  }
})
