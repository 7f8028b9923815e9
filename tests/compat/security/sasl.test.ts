/**
 * Third-party clients, Ottla's client and the CLI authenticate with a username and password, with and without TLS. A
 * wrong password results in the client's own error, and one log line with the user and the address.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { openClient, type SaslOptions, type SslOptions } from '@ottla/client'
import { listTopics } from '@ottla/client/admin'
import { AuthenticationError } from '@ottla/client/errors'
import { Producer } from '@ottla/client/producer'
import kafkajs, { type SASLOptions } from 'kafkajs'
import { kafkaObstacle, runKafkaTool } from '../../support/apache-kafka.ts'
import { CertificateAuthority } from '../../support/certificates.ts'
import { needs } from '../../support/debian.ts'
import { OTTLA, run, succeed } from '../../support/processes.ts'
import { startSecured, storeSettings } from '../../support/secured-broker.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const { Kafka, logLevel } = kafkajs
const PASSWORD = 'open;sesame'
const obstacle = kafkaObstacle()
const OF_JAVA = obstacle === null ? {} : { skip: obstacle }
const directory = new TempDirectory('sasl')
after(() => directory[Symbol.dispose]())

const SETTINGS = [
  'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
  `listener.name.sasl_ssl.plain.sasl.jaas.config=PlainLoginModule required user_ali="${PASSWORD}";`,
  'super.users=User:ali',
  'delegation.token.secret.key=key of all brokers',
]

const kcatOptions = (ca: string, password: string, { user = 'ali', mechanism = 'PLAIN' } = {}): string[] =>
  Object.entries({
    'security.protocol': 'sasl_ssl',
    'ssl.ca.location': ca,
    'sasl.mechanism': mechanism,
    'sasl.username': user,
    'sasl.password': password,
  }).flatMap(([name, value]) => ['-X', `${name}=${value}`])

/** Creates the token with the client settings that the tests have written. */
async function logInByToken(bootstrap: string, ssl: SslOptions): Promise<void> {
  const args = ['--bootstrap-server', bootstrap, '--command-config', directory.of('client.properties')]
  const create = ['--create', '--max-life-time-period', '-1', '--renewer-principal', 'User:bea']
  const tool = 'org.apache.kafka.tools.DelegationTokenCommand'
  const { stdout, stderr } = await runKafkaTool(tool, [...args, ...create], { timeoutMs: 60_000 })
  const [, username, password] = /^([\w-]{22}) +(\S+) +User:ali +User:ali +\[User:bea\]/m.exec(stdout) ?? []
  assert.ok(username !== undefined && password !== undefined, `${stdout}${stderr}`)
  const sasl = { mechanism: 'scram-sha-512', username, password, tokenauth: true } as const
  await using client = await openClient({ bootstrap, ssl, sasl })
  assert.equal((await listTopics(client))[0]!.name, 'caves')
}

test('Ottla and third-party clients authenticate with SASL, and report an error for a wrong password', {
  ...(await needs('kcat', 'openssl')),
}, async (t) => {
  using issuer = await CertificateAuthority.make()
  await using broker = await startSecured({ directory, issuer, settings: SETTINGS })
  const { bootstrap } = broker
  const ssl = { ca: readFileSync(issuer.cert, 'utf8') }
  const sasl: SaslOptions & { mechanism: 'plain' } = { mechanism: 'plain', username: 'ali', password: PASSWORD }

  // The wrong password is tried first, because kafkajs keeps using a password that was once accepted.
  await t.test('a wrong password causes a client error, and a log line that omits the password', async () => {
    const before = broker.logLines.length
    const wrong = { ...sasl, password: 'open;barley' }
    await assert.rejects(openClient({ bootstrap, ssl, sasl: wrong }), AuthenticationError)
    await assert.rejects(openClient({ bootstrap, ssl }), /whether the broker requires SASL authentication/)
    const other = new Kafka({ brokers: [bootstrap], ssl, sasl: wrong, logLevel: logLevel.NOTHING }).admin()
    await assert.rejects(
      other.connect().then(() => other.listTopics()),
      /Invalid username or password/,
    )
    const { errors } = await run('kcat', ['-b', bootstrap, '-L', '-m', '2', ...kcatOptions(issuer.cert, 'barley')])
    assert.match(errors, /Invalid username or password/)
    const logged = (await broker.logLinesFrom(before, 4)).join('\n')
    assert.match(logged, /Authentication failed for user ."ali." at 127\.0\.0\.1/)
    assert.doesNotMatch(broker.logLines.join('\n'), /sesame|barley/)
  })

  await t.test('clients authenticate with the correct password', async () => {
    await using client = await openClient({ bootstrap, ssl, sasl })
    await using producer = new Producer(client)
    await producer.send('caves', { value: 'from ottla' })

    const other = new Kafka({ brokers: [bootstrap], ssl, sasl, logLevel: logLevel.NOTHING }).producer()
    await other.connect()
    await other.send({ topic: 'caves', messages: [{ value: 'from kafkajs' }] })
    await other.disconnect()

    const kcat = kcatOptions(issuer.cert, PASSWORD)
    await succeed('kcat', ['-b', bootstrap, '-P', '-t', 'caves', ...kcat], { input: 'from kcat\n' })
    const config = directory.write('client.properties', [
      'security.protocol=SASL_SSL',
      ...storeSettings({ trustStore: issuer.cert }),
      'sasl.mechanism=PLAIN',
      `sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="ali" password="${PASSWORD}";`,
    ])
    const { output } = await succeed(OTTLA, ['consume', 'caves', '-b', bootstrap, '--command-config', config])
    assert.deepEqual(output.toString().trim().split('\n'), ['from ottla', 'from kafkajs', 'from kcat'])
  })

  await t.test('a client authenticates with a delegation token created by Java’s tool', OF_JAVA, () =>
    logInByToken(bootstrap, ssl),
  )

  await t.test('stored users authenticate with SCRAM', async () => {
    const config = directory.of('client.properties')
    for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const) {
      const args = ['user', 'set', 'bea', '--mechanism', mechanism, '-b', bootstrap, '--command-config', config]
      // Windows editors prepend a byte order mark.
      await succeed(OTTLA, args, { input: `\uFEFF${PASSWORD}\r\n` })
      const own = { username: 'bea', password: PASSWORD }
      await using client = await openClient({ bootstrap, ssl, sasl: { ...own, mechanism } })
      await assert.rejects(
        openClient({ bootstrap, ssl, sasl: { ...own, mechanism, password: 'x' } }),
        AuthenticationError,
      )
      // The user is authenticated but may not describe the topic, so no topic is listed.
      assert.deepEqual(await listTopics(client), [])
      const kafkajsMechanism = mechanism === 'SCRAM-SHA-256' ? 'scram-sha-256' : 'scram-sha-512'
      const credentials = { ...own, mechanism: kafkajsMechanism } as Extract<
        SASLOptions,
        { mechanism: 'scram-sha-256' }
      >
      const other = new Kafka({ brokers: [bootstrap], ssl, sasl: credentials, logLevel: logLevel.NOTHING }).admin()
      await other.connect()
      assert.deepEqual(await other.listTopics(), [])
      await other.disconnect()
      const kcat = kcatOptions(issuer.cert, PASSWORD, { user: 'bea', mechanism })
      const { output } = await succeed('kcat', ['-b', bootstrap, '-L', ...kcat])
      assert.match(output.toString(), / 0 topics:/)
    }
  })
})
