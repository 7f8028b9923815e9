/** Real TLS handshakes with the files that the settings of an installed host name, in each of their roles. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { duplexPair } from 'node:stream'
import { test } from 'node:test'
import { type ConnectionOptions, connect, createServer, type TlsOptions } from 'node:tls'
import { parseProperties } from '@ottla/base'
import { tlsOptions } from '@ottla/base/testing/internals.ts'
import { tlsOf } from './certificates.ts'
import { COMPANY } from './testing/company.ts'
import { type FakeHost, NAMES, siteWith } from './testing/fake-hosts.ts'

/** Resolves with whether both sides have accepted the other. */
async function connects(client: ConnectionOptions, options: TlsOptions): Promise<boolean> {
  const [near, socket] = duplexPair()
  const server = createServer(options)
  const accepted = Promise.race([once(server, 'secureConnection'), once(server, 'tlsClientError').then(assert.ifError)])
  server.emit('connection', near)
  const connection = connect({ host: 'kafka1', ...client, socket }).on('error', () => {})
  return await Promise.all([accepted, once(connection, 'secureConnect')])
    .then(
      () => true,
      () => false,
    )
    .finally(() => connection.destroy())
}

function settingsIn(text: string): Record<string, string> {
  return Object.fromEntries(parseProperties(text).map(({ key, value }) => [key, value]))
}

function rolesOf(host: FakeHost) {
  const broker = settingsIn(host.read('/etc/ottla/server.properties')!)
  const etcd = settingsIn(host.read('/etc/default/etcd')!)
  const store = Object.fromEntries(new URLSearchParams(broker['metadata.store']!.split('?')[1]))
  const files = (...paths: (string | undefined)[]) => {
    const [key, cert, ca] = paths.map((path) => host.read(path!)!)
    return { key: key!, cert: cert!, ca: ca! }
  }
  const ofEtcd = (side: string) => ({
    ...files(etcd[`${side}_KEY_FILE`], etcd[`${side}_CERT_FILE`], etcd[`${side}_TRUSTED_CA_FILE`]),
    requestCert: etcd[`${side}_CLIENT_CERT_AUTH`] === 'true',
  })
  return {
    listener: files(
      broker['ssl.keystore.location'],
      broker['ssl.keystore.location'],
      broker['ssl.truststore.location'],
    ),
    store: files(store['key'], store['cert'], store['ca']),
    etcd: ofEtcd('ETCD'),
    peer: ofEtcd('ETCD_PEER'),
  }
}

for (const [name, options] of [
  ["the set-up's CA", {}],
  ["a company's CA", COMPANY],
] as const) {
  test(`with ${name}, each certificate is accepted in its roles, and a stranger's in none`, async () => {
    const site = await siteWith(NAMES, options)
    const [one, two] = [rolesOf(site.host('kafka1')), rolesOf(site.host('kafka2'))]
    const file = site.fileOf('kafka2')
    const admin = { ca: settingsIn(site.operator.read('/prod/admin.properties')!)['ssl.truststore.certificates']! }
    const stranger = rolesOf((await siteWith(['kafka1'], { racks: 'x,y,z' })).host('kafka1'))
    const outcomes = {
      'an application to a broker': await connects(admin, one.listener),
      'a broker to a broker': await connects({ ca: two.listener.ca }, one.listener),
      'a broker to etcd': await connects(two.store, one.etcd),
      'etcd to a peer': await connects(two.peer, one.peer),
      'etcd to its own gateway': await connects(one.etcd, one.etcd),
      'the installation to a broker': await connects(tlsOptions(tlsOf(file.listener), 'kafka1'), one.listener),
      'the installation to etcd': await connects(tlsOptions(tlsOf(file.etcd ?? file.listener), 'kafka1'), one.peer),
      'not to another host': !(await connects(tlsOptions(tlsOf(file.listener), 'kafka1'), two.listener)),
      'not to a stranger': !(await connects(admin, stranger.listener)),
      'not a stranger to etcd': !(await connects({ ...stranger.store, ca: two.store.ca }, one.etcd)),
      'not a stranger as a peer': !(await connects({ ...stranger.peer, ca: two.peer.ca }, one.peer)),
      'not to etcd without a certificate': !(await connects({ ca: two.store.ca }, one.etcd)),
      "a listener's certificate to etcd only if it is no company's":
        (await connects({ ...two.listener, ca: two.store.ca }, one.etcd)) === (options !== COMPANY),
    }
    assert.deepEqual(
      Object.entries(outcomes).filter(([, isRight]) => !isRight),
      [],
    )
  })
}
