import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseJaas } from '@ottla/base'
import { loadConfig } from '../load.ts'
import { imageSettings } from './image-settings.ts'

type Texts = Record<string, string>

const SASL = { KAFKA_CFG_LISTENERS: 'SASL_PLAINTEXT://:9092' }
const PLAIN_USERS = 'listener.name.sasl_plaintext.plain.sasl.jaas.config'
const CERTS = '/bitnami/kafka/config/certs'

function derive(environment: Texts, { files = {}, ofFiles = {} }: { files?: Texts; ofFiles?: Texts } = {}) {
  const exists = (path: string): boolean => path in files
  const readText = (path: string): string => files[path] ?? assert.fail(`Cannot read ${path}`)
  return imageSettings({
    environment,
    ofFiles,
    ofArguments: {},
    foreignSettings: [],
    hostName: 'box',
    exists,
    readText,
  })
}

function optionsOf(jaas: string | undefined): Texts {
  return Object.fromEntries(parseJaas(jaas!)!.options)
}

test("Bitnami's variables are settings, which the plain ones override", () => {
  const { settings, others, misspelt, warnings } = derive({
    KAFKA_NUM_PARTITIONS: '2',
    KAFKA_CFG_NUM_PARTITIONS: '3',
    KAFKA_CFG_NODE_ID: '0',
    KAFKA_CFG_BROKER_RACK: '',
    KAFKA_CFG_MAX_REQUEST_SIZE: '1',
    KAFKA_CFG_LOG_RETENTION_HOUR: '1',
  })
  assert.deepEqual(settings, { 'num.partitions': '2', 'node.id': '0' })
  assert.deepEqual(others, ['KAFKA_CFG_MAX_REQUEST_SIZE'])
  assert.deepEqual([...misspelt], [['KAFKA_CFG_LOG_RETENTION_HOUR', 'KAFKA_CFG_LOG_RETENTION_HOURS']])
  assert.match(warnings.join(), /KAFKA_CFG_NUM_PARTITIONS is overridden/)
})

test("only a Bitnami service advertises the container's name for an empty host", () => {
  const hostsOf = (environment: Texts) =>
    loadConfig({ overrides: derive(environment).settings }).config.listeners.map((one) => one.advertisedHost)
  assert.deepEqual(hostsOf({ KAFKA_CFG_LISTENERS: 'PLAINTEXT://:9092,CONTROLLER://:9093' }), ['box'])
  assert.deepEqual(hostsOf({ KAFKA_CFG_ADVERTISED_LISTENERS: 'PLAINTEXT://kafka:9092' }), ['kafka'])
  assert.deepEqual(hostsOf({ KAFKA_LISTENERS: 'PLAINTEXT://:9092', KAFKA_CFG_NUM_PARTITIONS: '2' }), ['localhost'])
})

test("Bitnami's users get each mechanism, and the brokers' user has PLAIN only on their listener", () => {
  const environment = {
    KAFKA_CFG_LISTENERS: 'CLIENT://:9092,INTERNAL://:9094',
    KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: 'CLIENT:SASL_PLAINTEXT,INTERNAL:SASL_PLAINTEXT',
    KAFKA_CLIENT_USERS: 'ann@shop;bob',
    KAFKA_CLIENT_PASSWORDS: 'a"\\$&,b',
    KAFKA_INTER_BROKER_PASSWORD_FILE: '/secret',
  }
  const { settings, scramUsers, problems, warnings } = derive(environment, { files: { '/secret': 'c\r\n' } })
  const clients = { 'user_ann@shop': 'a"\\$&', user_bob: 'b' }
  const login = { username: 'user', password: 'c' }
  assert.deepEqual(optionsOf(settings['listener.name.client.plain.sasl.jaas.config']), clients)
  assert.deepEqual(optionsOf(settings['listener.name.internal.plain.sasl.jaas.config']), {
    ...clients,
    ...login,
    user_user: 'c',
  })
  assert.deepEqual(optionsOf(settings['listener.name.internal.scram-sha-512.sasl.jaas.config']), login)
  assert.equal(scramUsers.length, 6)
  assert.ok(scramUsers.includes('SCRAM-SHA-512=[name="bob",password="b"]'))
  assert.deepEqual([...problems, ...warnings], [])
})

