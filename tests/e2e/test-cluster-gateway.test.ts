/** Tests the HTTP gateway of a test cluster, with the HTTP client that applications use. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gatewayToken } from '@ottla/client/gateway-token'
import { TestCluster } from '@ottla/testing'

test('a webhook with a signed token is stored once, and again after a reset', async () => {
  const secret = 's'.repeat(32)
  await using cluster = await TestCluster.start({ brokers: 2, settings: { 'gateway.jwt.secret': secret } })
  const token = gatewayToken({ secret, expiresInMs: 60_000, write: ['hooks'] })
  const post = async (query: string) => {
    const sent = { method: 'POST', body: 'paid', headers: { 'idempotency-key': 'k' } }
    return (await fetch(`${cluster.gatewayUrl}/topics/hooks/records${query}`, sent)).status
  }
  assert.equal(await post(''), 401)
  for (const _ of ['first test', 'second test']) {
    assert.deepEqual([await post(`?access_token=${token}`), await post(`?access_token=${token}`)], [200, 200])
    assert.deepEqual(
      (await cluster.records('hooks')).map(({ value }) => `${value}`),
      ['paid'],
    )
    await cluster.reset()
  }
})

test('holders with equal permissions have their own idempotency keys, which last through a renewal of the token', async () => {
  const secret = 's'.repeat(32)
  await using cluster = await TestCluster.start({ settings: { 'gateway.jwt.secret': secret } })
  for (const [index, subject] of ['ann', 'max', 'ann'].entries()) {
    const token = gatewayToken({ secret, expiresInMs: (index + 1) * 60_000, write: ['orders'], subject })
    const headers = { authorization: `Bearer ${token}`, 'idempotency-key': 'order-1' }
    const response = await fetch(`${cluster.gatewayUrl}/topics/orders/records`, {
      method: 'POST',
      headers,
      body: 'a book',
    })
    assert.deepEqual(await response.json(), { partition: 0, offset: index % 2 })
  }
})

test("the gateway encodes with the cluster's registry, and an open event stream does not block the end", async () => {
  await using cluster = await TestCluster.start()
  const headers = { 'content-type': 'application/json' }
  const body = JSON.stringify({ schema: '"int"' })
  await fetch(`${cluster.registryUrl}/subjects/counts-value/versions`, { method: 'POST', headers, body })
  const url = `${cluster.gatewayUrl}/topics/counts/records`
  await fetch(`${url}?encode=value`, { method: 'POST', body: '1' })
  assert.deepEqual([...(await cluster.records('counts'))[0]!.value!], [0, 0, 0, 0, 1, 2])
  const events = await fetch(url, { headers: { accept: 'text/event-stream' } })
  assert.deepEqual([events.status, (await fetch(`${cluster.gatewayUrl}/api/topics`)).status], [200, 404])
})
