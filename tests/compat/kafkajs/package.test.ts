/**
 * Packs `ottla-kafkajs`, installs it under the name `kafkajs`, and uses it on a listener with TLS and SASL.
 * OTTLA_KAFKAJS_PACKAGE names a packed file to test instead.
 */
import assert from 'node:assert/strict'
import { copyFileSync, globSync, readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { test } from 'node:test'
import type * as Api from 'kafkajs'
import { CertificateAuthority } from '../../support/certificates.ts'
import { needs } from '../../support/debian.ts'
import { IdentityProvider } from '../../support/identity-provider.ts'
import { REPOSITORY, succeed } from '../../support/processes.ts'
import { startSecured } from '../../support/secured-broker.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { ESBUILD, testEnvironments } from '../environments/application.ts'
import { oldestNode } from '../package/oldest-node.ts'

const NPM_MS_MAX = 240_000
const PLAIN = { mechanism: 'plain', username: 'ann', password: 'secret' } as const

async function install(project: TempDirectory): Promise<typeof Api> {
  const given = process.env['OTTLA_KAFKAJS_PACKAGE']
  if (given === undefined)
    await succeed('npm', ['pack', './packages/kafkajs', '--pack-destination', project.path], {
      cwd: REPOSITORY,
      timeoutMs: NPM_MS_MAX,
    })
  const file = given ?? globSync(project.of('ottla-kafkajs-2.*.tgz'))[0]
  const manifest = project.write('package.json', [JSON.stringify({ dependencies: { kafkajs: `file:${file}` } })])
  await succeed('npm', ['install', '--prefer-offline', '--no-audit', '--no-fund', ESBUILD], {
    cwd: project.path,
    timeoutMs: NPM_MS_MAX,
  })
  copyFileSync(join(import.meta.dirname, 'fixtures/round-trip.mjs'), project.of('round-trip.mjs'))
  return createRequire(manifest)('kafkajs')
}

/** PLAIN as a mechanism of the application, which writes the length of its token itself. */
function customPlain(password: string, replies: Buffer[] = []): Api.Mechanism {
  const token = Buffer.from(`\0ann\0${password}`)
  const request = { encode: () => Buffer.concat([Buffer.from([0, 0, 0, token.length]), token]) }
  const response = { decode: (reply: Buffer) => reply, parse: (reply: Buffer) => replies.push(reply) }
  return {
    mechanism: 'plain',
    authenticationProvider: ({ saslAuthenticate }) => ({
      authenticate: async () => void (await saslAuthenticate({ request, response })),
    }),
  }
}

test('the packed adapter replaces kafkajs', await needs('openssl'), async (t) => {
  using directory = new TempDirectory('kafkajs-package')
  using issuer = await CertificateAuthority.make()
  await using provider = await IdentityProvider.start()
  const adapter = await install(directory)
  const settings = [
    'sasl.enabled.mechanisms=PLAIN,OAUTHBEARER',
    'listener.name.sasl_ssl.plain.sasl.jaas.config=PlainLoginModule required user_ann="secret";',
    `sasl.oauthbearer.jwks.endpoint.url=${provider.urlOf('keys')}`,
    'sasl.oauthbearer.allow.unverified.issuer=true',
    'sasl.oauthbearer.expected.audience=kafka',
    'listener.name.sasl_ssl.oauthbearer.sasl.jaas.config=OAuthBearerLoginModule required;',
    'listener.name.sasl_ssl.oauthbearer.sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler',
    'super.users=User:ann',
    'group.initial.rebalance.delay.ms=0',
  ]
  await using broker = await startSecured({ directory, issuer, settings })
  const config = {
    brokers: [broker.bootstrap],
    ssl: { ca: [readFileSync(issuer.cert, 'utf8')] },
    sasl: PLAIN,
    connectionTimeout: 20_000,
  }
  const roundTrip = async (topic: string, node = process.execPath) => {
    const { output } = await succeed(node, [directory.of('round-trip.mjs'), JSON.stringify(config), topic])
    assert.equal(output.toString(), 'None\nGZIP\nSnappy\nLZ4\nZSTD\n')
  }

  await t.test('an application imports it in each way, uses each codec, and ends', () => roundTrip('native'))

  await t.test('ssl and sasl have the same outcomes as in kafkajs', async () => {
    const replies: Buffer[] = []
    const oauth = (value: string) =>
      ({ mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value }) }) as const
    const cases: [Partial<Api.KafkaConfig>, string][] = [
      [{ ssl: { rejectUnauthorized: false } }, 'connected'],
      [{ ssl: { ...config.ssl, servername: 'other', checkServerIdentity: () => undefined } }, 'connected'],
      [{ ssl: { ...config.ssl, servername: 'other' } }, 'KafkaJSConnectionError'],
      [{ ssl: true }, 'KafkaJSConnectionError'],
      [{ sasl: { ...PLAIN, password: 'wrong' } }, 'KafkaJSSASLAuthenticationError'],
      [{ sasl: oauth(provider.token('ann')) }, 'connected'],
      [{ sasl: customPlain('secret', replies) }, 'connected'],
    ]
    for (const library of [await import('kafkajs'), adapter]) {
      for (const [options, expected] of cases) {
        const admin = new library.Kafka({
          ...config,
          ...options,
          sasl: { ...(options.sasl ?? PLAIN) },
          logLevel: 0,
          retry: { retries: 0 },
        }).admin()
        const outcome = await admin
          .connect()
          .then(() => admin.listTopics())
          .then(
            () => 'connected',
            (error) => (error.retryCount === 0 ? error.cause : error).name,
          )
        await admin.disconnect()
        assert.equal(outcome, expected, JSON.stringify(options))
      }
      assert.deepEqual(replies.splice(0)[0], Buffer.alloc(4))
    }
    for (const sasl of [customPlain('wrong'), oauth(provider.token('ann', { aud: 'others' }))])
      await assert.rejects(
        new adapter.Kafka({ ...config, sasl, logLevel: 0 }).admin().connect(),
        adapter.KafkaJSSASLAuthenticationError,
      )
  })

  await t.test('a consumer outlasts providers that fail now and then', async () => {
    let calls = 0
    const flaky = async (): Promise<void> => assert.ok(++calls % 2 === 0, 'The credentials are unavailable')
    const { authenticationProvider } = customPlain('secret')
    const mechanisms: NonNullable<Api.KafkaConfig['sasl']>[] = [
      { mechanism: 'oauthbearer', oauthBearerProvider: () => flaky().then(() => ({ value: provider.token('ann') })) },
      {
        mechanism: 'plain',
        authenticationProvider: (args) => ({
          authenticate: () => flaky().then(authenticationProvider(args).authenticate),
        }),
      },
    ]
    for (const sasl of mechanisms) {
      const consumer = new adapter.Kafka({ ...config, sasl, logLevel: 0 }).consumer({ groupId: sasl.mechanism })
      const outcome = Promise.withResolvers<unknown>()
      consumer.on(consumer.events.CRASH, ({ payload }) => outcome.resolve(payload.error))
      await consumer.subscribe({ topic: 'native', fromBeginning: true })
      await consumer.run({ eachMessage: async ({ message }) => outcome.resolve(message.offset) })
      assert.equal(await outcome.promise.finally(() => consumer.disconnect()), '0')
    }
  })

  await t.test('it runs on the oldest supported Node', async (t) => {
    const node = await oldestNode()
    if (node === null) return t.skip('that version of Node cannot be installed here')
    await roundTrip('oldest', node)
  })

  await testEnvironments(t, directory, 'kafkajs')

  await t.test('it needs no native module', async () => {
    for (const name of ['snappy', 'lz4-napi', '@node-rs/crc32'])
      rmSync(directory.of('node_modules', name), { recursive: true })
    await roundTrip('portable')
  })
})
