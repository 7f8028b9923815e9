import assert from 'node:assert/strict'
import { test } from 'node:test'
import { reasonIgnored } from './unsupported.ts'

const HANDLER = 'sasl.server.callback.handler.class'

test('the settings of OAUTHBEARER take effect for the broker, for a listener, and for its mechanism', () => {
  for (const name of [
    'jwks.endpoint.url',
    'jwks.gate.enable',
    'expected.audience',
    'allow.unverified.issuer',
    'required.claims',
    'clock.skew.seconds',
    'groups.claim.name',
    'jwt.validator.class',
  ]) {
    for (const place of ['', 'listener.name.staff.', 'listener.name.staff.oauthbearer.'])
      assert.equal(reasonIgnored(`${place}sasl.oauthbearer.${name}`, 'x'), null, `${place}${name}`)
  }
  assert.equal(reasonIgnored(`listener.name.staff.oauthbearer.${HANDLER}`, 'x'), null)
})

test('a name that only resembles a setting of OAUTHBEARER is reported as ignored', () => {
  for (const key of [
    'sasl.oauthbearer.token.endpoint.url',
    'sasl.oauthbearer.jwks.gate.enabled',
    'listener.name.sasl.oauthbearer.expected.audience',
    `listener.name.staff.plain.${HANDLER}`,
    `listener.name.staff.oauthbearer.${HANDLER}es`,
    `sasl.listener.name.staff.oauthbearer.${HANDLER}`,
  ])
    assert.notEqual(reasonIgnored(key, 'x'), null, key)
})
