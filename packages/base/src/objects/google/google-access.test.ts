/**
 * Tests the sources of Google's credentials with the real library. Every service that it calls is a small server on
 * 127.0.0.1.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync, verify } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { inspect } from 'node:util'
import { LOCATION, ScriptedServer, SkippingTimers, useCloudVariables } from '../../testing/cloud-fixture.ts'
import type { ServerReply } from '../../testing/faulty-server.ts'
import { GoogleServer } from '../../testing/google-server.ts'
import { systemClock } from '../../time/clock.ts'
import { GoogleObjectStore } from './google-store.ts'

const folder = mkdtempSync(join(tmpdir(), 'ottla-credentials-'))
after(() => rmSync(folder, { recursive: true, force: true }))

function file(name: string, content: string | Buffer | object): string {
  const path = join(folder, name)
  writeFileSync(path, typeof content === 'string' || Buffer.isBuffer(content) ? content : JSON.stringify(content))
  return path
}

async function fixture(t: TestContext, variables: Record<string, string>) {
  const server = await GoogleServer.start()
  t.after(() => server[Symbol.asyncDispose]())
  useCloudVariables(t, variables)
  const store = GoogleObjectStore.open({ ...LOCATION, endpoint: server.endpoint }, new SkippingTimers())
  t.after(() => store[Symbol.asyncDispose]())
  const authorization = async (): Promise<string> => {
    await store.list('')
    return server.requests.at(-1)!.headers.authorization!
  }
  return { server, store, authorization }
}

function json(value: object, status = 200): ServerReply {
  const headers = { 'content-type': 'application/json', 'metadata-flavor': 'Google' }
  return { status, headers, body: JSON.stringify(value) }
}

function federation(tokenService: ScriptedServer): Record<string, string> {
  const configuration = {
    type: 'external_account',
    audience: '//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/pool/providers/cluster',
    subject_token_type: 'urn:ietf:params:oauth:token-type:jwt',
    token_url: `${tokenService.endpoint}/v1/token`,
    credential_source: { file: file('token', 'hidden-identity') },
  }
  return { GOOGLE_APPLICATION_CREDENTIALS: file('federation.json', configuration) }
}

test('gets one token for concurrent requests from the workload identity of GKE', async (t) => {
  await using identity = await ScriptedServer.start(() => json({ access_token: 'of-pod', expires_in: 3_600 }))
  const variables = { METADATA_SERVER_DETECTION: 'assume-present', GCE_METADATA_HOST: identity.endpoint }
  const { authorization } = await fixture(t, variables)
  assert.deepEqual(await Promise.all([authorization(), authorization()]), ['Bearer of-pod', 'Bearer of-pod'])
  assert.deepEqual(
    identity.requests.map(({ line }) => line.split('?')[0]),
    ['GET /computeMetadata/v1/instance/service-accounts/default/token'],
  )
})

test('exchanges a federated identity for a token, and prefers the endpoint option to an emulator', async (t) => {
  await using tokenService = await ScriptedServer.start(({ body }) =>
    json({ access_token: `for-${new URLSearchParams(`${body}`).get('subject_token')}`, expires_in: 3_600 }),
  )
  const { authorization } = await fixture(t, { ...federation(tokenService), STORAGE_EMULATOR_HOST: '127.0.0.1:9' })
  assert.equal(await authorization(), 'Bearer for-hidden-identity')
})

test('a rejected identity is denied without revealing it, until it is accepted', async (t) => {
  let reply = json({ error: 'invalid_grant', error_description: 'The audience does not match' }, 400)
  await using tokenService = await ScriptedServer.start(() => reply)
  const { store, authorization } = await fixture(t, federation(tokenService))
  const error = await store.list('').then(assert.fail.bind(null, 'listed'), (thrown) => thrown)
  assert.equal(error.failure, 'denied')
  assert.match(error.message, /cannot get an access token: .*invalid_grant.*The audience does not match/)
  assert.doesNotMatch(inspect(error, { depth: 10 }), /hidden/)
  reply = json({ access_token: 'accepted', expires_in: 3_600 })
  assert.equal(await authorization(), 'Bearer accepted')
})

test('a malformed key file is denied without quoting it, and the corrected file is used without a restart', async (t) => {
  const path = file('key.json', '{ "private_key": hidden }')
  const { store, authorization } = await fixture(t, { GOOGLE_APPLICATION_CREDENTIALS: path })
  await assert.rejects(store.list(''), {
    failure: 'denied',
    message: /^(?!.*hidden).*GOOGLE_APPLICATION_CREDENTIALS.*not JSON/,
  })

  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 })
  // Outside Google's own universe, the library signs the token itself. Otherwise it would call a fixed address of
  // Google.
  const account = { type: 'service_account', client_email: 'broker@example.test', universe_domain: 'example.test' }
  file('key.json', { ...account, private_key: privateKey.export({ type: 'pkcs8', format: 'pem' }) })
  const [, signed, signature] = /^Bearer (.+)\.(.+)$/.exec(await authorization())!
  assert.ok(verify('sha256', Buffer.from(signed!), publicKey, Buffer.from(signature!, 'base64url')))
})

test('missing credentials cause a descriptive error', async (t) => {
  // The library asks for the machine's identity only if this test runs in Google's cloud.
  await using identity = await ScriptedServer.start(() => json({}, 404))
  const { store } = await fixture(t, { GCE_METADATA_HOST: identity.endpoint })
  await assert.rejects(store.list(''), {
    failure: 'denied',
    message: /Could not load the default credentials|Not Found/,
  })
})

for (const [what, encode] of [
  ['UTF-8 with a BOM', (text: string) => Buffer.from(`\ufeff${text}\r\n`)],
  ['UTF-16LE', (text: string) => Buffer.from(`\ufeff${text}\r\n`, 'utf16le')],
  ['UTF-16BE', (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16()],
] as const) {
  test(`a credential file in ${what} works as a clean one`, async (t) => {
    t.mock.method(console, 'warn', () => {})
    await using tokenService = await ScriptedServer.start(() => json({ access_token: 'token', expires_in: 3_600 }))
    const text = readFileSync(federation(tokenService)['GOOGLE_APPLICATION_CREDENTIALS']!, 'utf8')
    const { authorization } = await fixture(t, { GOOGLE_APPLICATION_CREDENTIALS: file('encoded.json', encode(text)) })
    assert.equal(await authorization(), 'Bearer token')
  })
}

test('a key that is given instead of its path is denied without quoting it', async (t) => {
  const { store } = await fixture(t, { GOOGLE_APPLICATION_CREDENTIALS: '{ "private_key": "hidden" }' })
  await assert.rejects(store.list(''), { failure: 'denied', message: /^(?!.*hidden).*not the path of a readable file/ })
})

test('a token that the service rejects is replaced, at most once a minute', async (t) => {
  let [nowMs, count] = [0, 0]
  t.mock.method(systemClock, 'monotonicMs', () => nowMs)
  await using tokenService = await ScriptedServer.start(() => json({ access_token: `${++count}`, expires_in: 3_600 }))
  const { server, store, authorization } = await fixture(t, federation(tokenService))
  const rejection = { request: /^GET/, kind: 'refuse', status: 401, code: 'authError' } as const
  server.failNext(rejection)
  assert.equal(await authorization(), 'Bearer 2')
  server.failNext(rejection)
  await assert.rejects(store.list(''), { failure: 'denied', message: /status 401/ })
  nowMs = 60_000
  server.failNext(rejection)
  assert.equal(await authorization(), 'Bearer 3')
})

test('a key file with a BOM that lacks its key is denied by its name', async (t) => {
  const path = file('keyless.json', '\ufeff{ "type": "service_account", "client_email": "broker@example.test" }')
  const { store } = await fixture(t, { GOOGLE_APPLICATION_CREDENTIALS: path })
  await assert.rejects(store.list(''), {
    failure: 'denied',
    message: /keyless\.json" in GOOGLE_APPLICATION_CREDENTIALS is invalid: .*private_key/,
  })
})
