/**
 * Third-party clients, Ottla's client and the CLI on a TLS listener that requires client certificates. A client with a
 * missing or untrusted certificate fails quickly with its own error, and one log line names its address.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { issued } from '@ottla/base/testing/certificates.ts'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { AuthenticationError } from '@ottla/client/errors'
import { Producer } from '@ottla/client/producer'
import kafkajs from 'kafkajs'
import { CertificateAuthority, type CertifiedKey } from '../../support/certificates.ts'
import { needs } from '../../support/debian.ts'
import { OTTLA, run, succeed } from '../../support/processes.ts'
import { startSecured, storeSettings, writeKeyStore } from '../../support/secured-broker.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const { Kafka, logLevel } = kafkajs
const directory = new TempDirectory('tls')
after(() => directory[Symbol.dispose]())

const pem = (path: string): string => readFileSync(path, 'utf8')

const settingsOf = (issuer: CertificateAuthority): string[] => [
  ...storeSettings({ trustStore: issuer.cert }),
  'ssl.client.auth=required',
  'ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/U',
  'super.users=User:CLIENT',
]

const kcatOptions = (ca: string, own: CertifiedKey): string[] =>
  Object.entries({
    'security.protocol': 'ssl',
    'ssl.ca.location': ca,
    'ssl.certificate.location': own.cert,
    'ssl.key.location': own.key,
  }).flatMap(([name, value]) => ['-X', `${name}=${value}`])

test('Ottla and third-party clients produce and consume over mutual TLS, and fail without a valid certificate', {
  ...(await needs('kcat', 'openssl')),
}, async (t) => {
  using issuer = await CertificateAuthority.make()
  using strangers = await CertificateAuthority.make()
  const own = await issuer.certify('client')
  const listeners = ['SSL://127.0.0.1:0']
  await using broker = await startSecured({ directory, issuer, listeners, settings: settingsOf(issuer) })
  const { bootstrap } = broker
  const ssl = { ca: pem(issuer.cert), cert: pem(own.cert), key: pem(own.key) }

  await t.test('clients with a valid certificate can produce and consume', async () => {
    await using client = await openClient({ bootstrap, ssl })
    await using producer = new Producer(client)
    await producer.send('letters', { value: 'from ottla' })

    const kafka = new Kafka({ brokers: [bootstrap], ssl, logLevel: logLevel.NOTHING })
    const other = kafka.producer()
    await other.connect()
    await other.send({ topic: 'letters', messages: [{ value: 'from kafkajs' }] })
    await other.disconnect()

    const kcat = kcatOptions(issuer.cert, own)
    await succeed('kcat', ['-b', bootstrap, '-P', '-t', 'letters', ...kcat], { input: 'from kcat\n' })
    const { output } = await succeed('kcat', ['-b', bootstrap, '-C', '-t', 'letters', '-e', '-q', ...kcat])
    const config = directory.write('client.properties', [
      'security.protocol=SSL',
      ...storeSettings({ keyStore: writeKeyStore(directory, 'client', own), trustStore: issuer.cert }),
    ])
    const ours = await succeed(OTTLA, ['consume', 'letters', '-b', bootstrap, '--command-config', config])
    for (const text of [output, ours.output]) {
      assert.deepEqual(text.toString().trim().split('\n'), ['from ottla', 'from kafkajs', 'from kcat'])
    }
  })

  await t.test('a client is authorized by the principal name in its certificate', async () => {
    const guest = await issuer.certify('guest')
    await using client = await openClient({
      bootstrap,
      ssl: { ...ssl, ca: [pem(strangers.cert), pem(issuer.cert)], cert: pem(guest.cert), key: pem(guest.key) },
    })
    const [outcome] = await createTopics(client, [{ name: 'guests', partitions: 1 }])
    assert.match(String(outcome!.error), /AUTHORIZATION_FAILED/)
  })

  await t.test('a wrong or missing certificate results in an error and a log line', async () => {
    const before = broker.logLines.length
    const stranger = await strangers.certify('stranger')
    const expired = issued('client', { issuer: { key: pem(issuer.key), chain: pem(issuer.cert) }, days: -1 })
    const rejected = [
      [{}, /requires a client certificate|required certificate is missing/],
      [{ cert: pem(stranger.cert), key: pem(stranger.key) }, /does not trust our certificate/],
      [{ cert: expired.chain, key: expired.key }, /our certificate has expired/],
    ] as const
    for (const [identity, message] of rejected) {
      for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
        const opening = openClient({ bootstrap, ssl: { ca: ssl.ca, nodeOptions: { maxVersion }, ...identity } })
        await assert.rejects(opening, (error) => error instanceof AuthenticationError && message.test(error.message))
      }
    }
    await assert.rejects(openClient({ bootstrap, ssl: { ...ssl, ca: pem(strangers.cert) } }), AuthenticationError)
    const files = { cert: directory.write('old.pem', [expired.chain]), key: directory.write('old.key', [expired.key]) }
    const kcat = await run('kcat', ['-b', bootstrap, '-L', '-m', '2', ...kcatOptions(issuer.cert, files)])
    assert.notEqual(kcat.exitCode, 0)
    assert.match(kcat.errors, /alert certificate expired/)
    const plain = await run(OTTLA, ['topic', 'list', '-b', bootstrap])
    assert.match(plain.errors, /Check that the TLS settings/)
    let logged = ''
    for (let count = 3; !logged.includes('does not use TLS'); count++)
      logged = (await broker.logLinesFrom(before, count)).join('\n')
    for (const pattern of [/127\.0\.0\.1.*sent no certificate/, /127\.0\.0\.1.*not trusted/, /does not use TLS/]) {
      assert.match(logged, pattern)
    }
  })
})
