import assert from 'node:assert/strict'
import { test } from 'node:test'
import { allowAll } from '../../security/authorizer.ts'
import { ClientIdentity, ClientRequestContext } from './client-identity.ts'

test('long client-supplied strings are truncated in the client identity', () => {
  const client = new ClientIdentity({ listener: 'PLAINTEXT', address: '::1', connectionId: 1, authorizer: allowAll })
  const long = 'a'.repeat(32_767)
  const context = new ClientRequestContext(client, { apiVersion: 4, clientId: long, receivedMs: 0 })
  client.clientId = long
  context.identify(long, long)
  for (const text of [client.clientId, client.softwareName, client.softwareVersion]) assert.equal(text, 'a'.repeat(256))
  client.clientId = 'orders'
  assert.equal(client.clientId, 'orders')
  assert.equal(context.clientId, long)
})
