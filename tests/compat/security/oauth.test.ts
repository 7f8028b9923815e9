/**
 * Clients authenticate with tokens from an identity provider (OAUTHBEARER): Ottla's client, Java, librdkafka and
 * kafkajs.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { openClient } from '@ottla/client'
import { createTopics, listTopics } from '@ottla/client/admin'
import { type ClientCredentialsOptions, clientCredentials } from '@ottla/client/client-credentials'
import { AuthenticationError } from '@ottla/client/errors'
import kafkajs from 'kafkajs'
import { kafkaJars, kafkaObstacle } from '../../support/apache-kafka.ts'
import { CertificateAuthority } from '../../support/certificates.ts'
import { needs } from '../../support/debian.ts'
import { IdentityProvider, PROVIDER_CLIENT } from '../../support/identity-provider.ts'
import { OTTLA, PYTHON, run, succeed } from '../../support/processes.ts'
import { startSecured, storeSettings } from '../../support/secured-broker.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const { Kafka, logLevel } = kafkajs
const directory = new TempDirectory('oauth')
after(() => directory[Symbol.dispose]())

const trustIn = ({ cert }: CertificateAuthority): string =>
  `ssl.truststore.type="PEM" ssl.truststore.location="${cert}"`

const settingsOf = (issuer: CertificateAuthority, provider: IdentityProvider): string[] => [
  'sasl.enabled.mechanisms=OAUTHBEARER',
  `sasl.oauthbearer.jwks.endpoint.url=${provider.urlOf('keys')}`,
  'sasl.oauthbearer.allow.unverified.issuer=true',
  'sasl.oauthbearer.expected.audience=kafka',
  `listener.name.sasl_ssl.oauthbearer.sasl.jaas.config=OAuthBearerLoginModule required ${trustIn(issuer)};`,
  'listener.name.sasl_ssl.oauthbearer.sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler',
  'sasl.oauthbearer.groups.claim.name=realm_access.roles',
  `super.users=User:${PROVIDER_CLIENT.id}`,
]

test('OAUTHBEARER works with Ottla, Java, librdkafka and kafkajs clients, and rejects a token for another audience', {
  ...(await needs('python3-confluent-kafka', 'openssl')),
}, async (t) => {
  using issuer = await CertificateAuthority.make()
  await using provider = await IdentityProvider.start(await issuer.certify('provider'))
  await using broker = await startSecured({ directory, issuer, settings: settingsOf(issuer, provider) })
  const { bootstrap } = broker
  const ssl = { ca: readFileSync(issuer.cert, 'utf8') }
  const token = (claims = {}) => provider.token(PROVIDER_CLIENT.id, claims)

  await t.test('Ottla’s client and kafkajs accept a token provider function', async () => {
    await using client = await openClient({ bootstrap, ssl, sasl: { mechanism: 'oauthbearer', token: () => token() } })
    await createTopics(client, [{ name: 'caves' }])
    const oauthBearerProvider = async () => ({ value: token() })
    const sasl = { mechanism: 'oauthbearer', oauthBearerProvider } as const
    const other = new Kafka({ brokers: [bootstrap], ssl, sasl, logLevel: logLevel.NOTHING }).admin()
    await other.connect()
    assert.deepEqual(
      await other.listTopics(),
      await listTopics(client).then((topics) => topics.map(({ name }) => name)),
    )
    await other.disconnect()
  })

  await t.test('clientCredentials fetches a token from a provider with a private CA', async () => {
    const account = { url: provider.urlOf('token'), clientId: PROVIDER_CLIENT.id, clientSecret: PROVIDER_CLIENT.secret }
    const openWith = (more: Partial<ClientCredentialsOptions>) =>
      openClient({
        bootstrap,
        ssl,
        sasl: { mechanism: 'oauthbearer', token: clientCredentials({ ...account, ...more }) },
      })
    await using client = await openWith({ ssl })
    assert.equal((await listTopics(client))[0]?.name, 'caves')
    await assert.rejects(openWith({ ssl, clientSecret: 'wrong' }), /AuthenticationError: .*status 401, invalid_client/)
    await assert.rejects(openWith({}), /certificate/)
  })

  await t.test('a rejected token is reported to the client, and the reason is logged', async () => {
    const before = broker.logLines.length
    const sasl = { mechanism: 'oauthbearer', token: () => token({ aud: 'web' }) } as const
    await assert.rejects(openClient({ bootstrap, ssl, sasl }), (error: Error) => {
      return error instanceof AuthenticationError && /with a token: \{"status":"invalid_token"\}/.test(error.message)
    })
    const logged = (await broker.logLinesFrom(before, 1)).join('\n')
    assert.match(
      logged,
      /Authentication failed for user ..?warehouse..? at 127\.0\.0\.1: the token has unexpected audience ..?web/,
    )
  })

  await t.test('librdkafka', async () => {
    const script = join(import.meta.dirname, '../../support/clients/confluent_token.py')
    const list = (text: string) => run(PYTHON, [script, bootstrap, issuer.cert, text, `${Date.now() / 1000 + 500}`])
    assert.equal((await list(token())).output.toString().trim(), 'caves')
    assert.match((await list(token({ exp: 1, iat: 0 }))).errors, /invalid_token/)
  })

  const config = directory.write('client.properties', [
    'security.protocol=SASL_SSL',
    ...storeSettings({ trustStore: issuer.cert }),
    'sasl.mechanism=OAUTHBEARER',
    `sasl.oauthbearer.token.endpoint.url=${provider.urlOf('token')}`,
    `sasl.oauthbearer.client.credentials.client.id=${PROVIDER_CLIENT.id}`,
    `sasl.oauthbearer.client.credentials.client.secret=${PROVIDER_CLIENT.secret}`,
    'sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler',
    `sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required ${trustIn(issuer)};`,
  ])

  await t.test('Ottla’s CLI fetches its token from the identity provider', async () => {
    const { output } = await succeed(OTTLA, ['topic', 'list', '-b', bootstrap, '--command-config', config])
    assert.match(output.toString(), /caves/)
  })

  const obstacle = kafkaObstacle()
  await t.test(
    'Java’s tools fetch their token with the same properties file',
    obstacle === null ? {} : { skip: obstacle },
    async () => {
      const allowed = `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${provider.urlOf('token')}`
      const javaArgs = [allowed, '-Xmx256M', '-cp', join(await kafkaJars(), '*'), 'org.apache.kafka.tools.TopicCommand']
      const args = ['--bootstrap-server', bootstrap, '--command-config', config, '--list']
      const { output } = await succeed('java', [...javaArgs, ...args])
      assert.equal(output.toString().trim(), 'caves')
    },
  )

  await t.test('kafka-acls adds the ACL of a group', obstacle === null ? {} : { skip: obstacle }, async () => {
    const allowed = `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${provider.urlOf('token')}`
    const javaArgs = [allowed, '-Xmx256M', '-cp', join(await kafkaJars(), '*'), 'org.apache.kafka.tools.AclCommand']
    const acl = ['--add', '--allow-principal', 'Group:miners', '--operation', 'Read', '--topic', 'caves']
    await succeed('java', [...javaArgs, '--bootstrap-server', bootstrap, '--command-config', config, ...acl])
    for (const [role, visible] of [
      ['miners', ['caves']],
      ['bakers', []],
    ] as const) {
      const sasl = {
        mechanism: 'oauthbearer',
        token: () => provider.token('ann', { realm_access: { roles: [role] } }),
      } as const
      await using client = await openClient({ bootstrap, ssl, sasl })
      assert.deepEqual(
        (await listTopics(client)).map(({ name }) => name),
        visible,
      )
    }
  })
})
