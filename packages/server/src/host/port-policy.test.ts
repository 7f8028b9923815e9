import assert from 'node:assert/strict'
import { test } from 'node:test'
import { selfSigned } from '@ottla/base/testing/certificates.ts'
import { configFor, type StartOptions } from '@ottla/broker/options'
import { guard, rulesAt } from '@ottla/service/host'
import { portPolicy } from './port-policy.ts'

const { key, chain } = selfSigned('broker')
const ONLY_TLS = {
  listeners: 'SSL://127.0.0.1:9093',
  'inter.broker.listener.name': 'SSL',
  'ssl.keystore.type': 'PEM',
  'ssl.keystore.key': key,
  'ssl.keystore.certificate.chain': chain,
}
const REMOTE = { host: '192.0.2.1', port: 9644 }

const policyOf = (settings: Record<string, string>, http?: StartOptions['http']) =>
  portPolicy(configFor({ settings }).config, http)

test('a plaintext --http address serves no service if all listeners use TLS, unless it is on loopback or opened', () => {
  const policies = [
    policyOf(ONLY_TLS, REMOTE),
    policyOf(ONLY_TLS, { ...REMOTE, host: '0.0.0.0' }),
    policyOf(ONLY_TLS, { ...REMOTE, host: '127.0.0.1' }),
    policyOf(ONLY_TLS, { ...REMOTE, tls: true }),
    policyOf({ ...ONLY_TLS, 'http.allow.plaintext': 'true' }, REMOTE),
    policyOf({ ...ONLY_TLS, listeners: `${ONLY_TLS.listeners},PLAINTEXT://127.0.0.1:9092` }, REMOTE),
  ]
  assert.deepEqual(
    policies.map(({ isHttpWithoutTls }) => isHttpWithoutTls),
    [true, true, false, false, false, false],
  )
  const cluster = { bootstrap: '', mechanisms: ['PLAIN'], tls: null, shortcuts: [] } as const
  const config = { name: 'console', settings: {}, policy: policies[0]!, cluster, listeners: { SSL: cluster } }
  const request = { method: 'GET', url: '/', headers: {}, isLocal: true, body: new Uint8Array() }
  // The status 401 would make a browser send its password in plaintext.
  assert.throws(() => guard(request, rulesAt(config, undefined)), { status: 403, message: /http\.allow\.plaintext/ })
  assert.throws(() => guard(request, rulesAt(config, 'SSL')), { status: 401 })
})

test('every token and the secret of signed tokens close the port, but the token of an external registry does not', () => {
  const names = ['console.token', 'registry.token', 'gateway.token', 'gateway.jwt.secret']
  for (const name of names) assert.equal(policyOf({ [name]: 't'.repeat(32) }).tokenSetting, name)
  assert.equal(policyOf({ 'console.schema.registry.token': 't' }).tokenSetting, undefined)
})
