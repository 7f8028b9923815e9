import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import {
  basicConstraints,
  type CertificateRequest,
  extendedKeyUsage,
  newIdentity,
  oneTimeIdentity,
  subjectAltName,
} from './certificate-writer.ts'
import { handshakeInMemory } from './memory-handshake.ts'

function written(request: Partial<CertificateRequest>): X509Certificate {
  const defaults = { subject: { CN: 'a' }, fromMs: 0, untilMs: 0, extensions: () => [basicConstraints(false)] }
  return new X509Certificate(newIdentity({ ...defaults, ...request }).chain)
}

test('a certificate has its names, addresses and purposes, and a positive serial number of its own', () => {
  const extensions = () => [subjectAltName(['a.test', '10.0.0.5', '0.1.2.3', '::1']), extendedKeyUsage(['clientAuth'])]
  const certificate = written({ subject: { O: 'Zoné', CN: 'a' }, extensions })
  assert.equal(certificate.subject, 'O=Zoné\nCN=a')
  assert.equal(
    certificate.subjectAltName,
    'DNS:a.test, IP Address:10.0.0.5, IP Address:0.1.2.3, IP Address:0:0:0:0:0:0:0:1',
  )
  assert.deepEqual(certificate.keyUsage, ['1.3.6.1.5.5.7.3.2'])
  assert.ok(certificate.verify(certificate.publicKey))
  assert.match(certificate.serialNumber, /^01[\dA-F]{32}$/)
  assert.notEqual(certificate.serialNumber, written({}).serialNumber)
})

test('a validity period is exact to the second, and changes its encoding in 2050', () => {
  const certificate = written({ fromMs: Date.UTC(2050) - 1, untilMs: Date.UTC(2050) })
  assert.deepEqual([+certificate.validFromDate, +certificate.validToDate], [Date.UTC(2050) - 1000, Date.UTC(2050)])
  assert.ok(certificate.raw.includes('\x17\x0d491231235959Z\x18\x0f20500101000000Z'))
})

test('a one-time identity is accepted by a client that trusts it, and is no CA', async () => {
  const [own, other] = [oneTimeIdentity(), oneTimeIdentity()]
  const client = { host: 'ottla', allowsPartialChain: false }
  await handshakeInMemory(own, { ...client, trusted: own.chain })
  await assert.rejects(handshakeInMemory(other, { ...client, trusted: own.chain }))
  assert.ok(new X509Certificate(own.chain).raw.includes(basicConstraints(false)))
})

test('a CA has a limit of intermediate CAs only if it is given one', () => {
  const hexOf = (ca: boolean | number) => basicConstraints(ca).toString('hex', 12)
  assert.deepEqual([false, true, 1].map(hexOf), ['3000', '30030101ff', '30060101ff020101'])
})
