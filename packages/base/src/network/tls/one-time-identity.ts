/** Makes a self-signed certificate (RFC 5280) for a temporary server. node:crypto cannot issue one. */
import { generateKeyPairSync, sign, X509Certificate } from 'node:crypto'
import { derOf } from './der.ts'
import type { TlsIdentity } from './tls-settings.ts'

const TAG = { integer: 0x02, bitString: 0x03, objectId: 0x06, text: 0x0c, time: 0x17, sequence: 0x30, set: 0x31 }
const COMMON_NAME = '550403'
const ECDSA_WITH_SHA256 = '2a8648ce3d040302'

/**
 * Returns a new key, and a certificate for a client that trusts only this certificate. It names no host. It is valid
 * from 2000 to 2049, so that the client's clock does not matter: its use ends when the key is discarded.
 */
export function oneTimeIdentity(): TlsIdentity {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const sequence = (...parts: Buffer[]) => derOf(TAG.sequence, ...parts)
  const objectId = (hex: string) => derOf(TAG.objectId, Buffer.from(hex, 'hex'))
  const algorithm = sequence(objectId(ECDSA_WITH_SHA256))
  const name = sequence(derOf(TAG.set, sequence(objectId(COMMON_NAME), derOf(TAG.text, Buffer.from('ottla')))))
  const validity = sequence(...['000101000000Z', '491231235959Z'].map((time) => derOf(TAG.time, Buffer.from(time))))
  const serialNumber = derOf(TAG.integer, Buffer.of(1))
  const spki = publicKey.export({ type: 'spki', format: 'der' })
  const signed = sequence(serialNumber, algorithm, name, validity, name, spki)
  const signature = derOf(TAG.bitString, Buffer.of(0), sign('sha256', signed, privateKey))
  return {
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
    chain: new X509Certificate(sequence(signed, algorithm, signature)).toString(),
  }
}
