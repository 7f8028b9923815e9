/** Tests the sources of S3 credentials. All AWS services are stubbed by small servers on 127.0.0.1. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, afterEach, type TestContext, test } from 'node:test'
import { locationOf, useKeys, useVariables } from '../../testing/s3-fixture.ts'
import { S3Server } from '../../testing/s3-server.ts'
import { SilentServer } from '../../testing/silent-server.ts'
import type { S3Location } from './s3-client.ts'
import { S3ObjectStore } from './s3-store.ts'

const folder = mkdtempSync(join(tmpdir(), 'ottla-credentials-'))
after(() => rmSync(folder, { recursive: true, force: true }))
afterEach(useKeys)

function file(name: string, content: string): string {
  const path = join(folder, name)
  writeFileSync(path, content)
  return path
}

async function service(t: TestContext, handler: RequestListener): Promise<string> {
  const server = createServer(handler).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.after(() => {
    server.close()
    server.closeAllConnections()
  })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** The credential scope of a request's signature: `KEY/DATE/REGION/…`. */
async function signedWith(server: S3Server, options: Partial<S3Location> = {}): Promise<string[]> {
  await using store = await S3ObjectStore.open(locationOf(server, options))
  await store.list('')
  return /Credential=([^,]+)/.exec(server.requests[0]!.headers.authorization!)![1]!.split('/')
}

async function keyUsed(): Promise<string> {
  await using server = await S3Server.start()
  return (await signedWith(server))[0]!
}

const SOON = new Date(Date.now() + 3_600_000).toISOString()
const ROLE = { AccessKeyId: 'of-role', SecretAccessKey: 'secret', Token: 'token', Expiration: SOON }

test('loads credentials from the environment', async () => {
  useVariables({ AWS_ACCESS_KEY_ID: 'of-environment', AWS_SECRET_ACCESS_KEY: 'secret' })
  assert.equal(await keyUsed(), 'of-environment')
})

test('loads credentials from an AWS profile', async () => {
  const content =
    '[default]\naws_access_key_id=no\naws_secret_access_key=no\n[a]\naws_access_key_id=of-file\naws_secret_access_key=x\n'
  useVariables({ AWS_SHARED_CREDENTIALS_FILE: file('credentials', content), AWS_PROFILE: 'a' })
  assert.equal(await keyUsed(), 'of-file')
})

test('loads credentials from a web identity, as in Kubernetes', async (t) => {
  let body = ''
  const url = await service(t, async (request, response) => {
    for await (const chunk of request) body += chunk
    const { AccessKeyId, SecretAccessKey, Token, Expiration } = ROLE
    const keys = `<AccessKeyId>${AccessKeyId}</AccessKeyId><SecretAccessKey>${SecretAccessKey}</SecretAccessKey>`
    const rest = `<SessionToken>${Token}</SessionToken><Expiration>${Expiration}</Expiration>`
    const result = `<AssumeRoleWithWebIdentityResult><Credentials>${keys}${rest}</Credentials></AssumeRoleWithWebIdentityResult>`
    response.setHeader('content-type', 'text/xml')
    response.end(`<AssumeRoleWithWebIdentityResponse>${result}</AssumeRoleWithWebIdentityResponse>`)
  })
  useVariables({
    AWS_ENDPOINT_URL_STS: url,
    AWS_REGION: 'eu-west-1',
    AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/ottla',
    AWS_WEB_IDENTITY_TOKEN_FILE: file('token', 'identity'),
  })
  assert.equal(await keyUsed(), 'of-role')
  assert.match(body, /WebIdentityToken=identity/)
})

test('loads credentials from a container role', async (t) => {
  const url = await service(t, (_request, response) => void response.end(JSON.stringify(ROLE)))
  useVariables({ AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/role` })
  assert.equal(await keyUsed(), 'of-role')
})

test('loads credentials from an instance role', async (t) => {
  const url = await service(t, ({ url, headers }, response) => {
    if (url === '/latest/api/token') return void response.end('token')
    assert.equal(headers['x-aws-ec2-metadata-token'], 'token')
    response.end(url!.endsWith('/ottla') ? JSON.stringify({ Code: 'Success', ...ROLE }) : 'ottla')
  })
  useVariables({ AWS_EC2_METADATA_DISABLED: 'false', AWS_EC2_METADATA_SERVICE_ENDPOINT: url })
  assert.equal(await keyUsed(), 'of-role')
})

test('reads the region and the endpoint from the environment', async () => {
  await using server = await S3Server.start()
  const keys = { AWS_ACCESS_KEY_ID: 'key', AWS_SECRET_ACCESS_KEY: 'secret', AWS_ENDPOINT_URL_S3: server.endpoint }
  useVariables({ ...keys, AWS_REGION: 'eu-west-1' })
  assert.equal((await signedWith(server, { endpoint: null }))[2], 'eu-west-1')
  useVariables(keys)
  await assert.rejects(signedWith(server, { endpoint: null }), {
    name: 'ObjectStoreError',
    message: /Region is missing/,
  })
})

test('with a custom endpoint, takes the region from the option, then from AWS_REGION, and defaults to us-east-1', async () => {
  const keys = { AWS_ACCESS_KEY_ID: 'key', AWS_SECRET_ACCESS_KEY: 'secret' }
  for (const [region, variables, expected] of [
    ['garage', { AWS_REGION: 'eu-west-1' }, 'garage'],
    [null, { AWS_REGION: 'eu-west-1' }, 'eu-west-1'],
    [null, {}, 'us-east-1'],
  ] as const) {
    await using server = await S3Server.start()
    useVariables({ ...keys, ...variables })
    assert.equal((await signedWith(server, { region }))[2], expected)
  }
})

test('missing credentials cause a descriptive error', async () => {
  useVariables({})
  await assert.rejects(keyUsed(), { name: 'ObjectStoreError', message: /Could not load credentials/ })
})

async function assertTimesOut(silent: SilentServer): Promise<void> {
  await using server = await S3Server.start()
  await assert.rejects(signedWith(server, { idleTimeoutMs: 30 }), { name: 'ObjectStoreError', message: /30 ms/ })
  await silent.abandoned()
}

test('a request to STS that gets no response times out', async () => {
  using silent = await SilentServer.start()
  useVariables({
    AWS_ENDPOINT_URL_STS: `http://${silent.address}`,
    AWS_REGION: 'eu-west-1',
    AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/ottla',
    AWS_WEB_IDENTITY_TOKEN_FILE: file('token', 'identity'),
  })
  await assertTimesOut(silent)
})

test('a request to AWS SSO that gets no response times out', async (t) => {
  using silent = await SilentServer.start()
  const url = `http://${silent.address}`
  const home = process.env['HOME']
  t.after(() => (home === undefined ? delete process.env['HOME'] : Object.assign(process.env, { HOME: home })))
  process.env['HOME'] = folder
  mkdirSync(join(folder, '.aws/sso/cache'), { recursive: true })
  const cached = `.aws/sso/cache/${createHash('sha1').update(url).digest('hex')}.json`
  file(cached, JSON.stringify({ accessToken: 'token', expiresAt: SOON }))
  const profile = `[default]\nsso_start_url=${url}\nsso_region=eu-west-1\nsso_account_id=123456789012\nsso_role_name=ottla\n`
  useVariables({ AWS_CONFIG_FILE: file('sso-config', profile), AWS_ENDPOINT_URL_SSO: url })
  await assertTimesOut(silent)
})
