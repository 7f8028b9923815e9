import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tokenListeners } from './listener-settings.ts'
import { loadConfig } from './load.ts'
import { GROUPS_CLAIM } from './ottla-keys.ts'

test('the listeners with OAUTHBEARER are listed by whether they read the groups of a token', () => {
  const overrides = {
    listeners: 'IN://127.0.0.1:1,STAFF://127.0.0.1:2,APPS://127.0.0.1:3',
    'listener.security.protocol.map': 'IN:PLAINTEXT,STAFF:SASL_PLAINTEXT,APPS:SASL_PLAINTEXT',
    'inter.broker.listener.name': 'IN',
    'sasl.enabled.mechanisms': 'OAUTHBEARER',
    [`listener.name.staff.oauthbearer.${GROUPS_CLAIM}`]: 'groups',
  }
  assert.deepEqual(tokenListeners(loadConfig({ overrides }).config), { withGroups: ['STAFF'], withoutGroups: ['APPS'] })
})
