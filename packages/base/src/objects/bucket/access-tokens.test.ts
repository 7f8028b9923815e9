import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '../../deferred.ts'
import { LazyModule } from '../../lazy-module.ts'
import { systemClock } from '../../time/clock.ts'
import { AccessTokens, type Credential, loadOptionalPeer } from './access-tokens.ts'

const { signal } = new AbortController()

function tokensOf(credentials: Credential[], idleTimeoutMs = 120_000): AccessTokens {
  return new AccessTokens({ createCredential: () => credentials.shift()!, isRefusal: () => false, idleTimeoutMs })
}

test('a token is reused for a minute', async (t) => {
  let [nowMs, count] = [0, 0]
  t.mock.method(systemClock, 'monotonicMs', () => nowMs)
  const tokens = tokensOf([async () => `token ${++count}`])
  const headerAt = (atMs: number): Promise<string> => {
    nowMs = atMs
    return tokens.header(signal)
  }
  assert.deepEqual(
    [await headerAt(0), await headerAt(59_999), await headerAt(60_000)],
    ['token 1', 'token 1', 'token 2'],
  )
})

test('a credential that hangs is replaced', async (t) => {
  // The timeout's own timer does not keep the process alive.
  const alive = setInterval(() => {}, 1_000)
  t.after(() => clearInterval(alive))
  const tokens = tokensOf([() => deferred<string>().promise, async () => 'token'], 1)
  await assert.rejects(tokens.header(signal), { failure: 'unavailable', message: /timed out after 3 ms/ })
  assert.equal(await tokens.header(signal), 'token')
})

test('a caller that aborts does not end the renewal for the others', async () => {
  const [renewal, caller] = [deferred<string>(), new AbortController()]
  const tokens = tokensOf([() => renewal.promise])
  const [aborted, other] = [tokens.header(caller.signal), tokens.header(signal)]
  caller.abort(new Error('Timed out'))
  await assert.rejects(aborted, /Timed out/)
  renewal.resolve('token')
  assert.equal(await other, 'token')
})

test('the error for a missing library names the commands that install it', () => {
  const name = 'missing-library'
  assert.throws(() => loadOptionalPeer(new LazyModule(name), { name, user: 'The store' }), {
    name: 'MissingModuleError',
    message:
      /^The store needs the package missing-library \([^\n]*'missing-library'[^\n]*\)\. .*--global missing-library.*npm install missing-library.*npx/s,
  })
})

test('an error does not quote a key that was given instead of its path', async () => {
  const tokens = tokensOf([() => Promise.reject(new Error("ENOENT: open '-----BEGIN PRIVATE KEY-----\nhidden'"))])
  await assert.rejects(tokens.header(signal), { message: "cannot get an access token: ENOENT: open '…" })
})

test('a reason is one line, and quotes nothing of a text that is not JSON', async () => {
  for (const [reason, expected] of [
    ['a \r\n\tb', 'a b'],
    ['Bad: Unexpected token \'h\', "hidden\nkey" is not valid JSON', 'Bad: it is not JSON'],
    ['Bad: "hidden" is not valid JSON', 'Bad: it is not JSON'],
  ]) {
    const tokens = tokensOf([() => Promise.reject(new Error(reason))])
    await assert.rejects(tokens.header(signal), {
      failure: 'unavailable',
      message: `cannot get an access token: ${expected}`,
    })
  }
})

test('a caller that has already aborted gets no token', async () => {
  await assert.rejects(tokensOf([async () => 'token']).header(AbortSignal.abort(new Error('Stopped'))), /Stopped/)
})
