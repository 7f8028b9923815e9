/**
 * The session of a signed-in browser, and its form in cookies. The session is JSON, in which the claims of each token
 * are decoded from base64, so that they compress well. It is compressed and sealed, and is the cookie `session-0` if it
 * fits. A larger one is split into `session-ID-0`, `session-ID-1` and so on, with an id of its own, so that two tabs
 * cannot mix their sessions. The first value begins with the number of cookies and a dot.
 */
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib'
import type { SealedCookies } from './sealed-cookies.ts'

export interface Session {
  /** The token that the brokers have accepted. */
  readonly accessToken: string
  /** Some providers need it to sign the user out. Null if it is too large. */
  readonly idToken: string | null
  /** The user that the token names. */
  readonly user: string
  /** The person's name, for display only. */
  readonly name: string
  /** When the browser left for the provider, and when it returned. */
  readonly begunMs: number
  readonly issuedMs: number
  readonly expiresMs: number
  /** From this time, opening a page renews the session first, so that it does not expire while the page loads. */
  readonly renewMs: number
}

/** The cookies of one session that a browser has sent. */
export interface StoredSession {
  readonly id: string
  readonly names: readonly string[]
  readonly first: string | undefined
  /** Null if a cookie is missing or invalid. The session may have expired. */
  readonly session: Session | null
}

/** With the other headers of the callback's response, one cookie must fit into nginx's `proxy_buffer_size` of 4 KiB. */
const COOKIE_LENGTH_MAX = 2_200
/**
 * The first cookie of a large session has only the JWE's header and initialization vector, because each waiting tab has
 * one.
 */
const HEAD_LENGTH = 57
export const COOKIES_MAX = 12
export const SESSION_LENGTH_MAX = COOKIES_MAX * COOKIE_LENGTH_MAX
/** Each session of a request costs a decryption. The newest are used. */
const SESSIONS_MAX = 50
/** The ID token is kept only if it fits into the URL of the provider's sign-out page, and the session stays small. */
const ID_TOKEN_LENGTH_MAX = 4_000
const LENGTH_WITH_ID_TOKEN_MAX = 2 * COOKIE_LENGTH_MAX
/** Brotli's best quality takes too long for the event loop. */
const COMPRESSION = { params: { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 16 } }
const NAME = /^session-(?:([\w-]+)-)?\d+$/

/** A JWT as its header, decoded claims and signature, or any other token as it is. */
type PackedToken = readonly [string, string, string] | string

export function cookieName(index: number, id = ''): string {
  return id === '' ? `session-${index}` : `session-${id}-${index}`
}

/** Returns the values of the session's cookies. Together they may be longer than SESSION_LENGTH_MAX. */
export async function sealSession(session: Session, cookies: SealedCookies): Promise<string[]> {
  const { accessToken, idToken } = session
  const json = JSON.stringify({ ...session, accessToken: packed(accessToken), idToken: idToken && packed(idToken) })
  const sealed = await cookies.seal('session', brotliCompressSync(json, COMPRESSION))
  if (idToken !== null && (idToken.length > ID_TOKEN_LENGTH_MAX || sealed.length > LENGTH_WITH_ID_TOKEN_MAX))
    return await sealSession({ ...session, idToken: null }, cookies)
  if (sealed.length <= COOKIE_LENGTH_MAX) return [`1.${sealed}`]
  const rest = sealed.slice(HEAD_LENGTH).match(new RegExp(`.{1,${COOKIE_LENGTH_MAX}}`, 'g'))!
  return [`${rest.length + 1}.${sealed.slice(0, HEAD_LENGTH)}`, ...rest]
}

/** Groups a browser's cookies by session. Complete sessions come first, the newest of them first. */
export async function storedSessions(
  sent: ReadonlyMap<string, string>,
  cookies: SealedCookies,
): Promise<StoredSession[]> {
  const all = [...sent.keys()].filter((name) => NAME.test(name))
  const byId = [...Map.groupBy(all, (name) => NAME.exec(name)![1] ?? '')].slice(-SESSIONS_MAX)
  const stored = await Array.fromAsync(byId, async ([id, names]) => {
    const valueAt = (index: number): string | undefined => sent.get(cookieName(index, id))
    return { id, names, first: valueAt(0), session: await openSession(valueAt, cookies) }
  })
  const rank = ({ session }: StoredSession): number => session?.issuedMs ?? -1
  return stored.toSorted((a, b) => rank(b) - rank(a))
}

/**
 * `valueAt` returns the value of each cookie. Resolves with null unless they form a session, which may have expired.
 */
export async function openSession(
  valueAt: (index: number) => string | undefined,
  cookies: SealedCookies,
): Promise<Session | null> {
  const [, count, first] = /^(\d\d?)\.(.+)$/.exec(valueAt(0) ?? '') ?? []
  if (first === undefined) return null
  const others = Array.from({ length: Number(count) - 1 }, (_, i) => valueAt(i + 1))
  const bytes = others.includes(undefined) ? null : await cookies.open('session', first + others.join(''))
  if (bytes === null) return null
  const { accessToken, idToken, ...rest } = JSON.parse(brotliDecompressSync(bytes).toString())
  return { ...rest, accessToken: unpacked(accessToken), idToken: idToken && unpacked(idToken) }
}

function packed(token: string): PackedToken {
  const [header = '', claims = '', signature = ''] = token.split('.')
  const parts = [header, Buffer.from(claims, 'base64url').toString(), signature] as const
  return unpacked(parts) === token ? parts : token
}

function unpacked(token: PackedToken): string {
  return typeof token === 'string' ? token : `${token[0]}.${Buffer.from(token[1]).toString('base64url')}.${token[2]}`
}
