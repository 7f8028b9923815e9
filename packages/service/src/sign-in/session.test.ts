import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { test } from 'node:test'
import { SealedCookies } from './sealed-cookies.ts'
import { cookieName, openSession, type Session, sealSession, storedSessions } from './session.ts'

const cookies = new SealedCookies(new URL('https://kafka.example.com/'), 'secret')
const SESSION: Session = {
  accessToken: 'token',
  idToken: null,
  user: 'ann',
  name: 'Ann',
  begunMs: 0,
  issuedMs: 0,
  expiresMs: 9,
  renewMs: 8,
}

/** Text that does not compress below three quarters. */
function noise(length: number, seed = ''): string {
  return Array.from({ length: length / 40 }, (_, i) => hash('sha256', `${seed}${i}`, 'base64url').slice(0, 40)).join('')
}

async function reopened(session: Session): Promise<Session | null> {
  const values = await sealSession(session, cookies)
  return await openSession((index) => values[index], cookies)
}

async function cookiesOf(id: string, more: Partial<Session>): Promise<[string, string][]> {
  return (await sealSession({ ...SESSION, ...more }, cookies)).map((value, i) => [cookieName(i, id), value])
}

test('the ID token is kept only if it fits into an address, and the session stays small', async () => {
  const idTokenOf = async (more: Partial<Session>) => (await reopened({ ...SESSION, ...more }))!.idToken
  assert.equal(await idTokenOf({ idToken: 'x'.repeat(4_000) }), 'x'.repeat(4_000))
  assert.equal(await idTokenOf({ idToken: 'x'.repeat(4_001) }), null)
  assert.equal(await idTokenOf({ idToken: 'id', accessToken: noise(3_000) }), 'id')
  assert.equal(await idTokenOf({ idToken: 'id', accessToken: noise(5_000) }), null)
})

test('a session of ten or more cookies opens, and none opens without one of its cookies', async () => {
  const session = { ...SESSION, accessToken: noise(22_000) }
  const values = await sealSession(session, cookies)
  assert.ok(values.length >= 10 && values.every(({ length }) => length <= 2_200))
  assert.deepEqual(await reopened(session), session)
  for (const missing of values.keys())
    assert.equal(await openSession((index) => (index === missing ? undefined : values[index]), cookies), null)
})

test('complete sessions come first, the newest of them first, and other cookies are no sessions', async () => {
  const sent = new Map([
    ...(await cookiesOf('half', { issuedMs: 9, accessToken: noise(3_000) })).slice(0, -1),
    ...(await cookiesOf('', {})),
    ...(await cookiesOf('mid', { issuedMs: 1 })),
    ...(await cookiesOf('n-w_', { issuedMs: 2 })),
    ['session-tail-11', 'a'],
    ['attempt-session-0', 'a'],
    ['session-0x', 'a'],
  ])
  const stored = await storedSessions(sent, cookies)
  assert.deepEqual(
    stored.map(({ id, names, session }) => `${id} ${names.length} ${session?.user}`),
    ['n-w_ 1 ann', 'mid 1 ann', ' 1 ann', 'half 2 undefined', 'tail 1 undefined'],
  )
})

test('of very many sessions, only the last ones are opened', async () => {
  const stale = Array.from({ length: 60 }, (_, i) => [cookieName(0, `s${i}`), '1.a'] as const)
  const stored = await storedSessions(new Map([...stale, ...(await cookiesOf('last', {}))]), cookies)
  assert.deepEqual([stored.length, stored[0]!.id, stored[0]!.session], [50, 'last', SESSION])
})
