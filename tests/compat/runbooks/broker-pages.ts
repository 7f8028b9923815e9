/** The runbooks that need only standalone brokers. */
import assert from 'node:assert/strict'
import { appendFileSync, copyFileSync, globSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { TestProvider } from '@ottla/broker/testing/identity-provider.ts'
import { openClient } from '@ottla/client'
import { setUserCredential } from '@ottla/client/admin'
import { GroupConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { BrokerProcess } from '../../support/broker-process.ts'
import { CertificateAuthority } from '../../support/certificates.ts'
import { ON_EMPTY_DISK } from '../../support/empty-disk.ts'
import type { ManualPage } from '../../support/manual-page.ts'
import { storeSettings, writeKeyStore } from '../../support/secured-broker.ts'
import { waitUntil } from '../../support/wait-until.ts'
import {
  AUTHORIZER,
  bucketSettings,
  createTopic,
  maskEach,
  produce,
  SEGMENT_RECORD,
  STEADY,
  setArguments,
  startAsShown,
  startBroker,
  startCommandLine,
  untilLogged,
  untilUploaded,
  withClient,
} from './states.ts'

const DAY_MS = 86_400_000
const THREE_RECORDS = ['created', 'paid', 'shipped'].map((value) => ({ partition: 0, value }))

export async function apply(page: ManualPage): Promise<void> {
  await using broker = await startBroker(page, { settings: [AUTHORIZER, 'super.users=User:ANONYMOUS'] })
  const admin = { user: 'admin', password: 'secret-a', mechanism: 'SCRAM-SHA-256' } as const
  await withClient(broker, (client) => setUserCredential(client, admin))
  await createTopic(broker, { name: 'scratch' })
  page.directory.write('cluster.yaml', [page.take('yaml', 'topics:')])
  page.directory.write('billing.txt', ['secret-b'])
  page.env['SHOP_PASSWORD'] = 'secret-s'
  await page.run('ottla apply')
  await page.shell('ottla apply cluster.yaml --execute')
  await page.run('--prune')
}

export async function audit(page: ManualPage): Promise<void> {
  const settings = [
    'listeners=SASL_PLAINTEXT://127.0.0.1:0',
    'inter.broker.listener.name=SASL_PLAINTEXT',
    'sasl.enabled.mechanisms=PLAIN',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config=PlainLoginModule required user_admin="a" user_intern="i";',
    AUTHORIZER,
    'super.users=User:admin',
    page.take('properties', 'audit.enable'),
    page.take('properties', 'audit.access.topics'),
  ]
  await using _broker = await startBroker(page, { settings })
  for (const user of ['admin', 'intern']) {
    const jaas = `sasl.jaas.config=PlainLoginModule required username="${user}" password="${user[0]}";`
    page.directory.write(`${user}.properties`, ['security.protocol=SASL_PLAINTEXT', 'sasl.mechanism=PLAIN', jaas])
  }
  page.env['OTTLA_COMMAND_CONFIG'] = 'admin.properties'
  maskEach(page, /(?<="(?:port|sequence)": ?)\d+|(?<="uid": ?"[\w-]+:)\d+|(?<="version": ?")[^"]+/g)
  await page.run('topic create orders')
  await page.run('topic delete', { exitCode: 6 })
  await page.runUntilShown('src_endpoint.ip')
  await page.run('topic create salaries')
  await page.runUntilShown('activity_name in')
  await page.run('consume __audit_log')
  await page.run('acl add')
}

export async function quotas(page: ManualPage): Promise<void> {
  await using _broker = await startBroker(page)
  for (const part of ['--produce 10MB', '--every-user', 'quota list', '--fetch none']) await page.run(part)
}

export async function commandLine(page: ManualPage): Promise<void> {
  await using broker = await startBroker(page)
  page.substitute('/var/lib/ottla', page.directory.of('data'))
  await page.run('topic create')
  await page.run('consume')
  await broker.stop()
  await page.run('log verify')
  const [segment] = globSync(page.directory.of('data/orders-0/*.log'))
  writeFileSync(segment!, readFileSync(segment!, 'latin1').replace('paid', 'void'), 'latin1')
  await page.run('log verify', { exitCode: 1 })

  await using undamaged = await startBroker(page, { data: 'undamaged' })
  await createTopic(undamaged, { name: 'orders' }, THREE_RECORDS.slice(0, 2))
  await page.run('topic alter')
}

export async function scaling(page: ManualPage): Promise<void> {
  await using broker = await startBroker(page)
  const customers = [0, 1].map((partition) => ({ partition, key: `customer-${partition}`, value: 'address' }))
  // Rates and ages depend on the machine, and so does the order of the clients.
  maskEach(page, /(?<=ottla-client )\S+|(?:-|\S+ \S+\/s|SIZE\/s) (?:now|\d+ \w+ ago)$|\d+ \w+ ago/g)
  page.mask((lines) => lines.toSorted())
  await createTopic(broker, { name: 'orders', partitions: 3 })
  const send = (count: number) => `seq ${count} | ottla produce orders -X client.id=shop > /dev/null 2>&1`
  await page.shell(`${send(20)}; ottla consume orders --group billing --from beginning --count 20 -X client.id=billing`)
  await page.shell(send(7))
  await page.run('--dry-run')
  await page.shell('ottla consume orders --group billing --count 7 -X client.id=billing')
  await page.run('--keep-order')

  await createTopic(broker, { name: 'customers', partitions: 2, configs: { 'cleanup.policy': 'compact' } }, customers)
  const refusal = await page.shell('ottla topic add-partitions customers --total 4 --ignore-order', { exitCode: 1 })
  const recipe = page.unused.find(({ code }) => code.includes('customers-v2'))!.code
  for (const line of recipe.trim().split('\n')) assert.ok(refusal.includes(`  ${line}\n`), refusal)
  await page.run('customers-v2')
}

export async function configuration(page: ManualPage): Promise<void> {
  page.substitute('PLAINTEXT://127.0.0.1:9092', 'PLAINTEXT://127.0.0.1:0')
  page.directory.write('server.properties', [page.take('properties', 'num.partitions')])
  await page.run('num.partition=6', { exitCode: 2 })
  await using broker = await startAsShown(page, 'num.partitions=6')
  page.substitute('127.0.0.1:9092', broker.bootstrap)
  await page.shows('ready', () => broker.output)
  await createTopic(broker, { name: 'orders' })
  await page.run('produce.validation')
  await page.run('broker alter')
}

export async function monitoring(page: ManualPage): Promise<void> {
  const args = ['--brokers', '2', ...setArguments(STEADY)]
  await using host = await BrokerProcess.start({ dataDir: page.directory.of('data'), args, wrapper: ON_EMPTY_DISK })
  page.env['OTTLA_BOOTSTRAP'] = host.bootstrap
  const assignments = Array.from({ length: 6 }, (_, partition) => (partition % 2 === 0 ? [1, 2] : [2, 1]))
  await createTopic(host, { name: 'orders', assignments }, THREE_RECORDS)
  // The rates and the utilization depend on the load.
  maskEach(page, /[\d,]+(?= records per second$)|(?<=^orders .* )[\d,]+$|\d+%|[\d,.]+(?: \w+)?\/s/g)
  await page.runUntilShown('top --once')
  await host.stop()
}

export async function clients(page: ManualPage): Promise<void> {
  const args = ['--brokers', '2', ...setArguments([...STEADY, 'offsets.topic.num.partitions=1'])]
  await using host = await BrokerProcess.start({ dataDir: page.directory.of('data'), args, wrapper: ON_EMPTY_DISK })
  page.env['OTTLA_BOOTSTRAP'] = host.bootstrap
  await createTopic(host, { name: 'orders', assignments: [[1, 2]] })
  const connect = (clientId: string) => openClient({ bootstrap: host.bootstrap, clientId })
  const record = { value: 'x'.repeat(5_000) }
  {
    await using importer = await connect('importer')
    await using producer = new Producer(importer, { acks: 1 })
    await producer.send('orders', record)
  }
  await using billing = await connect('billing')
  await using consumer = await GroupConsumer.join(billing, { group: 'billing', topics: ['orders'], from: 'beginning' })
  await consumer.records()[Symbol.asyncIterator]().next()
  await using checkout = await connect('checkout')
  await using producer = new Producer(checkout)
  await producer.send('orders', record)
  // Rates and ages depend on the machine, and so does whether the brokers share the line of their start.
  maskEach(page, /(?<=ottla-client )\S+|(?:-|\S+ \S+\/s|SIZE\/s) (?:now|\d+ \w+ ago)$|\d+ \w+ ago/g)
  page.mask((lines) => [...new Set(lines.map((line) => line.replace(/^Brokers? [\d, ]+/, 'Brokers ')))])
  await page.run('client list')
  await consumer[Symbol.asyncDispose]()
}

export async function storage(page: ManualPage): Promise<void> {
  await using broker = await startBroker(page)
  page.substitute('/var/lib/ottla', page.directory.of('data'))
  await createTopic(broker, { name: 'orders' }, THREE_RECORDS)
  for (const part of ['broker disks', 'retention.ms', 'cleanup.policy']) await page.run(part)
}

export async function schemaRegistry(page: ManualPage): Promise<void> {
  await using broker = await startBroker(page, { settings: ['transaction.state.log.num.partitions=1'] })
  page.substitute('http://127.0.0.1:9092', `http://${broker.bootstrap}`)
  // A registry is equal to itself, as it is to the old one after a migration.
  page.substitute('http://old-registry:8081', `http://${broker.bootstrap}/registry`)
  page.directory.write('old.properties', [])
  page.directory.write('.curlrc', ['silent', 'noproxy = "*"'])
  for (const part of ['--json', 'latest', 'schema compatibility', 'schema.validation']) await page.run(part)
  await page.run('no schema id', { exitCode: 1 })
  await page.run('schema compare')
}

export async function listeners(page: ManualPage): Promise<void> {
  using ca = await CertificateAuthority.make()
  for (const name of ['broker', 'renewed'])
    renameSync(writeKeyStore(page.directory, name, await ca.certify('kafka1')), page.directory.of(`${name}.pem`))
  copyFileSync(ca.cert, page.directory.of('ca.pem'))
  const own = 'SSL://127.0.0.1:0'
  const stores = storeSettings({ keyStore: 'broker.pem', trustStore: 'ca.pem' })
  page.directory.write('server.properties', [`listeners=${own}`, 'inter.broker.listener.name=SSL', ...stores])
  const client = ['security.protocol=SSL', ...storeSettings({ trustStore: 'ca.pem' })]
  page.env['OTTLA_COMMAND_CONFIG'] = page.directory.write('client.properties', client)
  page.substitute('/etc/ottla', page.directory.path)
  page.omit(/"event":"listener\.overridden"/)
  page.substitute('SSL://:9093,PARTNERS://:9094', `${own},PARTNERS://127.0.0.1:0`)
  page.substitute('SSL://kafka1:9093,PARTNERS://kafka1:9094', `${own},PARTNERS://localhost:0`)
  await using first = BrokerProcess.of(page.commandLine('ottla start server.properties'))
  await first.ready()
  page.env['OTTLA_BOOTSTRAP'] = first.bootstrap
  await page.run('renewed.pem')
  for (const part of ['PARTNERS', '--unset listeners']) await page.run(part)
  await first.stop()
  await page.run('rm /etc/ottla', { exitCode: 2 })
  await using ignoring = await startAsShown(page, 'dynamic.listeners.enable')
  await page.run('--unset listener.name')
  await ignoring.stop()
  await using repaired = BrokerProcess.of(page.commandLine('ottla start server.properties'))
  await repaired.ready()
}

export async function security(page: ManualPage): Promise<void> {
  page.substitute('DNS:kafka1', 'IP:127.0.0.1')
  page.substitute('listeners=SSL://:9093 advertised.listeners=SSL://kafka1:9093', 'listeners=SSL://127.0.0.1:0')
  page.substitute(
    'listeners=SASL_SSL://:9093\nadvertised.listeners=SASL_SSL://kafka1:9093',
    'listeners=SASL_SSL://127.0.0.1:0',
  )
  await page.shell(page.take('sh', 'CN=our-ca'))
  await using encrypted = await startAsShown(page, 'ottla start')
  page.substitute('kafka1:9093', encrypted.bootstrap)
  page.substitute('kafka1      9093', `127.0.0.1  ${encrypted.port}`)
  await page.shows('ready', () => encrypted.output)
  await page.run('client.properties')
  await page.shell('ottla topic create orders --command-config client.properties')
  await encrypted.stop()

  page.directory.write('server.properties', [page.take('properties', 'super.users')])
  await page.run('> admin.scram')
  const startCommand = page.commandLine(page.take('sh', '--add-scram'))
  await using authenticating = await startCommandLine(page, startCommand)
  const admin = page.take('properties', 'username="admin"')
  page.env['OTTLA_COMMAND_CONFIG'] = page.directory.write('admin.properties', [admin])
  for (const user of ['bob', 'carol']) page.directory.write(`${user}.properties`, [admin.replace('admin', user)])
  page.directory.write('password.txt', ['secret-c'])
  await page.run('user set')
  for (const part of ['User:alice', 'User:carol']) await page.shell(page.take('sh', part))
  await page.run('acl list')
  await page.run('carol.properties', { exitCode: 6 })
  await page.shell('ottla user set bob < password.txt')
  await page.run('bob.properties', { exitCode: 6 })
  await page.run('acl remove')
  await page.run('user remove')
  await authenticating.stop()

  const keys = pathToFileURL(page.directory.write('keys.json', [new TestProvider().keySet()]))
  const oauth = [
    'sasl.enabled.mechanisms=SCRAM-SHA-256,OAUTHBEARER',
    `sasl.oauthbearer.jwks.endpoint.url=${keys.href}`,
    'sasl.oauthbearer.expected.issuer=https://login.example.com',
  ]
  const claim = page.take('properties', 'groups.claim.name')
  appendFileSync(page.directory.of('server.properties'), ['', ...oauth, claim].join('\n'))
  await using _withGroups = await startCommandLine(page, startCommand)
  await page.shell(page.take('sh', 'Group:payments'))
  await page.run('explain User:dana', { exitCode: 6 })
}

export async function migration(page: ManualPage): Promise<void> {
  const settings = [
    'listeners=SASL_PLAINTEXT://127.0.0.1:0',
    'inter.broker.listener.name=SASL_PLAINTEXT',
    'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config=PlainLoginModule required user_admin="secret" user_link="secret";',
    AUTHORIZER,
    'super.users=User:admin',
  ]
  await using target = await startBroker(page, { data: 'new', settings })
  await using source = await startBroker(page, { data: 'old', settings })
  page.substitute('kafka1:9092', source.bootstrap)
  page.substitute('new:9092', target.bootstrap)
  for (const [file, user] of Object.entries({ old: 'admin', new: 'admin', link: 'link' })) {
    const jaas = `sasl.jaas.config=PlainLoginModule required username="${user}" password="secret";`
    page.directory.write(`${file}.properties`, ['security.protocol=SASL_PLAINTEXT', 'sasl.mechanism=PLAIN', jaas])
  }
  page.directory.write('shop.password', ['secret-s'])
  await page.shell(`
    export OTTLA_COMMAND_CONFIG=old.properties
    ottla topic create orders payments shop-totals
    printf '%s\\n' created paid shipped | ottla produce orders
    ottla group reset-offsets shop --topic orders --to 2 --execute`)
  // The mirrors are promoted concurrently.
  page.mask((lines) => (lines.every((line) => line.startsWith('Promoted ')) ? lines.toSorted() : lines))
  await page.shell(page.take('sh', 'acl add'))
  for (const part of ['link create', 'user set']) await page.run(part)
  await page.runUntilShown('link describe')
  for (const part of ['link promote', 'link verify', 'topic export', 'reset-offsets']) await page.run(part)
}

export async function tieredStorage(page: ManualPage): Promise<void> {
  // Old timestamps stand in for the day that the page's local retention takes.
  const retention = ['log.retention.check.interval.ms=200', 'log.retention.time.basis=timestamp']
  const settings = [...bucketSettings(page), 'log.initial.task.delay.ms=0', ...retention]
  await using broker = await startBroker(page, { settings })
  await page.run('topic create')
  const old = { ...SEGMENT_RECORD, timestampMs: Date.now() - DAY_MS }
  await produce(broker, 'orders', [old, old, old, SEGMENT_RECORD, SEGMENT_RECORD])
  await untilUploaded(page, 4)
  await waitUntil('the local retention', () => globSync(page.directory.of('data/orders-0/*.log')).length === 2)
  await page.runUntilShown('topic describe')
  await broker.stop()

  await using mistyped = await startBroker(page, { settings: bucketSettings(page, 'kafak') })
  const { message } = await untilLogged(mistyped, 'object-store.wrong-location')
  await page.shows('kafak', () => message!)
  await mistyped.stop()

  await page.shell('ottla bucket rebuild "$OBJECT_STORE" --topic orders --partition 0 --discard-from 3')
  maskEach(page, /[\w-]{22}(?=\.quarantine)/g)
  await page.run('bucket quarantine')
  page.env['KEY'] = JSON.parse(await page.shell('ottla bucket quarantine "$OBJECT_STORE" --json'))[0].key
  await using _corrected = await startBroker(page, { settings })
  await page.run('bucket restore')
  await page.run('diskless.enable')
}
