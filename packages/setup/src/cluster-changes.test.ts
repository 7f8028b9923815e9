import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { loadConfig } from '@ottla/config'
import { type Changes, withChanges, withHost, withImport } from './cluster-changes.ts'
import { type Cluster, revisionOf } from './host-file.ts'
import { newCluster } from './new-cluster.ts'
import type { Update } from './operator-directory.ts'
import { BROKER_JAAS, BROKER_SETTINGS, serverProperties, settingsIn } from './system-files.ts'
import { COMPANY, identityOf } from './testing/company.ts'
import { FakeSite, NAMES, siteWith } from './testing/fake-hosts.ts'
import { asOfFirstRelease } from './testing/first-release.ts'

const set = (name: string, value: string): Update => ({ set: [[name, value]] })
const file = (text: string): Update => ({ imported: { name: 'file', text } })
const outside = (...addresses: string[]): Update => ({ outside: addresses.map((one, i) => [NAMES[i]!, one]) })
const valuesOf = (site: FakeSite, name: string) =>
  NAMES.map((host) => settingsIn(serverProperties(site.fileOf(host))).get(name) ?? '-').join(' ')

async function notesOf(site: FakeSite, update: Update): Promise<string> {
  const notes: string[] = []
  await site.prod.update({ ...update, note: (text) => notes.push(text) })
  return notes.join('\n')
}

for (const [update, told] of [
  [{ unset: ['num.partitions'] }, /not set in this directory/],
  [{ unset: ['audit.enable'], host: 'kafka1' }, /set for all hosts/],
  [{ ...set('audit.enable', 'true'), unset: ['audit.enable'] }, /in both/],
  [{ ...set('audit.enable', 'false'), host: 'kafka1' }, /same on all hosts/],
  [{ ...file('super.users=User:admin'), host: 'kafka1' }, /same on all hosts/],
  [{ ...set('num.partitions', '2'), host: 'kafka9' }, /no host kafka9/],
  [set('super.users', 'User:bob'), /must keep User:admin/],
  [set('sasl.enabled.mechanisms', 'PLAIN'), /SCRAM-SHA-256/],
  [set('advertised.listeners', 'SASL_SSL://kafka1:9093'), /On kafka2, .* must keep SASL_SSL:..kafka2:9093/],
  [set('ssl.keystore.location', '/a'), /cannot change/],
  [set('gateway.jwt.secret', 'hunter2'), /--import/],
  [file('# nothing'), /has no settings/],
  [file('a=\\u1'), /Cannot import file/],
  [file('num.partitons=1'), /num.partitons/],
  [file('node.id=7'), /not the id of any host/],
  [{ ...file('node.id=1'), host: 'kafka2' }, /not the id of kafka2/],
  [{ adminPassword: 'hunter2"' }, /double quote/],
  [{ names: [['kafka1', 'a:1']] }, /not a host name/],
  [{ names: [['kafka1', 'a,0.0.0.0']] }, /not a host name/],
  [
    {
      names: [
        ['kafka1', 'a'],
        ['Kafka1', 'b'],
      ],
    },
    /names kafka1 twice/,
  ],
  [outside('a', 'b'), /pass --outside kafka3=/],
  [outside('a', 'b', 'a:9094'), /Two brokers would have the outside address a:9094/],
  [{ ...outside('a', 'b', 'a:9104'), ...set('brokers.per.host', '2') }, /outside address a:9104/],
  [{ ...outside('a', 'b', 'c:65526'), ...set('brokers.per.host', '2') }, /kafka3 is too high/],
  [{ host: 'kafka1' }, /--host needs/],
  ...['c:0', 'c:65536', 'c:', 'c:d', '::1', '0.0.0.0'].map(
    (wrong) => [outside('a', 'b', wrong), /not NAME or NAME:PORT/] as const,
  ),
  [{ removeHosts: 'kafka1' }, /runs etcd/],
  [{ replaceHost: ['kafka1', 'kafka2'] }, /already has a host kafka2/],
  [{ replaceHost: ['kafka1', 'a,b'] }, /one host on each side/],
  [{ replaceHost: ['kafka1', 'localhost'] }, /cannot reach/],
] satisfies readonly (readonly [Update, RegExp])[]) {
  test(`${JSON.stringify(update)} is rejected, and writes nothing`, async () => {
    const site = await siteWith([], set('audit.enable', 'true'))
    const before = site.operator.state
    const isTold = ({ name, message }: Error) => name === 'SetupError' && told.test(message) && !/hunter2/.test(message)
    await assert.rejects(site.prod.update(update), isTold)
    assert.deepEqual(site.operator.state, before)
  })
}

