import assert from 'node:assert/strict'
import { test } from 'node:test'
import { probeDisks } from './10060-probe-disks.ts'
import type { RequestContext } from './request/handler.ts'

test('ProbeDisks needs ClusterAction, and reports the slowest directory that works', async () => {
  const partitions = { syncMeters: [2, null, 7.5].map((ms) => ({ upperBoundMs: async () => ms })) }
  const { handle } = probeDisks({ partitions } as never)
  const ask = async (allowed: string) => {
    const context = { authorize: (operation: string) => operation === allowed } as unknown as RequestContext
    return await handle(context, { brokerId: 2, hungDirectory: null })
  }
  assert.deepEqual(await ask('clusterAction'), { errorCode: 0, syncMs: 8 })
  await assert.rejects(ask('describe'), { error: 'CLUSTER_AUTHORIZATION_FAILED' })
})
