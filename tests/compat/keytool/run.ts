/**
 * Tests keystores and truststores that keytool has made, on three brokers with mutual TLS. Java's own TLS is the
 * client, so it also shows that Java selects and accepts these certificates. Kafka's producer must get an
 * authentication error with a certificate that is rejected. Needs Java, Kafka's jars, openssl and etcd.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { copyFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { kafkaJars } from '../../support/apache-kafka.ts'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { OTTLA } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const PASSWORD = 'secret'
using directory = new TempDirectory('keytool')
const run = (command: string, ...args: string[]): string =>
  execFileSync(command, args, { cwd: directory.path, stdio: 'pipe', encoding: 'utf8' })
const words = (text: string): string[] => text.split(' ')

function keytool(store: string, args: string): void {
  const type = store.endsWith('.jks') ? 'JKS' : 'PKCS12'
  const common = `-J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -noprompt -keystore ${store} -storetype ${type} -storepass ${PASSWORD}`
  run('keytool', ...words(`${args} ${common}`))
}

/** Makes a key with a self-signed certificate, which is also written to `STORE.pem`. */
function generate(store: string, subject: string, more = '-ext san=ip:127.0.0.1'): void {
  keytool(store, `-genkeypair -alias key -keyalg RSA -keysize 2048 -keypass ${PASSWORD} -dname ${subject} ${more}`)
  keytool(store, `-exportcert -alias key -rfc -file ${store}.pem`)
}

/** Has the key certified by `sign`, and imports the reply together with the issuers' certificates. */
function certify(store: string, sign: () => void, issuers: readonly string[]): void {
  keytool(store, '-certreq -alias key -file request')
  sign()
  writeFileSync(directory.of('chain'), run('cat', `${store}.pem`, ...issuers))
  keytool(store, '-importcert -alias key -file chain')
}

const byKeytool = (store: string, ca: string, extension: string) => () =>
  keytool(ca, `-gencert -alias key -infile request -rfc -outfile ${store}.pem -ext ${extension}`)
/** As in many guides to Kafka. Before OpenSSL 3.2, the certificate has no key identifiers. */
const byOpenSsl = (store: string, ca: string) => () =>
  void run('openssl', ...words(`x509 -req -in request -CA ${ca}.pem -CAkey ${ca}.key -set_serial 1 -out ${store}.pem`))

for (const ca of ['old-ca', 'new-ca', 'third-ca']) {
  run('openssl', ...words(`req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout ${ca}.key -out ${ca}.pem`))
  generate(`of-${ca}.jks`, 'CN=client')
  certify(`of-${ca}.jks`, byOpenSsl(`of-${ca}.jks`, ca), [`${ca}.pem`])
}
generate('root.p12', 'CN=root', '-ext bc:c')
generate('middle.p12', 'CN=middle')
certify('middle.p12', byKeytool('middle.p12', 'root.p12', 'bc:c=ca:true'), ['root.p12.pem'])
generate('of-middle.p12', 'CN=client')
certify('of-middle.p12', byKeytool('of-middle.p12', 'middle.p12', 'san=ip:127.0.0.1'), [
  'middle.p12.pem',
  'root.p12.pem',
])
generate('expired.p12', 'CN=client')
certify('expired.p12', byKeytool('expired.p12', 'middle.p12', 'san=ip:127.0.0.1 -startdate -2d -validity 1'), [
  'middle.p12.pem',
  'root.p12.pem',
])
const BROKERS = ['broker-1.jks', 'broker-2.jks', 'broker-3.jks', 'renewed.jks']
for (const store of [...BROKERS, 'stranger.jks']) generate(store, 'CN=broker')
for (const name of [...BROKERS, 'old-ca', 'new-ca', 'middle.p12'])
  keytool('trust.jks', `-importcert -alias ${name} -file ${name}.pem`)

const settingsOf = (store: string): string[] => [
  ...[`ssl.keystore.location=${directory.of(store)}`, `ssl.keystore.password=${PASSWORD}`],
  ...[`ssl.truststore.location=${directory.of('trust.jks')}`, `ssl.truststore.password=${PASSWORD}`],
]
const COMMON = ['listeners=SSL://127.0.0.1:0', 'inter.broker.listener.name=SSL', 'ssl.client.auth=required']
await using cluster = await BrokerCluster.start({
  brokers: 3,
  listen: () => null,
  settings: [
    ...COMMON,
    'min.insync.replicas=3',
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users=User:CN=broker;User:CN=client',
  ],
  args: (id) => settingsOf(`broker-${id}.jks`).flatMap((setting) => ['--set', setting]),
})

/** Writes a record to each broker's partition, which all three brokers must replicate. */
function produceAs(store: string): void {
  const file = directory.write('client.properties', ['security.protocol=SSL', ...settingsOf(store)])
  const ottla = (args: string, input = ''): string =>
    execFileSync(OTTLA, [...words(args), '-b', cluster.bootstrap, '--command-config', file], {
      input,
      encoding: 'utf8',
    })
  ottla(`topic create ${store} --partitions 3 --replication-factor 3`)
  for (const partition of [0, 1, 2]) ottla(`produce ${store} --partition ${partition}`, 'a\n')
  assert.equal(ottla(`consume ${store}`), 'a\na\na\n')
  console.log(`ok: replicated with ${store}`)
}

produceAs('of-new-ca.jks')
copyFileSync(directory.of('renewed.jks'), directory.of('broker-2.jks'))
await cluster.broker(2).stop()
await cluster.restart(2)
produceAs('of-middle.p12')

const EXPECTED = {
  'of-old-ca.jks': true,
  'of-new-ca.jks': true,
  'of-middle.p12': true,
  'broker-3.jks': true,
  'of-third-ca.jks': false,
  'stranger.jks': false,
}
const ports = cluster.ids.map((id) => cluster.broker(id).port).join()
const client = join(import.meta.dirname, 'Handshakes.java')
const lines = run('java', '-XX:TieredStopAtLevel=1', client, ports, ...Object.keys(EXPECTED))
  .trim()
  .split('\n')
console.log(lines.join('\n'))
assert.deepEqual(
  lines,
  Object.entries(EXPECTED).map(([store, is]) => `${store}: Java trusts it: ${is}; admitted: ${is ? 12 : 0} of 12`),
)

const ALERTS = {
  none: 'handshake_failure|certificate_required',
  'expired.p12': 'certificate_expired',
  'of-third-ca.jks': 'unknown_ca',
  'stranger.jks': 'unknown_ca',
}
const producer = ['-cp', join(await kafkaJars(), '*'), join(import.meta.dirname, 'Rejections.java'), cluster.bootstrap]
const errors = run('java', '-XX:TieredStopAtLevel=1', ...producer, ...Object.keys(ALERTS)).split('\n')
for (const [store, alert] of Object.entries(ALERTS)) {
  const own = new Set(errors.filter((line) => line.startsWith(`${store} `)))
  console.log([...own].join('\n'))
  assert.equal(own.size, 2, 'Each TLS version must give one error')
  for (const line of own) assert.match(line, new RegExp(`: SslAuthenticationException, .*fatal alert: (${alert})$`))
}