test("a host's setting overrides the cluster's, and a change of settings needs no CA", async () => {
  const site = await siteWith([])
  const { listener } = site.fileOf('kafka1')
  site.operator.files.delete('/prod/ca.key')
  await site.prod.update({ ...set('num.partitions', '2'), host: 'KAFKA2' })
  await assert.rejects(site.prod.update({ unset: ['num.partitions'] }), /pass --host kafka2/)
  assert.match(await notesOf(site, set('num.partitions', '3')), /^kafka2 keeps its own num.partitions[^\n]*$/)
  assert.equal(valuesOf(site, 'num.partitions'), '3 2 3')
  await site.prod.update({ unset: ['num.partitions'], host: 'kafka2' })
  assert.equal(valuesOf(site, 'num.partitions'), '3 3 3')
  await site.prod.update({ unset: ['num.partitions'], ...set('min.insync.replicas', '3') })
  assert.deepEqual([valuesOf(site, 'num.partitions'), valuesOf(site, 'min.insync.replicas')], ['- - -', '3 3 3'])
  assert.deepEqual(site.fileOf('kafka1').listener, listener)
  await assert.rejects(site.prod.update({ names: [['kafka1', 'a']] }), { code: 'missing-file', message: /ca\.key/ })
})

test('an import takes the edits, leaves what is of one host there, and does not undo a pending change', async () => {
  const site = asOfFirstRelease(
    await siteWith([], {
      set: [
        ['num.partitions', '1'],
        ['balancer.enable', 'true'],
      ],
    }),
  )
  const first = serverProperties(site.fileOf('kafka2')).replace('balancer.enable=true\n', '')
  await site.prod.update(set('num.partitions', '2'))
  const secret = 'gateway.jwt.secret=0123456789abcdef0123456789abcdef'
  const notes = await notesOf(site, file(`${first}broker.rack=b\nlog.dirs=/a\n${secret}\nnum.io.threads=8\n`))
  assert.match(
    notes,
    /^num.partitions was not imported.*--set\nlog.dirs was not imported.*\nfile lacks balancer.enable, .*$/,
  )
  assert.deepEqual(
    ['num.partitions', 'broker.rack', 'num.io.threads'].map((name) => valuesOf(site, name)),
    ['2 2 2', '- b -', '8 8 8'],
  )
  await site.prod.update({ ...file(`${first}audit.enable=true\nbrokers.per.host=2\n`), host: 'kafka2' })
  await site.prod.update(file(`${first}brokers.per.host=3\n`))
  assert.deepEqual([valuesOf(site, 'audit.enable'), valuesOf(site, 'brokers.per.host')], ['true true true', '- 3 -'])
  await site.prod.update({ unset: ['gateway.jwt.secret'] })
  assert.doesNotMatch(site.operator.read('/prod/kafka1.host')!, /0123456789abcdef/)
})

