/** What Azurite cannot show. tests/chaos/objects/azurite.test.ts runs the store's contract. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import { inspect } from 'node:util'
import { selfSigned } from '../../testing/certificates.ts'
import { LOCATION, ScriptedServer, SkippingTimers, useCloudVariables } from '../../testing/cloud-fixture.ts'
import { Rejection, type ServerReply, type ServerRequest } from '../../testing/faulty-server.ts'
import { bytesSource } from '../object-store.ts'
import { diagnose, parseListing } from './azure-responses.ts'
import { AzureObjectStore } from './azure-store.ts'

const SMALL = bytesSource(Buffer.from('small'))
const SAS = { AZURE_STORAGE_SAS_TOKEN: 'sv=2026-02-06&sig=hidden%2B' }
const MODIFIED = 'Wed, 30 Dec 2026 08:00:00 GMT'

async function fixture(
  t: TestContext,
  respond: (request: ServerRequest) => ServerReply,
  variables: Record<string, string> = SAS,
) {
  const server = await ScriptedServer.start(respond)
  t.after(() => server[Symbol.asyncDispose]())
  useCloudVariables(t, variables)
  const store = AzureObjectStore.open({ ...LOCATION, account: 'shop', endpoint: server.endpoint }, new SkippingTimers())
  t.after(() => store[Symbol.asyncDispose]())
  return { server, store }
}

function blob(name: string, more = ''): string {
  const properties = `<Last-Modified>${MODIFIED}</Last-Modified>${more}<Content-Length>7</Content-Length><Content-MD5 />`
  return `<Blob><Name>${name}</Name><Properties>${properties}</Properties><OrMetadata /></Blob>`
}

function listing(blobs: readonly string[], next = ''): { body: string } {
  const marker = next === '' ? '<NextMarker />' : `<NextMarker>${next}</NextMarker>`
  const content = `<Prefix>a</Prefix><Blobs>${blobs.join('')}</Blobs>${marker}`
  return { body: `\ufeff<?xml version="1.0"?><EnumerationResults ContainerName="a">${content}</EnumerationResults>` }
}

test('an account with a hierarchical namespace is refused by name before anything is written', async (t) => {
  const { server, store } = await fixture(t, () => ({ headers: { 'x-ms-is-hns-enabled': 'true' } }))
  const refusal = { failure: 'denied', message: /^Cannot use container "ottla-test": .* hierarchical namespace/ }
  await assert.rejects(store.probe(), refusal)
  await assert.rejects(store.put('a', SMALL), refusal)
  assert.ok(server.requests.every(({ line }) => line.startsWith('GET /ottla-test?restype=account&comp=properties')))
})

test('a caller that accepts directories can write to such an account, and pages through its files in the order of the tree', async (t) => {
  const [directory, file] = ['directory', 'file'].map((type) => `<ResourceType>${type}</ResourceType>`)
  const tree = [blob('a', directory), blob('a/x', file), blob('a-b', directory), blob('a-b/x', file)]
  let exists = false
  const { server } = await fixture(t, ({ method, url, headers }) => {
    if (url.searchParams.get('restype') === 'account') return { headers: { 'x-ms-is-hns-enabled': 'true' } }
    if (method === 'GET') return listing(tree)
    if ((exists && headers['if-none-match']) || (headers['if-match'] ?? '"1"') !== '"1"')
      throw new Rejection(412, 'ConditionNotMet')
    exists = true
    return { status: 201, headers: { etag: '"1"' } }
  })
  const location = { ...LOCATION, prefix: '', account: 'shop', endpoint: server.endpoint, acceptsDirectories: true }
  await using store = AzureObjectStore.open(location, new SkippingTimers())
  await store.put('a/x', SMALL)
  const keys = async (after: string) => (await store.list('', { after })).map(({ key }) => key)
  assert.deepEqual([await keys(''), await keys('a/~'), await keys('a-b/x')], [['a/x', 'a-b/x'], ['a-b/x'], []])
})

test("if the account's properties are denied, its root directory refuses the store before anything is written", async (t) => {
  const { server, store } = await fixture(t, ({ method, url }) => {
    if (method === 'HEAD' && url.pathname === '/ottla-test/%2F') return {}
    throw new Rejection(403, 'AuthorizationPermissionMismatch')
  })
  await assert.rejects(store.put('a', SMALL), { failure: 'denied', message: /hierarchical namespace/ })
  assert.ok(server.requests.every(({ line }) => /^(GET|HEAD) /.test(line)))
})

for (const [what, directory, message] of [
  ['a directory', '<ResourceType>directory</ResourceType>', /hierarchical namespace/],
  ['another order', null, /does not list its objects in key order/],
] as const) {
  test(`if the account's properties are denied, ${what} in the listing of the probe's objects refuses the store`, async (t) => {
    const keys = new Set<string>()
    const { server, store } = await fixture(t, ({ method, url }) => {
      const key = url.pathname.replace('/ottla-test/', '')
      if (url.searchParams.get('restype') === 'account') throw new Rejection(403, 'AuthorizationPermissionMismatch')
      if (method === 'HEAD') throw new Rejection(404, 'BlobNotFound')
      if (method === 'PUT') keys.add(key)
      if (method === 'DELETE') keys.delete(key)
      if (method !== 'GET') return { status: 201, headers: { etag: '"1"' } }
      return listing([
        ...(directory === null ? [] : [blob('a', directory)]),
        ...[...keys].toReversed().map((one) => blob(one)),
      ])
    })
    await assert.rejects(store.put('a', SMALL), { failure: 'denied', message })
    assert.ok(server.requests.every(({ line }) => /^(GET|HEAD) /.test(line) || line.includes('/~probe-')))
    assert.equal(keys.size, 0)
  })
}

test('a listing is right if the endpoint ignores startFrom, and returns empty pages', async (t) => {
  const pages = [
    listing([blob('cluster-1/a')], '1'),
    listing([], '2'),
    listing([blob('cluster-1/b'), blob('cluster-1/c')]),
  ]
  const { server, store } = await fixture(t, ({ url }) => pages[Number(url.searchParams.get('marker'))]!)
  assert.deepEqual(await store.list('', { after: 'b' }), [{ key: 'c', size: 7, modifiedMs: Date.parse(MODIFIED) }])
  assert.match(server.requests[0]!.line, /&startFrom=cluster-1%2Fb&/)
})

test('a listing decodes the entities in names and markers', () => {
  const { entries, next } = parseListing(listing([blob('a&amp;lt;&#x41;&#66;')], '2!&amp;').body)
  assert.deepEqual([entries[0]!.key, next], ['a&lt;AB', '2!&'])
})

test('another document, or a listing without times, is not taken for a listing', () => {
  const whole = listing([blob('a')]).body
  for (const xml of ['', '<html></html>', whole.slice(0, -5), whole.replace(MODIFIED, '')]) {
    assert.throws(() => parseListing(xml), { failure: 'unavailable', message: /is not a listing/ })
  }
})

test('a key that Azure would change is denied', async (t) => {
  const { store } = await fixture(t, () => ({}))
  await assert.rejects(store.delete(['a./b']), { failure: 'denied', message: /ends with a dot/ })
})

test('a SAS is sent as it is, and no error reveals it', async (t) => {
  const { server, store } = await fixture(t, ({ url }) => ({ status: 403, body: `<html>Cannot forward ${url}</html>` }))
  const errors = [await store.list('').catch((error) => error)]
  assert.ok(server.requests[0]!.line.endsWith(`&${SAS.AZURE_STORAGE_SAS_TOKEN}`))
  await server[Symbol.asyncDispose]()
  errors.push(await store.list('').catch((error) => error))
  assert.deepEqual(
    errors.map(({ failure }) => failure),
    ['denied', 'unavailable'],
  )
  assert.doesNotMatch(inspect(errors, { depth: 10 }), /hidden/)
})

for (const [status, code, failure] of [
  [404, 'BlobNotFound', 'absent'],
  [404, 'ContainerNotFound', 'denied'],
  [412, 'ConditionNotMet', 'precondition-failed'],
  [409, 'BlobAlreadyExists', 'precondition-failed'],
  [412, 'LeaseIdMissing', 'denied'],
  [409, 'BlobImmutableDueToPolicy', 'denied'],
  [409, 'BlobArchived', 'denied'],
  [403, 'AuthorizationPermissionMismatch', 'denied'],
  [400, 'InvalidBlockList', 'conflict'],
  [503, 'ServerBusy', 'throttled'],
  [429, '', 'throttled'],
  [500, 'OperationTimedOut', 'unavailable'],
] as const) {
  test(`Azure's response ${status} ${code} means "${failure}"`, () => {
    assert.equal(diagnose({ status, headers: { 'x-ms-error-code': code }, text: '' }).failure, failure)
  })
}

for (const [detail, failure, reason] of [
  [`Request date header too old: '${MODIFIED}'`, 'unavailable', "this machine's clock is behind"],
  ['Signature not valid in the specified time frame: Start', 'denied', 'the SAS has expired, or is not valid yet'],
  ['Signature did not match. String to sign used was hidden', 'denied', 'Text'],
] as const) {
  test(`AuthenticationFailed with "${detail}" is ${failure}`, () => {
    const text = `<Code>AuthenticationFailed</Code><Message>Text</Message><AuthenticationErrorDetail>${detail}</AuthenticationErrorDetail>`
    assert.deepEqual(diagnose({ status: 403, headers: {}, text }), {
      failure,
      reason: `AuthenticationFailed: ${reason}`,
    })
  })
}

/**
 * Starts a stand-in for Entra ID, which the process trusts until the test ends. It issues a token for the secret
 * `hidden-right`.
 */
