import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ClientSecurity, javaSettings, librdkafkaSettings } from './client-settings.ts'

const MODULES = 'org.apache.kafka.common.security'
const URL = { 'sasl.oauthbearer.token.endpoint.url': 'https://PROVIDER/TOKEN_ENDPOINT' }

function check(security: ClientSecurity, { both = {}, java = {}, librdkafka = {} }): void {
  const login = { username: 'ann', password: 'a"b\\c' }
  assert.deepEqual(javaSettings(security, login), { ...both, ...java })
  assert.deepEqual(librdkafkaSettings(security, login), { ...both, ...librdkafka })
}

test('a listener without SASL needs no settings, or those of TLS', () => {
  check({ tls: false, mechanism: null, clientCertificate: false, ca: null }, {})
  check(
    { tls: true, mechanism: null, clientCertificate: true, ca: 'PEM\n' },
    {
      both: { 'security.protocol': 'SSL' },
      java: {
        'ssl.keystore.type': 'PEM',
        'ssl.keystore.location': 'client.pem',
        'ssl.truststore.type': 'PEM',
        'ssl.truststore.certificates': 'PEM',
      },
      librdkafka: { 'ssl.certificate.location': 'client.crt', 'ssl.key.location': 'client.key', 'ssl.ca.pem': 'PEM\n' },
    },
  )
})

test("a password is quoted for Java's login module, and unchanged for librdkafka", () => {
  const modules = { PLAIN: 'plain.PlainLoginModule', 'SCRAM-SHA-512': 'scram.ScramLoginModule' }
  for (const [mechanism, module] of Object.entries(modules))
    check(
      { tls: false, mechanism },
      {
        both: { 'security.protocol': 'SASL_PLAINTEXT', 'sasl.mechanism': mechanism },
        java: { 'sasl.jaas.config': String.raw`${MODULES}.${module} required username="ann" password="a\"b\\c";` },
        librdkafka: { 'sasl.username': 'ann', 'sasl.password': 'a"b\\c' },
      },
    )
})

test('OAuth has placeholders, and no password', () => {
  check(
    { tls: true, mechanism: 'OAUTHBEARER' },
    {
      both: { 'security.protocol': 'SASL_SSL', 'sasl.mechanism': 'OAUTHBEARER', ...URL },
      java: {
        'sasl.login.callback.handler.class': `${MODULES}.oauthbearer.OAuthBearerLoginCallbackHandler`,
        'sasl.jaas.config': `${MODULES}.oauthbearer.OAuthBearerLoginModule required clientId="CLIENT_ID" clientSecret="SECRET";`,
      },
      librdkafka: {
        'sasl.oauthbearer.method': 'oidc',
        'sasl.oauthbearer.client.id': 'CLIENT_ID',
        'sasl.oauthbearer.client.secret': 'SECRET',
      },
    },
  )
})
