import assert from 'node:assert/strict'
import { test } from 'node:test'
import { run } from '../testing/cli-fixture.ts'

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