test('an import from a host that is some revisions behind takes only its hand edits', async () => {
  const site = await siteWith(NAMES, set('super.users', 'User:admin;User:left'))
  await site.prod.update({ ...set('log.retention.hours', '3'), host: 'kafka2' })
  await site.install('kafka2')
  await site.prod.update({ unset: ['super.users'], ...outside('a', 'b', 'c') })
  await site.prod.update({ ...set('log.retention.hours', '5'), host: 'kafka2' })
  const notes = await notesOf(site, file(`${site.host('kafka2').read(BROKER_SETTINGS)}num.partitions=4\n`))
  assert.deepEqual(
    ['super.users', 'log.retention.hours', 'num.partitions'].map((name) => valuesOf(site, name)),
    ['User:admin User:admin User:admin', '- 5 -', '4 4 4'],
  )
  assert.deepEqual(notes.match(/^\S+/gm), ['advertised.listeners', 'listeners', 'super.users', 'log.retention.hours'])
})

test('further names and outside addresses are in the certificates, and inside clients keep their listener', async () => {
  const site = await siteWith(NAMES)
  const { listener } = site.fileOf('kafka2')
  await site.prod.update({ names: [['kafka1', 'Localhost, 10.0.0.1,::1']] })
  assert.deepEqual(site.fileOf('kafka2').listener, listener)
  await site.prod.update(outside('a', 'b:65535', 'b'))
  await site.prod.renew({})
  const namesOnHost = async () => {
    await site.install('kafka1')
    return new X509Certificate(site.host('kafka1').read('/etc/ottla/broker.pem')!).subjectAltName!
  }
  assert.match(await namesOnHost(), /^DNS:kafka1, DNS:localhost, IP Address:10.0.0.1, IP Address:0:.*:1, DNS:a$/)
  const { config } = loadConfig({ files: [{ name: 'a', text: serverProperties(site.fileOf('kafka2')) }] })
  assert.deepEqual(
    config.listeners.map((one) => [
      one.securityProtocol,
      one.bindPort,
      `${one.advertisedHost}:${one.advertisedPort}`,
      config.isOnlyForBrokers(one.name),
    ]),
    [
      ['SASL_SSL', 9093, 'kafka2:9093', false],
      ['SASL_SSL', 9094, 'b:65535', false],
    ],
  )
  await assert.rejects(site.prod.addHosts('d', {}), /pass --outside d=/)
  await site.prod.update({ ...outside('', '', ''), names: [['kafka1', '']] })
  assert.equal(await namesOnHost(), 'DNS:kafka1')
})

test("a company's certificate must have the outside address, and stays unless a new one is passed", async () => {
  const site = await siteWith([], COMPANY)
  const { listener, etcd } = site.fileOf('kafka1')
  assert.match(
    await notesOf(site, { names: [['kafka1', '10.0.0.1']] }),
    /^Your CA's certificate of kafka1 lacks 10.0.0.1$/,
  )
  assert.deepEqual(site.fileOf('kafka1').listener, listener)
  assert.notDeepEqual(site.fileOf('kafka1').etcd, etcd)
  await assert.rejects(site.prod.update(outside('a', 'kafka2', 'kafka3')), /kafka1 lacks a\./)
  await assert.rejects(site.prod.update({ replaceHost: ['kafka1', 'd'] }), /--certificates/)
  site.operator.files.set('/company/kafka1.pem', identityOf('kafka1', { hosts: ['kafka1', 'a', '10.0.0.1'] }))
  assert.equal(await notesOf(site, { ...outside('a', 'kafka2', 'kafka3'), certificates: '/company' }), '')
})

test('an interrupted change is completed without options, and then nothing is left to do', async () => {
  for (let changes = 0; changes < 8; changes++) {
    const site = await siteWith([])
    site.changesLeft = changes
    await assert.rejects(site.prod.update({ ...set('num.partitions', '2'), names: [['kafka3', 'a']] }), /Killed/)
    site.changesLeft = Number.POSITIVE_INFINITY
    await site.prod.update({})
    const isMade = changes > 1
    assert.equal(valuesOf(site, 'num.partitions'), isMade ? '2 2 2' : '- - -')
    assert.equal(new X509Certificate(site.fileOf('kafka3').listener.identity).checkHost('a'), isMade ? 'a' : undefined)
    site.changesLeft = 0
    assert.equal(revisionOf((await site.prod.update({})).files[0]!.cluster), isMade ? 3 : 1)
  }
})

