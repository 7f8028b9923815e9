import assert from 'node:assert/strict'
import { test } from 'node:test'
import { selfSigned } from '@ottla/base/testing/certificates.ts'
import { linkConfigProblem } from '@ottla/config'
import { isChanged, linkSecurity, linkSettings, OwnGroups } from './link-settings.ts'

const noFile = (path: string): never => assert.fail(`reads ${path}`)

test('a link copies the offsets of all groups by default', () => {
  const settings = linkSettings(
    new Map([
      ['bootstrap.servers', 'kafka1:9092'],
      ['topics', 'orders*, bills'],
    ]),
  )
  assert.deepEqual(settings, {
    bootstrap: 'kafka1:9092',
    topics: ['orders*', 'bills'],
    groups: ['*'],
    acls: false,
    quotas: false,
    intervalMs: 5000,
  })
})

test('the TLS certificates of a link are in PEM format by default', () => {
  const { chain, key } = selfSigned('source')
  const values = new Map([
    ['security.protocol', 'SSL'],
    ['ssl.truststore.certificates', chain],
    ['ssl.keystore.certificate.chain', chain],
    ['ssl.keystore.key', key],
  ])
  const { tls } = linkSecurity(values, noFile)
  assert.ok(tls?.trusted && tls.identity)
})

test('link credentials use Kafka’s client settings, and error messages never contain the password', () => {
  const values = new Map([
    ['security.protocol', 'SASL_PLAINTEXT'],
    ['sasl.mechanism', 'SCRAM-SHA-512'],
    ['sasl.jaas.config', 'ScramLoginModule required username="ann" password="secret";'],
  ])
  const sasl = { mechanism: 'SCRAM-SHA-512', username: 'ann', password: 'secret' }
  assert.deepEqual(linkSecurity(values, noFile), { tls: null, sasl })
  assert.deepEqual(linkSecurity(new Map(), noFile), { tls: null, sasl: null })
  const broken = new Map([...values, ['sasl.jaas.config', 'ScramLoginModule required password="secret";']])
  assert.throws(
    () => linkSecurity(broken, noFile),
    (error: Error) => /username/.test(error.message) && !/secret/.test(error.message),
  )
})

test('own.groups accepts any URL-encoded group id, and changing the setting does not restart the link', () => {
  const values = new Map([['topics', 'orders']])
  const ids = ['bills', 'a,b c', '50 %']
  const more = new Map([...values, ['own.groups', ids.map(encodeURIComponent).join(',')]])
  assert.ok(ids.every((id) => new OwnGroups(more).has(id, 'orders')))
  assert.equal(isChanged(values, more), false)
  assert.equal(isChanged(values, new Map([['topics', 'bills']])), true)
})

test('a link with Kerberos needs a keytab, and a service name', () => {
  const values = new Map([
    ['bootstrap.servers', 'old:9092'],
    ['security.protocol', 'SASL_PLAINTEXT'],
    ['sasl.mechanism', 'GSSAPI'],
    ['sasl.jaas.config', 'Krb5LoginModule required useKeyTab=true keyTab="/k" principal="link@A";'],
  ])
  assert.match(linkConfigProblem(values)!, /needs sasl\.kerberos\.service\.name/)
  values.set('sasl.kerberos.service.name', 'bus')
  assert.equal(linkConfigProblem(values), null)
  assert.deepEqual(linkSecurity(values, noFile).kerberos, { principal: 'link@A', keytab: '/k', serviceName: 'bus' })
  values.set('sasl.jaas.config', 'Krb5LoginModule required useTicketCache=true;')
  assert.throws(() => linkSecurity(values, noFile), /must name a keytab/)
})
