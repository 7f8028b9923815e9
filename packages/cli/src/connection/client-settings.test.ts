import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ClientSettings, CommandContext } from '../context.ts'
import { run } from '../testing/cli-fixture.ts'
import { clientSettings, withSettings } from './client-settings.ts'
import { resolveBootstrap } from './named-clusters.ts'

test('client settings use Kafka’s names, and unknown names are rejected', async () => {
  const pairs = ['client.id=nightly=job', 'request.timeout.ms=5000']
  assert.deepEqual(clientSettings(pairs), { clientId: 'nightly=job', requestTimeoutMs: 5000 })
  for (const [pair, expected] of [
    ['acks=all', /not a client setting: expected one of client\.id/],
    ['constructor=x', /not a client setting/],
    ['request.timeout.ms=soon', /whole number/],
  ] as const) {
    const { code, err } = await run(['topic', 'list', '-X', pair])
    assert.equal(code, 2)
    assert.match(err, expected)
  }
})

test('resolves @NAME to the brokers of a named cluster, regardless of the file’s encoding and line endings', async () => {
  const text = '{\r\n  "prod": "kafka1:9092,kafka2:9092"\r\n}\r\n'
  for (const file of [text, `\uFEFF${text}`]) {
    assert.equal(
      resolveBootstrap('@prod', () => Buffer.from(file)),
      'kafka1:9092,kafka2:9092',
    )
    assert.throws(() => resolveBootstrap('@test', () => Buffer.from(file)), /"test" is unknown.*defines prod/)
  }
  assert.equal(
    resolveBootstrap('prod:1', () => null),
    'prod:1',
  )
  assert.throws(() => resolveBootstrap('@prod', () => null), /clusters file does not exist/)
  assert.throws(() => resolveBootstrap('@prod', () => Buffer.from('{')), /Cannot read the clusters file/)
})

test('commands connect to the named cluster using the given client settings', async () => {
  const opened: [string, ClientSettings | undefined][] = []
  const openClient = async (bootstrap: string, settings?: ClientSettings): Promise<never> => {
    opened.push([bootstrap, settings])
    throw new Error('enough')
  }
  const clustersFile = () => Buffer.from('{"prod": "kafka1:9092"}')
  const context = { openClient, clustersFile } as unknown as CommandContext
  await assert.rejects(withSettings(context, { clientId: 'c' }).openClient('@prod'), /enough/)
  assert.deepEqual(opened, [['kafka1:9092', { clientId: 'c' }]])
})

const JAAS_CONFIG = 'a.PlainLoginModule required username="ann" password="hush";'

for (const [lines, code, expected] of [
  [['client.id=a', 'acks=all'], 3, /Cannot reach/],
  [['security.protocol=SSL'], 3, /Cannot reach/],
  [['security.protocol=sasl_plaintext', 'sasl.mechanism=PLAIN', `sasl.jaas.config=${JAAS_CONFIG}`], 3, /Cannot reach/],
  [['security.protocol=TLS'], 2, /security\.protocol=TLS .*: expected one of PLAINTEXT, SSL/],
  [['security.protocol=SSL', 'ssl.truststore.location=/none'], 2, /ssl\.truststore\.location.*ENOENT|no such file/],
  [['security.protocol=SASL_SSL', 'sasl.mechanism=DIGEST-MD5'], 2, /"sasl\.mechanism" .*: expected one of PLAIN/],
  [['security.protocol=SASL_SSL', 'sasl.mechanism=PLAIN', 'sasl.jaas.config=hush'], 2, /expected org\.apache/],
  [['security.protocol=SASL_PLAINTEXT', 'sasl.mechanism=GSSAPI'], 3, /Cannot reach/],
  [['security.protocol=SASL_SSL', 'sasl.mechanism=GSSAPI', `sasl.jaas.config=${JAAS_CONFIG}`], 2, /Krb5LoginModule/],
  [['security.protocol=SASL_SSL', 'sasl.jaas.config=Krb5LoginModule required;'], 2, /needs useKeyTab=true/],
  [['security.protocol=SASL_SSL', 'sasl.jaas.config=Krb5LoginModule required useTicketCache=true'], 2, /the form/],
  [['security.protocol=SASL_PLAINTEXT', 'sasl.kerberos.service.name=kafka'], 3, /Cannot reach/],
  [['security.protocol=SASL_PLAINTEXT'], 2, /"sasl\.mechanism"/],
  [
    ['security.protocol=SASL_SSL', 'sasl.mechanism=GSSAPI', 'sasl.kerberos.keytab=/k'],
    2,
    /needs "sasl\.kerberos\.principal"/,
  ],
  [['request.timeout.ms=soon'], 2, /whole number/],
] as const) {
  test(`exits with code ${code} for a properties file with ${lines.join(', ')}`, async () => {
    const files = { '/home/a.properties': Buffer.from(lines.join('\n')) }
    const result = await run(['topic', 'list', '--command-config', '/home/a.properties'], files)
    assert.equal(result.code, code, result.err)
    assert.match(result.err, expected)
    assert.doesNotMatch(result.err, /hush/)
  })
}

test('neither a link nor a service accepts the ticket cache of the command', async () => {
  const files = { '/home/a.properties': Buffer.from('security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI') }
  const from = ['--from', 'old:9092', '--from-config', '/home/a.properties', '--topics', 't']
  assert.match((await run(['link', 'create', 'old', ...from], files)).err, /Kerberos needs a keyTab/)
  const { err } = await run(['serve', 'console', '--command-config', '/home/a.properties'], files)
  assert.match(err, /Cannot serve with GSSAPI/)
})

test('reports a missing client properties file', async () => {
  const { code, err } = await run(['topic', 'list', '--command-config', '/none'])
  assert.equal(code, 2)
  assert.match(err, /Cannot read the client settings in \/none/)
})

test('rejects an empty user password', async () => {
  const { code, err } = await run(['user', 'set', 'ann'])
  assert.equal(code, 2)
  assert.match(err, /first line of standard input/)
})