test("admin.properties follows the hosts and the password, and keeps the operator's own lines", async () => {
  const site = await siteWith([])
  const { files } = site.operator
  files.set(
    '/prod/admin.properties',
    `${files.get('/prod/admin.properties')!.replace(/password=".*"/, 'password="own"')}client.id=me\n`,
  )
  await site.prod.addHosts('d,e', {})
  await site.prod.update({ removeHosts: 'd' })
  assert.match(files.get('/prod/admin.properties')!, /kafka3:9093,e:9093\n.*password="own".*client.id=me/s)
  assert.deepEqual(
    ['/prod', '/prod/replaced/2'].map((path) => site.operator.list(path).includes('d.host')),
    [false, true],
  )
  await site.prod.update({ adminPassword: 'new' })
  assert.match(site.operator.read('/prod/admin.properties')!, /password="new"/)
  const small = await siteWith([], { postgres: 'postgres://me@db/app' })
  await assert.rejects(small.prod.update({ removeHosts: 'kafka1' }), /at least 3 hosts/)
})

test('a member of etcd moves to a new address only if it is dead, also after a mistyped name', async () => {
  const site = await siteWith(NAMES)
  await site.prod.update({ replaceHost: ['kafka2', 'kafka5'] })
  await site.prod.update({ replaceHost: ['kafka5', 'kafka4'] })
  site.boot('kafka4')
  await assert.rejects(site.install('kafka4', { job: 'replace', isForced: true }), /it is alive/)
  site.hosts.delete('kafka2')
  site.brokers.delete(2)
  await assert.rejects(site.install('kafka4'), /add --replace/)
  assert.deepEqual((await site.install('kafka4', { job: 'replace' }))!.states, [
    ['etcd', '3 of 3 members are healthy'],
    ['broker 2', 'ready and in sync, at kafka4:9093'],
  ])
  assert.deepEqual([site.members.map(({ name }) => name), site.amnesiacs], [['kafka1', 'kafka3', 'kafka4'], []])
  assert.match(`${(await site.install('kafka1'))!.advice}`, /systemctl restart ottla'$/)
  await site.prod.update({ replaceHost: ['kafka3', 'kafka2'] })
  assert.deepEqual(
    site.fileOf('kafka1').cluster.hosts.map(({ formerNames }) => formerNames),
    [[], ['kafka5'], ['kafka3']],
  )
})

const PLAIN = newCluster(new FakeSite().operator, NAMES.join(), {})
const jaas = (module: string) => `${module} required username="u" password="p";`

/** Returns the settings of the cluster and of each host after a change, and the notes. */
function outcomeOf(before: Cluster, changes: Changes): [settings: string, notes: string] {
  const notes: string[] = []
  const after = withChanges(before, { ...changes, note: (text) => notes.push(text) })
  assert.deepEqual(withChanges(before, changes), after)
  return [[after, ...after.hosts].map(({ settings }) => settings.join()).join('|'), notes.join('\n')]
}

test("one command sets and removes a host's settings, and only a setting for all hosts mentions the exceptions", () => {
  const before = withHost(PLAIN, 'kafka2', { settings: ['num.partitions=2', 'audit.enable=true'] })
  assert.deepEqual(outcomeOf(before, { ...set('num.partitions', '3'), unset: ['audit.enable'], host: ' kafka2 ' }), [
    '||num.partitions=3|',
    '',
  ])
  assert.match(outcomeOf(before, set('audit.enable', 'false'))[1], /^kafka2 keeps its own audit.enable/)
  assert.throws(() => withChanges(before, { ...set(' audit.enable ', 'true'), unset: ['audit.enable'] }), /in both/)
})

test('a rack can be set only for a host that was created without one', () => {
  const before = withHost(PLAIN, 'kafka2', { rack: 'x' })
  assert.equal(outcomeOf(before, { ...set('broker.rack', 'y'), host: 'kafka3' })[0], '|||broker.rack=y')
  assert.throws(() => withChanges(before, { ...set('broker.rack', 'y'), host: 'kafka2' }), /cannot change/)
})

const ADVERTISED = 'advertised.listeners=SASL_SSL://kafka2:9093,B://b:1'
// biome-ignore format: a table
const IMPORTS: [what: string, text: string, settings: string, notes: RegExp][] = [
  ['a default that is spelled out', 'node.id=2 \nnum.partitions=7\naudit.enable=false', 'num.partitions=7,audit.enable=false|||', /^$/],
  ['an earlier value of this host', 'node.id=1\nnum.partitions=5', 'num.partitions=7|||', /^num.partitions .*earlier value.*use --set$/],
  ['an earlier value of another host', 'node.id=2\nnum.partitions=5', 'num.partitions=5|||', /^$/],
  ['an earlier value in a file of no host', 'num.partitions=5', 'num.partitions=5|||', /^$/],
  ['an earlier value that only the installation sets', 'node.id=1\nnum.partitions=7\nbroker.rack=old', 'num.partitions=7|||', /^broker.rack .*earlier value of this directory$/],
  ['a file of a host that lacks a setting', 'node.id=2', 'num.partitions=7|||', /^file lacks num.partitions.*$/],
  ['a rack in a file of no host', 'broker.rack=x', 'num.partitions=7|||', /^broker.rack .*installation sets it.*$/],
  ['a name with a space', 'a\\ b=1', 'num.partitions=7|||', /^a b was not imported.*$/],
  ["the brokers' JAAS entry without a user", `${BROKER_JAAS}=M required;`, 'num.partitions=7|||', /^listener.* was not imported.*$/],
]

for (const [what, text, settings, notes] of IMPORTS) {
  test(`an import of ${what}`, () => {
    const before = withHost({ ...PLAIN, settings: ['num.partitions=7'] }, 'kafka1', { rack: 'new' })
    const earlier = [withHost(PLAIN, 'kafka1', { rack: 'old', settings: ['num.partitions=5'] })]
    const outcome = outcomeOf(before, { ...file(text), earlier })
    assert.equal(outcome[0], settings)
    assert.match(outcome[1], notes)
  })
}

test('imported addresses and racks belong to the host of the file, if it has one', () => {
  const imported = (text: string) => withImport(PLAIN, { name: 'file', text })
  assert.deepEqual(imported(`node.id=2\n${ADVERTISED}`), withHost(PLAIN, 'kafka2', { settings: [ADVERTISED] }))
  assert.deepEqual(imported('broker.rack=x'), { ...PLAIN, settings: ['broker.rack=x'] })
})

test("another listener's JAAS entry is an ordinary setting", () => {
  const line = (module: string) => `listener.name.outside.plain.sasl.jaas.config=${jaas(module)}`
  const after = withImport({ ...PLAIN, settings: [line('Old')] }, { name: 'file', text: `node.id=1\n${line('New')}` })
  assert.deepEqual(after, { ...PLAIN, settings: [line('New')] })
})

test('a password has no character that the file of the first users would have to escape', () => {
  for (const adminPassword of ['', '"a', 'a\\b', 'a\nb'])
    assert.throws(() => withChanges(PLAIN, { adminPassword }), /must not be empty/)
  const { passwords } = withChanges(PLAIN, { adminPassword: 'é ]' })
  assert.deepEqual(passwords, { ...PLAIN.passwords, admin: 'é ]' })
})

test('addresses may have spaces and capitals, and the last broker may have the highest port', () => {
  const changes = { ...outside(' A ', 'b:1', 'c:65525'), ...set('brokers.per.host', '2') }
  assert.deepEqual(
    withChanges(PLAIN, changes).hosts.map((host) => host.outside),
    [
      { name: 'a', port: 9094 },
      { name: 'b', port: 1 },
      { name: 'c', port: 65_525 },
    ],
  )
})
