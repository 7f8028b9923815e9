import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '@ottla/base/time'
import { IdentityProvider, PROVIDER_CLIENT } from '../../../../tests/support/identity-provider.ts'
import { run } from '../testing/cli-fixture.ts'
import { registryToken, tokenSettings } from './identity-provider.ts'

const URL_SETTING = 'sasl.oauthbearer.token.endpoint.url'
for (const [lines, code, expected] of [
  [[`${URL_SETTING}=file:///home/token`], 3, /Cannot reach/],
  [[`${URL_SETTING}=http://provider/token`], 2, /plaintext http to provider is insecure/],
  [[], 2, /"sasl\.oauthbearer\.token\.endpoint\.url" is missing/],
  [[`${URL_SETTING}=https://provider/token`], 2, /client\.credentials\.client\.id" is missing/],
  [
    [`${URL_SETTING}=https://provider/`, 'sasl.jaas.config=a.B required clientId="a" clientSecret="hush";'],
    3,
    /Cannot reach/,
  ],
] as const) {
  test(`exits with code ${code} for OAUTHBEARER with ${lines.join(', ') || 'nothing'}`, async () => {
    const all = ['security.protocol=SASL_SSL', 'sasl.mechanism=OAUTHBEARER', ...lines]
    const files = { '/home/a.properties': Buffer.from(all.join('\n')) }
    const result = await run(['topic', 'list', '--command-config', '/home/a.properties'], files)
    assert.equal(result.code, code, result.err)
    assert.match(result.err, expected)
    assert.doesNotMatch(result.err, /hush/)
  })
}

test("the tokens for the brokers and for the registry are renewed by the command's clock", async (t) => {
  await using provider = await IdentityProvider.start()
  const issued = t.mock.method(provider, 'token')
  let aheadMs = 0
  const clock = { wallMs: () => systemClock.wallMs() + aheadMs, monotonicMs: () => aheadMs }
  const values = new Map([
    [URL_SETTING, provider.urlOf('token')],
    ['sasl.oauthbearer.client.credentials.client.id', PROVIDER_CLIENT.id],
    ['sasl.oauthbearer.client.credentials.client.secret', PROVIDER_CLIENT.secret],
    ['bearer.auth.issuer.endpoint.url', provider.urlOf('token')],
    ['bearer.auth.client.id', PROVIDER_CLIENT.id],
    ['bearer.auth.client.secret', PROVIDER_CLIENT.secret],
  ])
  const sources = { values, clock, readFile: () => assert.fail(), tls: undefined }
  const tokens = [(await tokenSettings(null, sources)).token, registryToken(sources)]
  const counts: number[] = []
  for (aheadMs of [0, 0, 2000 * provider.tokenSeconds]) {
    for (const token of tokens) await token()
    counts.push(issued.mock.callCount())
  }
  assert.deepEqual(counts, [2, 2, 4])
})
