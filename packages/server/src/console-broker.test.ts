import assert from 'node:assert/strict'
import { test } from 'node:test'
import { httpGet } from '@ottla/broker/testing/http-get.ts'
import { withConsoleBroker } from './console-broker.ts'

test('the broker serves the console and the registry, but no gateway, until the call has ended', async () => {
  const statuses: number[] = []
  await withConsoleBroker({ storage: 'memory', port: 0 }, async ({ port }) => {
    for (const path of ['/api/v1/topics', '/registry/schemas/types', '/openapi.json'])
      statuses.push((await httpGet(port, path)).status)
  })
  assert.deepEqual(statuses, [200, 200, 404])
})
