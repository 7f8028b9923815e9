import assert from 'node:assert/strict'
import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { issued, weakIdentity } from '../../testing/certificates.ts'
import { handshakeInMemory } from './memory-handshake.ts'

const root = issued('root', { ca: true })
const issuer = issued('intermediate', { ca: true, issuer: root })
const leaf = issued('leaf', { issuer })
const client = { host: '127.0.0.1', trusted: root.chain, allowsPartialChain: false }
const firstOf = (chain: string): string => new X509Certificate(chain).toString()

test('a chain must lead to a trusted root, unless a partial chain is allowed', async () => {
  await handshakeInMemory(leaf, client)
  const partial = { ...client, trusted: firstOf(issuer.chain) }
  await assert.rejects(handshakeInMemory(leaf, partial), { code: 'UNABLE_TO_GET_ISSUER_CERT' })
  await handshakeInMemory(leaf, { ...partial, allowsPartialChain: true })
  await assert.rejects(handshakeInMemory({ ...leaf, chain: firstOf(leaf.chain) }, client), /first certificate/)
})

test('another host, a weak key and a weak signature are rejected', async () => {
  await assert.rejects(handshakeInMemory(leaf, { ...client, host: 'other' }), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' })
  await assert.rejects(handshakeInMemory(weakIdentity(), client), /key too small/)
  await assert.rejects(handshakeInMemory(issued('leaf', { issuer, hash: 'sha1' }), client), /too weak/)
})

test('a key that cannot sign a handshake is rejected', async () => {
  const keys = generateKeyPairSync('ec', { namedCurve: 'secp256k1' })
  await assert.rejects(handshakeInMemory(issued('leaf', { issuer, keys }), client))
})