test('a JAAS file gives the users of each listener that has no setting for them', () => {
  const text = `/* old { */ KafkaServer {\r\n ScramLoginModule required; // it's unused\r\n a.PlainLoginModule required\r\n user_ann="a;//}";\r\n};
    b.KafkaServer { PlainLoginModule required user_bob="b"; };`
  const environment = {
    KAFKA_LISTENERS: 'A://:1,B://:2,SASL_PLAINTEXT://:3',
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: 'A:SASL_PLAINTEXT,B:SASL_PLAINTEXT',
    KAFKA_SASL_ENABLED_MECHANISMS: 'PLAIN',
    KAFKA_OPTS: '-Xmx1G -Djava.security.auth.login.config=/jaas -Da=b',
  }
  const { settings } = derive(environment, { files: { '/jaas': text }, ofFiles: { [PLAIN_USERS]: 'own' } })
  assert.deepEqual(optionsOf(settings['listener.name.a.plain.sasl.jaas.config']), { user_ann: 'a;//}' })
  assert.deepEqual(optionsOf(settings['listener.name.b.plain.sasl.jaas.config']), { user_bob: 'b' })
  assert.equal(settings[PLAIN_USERS], undefined)
  assert.deepEqual(derive(environment).warnings, ['Cannot read /jaas'])
  const own = derive({ ...SASL, KAFKA_CFG_LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG: 'own' })
  assert.deepEqual([own.settings[PLAIN_USERS], own.problems], ['own', []])
})

test("Bitnami's certificates are found, and clients need one by default", () => {
  const names = ['keystore.jks', 'truststore.jks', 'keystore.key', 'keystore.pem', 'truststore.pem']
  const files = Object.fromEntries(names.map((name) => [`${CERTS}/kafka.${name}`, name]))
  const tlsOf = (environment: Texts) => derive({ KAFKA_CFG_LISTENERS: 'SSL://:1', ...environment }, { files }).settings
  assert.partialDeepStrictEqual(tlsOf({ KAFKA_CERTIFICATE_PASSWORD: 'a' }), {
    'ssl.client.auth': 'required',
    'ssl.keystore.location': `${CERTS}/kafka.keystore.jks`,
    'ssl.keystore.password': 'a',
    'ssl.truststore.location': `${CERTS}/kafka.truststore.jks`,
    'ssl.truststore.password': 'a',
  })
  const pem = { KAFKA_TLS_TYPE: 'pem', KAFKA_TLS_CLIENT_AUTH: 'none', KAFKA_TLS_SSL_CLIENT_AUTH: 'requested' }
  assert.partialDeepStrictEqual(tlsOf(pem), {
    'ssl.client.auth': 'none',
    'listener.name.ssl.ssl.client.auth': 'requested',
    'ssl.keystore.key': 'keystore.key',
    'ssl.keystore.certificate.chain': 'keystore.pem',
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.location': `${CERTS}/kafka.truststore.pem`,
  })
})

test('a security variable that is not understood prevents the start, and its value is not shown', () => {
  const cases: [Texts, RegExp][] = [
    [{ KAFKA_CFG_SASL_USERS: 'hunter2' }, /KAFKA_CFG_SASL_USERS looks like/],
    [{ KAFKA_CLIENT_PASSWORD: 'hunter2' }, /KAFKA_CLIENT_PASSWORD looks like/],
    [{ KAFKA_AUTHORIZER: 'on' }, /KAFKA_AUTHORIZER looks like/],
    [{ KAFKA_SECURITY_PROTOCOL: 'SSL' }, /KAFKA_SECURITY_PROTOCOL looks like/],
    [{ KAFKA_SASL_MECHANISM: 'PLAIN' }, /KAFKA_SASL_MECHANISM looks like/],
    [{ KAFKA_CFG_LISTENERS: 'SSL://:1', KAFKA_TLS_SLL_CLIENT_AUTH: 'required' }, /KAFKA_TLS_SLL_CLIENT_AUTH/],
    [{ KAFKA_CFG_LISTENERS: 'SSL://:1', KAFKA_TLS_TYPE: 'DER' }, /must be JKS or PEM/],
    [{ ...SASL, KAFKA_LISTENERS: 'PLAINTEXT://:9092' }, /KAFKA_CFG_LISTENERS is overridden/],
    [{ KAFKA_CFG_CLIENT_AUTH: 'required' }, /KAFKA_CFG_CLIENT_AUTH looks like/],
    [{ KAFKA_TLS_CLIENT_AUTH: 'required' }, /has no effect without/],
    [SASL, /has no users/],
    [{ ...SASL, KAFKA_CLIENT_USERS: 'ann,bob', KAFKA_CLIENT_PASSWORDS: 'hunter2' }, /has 1 for 2/],
    [{ ...SASL, KAFKA_CLIENT_PASSWORDS_FILE: '/gone' }, /Cannot read \/gone/],
    [{ ...SASL, KAFKA_INTER_BROKER_PASSWORD: 'hunter2",name="ann' }, /both a comma and a double quote/],
  ]
  for (const [environment, message] of cases) {
    const text = derive(environment).problems.join('\n')
    assert.match(text, message)
    assert.doesNotMatch(text, /hunter2/)
  }
})

