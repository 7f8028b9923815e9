/** Kafka's TLS settings, with key stores and certificates that openssl has written. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { rootCertificates } from 'node:tls'
import { selfSigned } from '@ottla/base/testing/certificates.ts'
import { clientTls, serverTls, TlsSettingsError } from '@ottla/base/tls'
import { subjectName } from '@ottla/broker/testing/internals.ts'
import { needs } from '../support/debian.ts'

const openssl = await needs('openssl')
const own = selfSigned('broker')
const other = selfSigned('other')
const PASSWORD = 'hush-hush'

/** A PKCS#12 file. The password is `PASSWORD`. */
function pkcs12(texts: string, ...more: readonly string[]): Buffer {
  const args = ['pkcs12', '-export', '-passout', `pass:${PASSWORD}`, ...more]
  return execFileSync('openssl', args, { input: texts, stdio: ['pipe', 'pipe', 'pipe'] })
}

const FILES: Readonly<Record<string, () => Buffer>> = {
  'own.pem': () => Buffer.from(`Bag Attributes: a note\n${own.key}${other.chain}${own.chain}`),
  'own.p12': () => pkcs12(own.key + own.chain),
  'with-authority.p12': () => pkcs12(own.key + own.chain + other.chain),
  'trusted.p12': () => pkcs12(own.chain + other.chain, '-nokeys'),
  'open.p12': () => pkcs12(own.chain + other.chain, '-nokeys', '-certpbe', 'NONE', '-nomac'),
  'old.p12': () => pkcs12(own.key + own.chain, '-certpbe', 'PBE-SHA1-3DES'),
  'own.jks': () => Buffer.from('feedfeed00000002', 'hex'),
  'damaged.p12': () => pkcs12(own.key + own.chain).subarray(0, 300),
}

const sources = (settings: Readonly<Record<string, string>>) => ({
  setting: (name: string) => settings[name] ?? null,
  readFile: (path: string): Buffer => {
    const file = FILES[path]
    if (file === undefined) throw new Error(`ENOENT: ${path}`)
    return file()
  },
})

const store = (location: string, password = PASSWORD) => ({
  'ssl.keystore.location': location,
  'ssl.keystore.password': password,
})
const subjects = (pem: string) =>
  pem.match(/-----BEGIN[\s\S]+?-----END.*\n/g)!.map((one) => new X509Certificate(one).subject)

test('loads an unencrypted trust store, such as Java’s default, without a password', openssl, () => {
  const settings = { 'ssl.truststore.location': 'open.p12' }
  assert.deepEqual(subjects(clientTls(sources(settings)).trusted!), ['O=Tests\nCN=broker', 'O=Tests\nCN=other'])
  const encrypted = sources({ 'ssl.truststore.location': 'trusted.p12' })
  assert.throws(() => clientTls(encrypted), /ssl\.truststore\.password is missing/)
})

