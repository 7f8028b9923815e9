import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SealedCookies } from './sealed-cookies.ts'

const cookiesAt = (url: string, secret = 'secret'): SealedCookies => new SealedCookies(new URL(url), secret)

for (const [url, expected] of [
  ['https://a.example/', /^__Host-ottla-\w{6}-n=v; Max-Age=2; Path=\/; HttpOnly; SameSite=Lax; Secure$/],
  ['https://a.example/b/', /^__Secure-ottla-\w{6}-n=v; Max-Age=2; Path=\/b\/; HttpOnly; SameSite=Lax; Secure$/],
  ['http://localhost/', /^ottla-\w{6}-n=v; Max-Age=2; Path=\/; HttpOnly; SameSite=Lax$/],
] as const) {
  test(`a cookie of ${url} has the strongest protection that browsers accept there`, () => {
    assert.match(cookiesAt(url).set('n', { value: 'v', lifetimeMs: 1_001 }), expected)
    assert.match(cookiesAt(url).clear('n'), /-n=; Max-Age=0;/)
  })
}

test('a console reads only its own cookies, also beside another one on the same host', () => {
  const [own, other] = [cookiesAt('http://localhost:1/'), cookiesAt('http://localhost:2/')]
  const pair = (cookies: SealedCookies, value: string) => cookies.set('n', { value, lifetimeMs: 1 }).split(';')[0]
  const bare = own.clear('bare').split('=')[0]
  const read = own.read(`n=plain; ${pair(own, 'own')}; ${pair(other, 'other')}; ${bare}`)
  assert.deepEqual(Object.fromEntries(read), { n: 'own', bare: '' })
  assert.equal(own.read(undefined).size, 0)
})

test('a sealed value opens only for the same purpose, address and secret', async () => {
  const url = 'https://a.example/'
  const sealed = await cookiesAt(url).seal('session', Buffer.from('token'))
  assert.equal(`${await cookiesAt(url).open('session', sealed)}`, 'token')
  assert.equal(await cookiesAt(url).open('attempt', sealed), null)
  assert.equal(await cookiesAt(`${url}b/`).open('session', sealed), null)
  assert.equal(await cookiesAt(url, 'other').open('session', sealed), null)
})

test('a failure of the platform is not taken for an invalid cookie', async (t) => {
  const cookies = new SealedCookies(new URL('https://kafka.example.com/'), 's'.repeat(32))
  const sealed = await cookies.seal('session', Buffer.of(1))
  t.mock.method(crypto.subtle, 'importKey', () => Promise.reject(new TypeError('No AES')))
  await assert.rejects(cookies.open('session', sealed), /No AES/)
})
