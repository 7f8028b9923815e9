import assert from 'node:assert/strict'
import { test } from 'node:test'
import { closedRegistryWarning } from './closed-registry.ts'

const SECRET = { 'gateway.jwt.secret': 's'.repeat(32) }
const SASL = {
  listeners: 'SASL_PLAINTEXT://127.0.0.1:9092',
  'inter.broker.listener.name': 'SASL_PLAINTEXT',
  'sasl.enabled.mechanisms': 'PLAIN',
  'sasl.mechanism.inter.broker.protocol': 'PLAIN',
  'listener.name.sasl_plaintext.plain.sasl.jaas.config':
    'org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="a" user_a="a";',
}

test('warns only if the secret leaves the clients of a listener no way into the registry', () => {
  assert.match(closedRegistryWarning({ settings: SECRET })!, /gateway\.jwt\.secret.*registry\.allow\.anonymous=true/)
  assert.equal(closedRegistryWarning({}), null)
  for (const settings of [{ 'registry.token': 't'.repeat(32) }, { 'registry.allow.anonymous': 'true' }, SASL])
    assert.equal(closedRegistryWarning({ settings: { ...SECRET, ...settings } }), null)
})
