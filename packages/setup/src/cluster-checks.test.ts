import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brokerTls, checkCluster } from './cluster-checks.ts'
import { planFiles } from './file-changes.ts'
import { planInstallation } from './install-plan.ts'
import type { AskBroker, BrokerView } from './machine.ts'
import { BROKER_SETTINGS, serverProperties, settingsIn } from './system-files.ts'
import { ROOT } from './testing/company.ts'
import { type FakeSite, NAMES, siteWith } from './testing/fake-hosts.ts'
import { asOfFirstRelease } from './testing/first-release.ts'

const REPLACE = { job: 'replace' } as const

async function editAll(site: FakeSite, edit: (text: string) => string, names = NAMES): Promise<void> {
  for (const name of names) site.host(name).files.set(BROKER_SETTINGS, edit(site.host(name).read(BROKER_SETTINGS)!))
  await site.restart(names)
}

const importOf = (site: FakeSite) => ({ imported: { name: 'file', text: site.host('kafka1').read(BROKER_SETTINGS)! } })

test('a replacement is refused until the hand edits and passwords of a cluster of 1.1.0 are in the directory', async () => {
  const site = asOfFirstRelease(await siteWith(NAMES))
  site.users.set('broker2', 'a,b').set('admin', 'new').delete('broker')
  const lines = 'audit.enable=true\naudit.access.topics=salaries\nbrokers.per.host=2\n'
  await editAll(site, (text) => text.replace(/username=.*/, 'password="a,b" username="broker2";') + lines)
  site.boot('kafka2')
  await site.refuses(/reject the brokers' password.*--import/, { ...REPLACE, isForced: true })
  await site.prod.update({ imported: { name: 'file', text: /.*jaas.*/.exec(importOf(site).imported.text)![0] } })
  await site.refuses(/expects broker 1002 .*--host kafka2 --set brokers.per.host=2\n.*as the user admin/, REPLACE)
  await site.prod.update({ adminPassword: 'new' })
  await site.refuses(
    /have audit.access.topics=salaries, but this file has no audit.access.topics\n.*audit.enable=true/,
    REPLACE,
  )
  await site.prod.update(importOf(site))
  site.output = ''
  assert.deepEqual((await site.install('kafka2', REPLACE))!.states[1], [
    'brokers 2, 1002',
    'ready and in sync, at kafka2:9093',
  ])
  assert.doesNotMatch(site.output, /Warning/)
  const text = site.host('kafka1').read(BROKER_SETTINGS)
  assert.deepEqual([(await site.install('kafka1'))!.advice, site.host('kafka1').read(BROKER_SETTINGS)], [[], text])
})

test('a host can be replaced in the middle of a rollout, or beside a host that differs', async () => {
  const site = await siteWith(NAMES, { set: [['super.users', 'User:admin;User:b']] })
  await editAll(site, (text) => text.replace('User:admin;User:b', 'User:b; User:admin'))
  await editAll(site, (text) => `${text}allow.everyone.if.no.acl.found=true\n`, ['kafka1'])
  await site.prod.update({ set: [['audit.enable', 'true']], unset: ['super.users'] })
  await site.prod.update({ set: [['num.partitions', '2']], host: 'kafka1' })
  await site.install('kafka1', { isForced: true })
  await site.restart(['kafka1'])
  site.boot('kafka2')
  await editAll(site, (text) => text.replace('audit.enable=true', 'audit.enable=FALSE'), ['kafka1'])
  assert.equal((await site.install('kafka2', REPLACE))!.error, null)
  assert.doesNotMatch(site.output, /Warning/)
})

test('a file that lacks a later change is refused on a new machine, and --force only warns', async () => {
  const site = await siteWith(NAMES)
  await site.prod.update({
    set: [
      ['audit.enable', 'true'],
      ['num.partitions', '2'],
    ],
  })
  for (const name of NAMES) await site.install(name)
  await site.restart()
  site.boot('kafka2')
  const stale = { ...REPLACE, file: '/prod/replaced/1/kafka2.host' }
  await site.refuses(/audit.enable=true, but .*\nInstall the newest file/, stale)
  assert.match(site.output, /^Warning: The running brokers have other values of num.partitions than/)
  await site.install('kafka2', { ...stale, isForced: true })
  assert.match(site.output, /Warning: The running brokers have audit.enable=true/)
})

const OUTDATED = '/prod/replaced/1/kafka2.host'

test('a file with an earlier retention is refused on a new machine, even if one host has missed the change too', async () => {
  const site = await siteWith(NAMES, { set: [['log.retention.ms', '40000']] })
  await site.prod.update({ set: [['log.retention.ms', '-1']] })
  await site.install('kafka3')
  await site.restart()
  site.boot('kafka2')
  await site.refuses(
    /^The running brokers have log.retention.ms=-1, but this file has log.retention.ms=40000\nInstall the newest/,
    {
      ...REPLACE,
      file: OUTDATED,
    },
  )
  assert.equal((await site.install('kafka2', REPLACE))!.error, null)
  assert.doesNotMatch(site.output, /Warning/)
})

test('an installed host refuses a file that lacks a change of retention which all others have', async () => {
  const site = await siteWith(NAMES, { set: [['log.retention.hours', '1']] })
  await site.prod.update({ unset: ['log.retention.hours'] })
  for (const name of ['kafka1', 'kafka3']) await site.install(name)
  await site.restart()
  await site.refuses(/have no log.retention.hours, but this file has log.retention.hours=1\n.*\n.*--force/, {
    file: OUTDATED,
  })
  assert.equal((await site.install('kafka2'))!.error, null)
})

test('a renewal is not stopped by a hand edit of the retention on one host, or on all', async () => {
  const site = await siteWith(NAMES)
  for (const names of [['kafka1'], ['kafka2', 'kafka3']]) {
    await editAll(site, (text) => `${text}log.retention.ms=-1\n`, names)
    await site.prod.renew({})
    for (const name of ['kafka1', 'kafka2']) assert.equal((await site.install(name))!.error, null)
  }
})

test("a dynamic setting that hides the value in the brokers' files is no difference", async () => {
  const site = await siteWith(['kafka1'], { ...POSTGRES, set: [['log.retention.ms', '-1']] })
  const askBroker: AskBroker = async () => {
    const settings = settingsIn(serverProperties(site.fileOf('kafka1')))
    settings.delete('log.retention.ms')
    const overrides = ['log.roll.ms', 'log.retention.ms'].map((name) => ({ name, value: '5', nodeId: null }))
    return { ...view([], settings), overrides }
  }
  await planInstallation(site.targetOf('kafka2', { askBroker }))
})

test('a further broker that is being drained may stay on a disk that has outlived its machine', async () => {
  const site = await siteWith(NAMES, { postgres: 'postgres://me@db/app' })
  site.brokers.set(2002, 'kafka2').set(1001, 'kafka1')
  const { files } = site.boot('kafka2')
  await site.refuses(/expects broker 2002 on this host.*brokers.per.host=3\n/)
  files.set('/var/lib/ottla/meta.properties', 'cluster.id=ours\nnode.id=2').set('/var/lib/ottla/broker.2002/a', '')
  await site.install('kafka2')
})

test('an installed host takes new credentials only once the brokers accept them, and a renewal needs no password of admin', async () => {
  const site = await siteWith(NAMES)
  const text =
    'listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=ScramLoginModule required username="b" password="c";'
  site.users.set('admin', 'changed')
  await site.prod.renew({})
  assert.equal((await site.install('kafka2'))!.error, null)
  await site.prod.update({ imported: { name: 'file', text } })
  await site.refuses(/reject the brokers' password/)
  site.users.set('b', 'c')
  assert.match(`${(await site.install('kafka2'))!.advice}`, /rolling restart/)
})

test('a host is refused if a broker runs behind a closed port, and installed if that broker only starts late', async () => {
  const site = await siteWith(['kafka1', 'kafka3'])
  site.closedPorts.add(9093)
  await site.refuses(/^A broker runs on kafka1, but .*port 9093 is open/)
  site.host('kafka2').intercept = ({ url }) => void (url.port === '9644' && site.closedPorts.clear())
  site.users.set('admin', 'changed')
  await site.refuses(/as the user admin/)
})

test('a broker that rejects the password only for a moment, or alone, does not stop the installation', async () => {
  for (const isRejecting of [
    (_: string, ms: number) => ms < 2_000,
    (address: string, ms: number) => address < 'kafka2' && address > '2' && ms < 1,
  ]) {
    const site = await siteWith(['kafka1', 'kafka3'])
    const [host, startMs] = [site.host('kafka2'), site.nowMs]
    const report = await site.install('kafka2', {
      askBroker: async (address, how) =>
        isRejecting(address, site.nowMs - startMs)
          ? { type: 'rejected', reason: 'no' }
          : await host.askBroker(address, how),
    })
    assert.equal(report!.error, null)
  }
})

test('a new host takes the id of a broker on another host only when that one is unregistered', async () => {
  const site = await siteWith(NAMES, { postgres: 'postgres://me@db/app' })
  await site.prod.update({ replaceHost: ['kafka2', 'kafka4'] })
  const before = site.boot('kafka4').state
  await assert.rejects(site.install('kafka4', REPLACE), /for broker 2, but that broker runs on kafka2/)
  assert.deepEqual(site.host('kafka4').state, before)
  site.hosts.delete('kafka2')
  await assert.rejects(site.install('kafka4', REPLACE), /broker unregister --host kafka2/)
  assert.deepEqual(site.host('kafka4').state, before)
  site.brokers.delete(2)
  assert.equal((await site.install('kafka4', REPLACE))!.error, null)
})

const POSTGRES = { postgres: 'postgres://me@db/app' }
const view = (brokers: BrokerView['brokers'] = [], settings = new Map<string, string>()): BrokerView => ({
  type: 'answered',
  clusterId: 'ours',
  brokers,
  settings,
  overrides: [],
})

/** Returns the warnings and the error for kafka2, if the others answer with these brokers and further settings. */
async function findingsOf(site: FakeSite, { lines = '', brokers = [[]] as BrokerView['brokers'][] }): Promise<string> {
  const settings = settingsIn(serverProperties(site.fileOf('kafka1')) + lines)
  const target = site.targetOf('kafka2', { askBroker: async () => view([], settings) })
  const answers = new Map(brokers.map((list, index) => [`other${index}`, view(list)]))
  const changes = await planFiles(target, { isComplete: false })
  site.output = ''
  const error = await checkCluster(target, { changes, answers }).then(() => '', String)
  return site.output + error
}

test('a difference in security is refused, another is reported, and what belongs to one host is none', async () => {
  const site = await siteWith([], POSTGRES)
  const own = [
    ['num.partitions', '2'],
    ['log.retention.hours', '2'],
  ] as const
  await site.prod.update({ set: own, host: 'kafka3' })
  for (const line of [
    'authorizer.class.name=',
    'super.users=User:b',
    'allow.everyone.if.no.acl.found=true',
    'sasl.enabled.mechanisms=PLAIN',
  ])
    assert.match(await findingsOf(site, { lines: line }), new RegExp(`^Error: The running brokers have ${line}, but`))
  assert.match(await findingsOf(site, { lines: 'num.io.threads=3' }), /^Warning: .* values of num.io.threads than.*\n$/)
  const ofOneHost = ['broker.id', 'broker.rack', 'listeners', 'listener.security.protocol.map', 'cordoned.log.dirs']
  const lines = [...ofOneHost, 'log.dirs', 'log.retention.hours'].map((name) => `${name}=7\n`).join('')
  assert.equal(await findingsOf(site, { lines }), '')
})

test('a broker with this id counts as running if any other host still sees it', async () => {
  const broker = { nodeId: 2, host: 'old', port: 9093 }
  const brokers = [[{ ...broker, isFenced: true as const }], [broker]]
  assert.match(await findingsOf(await siteWith([], POSTGRES), { brokers }), /but that broker runs on old/)
})

test('the advice for missing brokers makes room for the highest', async () => {
  const brokers = [[2, 1002, 3002, 2002, 4001].map((nodeId) => ({ nodeId, host: 'kafka2', port: 9093 }))]
  const site = await siteWith([], { ...POSTGRES, set: [['brokers.per.host', '2']] })
  assert.match(await findingsOf(site, { brokers }), /expects broker 3002, 2002 on .*brokers.per.host=4\n/)
})

test('a rejected password is tried for two seconds, unless the command is interrupted', async () => {
  const site = await siteWith([], POSTGRES)
  const startMs = site.nowMs
  const askBroker: AskBroker = async () => ({ type: 'rejected', reason: 'unknown user' })
  await site.refuses(/aborted/, { askBroker, signal: AbortSignal.abort() })
  await site.refuses(/password in this file \(unknown user\)/, { askBroker })
  assert.equal(site.nowMs - startMs, 2_000)
})

test('the brokers are asked with SCRAM, and the reason why admin cannot read their settings is reported', async () => {
  const site = await siteWith([], POSTGRES)
  const askBroker: AskBroker = async (_, { login }) =>
    login.username === 'admin' ? { type: 'unreachable', reason: `no ${login.mechanism}` } : view()
  await site.refuses(/as the user admin \(no SCRAM-SHA-256\)/, { askBroker })
})

test('a broker that starts during the checks, and rejects the password, stops the installation', async () => {
  const site = await siteWith(['kafka3'], POSTGRES)
  site.closedPorts.add(9093)
  await site.refuses(/^A broker runs on kafka3, but/)
  site.users.set('broker', 'changed')
  site.host('kafka2').intercept = ({ url }) => void (url.port === '9644' && site.closedPorts.clear())
  await site.refuses(/reject the brokers' password/)
})

test("a host whose operator has removed the brokers' credentials asks no broker", async () => {
  const site = await siteWith(['kafka1'], POSTGRES)
  await site.install('kafka2', { job: 'stage' })
  const { files } = site.host('kafka2')
  files.set(BROKER_SETTINGS, files.get(BROKER_SETTINGS)!.replace(/.*jaas.*\n/, ''))
  assert.equal((await site.install('kafka2', { askBroker: () => assert.fail('asked') }))!.error, null)
})

test("other brokers are trusted by the file's CA, and by any on the host", async () => {
  const site = await siteWith([])
  const { ca } = site.fileOf('kafka2').listener
  const trusted = () => brokerTls(site.targetOf('kafka2')).trusted
  assert.equal(trusted(), ca)
  site.host('kafka2').files.set('/etc/ottla/ca.pem', ca)
  assert.equal(trusted(), ca)
  site.host('kafka2').files.set('/etc/ottla/ca.pem', `# Ours\n${ROOT.chain}`)
  assert.equal(trusted(), ca + ROOT.chain)
})

test('one broker that accepts the password outweighs one that rejects it, without a wait', async () => {
  const site = await siteWith(['kafka1', 'kafka3'], POSTGRES)
  const startMs = site.nowMs
  const askBroker: AskBroker = async (address, how) =>
    address === 'kafka1:9093' ? { type: 'rejected', reason: 'no' } : await site.host('kafka2').askBroker(address, how)
  await planInstallation(site.targetOf('kafka2', { askBroker }))
  assert.equal(site.nowMs, startMs)
})