test('variables that only resemble security settings do not prevent the start', () => {
  const { problems, warnings } = derive({
    KAFKA_SSL_SERVICE_HOST: '10.0.0.1',
    KAFKA_SASL_USERS: '',
    KAFKA_SSL_ENABLED: 'false',
    KAFKA_SECURITY_PROTOCOL: 'plaintext',
    KAFKA_ALLOW_PLAINTEXT_LISTENER: 'yes',
    KAFKA_CONTROLLER_PASSWORD: 'a',
    KAFKA_SSL_SECRET: 'a',
    KAFKA_SSL_KEY_PASSWORD: `\${env:KAFKA_SSL_SECRET}`,
    KAFKA_OPTS: '-Djava.security.auth.login.config=/gone',
    KAFKA_CLIENT_USERS: 'ann',
  })
  assert.deepEqual(problems, [])
  assert.match(warnings.join('\n'), /^The JAAS file has no effect.*\nKAFKA_CLIENT_USERS has no effect.*$/)
})

test("stray variables of Bitnami's change neither the security nor the retention of another service", () => {
  const stray = { KAFKA_CERTIFICATE_PASSWORD: 'a', KAFKA_CFG_LOG_RETENTION_HOURS: '1', KAFKA_USE_SSL: 'true' }
  const ofFiles = { listeners: 'SSL://:1' }
  const { settings, warnings } = derive(stray, { ofFiles })
  assert.deepEqual([settings, warnings.length], [{}, 3])
  assert.match(derive({ KAFKA_CFG_LISTENERS: 'PLAINTEXT://:1' }, { ofFiles }).problems.join(), /is overridden/)
  const both = { KAFKA_CFG_LISTENERS: 'SSL://:1', KAFKA_TLS_CLIENT_AUTH: 'required', KAFKA_CFG_SSL_CLIENT_AUTH: 'none' }
  assert.deepEqual(derive(both).warnings, ['KAFKA_TLS_CLIENT_AUTH is overridden by ssl.client.auth'])
  assert.equal(derive({ ...both, ...stray }).settings['log.retention.hours'], '1')
})

const STRAY_LIMITS: [key: string, text: string, ofFiles: Texts, applies: boolean][] = [
  ['log.retention.hours', '-1', {}, true],
  ['log.retention.hours', '169', {}, true],
  ['log.retention.hours', '167', {}, false],
  ['log.retention.hours', 'forever', {}, false],
  ['log.retention.minutes', '10081', {}, true],
  ['log.retention.ms', '604799999', {}, false],
  ['log.retention.ms', '7200000', { 'log.retention.hours': '1' }, true],
  ['log.retention.ms', '9999999999', { 'log.retention.hours': '-1' }, false],
  ['log.retention.ms', '7200000', { 'log.retention.hours': '1', 'log.retention.minutes': '121' }, false],
  ['log.retention.bytes', '9999999999', {}, false],
  ['log.retention.time.basis', 'append', {}, true],
  ['log.cleaner.delete.retention.ms', '86400001', {}, true],
  ['offsets.retention.minutes', '43200', {}, true],
  ['offsets.retention.minutes', '-1', {}, false],
  ['log.local.retention.ms', '-1', {}, false],
  ['log.retention.hours', '-1', { 'log.retention.ms': '1000' }, false],
  ['log.retention.check.interval.ms', '3600000', {}, false],
  ['log.cleanup.policy', 'compact', {}, false],
]

test("a stray variable of Bitnami's applies if it keeps records longer, and is reported otherwise", () => {
  for (const [key, text, ofFiles, applies] of STRAY_LIMITS) {
    const { settings, warnings } = derive(
      { [`KAFKA_CFG_${key.toUpperCase().replaceAll('.', '_')}`]: text },
      { ofFiles },
    )
    assert.deepEqual([settings, warnings.length], applies ? [{ [key]: text }, 0] : [{}, 1], `${key}=${text}`)
  }
  const bySize = derive({ KAFKA_CFG_LOG_RETENTION_HOURS: '-1', KAFKA_CFG_LOG_RETENTION_BYTES: '1000000' })
  assert.match(bySize.warnings.join(), /the disk may fill up/)
})