test('an incomplete trust store configuration does not fall back to the public CAs', openssl, () => {
  const rows: [settings: Readonly<Record<string, string>>, wrong: RegExp][] = [
    [{ 'ssl.truststore.location': '' }, /"ssl\.truststore\.location" cannot be used: it is empty/],
    [{ 'ssl.truststore.certificates': ' ', 'ssl.truststore.type': 'PEM' }, /certificates" cannot be used: it is empty/],
    [{ 'ssl.truststore.password': PASSWORD }, /ssl\.truststore\.location is missing/],
  ]
  for (const [settings, wrong] of rows) {
    const all = { ...store('own.p12'), ...settings }
    for (const clientAuth of ['required', 'requested'])
      assert.throws(() => serverTls(sources({ ...all, 'ssl.client.auth': clientAuth })), wrong)
    assert.equal(serverTls(sources(all)).trusted, null, 'Clients present no certificates')
  }
  assert.equal(serverTls(sources({ ...store('own.p12'), 'ssl.client.auth': 'required' })).trusted, null)
})

test(
  'loads a key and its certificate from a PEM file, inline PEM text or PKCS#12, even if the type is given as JKS',
  openssl,
  () => {
    const joined = (text: string): string => text.replaceAll('\n', ' ')
    for (const settings of [
      { 'ssl.keystore.type': 'PEM', 'ssl.keystore.location': 'own.pem' },
      {
        'ssl.keystore.type': 'PEM',
        'ssl.keystore.key': joined(own.key),
        'ssl.keystore.certificate.chain': joined(own.chain),
      },
      { 'ssl.keystore.type': 'PKCS12', ...store('own.p12') },
      { 'ssl.keystore.type': 'JKS', ...store('own.p12') },
    ]) {
      const { identity, trusted } = serverTls(sources(settings as Readonly<Record<string, string>>))
      assert.deepEqual(subjects(identity!.chain), ['O=Tests\nCN=broker'])
      assert.match(identity!.key, /BEGIN PRIVATE KEY/)
      assert.equal(trusted, null, 'The server’s own certificate chain is not trusted for client authentication')
    }
  },
)

test('loads trusted certificates from PEM and PKCS#12 files', openssl, () => {
  const settings = { 'ssl.truststore.location': 'trusted.p12', 'ssl.truststore.password': PASSWORD }
  assert.equal(subjects(clientTls(sources(settings)).trusted!).length, 2)
  const texts = { 'ssl.truststore.type': 'PEM', 'ssl.truststore.certificates': own.chain + other.chain }
  assert.equal(subjects(clientTls(sources(texts)).trusted!).length, 2)
})

test('a key store used as a trust store trusts the leaf certificate, but not its issuing CA', openssl, () => {
  const settings = { 'ssl.truststore.location': 'with-authority.p12', 'ssl.truststore.password': PASSWORD }
  assert.deepEqual(subjects(clientTls(sources(settings)).trusted!), ['O=Tests\nCN=broker'])
})

test('every public CA can be configured as trusted, regardless of its certificate’s length', openssl, () => {
  const texts = { 'ssl.truststore.type': 'PEM', 'ssl.truststore.certificates': rootCertificates.join('\n') }
  assert.equal(subjects(clientTls(sources(texts)).trusted!).length, rootCertificates.length)
})

test('a TLS version without a configured cipher is disabled, as in Java', openssl, () => {
  const versionsOf = (suites: string): string[] => {
    const { versionMin, versionMax } = clientTls(sources({ 'ssl.cipher.suites': suites }))
    return [versionMin, versionMax]
  }
  const [older, newer] = ['TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384', 'TLS_AES_256_GCM_SHA384']
  assert.deepEqual(versionsOf(older), ['TLSv1.2', 'TLSv1.2'])
  assert.deepEqual(versionsOf(newer.toLowerCase()), ['TLSv1.3', 'TLSv1.3'])
  assert.deepEqual(versionsOf(`${older},${newer}`), ['TLSv1.2', 'TLSv1.3'])
})

test("accepts Java's names for TLS versions and cipher suites", openssl, () => {
  const settings = {
    'ssl.enabled.protocols': 'TLSv1.2',
    'ssl.cipher.suites':
      'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,TLS_EMPTY_RENEGOTIATION_INFO_SCSV',
  }
  const { versionMin, versionMax, ciphers } = clientTls(sources(settings))
  assert.deepEqual([versionMin, versionMax], ['TLSv1.2', 'TLSv1.2'])
  assert.equal(ciphers, 'ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-CHACHA20-POLY1305')
  assert.equal(clientTls(sources({})).versionMax, 'TLSv1.3')
  const old = clientTls(sources({ 'ssl.enabled.protocols': 'TLSv1.2,TLSv1.1,TLSv1' }))
  assert.deepEqual([old.versionMin, old.versionMax], ['TLSv1.2', 'TLSv1.2'])
})

const PEM = { 'ssl.keystore.type': 'PEM' }
const INVALID_SETTINGS: readonly (readonly [settings: Readonly<Record<string, string>>, told: RegExp])[] = [
  [{}, /a server needs a certificate/],
  [store('own.p12', 'mistaken'), /own\.p12: /],
  [store('own.jks'), /own\.jks is a JKS file.*keytool -importkeystore/],
  [store('own.pem'), /is a PEM file: set ssl\.keystore\.type=PEM/],
  [store('old.p12'), /legacy encryption.*keytool/],
  [store('damaged.p12'), /corrupt/],
  [store('missing'), /ENOENT/],
  [{ 'ssl.keystore.location': 'own.p12' }, /ssl\.keystore\.password is missing/],
  [{ 'ssl.keystore.type': 'BKS', ...store('own.p12') }, /BKS is not one of/],
  [{ ...PEM, ...store('own.pem') }, /a PEM keystore uses only ssl\.key\.password/],
  [{ ...PEM, 'ssl.keystore.key': own.key }, /certificate\.chain is missing/],
  [{ ...PEM, 'ssl.keystore.key': own.key, 'ssl.keystore.certificate.chain': other.chain }, /no certificate for the/],
  [{ ...PEM, 'ssl.keystore.location': 'own.pem', 'ssl.enabled.protocols': 'TLSv1.1' }, /TLSv1\.1 is not one of/],
  [{ ...PEM, 'ssl.keystore.location': 'own.pem', 'ssl.cipher.suites': 'TLS_FINE' }, /TLS_FINE is not supported/],
  [
    { 'ssl.enabled.protocols': 'TLSv1.3', 'ssl.cipher.suites': 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256' },
    /no cipher suite for the versions/,
  ],
  [{ ...PEM, 'ssl.keystore.location': 'own.pem', 'ssl.client.auth': 'maybe' }, /expected one of none, requested/],
]

for (const [settings, expected] of INVALID_SETTINGS) {
  test(
    `${Object.keys(settings).join(', ')}: is rejected with ${expected.source}, and the message contains no secret`,
    openssl,
    () => {
      assert.throws(
        () => serverTls(sources(settings)),
        (error) => {
          assert.ok(error instanceof TlsSettingsError)
          assert.match(error.message, expected)
          assert.doesNotMatch(error.message, /hush|mistaken|BEGIN/)
          return true
        },
      )
    },
  )
}

test('an unreadable key store and trust store are reported together', openssl, () => {
  const settings = {
    ...store('own.jks'),
    'ssl.truststore.location': 'damaged.p12',
    'ssl.truststore.password': PASSWORD,
  }
  assert.throws(
    () => serverTls(sources(settings)),
    /own\.jks is a JKS file.*"ssl\.truststore\.location" cannot be used/,
  )
})

/** Creates a certificate for this subject, which is given in openssl's syntax. The private key is discarded. */
function certificateOf(subject: string): Buffer {
  const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-keyout', '/dev/null']
  const args = ['req', '-x509', '-utf8', '-multivalue-rdn', ...key, '-subj', subject]
  return new X509Certificate(execFileSync('openssl', args, { stdio: 'pipe' })).raw
}

test('formats the subject of a certificate as Java does', openssl, () => {
  const subject = '/C=DE/O=Buch, Brief \\+ Co/OU=a+OU=b/CN=Österreich /emailAddress=a@b.example'
  const email = `1.2.840.113549.1.9.1=#160b${Buffer.from('a@b.example').toString('hex')}`
  assert.equal(subjectName(certificateOf(subject)), `${email},CN=Österreich\\ ,OU=a+OU=b,O=Buch\\, Brief \\+ Co,C=DE`)
})
