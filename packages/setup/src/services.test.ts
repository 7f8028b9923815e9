import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Machine } from './machine.ts'
import { serviceOf } from './services.ts'

const answering = (output: string, isOk = true) => ({ run: async () => ({ isOk, output }) }) as unknown as Machine

test('a service that is starting runs, and a masked one is not installed', async () => {
  for (const [load, active, isInstalled, isRunning] of [
    ['loaded', 'active', true, true],
    ['loaded', 'activating', true, true],
    ['loaded', 'failed', true, false],
    ['masked', 'inactive', false, false],
  ])
    assert.deepEqual(await serviceOf(answering(`LoadState=${load}\nActiveState=${active}`), 'etcd'), {
      isInstalled,
      isRunning,
    })
})

test('a failure of systemctl is not taken for a stopped service', () =>
  assert.rejects(serviceOf(answering('No bus', false), 'etcd'), /"systemctl show .* etcd" has failed: No bus/))
