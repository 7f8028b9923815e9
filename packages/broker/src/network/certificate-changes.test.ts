import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { identityFor, issued, selfSigned, testServerTls } from '@ottla/base/testing/certificates.ts'
import {
  losesPrincipal,
  problemForAbsentPeer,
  problemForClients,
  problemForPeer,
  problemForServices,
  validityProblem,
} from './certificate-changes.ts'

const withHosts = (hosts: string) => testServerTls(selfSigned('broker', hosts))

test('a certificate may gain host names, and may lose one only with ssl.allow.san.changes', () => {
  const [few, many] = [withHosts('DNS:a'), withHosts('DNS:b,DNS:a')]
  const allowing = (allowed: string) => ({ nowMs: Date.now(), isAllowed: (name: string) => name === allowed })
  assert.equal(problemForClients({ before: few, after: many }, allowing('')), null)
  assert.match(problemForClients({ before: many, after: few }, allowing('ssl.allow.dn.changes'))!, /lacks DNS:b:/)
  assert.equal(problemForClients({ before: many, after: few }, allowing('ssl.allow.san.changes')), null)
})

test('a certificate that is not valid yet is refused, and an expired one does not block a change of the truststore', () => {
  const own = withHosts('DNS:a')
  assert.match(validityProblem(own, 0)!, /not valid before/)
  const change = { before: own, after: { ...own, trusted: own.identity!.chain } }
  assert.equal(problemForClients(change, { nowMs: Date.now() + 1e10, isAllowed: () => false }), null)
})

test('a standalone broker that requires client certificates keeps trusting its own, which its services present', () => {
  const [own, other] = [selfSigned('own'), selfSigned('other')]
  const trusting = (clientCertificate: 'required' | 'none') => ({
    before: testServerTls(own, { trusted: own.chain, clientCertificate }),
    after: testServerTls(own, { trusted: other.chain, clientCertificate }),
  })
  assert.match(problemForServices(trusting('required'))!, /lacks the CA/)
  assert.equal(problemForServices(trusting('none')), null)
})

test('the trust between brokers that already reject each other can be repaired in steps', () => {
  const [own, other] = [selfSigned('own'), selfSigned('other')]
  const before = testServerTls(own, { trusted: own.chain })
  const peer = { id: 2, chain: other.chain, trusted: other.chain }
  const after = { ...before, trusted: own.chain + other.chain }
  assert.equal(problemForPeer({ before, after }, { peer, host: 'localhost' }), null)
  assert.match(problemForPeer({ before: after, after: before }, { peer, host: null })!, /lacks the CA of broker 2/)
})

test('a certificate is valid from its first moment until just before its last', () => {
  const own = withHosts('DNS:a')
  const { validFromDate, validToDate } = new X509Certificate(own.identity!.chain)
  const times = [validFromDate, validToDate].flatMap((date) => [date.getTime() - 1, date.getTime()])
  assert.deepEqual(
    times.map((nowMs) => validityProblem(own, nowMs)?.match(/not valid|expired/)?.[0]),
    ['not valid', undefined, undefined, 'expired'],
  )
})

test('a subject may change its case, and otherwise needs ssl.allow.dn.changes', () => {
  const problemOf = (name: string, allowed = '') =>
    problemForClients(
      { before: testServerTls(selfSigned('broker')), after: testServerTls(selfSigned(name)) },
      { nowMs: Date.now() + 1_000, isAllowed: (setting) => setting === allowed },
    )
  assert.deepEqual([problemOf('BROKER'), problemOf('other', 'ssl.allow.dn.changes')], [null, null])
  assert.match(problemOf('other')!, /from "CN=broker,O=Tests" to "CN=other,O=Tests"/)
})

test('a certificate without host names can be renewed', () => {
  const ca = selfSigned('ca')
  const change = {
    before: testServerTls(identityFor('serverAuth', ca)),
    after: testServerTls(identityFor('serverAuth', ca)),
  }
  assert.equal(problemForClients(change, { nowMs: Date.now(), isAllowed: () => false }), null)
})

