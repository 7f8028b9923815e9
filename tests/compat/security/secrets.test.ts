/**
 * A broker configured with every kind of secret leaks none of them: not in its log, responses, errors, config
 * descriptions, process arguments or metadata store. Each secret is a unique string.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { Broker } from '@ottla/broker'
import { type Client, openClient } from '@ottla/client'
import {
  adminRequest,
  type ConfigResource,
  createTopics,
  describeConfigs,
  incrementalAlterConfigs,
} from '@ottla/client/admin'
import { CreateDelegationToken } from '@ottla/protocol/apis/38-create-delegation-token.ts'
import { explained } from '@ottla/server/testing/internals.ts'
import { Operator } from '../../chaos/etcd/accounts.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { CertificateAuthority } from '../../support/certificates.ts'
import { needs } from '../../support/debian.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import { openStore } from '../../support/etcd-store.ts'
import { succeed } from '../../support/processes.ts'
import { storeSettings } from '../../support/secured-broker.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const USER = 'ali'
/** Each secret contains a substring that occurs nowhere else. */
const SECRETS = {
  keyStore: 'hush-key-store',
  privateKey: 'hush-private-key',
  jaas: 'hush-jaas-user',
  broker: 'hush-jaas-broker',
  scram: 'hush-scram-user',
  console: 'hush-console-token',
  tokens: 'hush-token-secret-key',
  provider: 'hush-provider-secret',
  etcd: 'hush-etcd-password',
}
/** Used both as an invalid client password, and as a secret in invalid broker settings. */
const GUESS = 'hush-guess'

interface Places {
  readonly directory: TempDirectory
  readonly issuer: CertificateAuthority
  readonly etcd: EtcdMember
}

const read = (path: string): string => readFileSync(path, 'utf8')

async function settingsOf({ directory, issuer, etcd }: Places): Promise<string[]> {
  const { cert, key } = await issuer.certify('broker')
  const [store, locked] = [directory.of('store.p12'), directory.of('locked.key')]
  const into = (file: string, password: string): string[] => ['-out', file, '-passout', `pass:${password}`]
  await succeed('openssl', ['pkcs12', '-export', '-in', cert, '-inkey', key, ...into(store, SECRETS.keyStore)])
  await succeed('openssl', ['pkcs8', '-topk8', '-in', key, ...into(locked, SECRETS.privateKey)])
  const text = (path: string): string => read(path).trimEnd().replaceAll('\n', '\\n')
  const users = `username="broker" password="${SECRETS.broker}" user_broker="${SECRETS.broker}" user_${USER}="${SECRETS.jaas}"`
  return [
    'listeners=STORE://127.0.0.1:0,PEM://127.0.0.1:0',
    'advertised.listeners=STORE://127.0.0.1:0,PEM://127.0.0.1:0',
    'listener.security.protocol.map=STORE:SASL_SSL,PEM:SASL_SSL',
    'inter.broker.listener.name=STORE',
    'listener.name.store.ssl.keystore.type=PKCS12',
    `listener.name.store.ssl.keystore.location=${store}`,
    `listener.name.store.ssl.keystore.password=${SECRETS.keyStore}`,
    ...storeSettings({ trustStore: issuer.cert }),
    'listener.name.pem.ssl.keystore.type=PEM',
    `listener.name.pem.ssl.keystore.key=${text(locked)}`,
    `listener.name.pem.ssl.keystore.certificate.chain=${text(cert)}`,
    `listener.name.pem.ssl.key.password=${SECRETS.privateKey}`,
    'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256',
    'sasl.mechanism.inter.broker.protocol=PLAIN',
    ...['store', 'pem'].map(
      (name) => `listener.name.${name}.plain.sasl.jaas.config=PlainLoginModule required ${users};`,
    ),
    `delegation.token.secret.key=${SECRETS.tokens}`,
    `console.token=${SECRETS.console}`,
    `sasl.oauthbearer.client.credentials.client.secret=${SECRETS.provider}`,
    `metadata.store=etcd://${USER}:${SECRETS.etcd}@${etcd.address}/hidden`,
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    `super.users=User:${USER}`,
  ]
}

