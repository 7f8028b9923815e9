/** The holders of signed tokens share one user, so only the gateway's own check keeps each to its scope. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gatewayToken } from '@ottla/client/gateway-token'
import { ACKNOWLEDGE_JOBS } from './routes.ts'
import { gatewayFixture } from './testing/gateway-fixture.ts'

const secret = 's'.repeat(32)

function bearer(scope: { read?: string[]; write?: string[]; work?: string[] }) {
  return { headers: { authorization: `Bearer ${gatewayToken({ secret, expiresInMs: 3_600_000, ...scope })}` } }
}

test('a request outside the scope of its token stores no record, takes no job, and acknowledges none', async () => {
  await using fixture = await gatewayFixture({ settings: { 'jwt.secret': secret } })
  const { gateway } = fixture
  const owner = bearer({ read: ['q'], write: ['q'], work: ['q'] })
  const stranger = bearer({ read: ['q'], write: ['other'], work: ['other'] })
  const deny = async (url: string, body: string): Promise<void> =>
    assert.equal((await gateway.request(url, { ...stranger, body })).status, 403, url)
  await gateway.request('/queues/q/take', { ...owner, body: '' })

  await deny('/topics/q/records', 'denied')
  await gateway.request('/topics/q/records', { ...owner, body: 'job' })
  const { lines } = await gateway.request('/topics/q/records', owner)
  assert.deepEqual(
    lines.map(({ value }) => value),
    ['job'],
  )

  await deny('/queues/q/take?waitMs=10000', '')
  const [job] = (await gateway.request('/queues/q/take?waitMs=10000', { ...owner, body: '' })).json.jobs
  assert.deepEqual([job?.record.value, job?.attempt], ['job', 1])

  const body = JSON.stringify({ receipts: [job.receipt] })
  for (const type of ACKNOWLEDGE_JOBS.keys()) await deny(`/queues/q/${type}`, body)
  assert.deepEqual((await gateway.request('/queues/q/accept', { ...owner, body })).json, {
    acknowledged: [job.receipt],
  })
})