test('a broker that already rejects its own services may change its truststore', () => {
  const own = testServerTls(selfSigned('own'), { trusted: selfSigned('other').chain, clientCertificate: 'required' })
  assert.equal(problemForServices({ before: own, after: own }), null)
})

test('a certificate stays valid for the name or address that peers verify', () => {
  const after = withHosts('DNS:other')
  for (const [kind, host] of [
    ['DNS', 'a'],
    ['DNS', 'a10.0.0.1'],
    ['DNS', '10.0.0.1.example.com'],
    ['IP', '10.20.30.40'],
    ['IP', '::1'],
  ] as const) {
    const before = withHosts(`${kind}:${host}`)
    const peer = { id: 2, chain: before.identity!.chain, trusted: before.identity!.chain + after.identity!.chain }
    const trusting = { before: { ...before, trusted: peer.trusted }, after: { ...after, trusted: peer.trusted } }
    assert.match(problemForPeer(trusting, { peer, host })!, /is not valid for/, host)
    assert.equal(problemForPeer(trusting, { peer, host: null }), null)
  }
})

test('a peer that does not respond is assumed to trust only the current CA, and to have a certificate of any', () => {
  const [old, next, impostor] = [selfSigned('old'), selfSigned('next'), selfSigned('old')]
  const leafOf = (issuer: typeof old) => {
    const { key, chain } = issued('broker', { issuer })
    return { key, chain: chain.slice(0, -issuer.chain.length) }
  }
  const tlsOf = (own: typeof old, ...cas: (typeof old)[]) =>
    testServerTls(own, { trusted: cas.length === 0 ? null : cas.map(({ chain }) => chain).join('') })
  const [own, pinned] = [leafOf(old), leafOf(next)]
  const viaIntermediate = issued('broker', { issuer: issued('intermediate', { issuer: old, ca: true }) })
  for (const [before, after, expected] of [
    [tlsOf(own, old), tlsOf(leafOf(old), old, next), /^null$/],
    [tlsOf(own, old, next), tlsOf(leafOf(next), old, next), /may not trust the new certificate/],
    [tlsOf(issued('broker', { issuer: old }), old, next), tlsOf(leafOf(next), old, next), /may not trust/],
    [tlsOf(viaIntermediate, old, next), tlsOf(leafOf(next), old, next), /may not trust/],
    [tlsOf(own, old, impostor), tlsOf(leafOf(impostor), old, impostor), /may not trust/],
    [tlsOf(pinned, pinned, old), tlsOf(own, pinned, old), /may not trust/],
    [tlsOf(own, old, next), tlsOf(own, old), /a CA that the truststore lacks/],
    [tlsOf(own, old), tlsOf(own), /a CA that the truststore lacks/],
    [tlsOf(own, next), tlsOf(leafOf(old), next), /^null$/],
    [tlsOf(own, old), tlsOf(identityFor('serverAuth', old), old), /is not valid for 127.0.0.1/],
  ] as const)
    assert.match(`${problemForAbsentPeer({ before, after }, { id: 2, host: '127.0.0.1' })}`, expected)
})

test('a principal is lost only if client certificates are verified, and the old certificate had one', () => {
  const principalOf = (raw: Buffer) => (new X509Certificate(raw).subject.endsWith('=known') ? 'User:known' : null)
  for (const [from, to, clientCertificate, isLost] of [
    ['known', 'new', 'required', true],
    ['known', 'new', 'none', false],
    ['known', 'known', 'required', false],
    ['old', 'new', 'required', false],
  ] as const) {
    const tlsOf = (name: string) => testServerTls(selfSigned(name), { clientCertificate })
    assert.equal(losesPrincipal({ before: tlsOf(from), after: tlsOf(to) }, principalOf), isLost)
  }
})