/** Returns the contents of all files below a directory, read as text. */
function contentOf(directory: string): string {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())
  return files.map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'latin1')).join('\n')
}

async function createToken(client: Client): Promise<{ username: string; password: string }> {
  const request = { ownerPrincipalType: null, ownerPrincipalName: null, renewers: [], maxLifetimeMs: -1 }
  const { tokenId, hmac, errorCode } = await adminRequest(
    client,
    { api: CreateDelegationToken, request, reads: false },
    {},
  )
  assert.equal(errorCode, 0)
  return { username: tokenId, password: hmac.toString('base64') }
}

/** Sets secrets through config changes, and collects the broker's responses. */
async function alterSecrets(client: Client): Promise<string> {
  const names = [
    ...['ssl.keystore.password', 'ssl.key.password', 'ssl.keystore.key', 'ssl.truststore.password', 'sasl.jaas.config'],
    ...['delegation.token.secret.key', 'console.token', 'metadata.store', 'listener.name.store.ssl.keystore.password'],
    ...['listener.name.store.plain.sasl.jaas.config', 'ssl.keystore.pasword'],
  ]
  const responses: string[] = []
  for (const name of names) {
    for (const broker of ['1', '']) {
      const changes = [{ name, operation: 'set', value: GUESS } as const]
      const [outcome] = await incrementalAlterConfigs(client, [{ resource: { type: 'broker', name: broker }, changes }])
      assert.ok(outcome!.error !== null, `${name} of broker "${broker}" was changed, but the change must be rejected`)
      responses.push(outcome!.error.message)
    }
  }
  return responses.join('\n')
}

const RESOURCES: readonly ConfigResource[] = [
  { type: 'topic', name: 'letters' },
  { type: 'broker', name: '1' },
  { type: 'broker', name: '' },
  { type: 'broker-logger', name: '1' },
  { type: 'client-metrics', name: 'all' },
  { type: 'group', name: 'readers' },
]

/** Starts brokers with one invalid setting each. Yields the setting and the broker's whole output. */
async function* failedStarts(
  settings: readonly string[],
  { directory, etcd }: Places,
): AsyncGenerator<[string, string]> {
  for (const [name, value] of [
    ['listener.name.store.ssl.keystore.password', GUESS],
    ['ssl.keystore.pasword', GUESS],
    ['listener.name.pem.ssl.key.password', GUESS],
    ['listener.name.pem.ssl.keystore.key', GUESS],
    ['listener.name.store.plain.sasl.jaas.config', `PlainLoginModule required password=${GUESS}`],
    ['metadata.store', `etcd://${USER}:${GUESS}@${etcd.address}/hidden`],
    ['metadata.store', `etcd://${USER}:${GUESS}/more@${etcd.address}/hidden`],
    ['delegation.token.secret.key', `${GUESS}\\u00zz`],
  ] as const) {
    const logger = new MemoryLogger()
    const lines = [...settings.filter((line) => !line.startsWith(`${name}=`)), `${name}=${value}`]
    const files = [{ name: 'wrong.properties', text: lines.join('\n') }]
    const starting = Broker.start({ dataDirectory: directory.of('other'), files, ports: { logger } })
    const error = await starting.then(
      () => assert.fail(`The broker must fail to start with ${name}=${value}`),
      explained,
    )
    yield [`${name}=${value}`, `${error.text} ${JSON.stringify(logger.lines)}`]
  }
}

/** Yields paths with their responses, for the right password and for a wrong one. */
async function* httpResponses(url: string): AsyncGenerator<[string, string]> {
  yield ['metrics', await (await fetch(`${url}/metrics`)).text()]
  for (const path of ['brokers/1/settings', 'topics/letters/settings', 'cluster']) {
    for (const password of [SECRETS.jaas, GUESS]) {
      const headers = { authorization: `Basic ${btoa(`${USER}:${password}`)}` }
      const response = await fetch(`${url}/api/v1/${path}`, { headers })
      assert.equal(response.ok, password !== GUESS, path)
      yield [path, await response.text()]
    }
  }
}

