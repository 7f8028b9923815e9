import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { serveStandalone } from './standalone.ts'

test('a standalone gateway does not start with an empty token, or with a secret that could be guessed', async () => {
  const cluster = { bootstrap: '', mechanisms: [], tls: null, shortcuts: [] }
  const options = { host: '127.0.0.1', port: 0, cluster, logger: new MemoryLogger() }
  for (const settings of [{ 'gateway.token': '' }, { 'gateway.jwt.secret': '' }, { 'gateway.jwt.secret': 'short' }])
    await assert.rejects(serveStandalone('gateway', { ...options, settings }), {
      name: 'ServiceError',
      message: /^Invalid gateway\./,
    })
})
