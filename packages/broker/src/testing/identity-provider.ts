/** For tests: an identity provider with one key, which signs arbitrary tokens. */
import { constants, generateKeyPairSync, type KeyObject, sign } from 'node:crypto'
import { HttpServer } from '@ottla/base/http'

type Fields = Readonly<Record<string, unknown>>

const KEYS: Readonly<Record<string, () => { publicKey: KeyObject; privateKey: KeyObject }>> = {
  RS: () => generateKeyPairSync('rsa', { modulusLength: 2048 }),
  PS: () => generateKeyPairSync('rsa', { modulusLength: 2048 }),
  ES256: () => generateKeyPairSync('ec', { namedCurve: 'P-256' }),
  ES384: () => generateKeyPairSync('ec', { namedCurve: 'P-384' }),
  ES512: () => generateKeyPairSync('ec', { namedCurve: 'P-521' }),
  EdDSA: () => generateKeyPairSync('ed25519'),
  Ed448: () => generateKeyPairSync('ed448'),
}

export class TestProvider {
  readonly #algorithm: string
  readonly #keyId: string
  readonly #keys: { publicKey: KeyObject; privateKey: KeyObject }

  constructor(keyId = 'one', algorithm = 'ES256') {
    this.#keyId = keyId
    this.#algorithm = algorithm === 'Ed448' ? 'EdDSA' : algorithm
    this.#keys = (KEYS[algorithm] ?? KEYS[algorithm.slice(0, 2)]!)()
  }

  /** Returns the public key as a JWK. */
  publicKey(more: Fields = {}): Fields {
    return { ...this.#keys.publicKey.export({ format: 'jwk' }), kid: this.#keyId, use: 'sig', ...more }
  }

  keySet(more: readonly unknown[] = []): string {
    return JSON.stringify({ keys: [...more, this.publicKey()] })
  }

  token(claims: Fields, header: Fields = {}): string {
    const fields = [{ alg: this.#algorithm, typ: 'JWT', kid: this.#keyId, ...header }, claims]
    const text = fields.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
    const hash = this.#algorithm === 'EdDSA' ? null : `sha${this.#algorithm.slice(2)}`
    const pss = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST }
    const form = this.#algorithm.startsWith('PS') ? pss : { dsaEncoding: 'ieee-p1363' as const }
    return `${text}.${sign(hash, Buffer.from(text), { key: this.#keys.privateKey, ...form }).toString('base64url')}`
  }
}

/** Starts a local endpoint that never has keys, and returns the settings of a broker that loads its keys from there. */
export async function providerWithoutKeys() {
  const respond = () => ({ status: 404, contentType: 'text/plain', body: 'no keys' })
  const server = await HttpServer.listen({ host: '127.0.0.1', port: 0, respond })
  const settings = {
    'sasl.enabled.mechanisms': 'OAUTHBEARER',
    'sasl.oauthbearer.jwks.endpoint.url': `http://127.0.0.1:${server.port}/keys`,
    'sasl.oauthbearer.expected.audience': 'kafka',
    'sasl.oauthbearer.expected.issuer': 'https://provider',
  }
  return { settings, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() }
}
