import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeClock } from './10021-describe-clock.ts'
import type { RequestContext } from './request/handler.ts'

test('DescribeClock needs ClusterAction on the cluster', () => {
  const report = { timeMs: 1_700_000_000_000, witnessed: [{ fromMs: 1, toMs: 2 }], stepsBackMs: [1] }
  const { handle } = describeClock(() => report)
  const allowing = (allowed: string) =>
    ({ authorize: (operation: string) => operation === allowed }) as unknown as RequestContext
  assert.deepEqual(handle(allowing('clusterAction'), {}), { errorCode: 0, ...report })
  assert.throws(() => handle(allowing('describe'), {}), { error: 'CLUSTER_AUTHORIZATION_FAILED' })
})
