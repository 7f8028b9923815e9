import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { errorName, type ProtocolError } from '@ottla/protocol'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { removeStrays } from './10051-remove-strays.ts'

/** Asks for the removal of t-0 in /a. Returns the error, and the strays that remain. */
async function remove(denied: Denied): Promise<string[]> {
  const held = new Set(['/a', '/b'].flatMap((path) => ['t-0', 't-1'].map((name) => ({ directory: { path }, name }))))
  const strays = {
    describe: async () => [...held],
    remove: async (some: typeof held) => [...some].filter((stray) => !held.delete(stray)),
  }
  const handler = removeStrays({ partitions: { strays } } as unknown as Parameters<typeof removeStrays>[0])
  const request = { strays: [{ logDir: resolve('/a'), name: 't-0' }] }
  const error = await call(handler, { version: 0, request, denied }).then(
    ({ errorCode }) => errorName(errorCode),
    ({ error }: ProtocolError) => error,
  )
  return [error, ...Array.from(held, ({ directory, name }) => `${directory.path}/${name}`)]
}

test('RemoveStrays removes only the stray with that name in that log directory', async () => {
  assert.deepEqual(await remove([]), ['NONE', '/a/t-1', '/b/t-0', '/b/t-1'])
})

test('a denied RemoveStrays removes nothing', async () => {
  const outcome = await remove([['alter', 'cluster', 'kafka-cluster']])
  assert.deepEqual(outcome, ['CLUSTER_AUTHORIZATION_FAILED', '/a/t-0', '/a/t-1', '/b/t-0', '/b/t-1'])
})
