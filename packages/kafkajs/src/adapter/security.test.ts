import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Logger } from '../../types/index.js'
import { saslOptions } from './security.ts'

test('a token comes from the provider, and kafkajs’s rule decides which of its failures are retried', async () => {
  const tokenOf = async (oauthBearerProvider: () => Promise<{ value: string }>) => {
    const { sasl, retriesToken } = saslOptions({ mechanism: 'oauthbearer', oauthBearerProvider }, {} as Logger)
    assert.ok(sasl !== undefined && 'token' in sasl)
    assert.equal(retriesToken, false)
    return await sasl.token()
  }
  assert.equal(await tokenOf(async () => ({ value: 'a.b.c' })), 'a.b.c')
  for (const [error, name] of [
    [new Error('down'), 'ConnectionClosedError'],
    [Object.assign(new Error('revoked'), { retriable: false }), 'Error'],
  ] as const)
    await assert.rejects(
      tokenOf(() => Promise.reject(error)),
      { name },
    )
})
