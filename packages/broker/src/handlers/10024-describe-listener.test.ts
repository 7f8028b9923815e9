import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brokerConfig } from '../testing/broker-fixture.ts'
import { describeListener } from './10024-describe-listener.ts'
import type { RequestContext } from './request/handler.ts'

const KEY = '-----BEGIN PRIVATE KEY-----\nAA\n-----END PRIVATE KEY-----\n'
const CERTIFICATE = '-----BEGIN CERTIFICATE-----\nBB\n-----END CERTIFICATE-----'

test('DescribeListener needs ClusterAction on the cluster, and returns no key', async () => {
  const { handle } = describeListener({
    config: brokerConfig,
    certificatesOf: () => ({ chain: 'own', trusted: null }),
    ownIdentity: () => ({ user: 'peer', storeChain: KEY + CERTIFICATE, storeTrusted: '' }),
  })
  const handleAllowing = async (allowed: string) => {
    const context = { authorize: (operation: string) => operation === allowed } as unknown as RequestContext
    return await handle(context, { name: 'PLAINTEXT' })
  }
  const expected = {
    errorCode: 0,
    isInterBroker: true,
    chain: Buffer.from('own'),
    trusted: Buffer.alloc(0),
    user: 'peer',
    storeChain: Buffer.from(CERTIFICATE),
    storeTrusted: Buffer.alloc(0),
  }
  assert.deepEqual(await handleAllowing('clusterAction'), expected)
  await assert.rejects(handleAllowing('describeConfigs'), { error: 'CLUSTER_AUTHORIZATION_FAILED' })
})
