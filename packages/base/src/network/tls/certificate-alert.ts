/**
 * Encodes the fatal alert with which a server rejects a client's certificate. Clients treat an alert as an
 * authentication error, but retry after a plain close. Node lets OpenSSL accept any certificate, and has no call that
 * sends an alert, so this file builds the record.
 *
 * Invariant: the alert is the first record after the server's hello flight, and the last one of the connection. In TLS
 * 1.2 it precedes the server's ChangeCipherSpec, so it is not encrypted. In TLS 1.3 it is record 0 under the server's
 * first application traffic secret.
 */
import { type CipherGCMTypes, createCipheriv, createHmac } from 'node:crypto'
import type { Server, TLSSocket } from 'node:tls'

/** RFC 8446, section 6. */
const ALERTS = {
  handshakeFailure: 40,
  badCertificate: 42,
  unsupportedCertificate: 43,
  certificateExpired: 45,
  unknownCa: 48,
  certificateRequired: 116,
} as const

const FATAL = 2
const CONTENT_TYPE = { alert: 21, applicationData: 23 } as const
const IV_BYTES = 12

/** The algorithms of a TLS 1.3 cipher suite. */
interface Suite {
  readonly cipher: string
  readonly keyBytes: number
  readonly tagBytes: number
  readonly hash: string
}

const SUITES: Readonly<Record<string, Suite>> = {
  TLS_AES_128_GCM_SHA256: { cipher: 'aes-128-gcm', keyBytes: 16, tagBytes: 16, hash: 'sha256' },
  TLS_AES_256_GCM_SHA384: { cipher: 'aes-256-gcm', keyBytes: 32, tagBytes: 16, hash: 'sha384' },
  TLS_CHACHA20_POLY1305_SHA256: { cipher: 'chacha20-poly1305', keyBytes: 32, tagBytes: 16, hash: 'sha256' },
  TLS_AES_128_CCM_SHA256: { cipher: 'aes-128-ccm', keyBytes: 16, tagBytes: 16, hash: 'sha256' },
  TLS_AES_128_CCM_8_SHA256: { cipher: 'aes-128-ccm', keyBytes: 16, tagBytes: 8, hash: 'sha256' },
}

export class CertificateAlerts {
  /** The secrets of TLS 1.3 handshakes that are in progress. */
  readonly #secrets = new WeakMap<TLSSocket, Buffer>()

  watch(server: Server): void {
    server.on('keylog', (line, socket) => {
      const [label, , secret] = line.toString().trim().split(' ')
      if (label === 'SERVER_TRAFFIC_SECRET_0') this.#secrets.set(socket, Buffer.from(secret!, 'hex'))
    })
  }

  forget(socket: TLSSocket): void {
    this.#secrets.delete(socket)
  }

  /**
   * `reason` is OpenSSL's verification error, or null for a missing certificate. Returns null if the runtime does not
   * expose the secret.
   */
  record(socket: TLSSocket, reason: string | null): Buffer | null {
    if (socket.getProtocol() === 'TLSv1.2') {
      const alert = Buffer.of(FATAL, reason === null ? ALERTS.handshakeFailure : alertFor(reason))
      return Buffer.concat([recordHeader(CONTENT_TYPE.alert, alert.length), alert])
    }
    const [secret, suite] = [this.#secrets.get(socket), SUITES[socket.getCipher()?.standardName]]
    if (secret === undefined || suite === undefined) return null
    const description = reason === null ? ALERTS.certificateRequired : alertFor(reason)
    return firstRecord(Buffer.of(FATAL, description, CONTENT_TYPE.alert), { secret, suite })
  }
}

function alertFor(reason: string): number {
  if (reason === 'CERT_HAS_EXPIRED') return ALERTS.certificateExpired
  if (reason === 'INVALID_PURPOSE') return ALERTS.unsupportedCertificate
  // A signature fails if the issuer only shares its name with a trusted CA.
  return /ISSUER|SELF_SIGNED|SIGNATURE|UNTRUSTED/.test(reason) ? ALERTS.unknownCa : ALERTS.badCertificate
}

function recordHeader(contentType: number, length: number): Buffer {
  return Buffer.of(contentType, 3, 3, 0, length)
}

/** RFC 8446, sections 5.2 and 7.3. The nonce of record 0 is the IV itself. */
function firstRecord(plaintext: Buffer, { secret, suite }: { secret: Buffer; suite: Suite }): Buffer {
  // HKDF-Expand-Label with an empty context. One block of the hash is enough.
  const expand = (name: string, length: number): Buffer => {
    const label = Buffer.from(`tls13 ${name}`)
    const info = Buffer.of(0, length, label.length, ...label, 0)
    return createHmac(suite.hash, secret).update(info).update(Buffer.of(1)).digest().subarray(0, length)
  }
  const header = recordHeader(CONTENT_TYPE.applicationData, plaintext.length + suite.tagBytes)
  const [key, iv] = [expand('key', suite.keyBytes), expand('iv', IV_BYTES)]
  const cipher = createCipheriv(suite.cipher as CipherGCMTypes, key, iv, { authTagLength: suite.tagBytes })
  cipher.setAAD(header, { plaintextLength: plaintext.length })
  return Buffer.concat([header, cipher.update(plaintext), cipher.final(), cipher.getAuthTag()])
}
