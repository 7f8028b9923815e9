/**
 * An identity provider for tests on 127.0.0.1, over HTTP or HTTPS. `/keys` returns its public key, `/token` issues
 * tokens to one client, and `/token-for-others` issues tokens whose audience is not the broker.
 */
import { readFileSync } from 'node:fs'
import { createServer as createHttpServer, type Server } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { deferred } from '@ottla/base'
import { TestProvider } from '@ottla/broker/testing/identity-provider.ts'
import type { CertifiedKey } from './certificates.ts'

export const PROVIDER_CLIENT = { id: 'warehouse', secret: 'open;sesame' }
const TOKEN_SECONDS = 600

export class IdentityProvider implements AsyncDisposable {
  #signer = new TestProvider('first', 'RS256')
  readonly #server: Server
  readonly #scheme: string
  /** The lifetime of the issued tokens, in seconds. */
  tokenSeconds = TOKEN_SECONDS
  /** The claims that all tokens have in addition. */
  claims: Readonly<Record<string, unknown>> = {}
  /** While this is set, the provider drops all requests. */
  isUnreachable = false

  private constructor(certificate: CertifiedKey | undefined) {
    this.#scheme = certificate === undefined ? 'http' : 'https'
    const tls = certificate && { cert: readFileSync(certificate.cert), key: readFileSync(certificate.key) }
    this.#server = tls === undefined ? createHttpServer() : createHttpsServer(tls)
    this.#server.on('request', ({ url, headers }, response) => {
      if (this.isUnreachable) return void response.destroy()
      const isKnown = headers.authorization === `Basic ${btoa(`${PROVIDER_CLIENT.id}:${PROVIDER_CLIENT.secret}`)}`
      const [status, body] =
        url === '/keys'
          ? [200, this.#signer.keySet()]
          : isKnown
            ? [
                200,
                JSON.stringify({
                  access_token: this.token(PROVIDER_CLIENT.id, url === '/token-for-others' ? { aud: 'others' } : {}),
                  token_type: 'Bearer',
                  expires_in: this.tokenSeconds,
                }),
              ]
            : [401, '{"error":"invalid_client"}']
      response.writeHead(status, { 'content-type': 'application/json' }).end(body)
    })
  }

  static async start(certificate?: CertifiedKey): Promise<IdentityProvider> {
    const provider = new IdentityProvider(certificate)
    const { promise, resolve } = deferred<void>()
    provider.#server.listen(0, '127.0.0.1', resolve)
    await promise
    return provider
  }

  urlOf(path: 'keys' | 'token' | 'token-for-others'): string {
    return `${this.#scheme}://127.0.0.1:${(this.#server.address() as AddressInfo).port}/${path}`
  }

  /** Replaces the key. The provider no longer publishes the old one. */
  rotateKey(id: string): void {
    this.#signer = new TestProvider(id)
  }

  token(user: string, claims: Readonly<Record<string, unknown>> = {}): string {
    const now = Math.floor(Date.now() / 1000)
    return this.#signer.token({
      sub: user,
      iat: now,
      exp: now + this.tokenSeconds,
      aud: 'kafka',
      scope: 'write',
      ...this.claims,
      ...claims,
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { promise, resolve } = deferred<void>()
    this.#server.close(() => resolve())
    this.#server.closeAllConnections()
    await promise
  }
}
