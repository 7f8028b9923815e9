import assert from 'node:assert/strict'
import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { connect } from 'node:tls'
import { deferred } from '../../deferred.ts'
import { httpRequest } from '../../http/http-request.ts'
import { issued, testClientTls, testServerTls } from '../../testing/certificates.ts'
import type { Connection } from '../network.ts'
import { NodeNetwork } from '../node-network.ts'
import { createHttpsServer } from './https-server.ts'
import { tlsOptions } from './tls-client.ts'
import type { ClientTls, ServerTls, TlsIdentity } from './tls-settings.ts'
import { TrustStore } from './trust-store.ts'

const network = new NodeNetwork()
const host = issued('host', { ca: true })
const [oldCa, newCa, otherCa] = [1, 2, 3].map(() => issued('ca', { ca: true })) as [
  TlsIdentity,
  TlsIdentity,
  TlsIdentity,
]
const [oldApp, newApp] = [issued('app'), issued('app')]
const intermediate = issued('intermediate', { issuer: newCa, ca: true })
const leaf = issued('leaf', { issuer: intermediate })
const expired = issued('app', { days: -1 })
const serverOnly = issued('app', { purpose: 'serverAuth' })
const under = (options: Parameters<typeof issued>[1]) =>
  issued('leaf', { issuer: issued('middle', { issuer: newCa, ...options }) })
const store = (...trusted: TlsIdentity[]): string => trusted.map(({ chain }) => new X509Certificate(chain)).join('')

type Case = readonly [name: string, peer: TlsIdentity, trusted: string]
const RENEWED = store(oldCa, newCa)

const ADMITTED: readonly Case[] = [
  ['the first of two certificates with one subject', oldApp, store(oldApp, newApp)],
  ['the second of two certificates with one subject', newApp, store(oldApp, newApp)],
  ['a certificate of the old CA during a renewal', issued('leaf', { issuer: oldCa }), RENEWED],
  ['a certificate of the new CA during a renewal', issued('leaf', { issuer: newCa }), RENEWED],
  ['a chain to the new CA during a renewal', leaf, RENEWED],
  ['a chain to a trusted intermediate CA', leaf, store(intermediate)],
  ['a trusted certificate whose CA is not trusted', leaf, store(leaf)],
  ['a trusted certificate for another purpose', serverOnly, store(serverOnly)],
]

const REJECTED: readonly Case[] = [
  ['a third certificate with the same subject', issued('app'), store(oldApp, newApp)],
  ['a certificate of a third CA with the same subject', issued('leaf', { issuer: otherCa }), RENEWED],
  [
    'a trusted certificate that is only appended to the chain',
    { ...oldApp, chain: oldApp.chain + newApp.chain },
    store(newApp),
  ],
  ['a certificate that a trusted peer has signed', issued('admin', { issuer: newApp }), store(oldApp, newApp)],
  ['a certificate that a certified peer has signed', under({ ca: false }), RENEWED],
  ['a sibling of a trusted certificate', issued('leaf', { issuer: intermediate }), store(leaf)],
  ['an expired trusted certificate', expired, store(oldApp, expired)],
  ['an expired certificate', issued('leaf', { issuer: newCa, days: -1 }), RENEWED],
  ['an expired intermediate CA', under({ ca: true, days: -1 }), RENEWED],
  [
    'a chain that is too long for its CA',
    under({ ca: true, issuer: issued('top', { issuer: newCa, ca: 0 }) }),
    RENEWED,
  ],
  ['a chain with name constraints', under({ ca: true, permits: 'example.test' }), RENEWED],
]

async function listen(tls: ServerTls) {
  const accept = (connection: Connection): void => {
    connection.handlers = { onData: (bytes) => connection.write([Buffer.from(bytes)]), onClose: () => {} }
  }
  const listening = await network.listen({ host: '127.0.0.1', port: 0, accept, tls: () => tls })
  return { port: listening.port, [Symbol.asyncDispose]: () => listening.stop() }
}

