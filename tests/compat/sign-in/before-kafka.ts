/**
 * Runs the three services with `ottla serve` in front of Apache Kafka, whose listener accepts only the provider's
 * tokens.
 */
import assert from 'node:assert/strict'
import { openClient } from '@ottla/client'
import { createAcls, createTopics } from '@ottla/client/admin'
import { ApacheKafka } from '../../support/apache-kafka.ts'
import { startService } from '../../support/service-process.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { QUICK_JVM } from '../foreign/toolchains.ts'
import { CLIENT_SECRET, type Company, signIn } from './company.ts'

const MODULES = 'org.apache.kafka.common.security.oauthbearer'
const USER_CLAIM = 'sasl.oauthbearer.sub.claim.name'

/** The provider has the clients `services` and `billing`, and permits the console's redirects to `consolePort`. */
export async function beforeKafka({ provider, newPage }: Company, consolePort: number): Promise<void> {
  await using stack = new AsyncDisposableStack()
  const directory = stack.use(new TempDirectory('before-kafka'))
  const kafka = stack.use(await startKafka(provider, directory))
  const tokenUrl = `${provider.issuer}/protocol/openid-connect/token`
  const login = directory.write('services.properties', [
    'security.protocol=SASL_PLAINTEXT',
    'sasl.mechanism=OAUTHBEARER',
    `sasl.oauthbearer.token.endpoint.url=${tokenUrl}`,
    'sasl.oauthbearer.client.credentials.client.id=services',
    'sasl.oauthbearer.client.credentials.client.secret=SECRET',
  ])
  const cluster = [
    '-b',
    `127.0.0.1:${kafka.morePort}`,
    '--command-config',
    login,
    '--set',
    `${USER_CLAIM}=preferred_username`,
  ]
  const url = `http://localhost:${consolePort}`
  const settings = directory.write('console.properties', [
    `console.url=${url}`,
    `console.oidc.issuer=${provider.issuer}`,
    'console.oidc.client.id=console',
    `console.oidc.client.secret=${CLIENT_SECRET}`,
  ])
  stack.use(
    await startService(['console', ...cluster, '--config-file', settings, '--listen', `127.0.0.1:${consolePort}`]),
  )
  const registry = stack.use(await startService(['registry', ...cluster]))
  const gateway = stack.use(await startService(['gateway', ...cluster]))

  const body = new URLSearchParams({ grant_type: 'client_credentials', client_id: 'billing', client_secret: 'SECRET' })
  const { access_token: token } = (await (await fetch(tokenUrl, { method: 'POST', body })).json()) as {
    access_token: string
  }
  const statusesOf = (token: string, topic: string): Promise<number[]> => {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
    const calls = [
      [`${url}/api/v1/topics/${topic}/records`, { key: null, value: { text: 'one' } }],
      [`${registry.url}/subjects/${topic}-value/versions`, { schema: '"string"' }],
      [`${gateway.url}/topics/${topic}/records`, {}],
    ] as const
    return Array.fromAsync(
      calls,
      async ([to, json]) => (await fetch(to, { method: 'POST', headers, body: JSON.stringify(json) })).status,
    )
  }
  assert.deepEqual(await statusesOf(token, 'pay-in'), [200, 200, 200])
  assert.deepEqual(await statusesOf(token, 'salaries'), [403, 403, 403])
  assert.deepEqual(await statusesOf(`${token.slice(0, -8)}AAAAAAAA`, 'pay-in'), [401, 401, 401])

  const page = await newPage()
  await signIn(page, { url: `${url}/topics`, user: 'bob' })
  await page.getByRole('link', { name: 'pay-in', exact: true }).waitFor()
  assert.equal(await page.getByRole('link', { name: 'salaries', exact: true }).count(), 0)
  await page.context().close()
}

async function startKafka({ issuer, keysUrl }: Company['provider'], directory: TempDirectory): Promise<ApacheKafka> {
  const settings = {
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT',
    'listener.name.login.sasl.enabled.mechanisms': 'OAUTHBEARER',
    'listener.name.login.oauthbearer.sasl.jaas.config': `${MODULES}.OAuthBearerLoginModule required;`,
    'listener.name.login.oauthbearer.sasl.server.callback.handler.class': `${MODULES}.OAuthBearerValidatorCallbackHandler`,
    'sasl.oauthbearer.jwks.endpoint.url': keysUrl,
    'sasl.oauthbearer.expected.audience': 'kafka',
    'sasl.oauthbearer.expected.issuer': issuer,
    [USER_CLAIM]: 'preferred_username',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS;User:service-account-services',
    'transaction.state.log.num.partitions': '1',
    'offsets.topic.num.partitions': '1',
  }
  const jvm = [...QUICK_JVM, '-Xmx512M', `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${keysUrl}`]
  const kafka = await ApacheKafka.start({ directory: directory.path, settings, jvm, moreListener: 'LOGIN' })
  await using admin = await openClient({ bootstrap: kafka.bootstrap })
  await createTopics(admin, [{ name: 'pay-in' }, { name: 'salaries' }])
  const acl = {
    host: '*',
    permission: 'allow',
    operation: 'all',
    resourceType: 'topic',
    patternType: 'prefixed',
  } as const
  const users = ['User:bob', 'User:service-account-billing']
  await createAcls(
    admin,
    users.map((principal) => ({ ...acl, principal, resourceName: 'pay-' })),
  )
  return kafka
}
