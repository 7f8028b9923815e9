import assert from 'node:assert/strict'
import { test } from 'node:test'
import { onTwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import type { SchemaSample } from '../../api.ts'
import { SCHEMA_ROUTES } from './schema-routes.ts'

test(
  "with the console's credentials, a sample needs the permission to describe its subject's topic",
  onTwoBrokers(async ({ client, fill, deny }) => {
    await fill('a', 'b')
    await deny('all topic b')
    const route = SCHEMA_ROUTES.find(({ path }) => path === '/subjects/{name}/sample')!
    const registry = { requestObject: async () => ({ id: 1, version: 1, schema: '"int"' }) }
    const sample = (name: string) => {
      const call = { part: (key: string) => ({ name })[key]!, query: new URLSearchParams(), body: null }
      return route.handle(call, { client, registry, isShared: true, user: 'ann' } as never) as Promise<SchemaSample>
    }
    assert.equal((await sample('a-value')).text, '0')
    await assert.rejects(sample('b-value'), { status: 403 })
  }),
)
