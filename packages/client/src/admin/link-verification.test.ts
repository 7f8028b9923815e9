import assert from 'node:assert/strict'
import { test } from 'node:test'
import { VerifyLink } from '@ottla/protocol/apis/10011-verify-link.ts'
import { fakeCluster } from '../testing/fake-broker.ts'
import { verifyLink } from './link-verification.ts'

test('a comparison has the checksums of the source only if they were requested', async () => {
  const { time, broker, open } = await fakeCluster()
  const comparison = { topics: ['t'], groupCount: 1, differences: [] }
  broker.on(VerifyLink, ({ fingerprints }) => ({
    ...comparison,
    errorCode: 0,
    unverified: [],
    fingerprints: fingerprints ? [{ name: 'records:t', checksum: 7 }] : null,
  }))
  await using client = await open()
  assert.deepEqual(await time.until(verifyLink(client, 'old')), comparison)
  assert.partialDeepStrictEqual(broker.requests.at(-1)!.value, { records: false }, 'No records are transferred')
  assert.deepEqual(await time.until(verifyLink(client, 'old', { fingerprints: true })), {
    ...comparison,
    fingerprints: new Map([['records:t', 7]]),
  })
})
