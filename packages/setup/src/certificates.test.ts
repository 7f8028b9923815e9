import assert from 'node:assert/strict'
import { createPrivateKey, generateKeyPairSync } from 'node:crypto'
import { test } from 'node:test'
import { issued, selfSigned, testClientTls } from '@ottla/base/testing/certificates.ts'
import { DAY_MS } from '@ottla/base/time'
import { basicConstraints, newIdentity } from '@ottla/base/tls/certificate-writer'
import { issue, newAuthority } from './certificate-authority.ts'
import {
  caProblem,
  certificateProblem,
  certificatesIn,
  earlyCaOf,
  expiryOf,
  isIssuedBy,
  tlsOf,
} from './certificates.ts'
import { nodeMachine } from './node-machine.ts'
import { alone, ISSUING, identityOf, ROOT } from './testing/company.ts'

const GOOD = issued('a', { hosts: ['a'], issuer: ISSUING })
const OTHER = issued('other', { ca: true })
const EXPIRED = issued('expired', { ca: true, issuer: ROOT, days: -1 })

function problemOf(identity: string, { ca = ROOT.chain, host = 'a', isForClients = true } = {}) {
  return certificateProblem(nodeMachine, { ca, identity, host, isForClients })
}

const under = (options: Parameters<typeof issued>[1]) =>
  identityOf('a', { issuer: issued('middle', { ca: true, issuer: ROOT, ...options }) })

function encrypted(type: 'pkcs8' | 'sec1'): string {
  const key = createPrivateKey(GOOD.key).export({ type, format: 'pem', cipher: 'aes-128-cbc', passphrase: 'x' })
  return key + GOOD.chain
}

function onlyCommonName(): string {
  const validity = { fromMs: 0, untilMs: Date.now() + DAY_MS }
  const { key, chain } = newIdentity({
    subject: { CN: 'a' },
    issuer: ROOT,
    ...validity,
    extensions: () => [basicConstraints(false)],
  })
  return key + chain
}

const REJECTED: Readonly<Record<string, readonly [identity: () => string, told: RegExp]>> = {
  'that is no PEM': [() => GOOD.key, /^is not in PEM format/],
  'without its key': [() => GOOD.chain, /^lacks its private key/],
  'with an encrypted key': [() => encrypted('pkcs8'), /^has an encrypted key/],
  'with a key that is encrypted in the old format': [() => encrypted('sec1'), /^has an encrypted key/],
  'with another key': [() => OTHER.key + GOOD.chain, /^does not match the private key/],
  'that is damaged': [() => GOOD.key + GOOD.chain.replace(/\n.*\n/, '\n'), /^cannot be read/],
  'of another host': [() => identityOf('b'), /^is for DNS:b, not for a$/],
  'with only a common name': [onlyCommonName, /^is for no subjectAltName, not for a$/],
  'for clients': [() => identityOf('a', { purpose: 'clientAuth' }), /^lacks the extended key usage serverAuth/],
  'without its intermediate CA': [() => GOOD.key + alone(GOOD), /^is not from the root CA.*Intermediate/],
  'of another CA': [() => identityOf('a', { issuer: OTHER }), /^is not from the root CA/],
  'of a namesake of the CA': [() => under({ issuer: issued('root', { ca: true }) }), /^is not from the root CA/],
  'that has expired': [() => identityOf('a', { days: -1 }), /^needs a time from .* renew the certificate/],
  'of a CA that may not issue its name': [() => under({ permits: 'corp.test' }), /OpenSSL: permitted subtree/],
  'of a holder that is no CA': [() => under({ ca: false }), /^is rejected by OpenSSL/],
  'of a CA for clients': [() => under({ purpose: 'clientAuth' }), /OpenSSL: .*purpose/],
  'with too many CAs': [() => under({ issuer: issued('top', { ca: 0, issuer: ROOT }) }), /OpenSSL: path length/],
  'with a weak signature': [() => identityOf('a', { hash: 'sha1' }), /OpenSSL: .*too weak$/],
  'with a weak key': [
    () => identityOf('a', { keys: generateKeyPairSync('rsa', { modulusLength: 512 }) }),
    /OpenSSL: .*ee key too small$/,
  ],
}

for (const [name, [identity, told]] of Object.entries(REJECTED))
  test(`a certificate ${name} is rejected`, async () => assert.match((await problemOf(identity()))!, told))