/** Whether a message and its response get through. */
async function canTalk(atServer: ServerTls, tls: ClientTls): Promise<boolean> {
  const server = await listen(atServer)
  const connection = await network
    .connect({ host: '127.0.0.1', port: server.port, timeoutMs: 10_000, tls })
    .catch(() => null)
  const response = deferred<boolean>()
  if (connection === null) response.resolve(false)
  else connection.handlers = { onData: () => response.resolve(true), onClose: () => response.resolve(false) }
  connection?.write([Buffer.from('hello')])
  const isHeard = await response.promise
  connection?.destroy()
  await server[Symbol.asyncDispose]()
  return isHeard
}

for (const [cases, isAdmitted] of [
  [ADMITTED, true],
  [REJECTED, false],
] as const) {
  for (const [name, peer, trusted] of cases) {
    test(`${isAdmitted ? 'admits' : 'rejects'} ${name}`, async () => {
      for (const versionMax of ['TLSv1.2', 'TLSv1.3'] as const) {
        const asClient = testClientTls(host, { identity: peer, versionMax })
        for (const clientCertificate of ['required', 'requested'] as const)
          assert.equal(await canTalk(testServerTls(host, { trusted, clientCertificate }), asClient), isAdmitted)
        assert.equal(await canTalk(testServerTls(peer), testClientTls(host, { trusted, versionMax })), isAdmitted)
      }
    })
  }
}

test('rejects a weak key, a weak signature, or a certificate for another purpose', () => {
  const admits = (options: Parameters<typeof issued>[1]) =>
    new TrustStore(RENEWED).admits([new X509Certificate(issued('leaf', { issuer: newCa, ...options }).chain)], 'client')
  const keys = generateKeyPairSync('rsa', { modulusLength: 1024 })
  const given = [{ purpose: 'clientAuth' }, { purpose: 'serverAuth' }, { hash: 'sha1' }, { keys }] as const
  assert.deepEqual(given.map(admits), [true, false, false, false])
  assert.deepEqual([admits({ netscapeType: 'client' }), admits({ netscapeType: 'server' })], [true, false])
})

test('still checks the host name of a server, and still requires a certificate of a client', async () => {
  const server = await listen(testServerTls(leaf, { trusted: RENEWED, clientCertificate: 'required' }))
  const tls = testClientTls(host, { trusted: RENEWED, identity: leaf })
  await assert.rejects(
    network.connect({ host: 'localhost', port: server.port, timeoutMs: 10_000, tls }),
    /hostname verification/,
  )
  await server[Symbol.asyncDispose]()
  assert.equal(
    await canTalk(testServerTls(host, { trusted: RENEWED, clientCertificate: 'required' }), testClientTls(host)),
    false,
  )
})

test('admits a client that resumes its session, which has no intermediate certificates', async () => {
  const server = await listen(testServerTls(host, { trusted: RENEWED, clientCertificate: 'required' }))
  const options = { ...tlsOptions(testClientTls(host, { identity: leaf }), '127.0.0.1'), port: server.port }
  const first = connect(options)
  first.write('hello')
  const [[session]] = await Promise.all([once(first, 'session'), once(first, 'data')])
  const second = connect({ ...options, session })
  second.write('again')
  const [response] = await Promise.race([once(second, 'data'), once(second, 'close')])
  assert.deepEqual([String(response), second.isSessionReused()], ['again', true])
  for (const socket of [first, second]) socket.destroy()
  await server[Symbol.asyncDispose]()
})

test('HTTPS servers and requests follow the same rules', async () => {
  const atServer = testServerTls(leaf, { trusted: RENEWED, clientCertificate: 'required' })
  const server = createHttpsServer({ tls: () => atServer, handshakeMsMax: 10_000 }, (_request, response) =>
    response.setHeader('connection', 'close').end(),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = new URL(`https://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const request = (identity: TlsIdentity, trusted = RENEWED) =>
    httpRequest({ url, tls: testClientTls(host, { identity, trusted }) })
  try {
    for (let count = 0; count < 3; count++) assert.equal((await request(leaf)).status, 200)
    for (let count = 0; count < 2; count++) {
      await assert.rejects(request(issued('leaf', { issuer: otherCa })))
      await assert.rejects(request(leaf, store(oldCa, otherCa)))
    }
  } finally {
    server.close()
  }
})
