import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { prepareLeaderTransfer } from './10022-prepare-leader-transfer.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { RequestContext } from './request/handler.ts'

test('PrepareLeaderTransfer needs ClusterAction on the cluster', async () => {
  const time = new FakeTime()
  const { handle } = prepareLeaderTransfer({ partitions: {} as BrokerParts['partitions'], clock: time, timers: time })
  const handleAllowing = async (allowed: string) => {
    const context = { authorize: (operation: string) => operation === allowed } as unknown as RequestContext
    return await handle(context, { timeoutMs: 0, partitions: [] })
  }
  assert.deepEqual(await handleAllowing('clusterAction'), { errorCode: 0, isDrained: true })
  await assert.rejects(handleAllowing('alter'), { error: 'CLUSTER_AUTHORIZATION_FAILED' })
})