test('a chain is accepted in any order, with unrelated or expired extras, and for an address or a wildcard', async () => {
  assert.equal(await problemOf(GOOD.key + alone(GOOD) + alone(EXPIRED) + ROOT.chain + alone(ISSUING)), null)
  assert.equal(await problemOf(alone(GOOD) + GOOD.key, { ca: OTHER.chain + ISSUING.chain }), null)
  assert.equal(await problemOf(identityOf('10.0.0.5', { purpose: 'serverAuth' }), { host: '10.0.0.5' }), null)
  assert.equal(await problemOf(identityOf('*.corp.test'), { host: 'a.corp.test' }), null)
  assert.equal(
    await problemOf(
      identityOf('a.corp.test', { issuer: issued('middle', { ca: true, issuer: ROOT, permits: 'corp.test' }) }),
      { host: 'a.corp.test' },
    ),
    null,
  )
})

test('clients need the right root, whereas a host may trust the issuing CA', async () => {
  const ca = alone(ISSUING) + OTHER.chain
  assert.match((await problemOf(GOOD.key + GOOD.chain, { ca }))!, /^is not from the root CA/)
  assert.equal(await problemOf(GOOD.key + GOOD.chain, { ca, isForClients: false }), null)
})

test('the message has the period of the certificate that is not valid, and only if that is the reason', async () => {
  const authority = newAuthority('CA', Date.UTC(2020))
  const future = issue(authority, { host: 'a', nowMs: Date.UTC(2120) })
  assert.match(
    (await problemOf(future, { ca: authority.chain }))!,
    /^needs a time from 2119-12-31T23:00.* to 2120-12-31/,
  )
  const old = newAuthority('CA', Date.UTC(2000))
  const current = issue(old, { host: 'a', nowMs: Date.now() })
  assert.match((await problemOf(current, { ca: old.chain }))!, /^needs a time from 1999-12-31T23:00.* to 2009-12-29/)
  assert.match((await problemOf(under({ permits: 'corp.test' }) + alone(EXPIRED)))!, /permitted subtree/)
  const machine = { ...nodeMachine, clock: { wallMs: () => Date.UTC(2120), monotonicMs: () => 0 } }
  const late = newAuthority('CA', Date.UTC(2120))
  const early = { ca: late.chain, identity: issue(late, { host: 'a', nowMs: Date.UTC(2120) }) }
  assert.match(
    (await certificateProblem(machine, { ...early, host: 'a', isForClients: true }))!,
    /OpenSSL: .*not yet valid/,
  )
})

test('a file of CAs needs a root', () => {
  assert.equal(caProblem(ISSUING.chain), null)
  assert.match(caProblem('')!, /has no certificate/)
  assert.match(caProblem(alone(ISSUING))!, /Add the root CA's/)
  assert.match(caProblem(ROOT.chain.replace(/\n.*\n/, '\n'))!, /has a damaged certificate/)
})

test('keys and comments are left out of the certificates of a file', () => {
  assert.equal(certificatesIn(`subject=a\n${GOOD.key}${GOOD.chain}# end`), GOOD.chain)
  assert.equal(expiryOf(issue(ROOT, { host: 'a', nowMs: Date.UTC(2030, 1, 3) })), '2031-02-03')
})

test('the CA that ends first is found, unless it outlasts the certificate', () => {
  const nameOf = (identity: string, ca: string) => earlyCaOf({ ca, identity })?.name
  const [short, long] = [issued('short', { ca: true, days: 10 }), issued('long', { ca: true, days: 900 })]
  const below = (issuer: typeof short, days: number) =>
    identityOf('a', { days: 100, issuer: issued('middle', { ca: true, issuer, days }) })
  assert.equal(nameOf(below(long, 200), short.chain + long.chain), undefined)
  assert.equal(nameOf(below(long, 20), long.chain), 'CN=middle')
  assert.equal(nameOf(below(short, 20), long.chain + short.chain), 'CN=short')
})

test('of a CA and its renewal the later one counts, in any order, and a CA is named in one line', () => {
  const keys = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const [first, renewed] = [10, 900].map((days) => issued('root', { ca: true, keys, days }))
  const { key, chain } = issued('a', { days: 100, issuer: first! })
  assert.equal(earlyCaOf({ ca: renewed!.chain + first!.chain, identity: key + alone({ chain }) }), null)
  const root = selfSigned('root')
  assert.equal(
    earlyCaOf({ ca: root.chain, identity: identityOf('a', { days: 100, issuer: root }) })!.name,
    'O=Tests,CN=root',
  )
})

test('a CA has issued a chain if it has signed any of its certificates, and its name alone is not enough', () => {
  const namesake = issued('root', { ca: true })
  assert.deepEqual(
    [ROOT, { chain: alone(ISSUING) }, OTHER, namesake].map(({ chain }) => isIssuedBy(GOOD.chain, chain)),
    [true, true, false, false],
  )
})

test("a host connects with its own certificate, without old versions of TLS, and checks the other's name", () => {
  const identity = GOOD.key + GOOD.chain
  assert.deepEqual(
    tlsOf({ ca: ROOT.chain, identity }),
    testClientTls(ROOT, { identity: { key: identity, chain: GOOD.chain } }),
  )
})