async function authority(t: TestContext): Promise<Record<string, string>> {
  const [identity, trusted] = [selfSigned('authority'), getCACertificates()]
  setDefaultCACertificates([identity.chain])
  t.after(() => setDefaultCACertificates(trusted))
  const server = await ScriptedServer.start(({ method, url, body }) => {
    const json = (value: object, status = 200) => ({ status, body: JSON.stringify(value) })
    const endpoint = `${url.origin}/tenant/v2.0`
    if (method === 'GET') {
      return json({ issuer: endpoint, token_endpoint: endpoint, authorization_endpoint: endpoint, jwks_uri: endpoint })
    }
    const form = new URLSearchParams(`${body}`)
    if ((form.get('client_assertion') ?? form.get('client_secret')) !== 'hidden-right') {
      return json({ error: 'invalid_client', error_description: 'AADSTS7000215: Invalid client secret provided.' }, 401)
    }
    return json({ token_type: 'Bearer', expires_in: 3_600, access_token: `for ${form.get('scope')}` })
  }, identity)
  t.after(() => server[Symbol.asyncDispose]())
  return { AZURE_AUTHORITY_HOST: server.endpoint, AZURE_TENANT_ID: 'tenant', AZURE_CLIENT_ID: 'client' }
}

test('gets a token from the workload identity of AKS', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'ottla-credentials-'))
  t.after(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'token'), 'hidden-right')
  const identity = {
    AZURE_TOKEN_CREDENTIALS: 'WorkloadIdentityCredential',
    AZURE_FEDERATED_TOKEN_FILE: join(folder, 'token'),
  }
  const { server, store } = await fixture(t, () => listing([]), { ...(await authority(t)), ...identity })
  await store.list('')
  assert.match(server.requests[0]!.headers.authorization!, /^Bearer for https:\/\/storage\.azure\.com\/\.default/)
})

test('a wrong client secret is denied without revealing it, until it is corrected', async (t) => {
  const { store } = await fixture(t, () => listing([]), {
    ...(await authority(t)),
    AZURE_CLIENT_SECRET: 'hidden-wrong',
  })
  const error = await store.list('').catch((thrown) => thrown)
  assert.equal(error.failure, 'denied')
  assert.match(error.message, /cannot get an access token: .*AADSTS7000215/)
  assert.doesNotMatch(inspect(error, { depth: 10 }), /hidden/)
  process.env['AZURE_CLIENT_SECRET'] = 'hidden-right'
  assert.deepEqual(await store.list(''), [])
})
