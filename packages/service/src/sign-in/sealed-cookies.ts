/**
 * The console's cookies. Scripts cannot read them, and browsers do not send them with the subrequests of other sites. A
 * sealed value is a compact JWE (RFC 7516) with AES-256-GCM. Each purpose has its own key, which HKDF derives from the
 * client secret and the console's URL.
 */
import { createHash, hkdfSync } from 'node:crypto'
import { JOSEError } from 'jose/errors'
import { compactDecrypt } from 'jose/jwe/compact/decrypt'
import { CompactEncrypt } from 'jose/jwe/compact/encrypt'

export type Purpose = 'attempt' | 'session'

const KEY_BYTES = 32
const HEADER = { alg: 'dir', enc: 'A256GCM' }
const ALLOWED = { keyManagementAlgorithms: [HEADER.alg], contentEncryptionAlgorithms: [HEADER.enc] }

export class SealedCookies {
  readonly #keys: Readonly<Record<Purpose, Uint8Array>>
  readonly #prefix: string
  readonly #attributes: string

  constructor(url: URL, secret: string) {
    const keyFor = (purpose: Purpose): Uint8Array =>
      new Uint8Array(hkdfSync('sha256', secret, url.href, `ottla console ${purpose}`, KEY_BYTES))
    this.#keys = { attempt: keyFor('attempt'), session: keyFor('session') }
    const isSecure = url.protocol === 'https:'
    // No other host can set a cookie whose name begins with `__Host-`, but such a cookie cannot be limited to a path.
    const protection = !isSecure ? '' : url.pathname === '/' ? '__Host-' : '__Secure-'
    // Cookies ignore ports, so the consoles of one host need different names.
    this.#prefix = `${protection}ottla-${createHash('sha256').update(url.href).digest('hex').slice(0, 6)}-`
    this.#attributes = `Path=${url.pathname}; HttpOnly; SameSite=Lax${isSecure ? '; Secure' : ''}`
  }

  /** Returns the console's cookies in a Cookie header, by name without the prefix. Browsers send the oldest first. */
  read(header: string | undefined): ReadonlyMap<string, string> {
    const pairs = (header ?? '').split(';').map((pair) => pair.trim().split('=', 2))
    const own = pairs.filter(([name]) => name!.startsWith(this.#prefix))
    return new Map(own.map(([name, value = '']) => [name!.slice(this.#prefix.length), value]))
  }

  /** Returns the value of a Set-Cookie header. */
  set(name: string, { value, lifetimeMs }: { readonly value: string; readonly lifetimeMs: number }): string {
    return `${this.#prefix}${name}=${value}; Max-Age=${Math.ceil(lifetimeMs / 1000)}; ${this.#attributes}`
  }

  clear(name: string): string {
    return this.set(name, { value: '', lifetimeMs: 0 })
  }

  async seal(purpose: Purpose, bytes: Uint8Array): Promise<string> {
    return await new CompactEncrypt(bytes).setProtectedHeader(HEADER).encrypt(this.#keys[purpose])
  }

  /** Resolves with null unless the text was sealed for this purpose, by a console with the same URL and secret. */
  async open(purpose: Purpose, text: string): Promise<Buffer | null> {
    try {
      return Buffer.from((await compactDecrypt(text, this.#keys[purpose], ALLOWED)).plaintext)
    } catch (error) {
      if (error instanceof JOSEError) return null
      throw error
    }
  }
}