/** Authenticates with valid and invalid credentials with each mechanism. Returns the errors. */
async function authenticationErrors(
  options: { bootstrap: string; ssl: { ca: string } },
  token: { username: string; password: string },
): Promise<string> {
  const scram = { mechanism: 'scram-sha-256', username: 'eve', password: SECRETS.scram } as const
  const errors: string[] = []
  for (const sasl of [
    { ...scram, mechanism: 'plain', username: USER, password: SECRETS.jaas } as const,
    scram,
    { ...scram, ...token, tokenauth: true },
  ]) {
    await using _ = await openClient({ ...options, sasl })
    await assert.rejects(
      openClient({ ...options, sasl: { ...sasl, password: GUESS } }),
      ({ message }: Error) => errors.push(message) > 0,
    )
  }
  return errors.join('\n')
}

test('a broker does not expose any of its secrets', await needs('etcd-server', 'openssl'), async (t) => {
  using directory = new TempDirectory('secrets')
  using issuer = await CertificateAuthority.make()
  await using etcd = await EtcdMember.start()
  using operator = await Operator.of(etcd)
  await operator.addUserOf('/hidden', { user: USER, password: SECRETS.etcd })
  await operator.enable()
  const settings = await settingsOf({ directory, issuer, etcd })
  const lockedKey = read(directory.of('locked.key')).split('\n')[2]!
  const secrets = new Set([...Object.values(SECRETS), GUESS, lockedKey])

  /** Asserts that the text contains no secret, either as plain text, URL-encoded or in base64. */
  const isHidden = (place: string, text: string): void => {
    const found = [...secrets].filter((secret) => {
      return [secret, encodeURIComponent(secret), btoa(secret)].some((form) => text.includes(form))
    })
    assert.deepEqual(found, [], place)
  }

  const users = directory.write('users.scram', [`SCRAM-SHA-256=[name=eve,password=${SECRETS.scram}]`])
  const file = directory.write('server.properties', settings)
  const args = ['--http', '127.0.0.1:0', '--log-level', 'debug', '--add-scram', users, file]
  await using broker = await BrokerProcess.start({ dataDir: directory.of('data'), listen: null, args })
  const { bootstrap } = broker
  const ssl = { ca: read(issuer.cert) }
  const sasl = { mechanism: 'plain', username: USER, password: SECRETS.jaas } as const
  await using client = await openClient({ bootstrap, ssl, sasl })
  await createTopics(client, [{ name: 'letters' }])

  await t.test('error messages contain no secret', async () => {
    const token = await createToken(client)
    secrets.add(token.password)
    isHidden('refused logins', await authenticationErrors({ bootstrap, ssl }, token))
    isHidden('changed settings', await alterSecrets(client))
  })

  await t.test('config descriptions contain no secret', async () => {
    for (const resource of RESOURCES) {
      const described = await describeConfigs(client, [resource], { explained: true })
      isHidden(`${resource.type} ${resource.name}`, JSON.stringify(described))
    }
  })

  await t.test('HTTP responses contain no secret', async () => {
    for await (const [path, response] of httpResponses(broker.httpUrl)) isHidden(path, response)
  })

  await t.test('the log, the process arguments and the stored files contain no secret', async () => {
    isHidden('the log', broker.logLines.join('\n'))
    isHidden('the arguments', read(`/proc/${broker.pid}/cmdline`))
    isHidden('the data directory', contentOf(directory.of('data')))
    // The entries are checked instead of etcd's files, because etcd writes the passwords of its own accounts to those
    // files.
    await using store = await openStore({ addresses: [etcd.address], prefix: '/hidden', account: operator.root })
    const { entries } = await store.read('')
    assert.ok(entries.some(({ value }) => value.includes('letters')))
    isHidden('the metadata store', JSON.stringify(entries))
  })

  await t.test('the output of a broker that fails to start contains no secret', async () => {
    const places = { directory, issuer, etcd }
    for await (const [setting, printed] of failedStarts(settings, places)) isHidden(setting, printed)
  })
})
