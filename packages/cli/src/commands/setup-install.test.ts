import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { issue, newAuthority } from '@ottla/setup/certificate-authority.ts'
import { type FakeHost, FakeSite, WAL } from '../testing/fake-hosts.ts'

const NAMES = ['kafka1', 'kafka2', 'kafka3']
const SETTINGS = '/etc/ottla/server.properties'
const REPLACE = { options: '--replace' }

async function siteWith(installed: readonly string[], options = ''): Promise<FakeSite> {
  const site = new FakeSite()
  await succeeds(site.operator.ottla(`setup create /prod --hosts ${NAMES} ${options}`))
  for (const name of installed) await succeeds(site.install(name))
  return site
}

async function succeeds(running: Promise<{ code: number; text: string }>): Promise<string> {
  const { code, text } = await running
  assert.equal(code, 0, text)
  return text
}

async function isRefused(site: FakeSite, told: RegExp, how: { file?: string; options?: string } = {}): Promise<void> {
  const before = site.host('kafka2').state
  const { code, text } = await site.install('kafka2', how)
  assert.notEqual(code, 0, text)
  assert.match(text, told)
  assert.deepEqual(site.host('kafka2').state, before)
}

function assertWhole(site: FakeSite): void {
  assert.deepEqual(site.members.map(({ name }) => name).toSorted(), NAMES)
  assert.equal(site.running.length, 3)
  assert.deepEqual(site.amnesiacs, [])
  for (const { services } of site.hosts.values()) assert.ok(services.ottla.isRunning && services.ottla.isEnabled)
}

test('the first host returns at once, and the last one reports a whole cluster', async () => {
  const site = await siteWith([])
  const startMs = site.nowMs
  assert.match(await succeeds(site.install('kafka3')), /waiting for etcd.*\nInstall kafka1 and kafka2 next/)
  assert.match(await succeeds(site.install('kafka3')), /^No file needs a change.*replaces a dead one/s)
  assert.equal(site.nowMs, startMs)
  assert.match(await succeeds(site.install('kafka1')), /2 of 3 members are healthy, without kafka2/)
  assert.match(await succeeds(site.install('kafka2')), /3 of 3 members are healthy\nbroker 2: ready and in sync/)
  assertWhole(site)
})

test('only its service can read a secret, and no output shows one', async () => {
  const site = await siteWith([])
  const host = site.host('kafka1')
  const before = host.state
  const dryRun = await succeeds(site.install('kafka1', { options: '--dry-run' }))
  assert.deepEqual(host.state, before)
  assert.match(dryRun, /^node\.id=1$/m)
  const { admin, broker } = JSON.parse(site.operator.read('/prod/cluster.json')!).passwords
  const secret = new RegExp(`${admin}|${broker}|PRIVATE KEY`)
  assert.doesNotMatch(dryRun + (await succeeds(site.install('kafka1'))), secret)
  const ofBroker = { mode: 0o640, owner: { uid: 0, gid: 102 } }
  const secrets = [...host.files].filter(([, text]) => secret.test(text))
  assert.deepEqual(Object.fromEntries(secrets.map(([path]) => [path, host.permissions.get(path)])), {
    '/etc/ottla/broker.pem': ofBroker,
    '/etc/ottla/users.scram': ofBroker,
    [SETTINGS]: ofBroker,
    '/etc/etcd/broker.pem': { mode: 0o600, owner: { uid: 103, gid: 104 } },
  })
})

const writing = (path: string, text: string) => (host: FakeHost) => host.files.set(path, text)
const LISTENING = 'sl local rem st\n 0: 00000000:2385 00000000:0000 0A\n'

const SLIPS: readonly (readonly [name: string, slip: (host: FakeHost) => unknown, told: RegExp])[] = [
  ['without root', (host) => Object.assign(host, { isRoot: false }), /as root/],
  ['whose name is a loopback address', (host) => host.names.set('kafka2', ['127.0.1.1']), /\/etc\/hosts/],
  ['whose name does not resolve', (host) => host.names.set('kafka2', []), /kafka2 does not resolve/],
  ['that cannot resolve a member of etcd', (host) => host.names.set('kafka3', []), /kafka3 does not resolve/],
  ['without etcd', (host) => Object.assign(host.services.etcd, { isInstalled: false }), /apt-get install etcd/],
  ['without the unit', (host) => Object.assign(host.services.ottla, { isInstalled: false }), /not installed/],
  ['that runs a broker', (host) => Object.assign(host.services.ottla, { isRunning: true }), /already runs/],
  [
    'whose etcd has keys',
    (host) => Object.assign(host.services.etcd, { isRunning: true }) && host.files.set('/var/lib/etcd/default/key', ''),
    /may be in use/,
  ],
  ['whose port is taken', writing('/proc/net/tcp6', LISTENING), /Port 9093 is in use/],
  [
    'whose clock is ahead',
    (host) => Object.assign(host, { clockErrorMs: 300_000 }),
    /clock differs .* by (299|30\d) s/,
  ],
  [
    'whose disk is not mounted',
    (host) => host.files.set('/proc/self/mounts', '').set('/etc/fstab', 'UUID=1 /var/lib/ottla xfs defaults 0 2'),
    /not mounted/,
  ],
  ['whose disk is read-only', writing('/proc/self/mounts', '/dev/vdb /var/lib/ottla xfs ro,noatime'), /read-only/],
  ['whose disk is full', (host) => Object.assign(host, { free: 1000 }), /less than 1 GiB/],
  ['with data', writing('/var/lib/ottla/meta.properties', 'cluster.id=a\nnode.id=2'), /ottla has data/],
  ['with unknown files on its disk', writing('/var/lib/ottla/orders-0/0.log', ''), /ottla has data/],
  ["with an earlier unit's data", writing('/var/lib/private/ottla/meta.properties', ''), /private\/ottla has data/],
  ['that has run a broker', writing('/var/lib/ottla-identity/cluster.id', 'a\n'), /cluster\.id has data/],
  ['with data of etcd', writing(WAL, '1'), /etcd\/ottla has data/],
  ['that was set up by hand', writing(SETTINGS, '# Ours\nnode.id=2\n'), /server\.properties exists/],
  ['with settings for etcd', writing('/etc/default/etcd', 'ETCD_NAME=a\n'), /default.etcd exists/],
]

for (const [name, slip, told] of SLIPS) {
  test(`a host ${name} is refused, and stays as it is`, async () => {
    const site = await siteWith(['kafka1'])
    slip(site.host('kafka2'))
    await isRefused(site, told)
  })
}

test('a host as the packages leave it is installed', async () => {
  const site = await siteWith(['kafka1', 'kafka3'])
  const host = site.host('kafka2')
  host.services.etcd.isRunning = true
  host.clockErrorMs = 5_000
  site.host('kafka3').clockErrorMs = DAY_MS
  host.files
    .set(SETTINGS, '# Comments\n\n#node.id=1\n')
    .set('/etc/default/etcd', '## etcd\n')
    .set('/etc/fstab', '#/dev/vdb /var/lib/ottla xfs\n')
    .set('/var/lib/ottla/lost+found/0', '')
    .set('/proc/self/mounts', '')
    .set('/proc/net/tcp', `${LISTENING.replace('0A', '06')} 1: 0100007F:094B 00000000:0000 0A\n`)
  assert.match(await succeeds(site.install('kafka2')), /^Warning: No disk is mounted/)
  assertWhole(site)
})

test('the wrong file is refused, before and after the installation', async () => {
  const site = await siteWith(['kafka1'])
  await succeeds(site.operator.ottla(`setup create /other --hosts ${NAMES}`))
  site.operator.files.set('/half', site.operator.read('/prod/kafka2.host')!.slice(0, 900))
  for (const file of ['/half', '/prod/cluster.json', '/prod/ca.key', '/missing'])
    await isRefused(site, /^ottla: The input is not a complete host file[^\n]*\n$/, { file })
  await isRefused(site, /is for kafka3/, { file: '/prod/kafka3.host' })
  await isRefused(site, /of another cluster/, { file: '/other/kafka2.host' })
  await succeeds(site.install('kafka2'))
  await isRefused(site, /installed as kafka2/, { file: '/prod/kafka3.host' })
  await isRefused(site, /belongs to another cluster/, { file: '/other/kafka2.host' })
})

test('a file with CRLF and a byte order mark is installed', async () => {
  const site = await siteWith([])
  site.operator.files.set('/edited', `\ufeff${site.operator.read('/prod/kafka1.host')!.replaceAll('\n', '\r\n')}`)
  await succeeds(site.install('kafka1', { file: '/edited' }))
})

test('a certificate that is not valid by the clock of the host is refused', async () => {
  const site = await siteWith([])
  for (const days of [-1, 366]) {
    site.host('kafka2').clockErrorMs = days * DAY_MS
    await isRefused(site, /Correct the clock, or renew/)
  }
})

test('a second run changes nothing, and leaves a stopped broker stopped', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  host.files.set(SETTINGS, 'node.id=2\n').delete('/etc/ottla/users.scram')
  site.changesLeft = 0
  assert.match(await succeeds(site.install('kafka2')), /^No file needs a change/)
  host.services.ottla.isRunning = false
  await isRefused(site, /ottla is not running/)
  host.services.ottla.isEnabled = false
  await isRefused(site, /ottla is not running/)
})

test('a host whose service was enabled beforehand is installed after --root /', async () => {
  const site = await siteWith(['kafka1', 'kafka3'])
  site.host('kafka2').services.ottla.isEnabled = true
  await succeeds(site.install('kafka2', { options: '--root /' }))
  await succeeds(site.install('kafka2'))
  assertWhole(site)
})

test('--root / does not hide foreign data, or an etcd that is in use, from the checks', async () => {
  const site = await siteWith(['kafka1'])
  for (const path of [WAL, '/var/lib/private/ottla/meta.properties', '/var/lib/ottla-identity/cluster.id']) {
    site.boot('kafka2').files.set(path, '1')
    await isRefused(site, /has data/, { options: '--root /' })
  }
  const host = site.boot('kafka2')
  host.services.etcd.isRunning = true
  host.files.set('/var/lib/etcd/default/key', '')
  await succeeds(site.install('kafka2', { options: '--root /' }))
  await isRefused(site, /may be in use/)
})

test("a renewal keeps the operator's own certificate, and renews etcd's", async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  const ours = { certificate: site.operator.read('/prod/ca.pem')!, key: site.operator.read('/prod/ca.key')! }
  for (const [authority, name] of [
    [await newAuthority('Company', site.nowMs), 'kafka2'],
    [ours, 'kafka2.example.com'],
  ] as const) {
    const own = await issue(authority, { host: name, nowMs: site.nowMs })
    host.files.set('/etc/ottla/broker.pem', own)
    site.nowMs += DAY_MS
    await succeeds(site.operator.ottla('setup create /prod --renew'))
    assert.match(await succeeds(site.install('kafka2')), /^Renewed \S*etcd.*\nKept \S*ottla.*Renew it yourself/)
    assert.equal(host.read('/etc/ottla/broker.pem'), own)
  }
})

test('a renewal changes only the certificates, and an earlier file does not undo it', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  const before = new Map(host.files.set(SETTINGS, 'node.id=2\n'))
  site.nowMs += 400 * DAY_MS
  await succeeds(site.operator.ottla('setup create /prod --renew'))
  site.changesLeft = 2
  await succeeds(site.install('kafka2'))
  const changed = [...host.files].filter(([path, text]) => before.get(path) !== text).map(([path]) => path)
  assert.deepEqual(changed, ['/etc/ottla/broker.pem', '/etc/etcd/broker.pem'])
  assert.match(
    await succeeds(site.install('kafka2', { file: '/prod/replaced/1/kafka2.host' })),
    /^Kept .*No file needs/s,
  )
})

test('a renewal is refused if the host has moved to another CA', async () => {
  const site = await siteWith(NAMES)
  await succeeds(site.operator.ottla(`setup create /other --hosts ${NAMES}`))
  site.host('kafka2').files.set('/etc/ottla/ca.pem', site.operator.read('/other/ca.pem')!)
  await succeeds(site.operator.ottla('setup create /prod --renew'))
  await isRefused(site, /is not from the CA/)
})

test('an added host needs no etcd, and takes over the edits that were made after --root /', async () => {
  const site = await siteWith(NAMES)
  const host = site.boot('kafka4')
  host.services.etcd.isInstalled = false
  await succeeds(site.operator.ottla('setup create /prod --add-hosts kafka4'))
  await succeeds(site.install('kafka4', { options: '--root /' }))
  assert.equal(host.services.ottla.isRunning, false)
  host.files.set(SETTINGS, `${host.read(SETTINGS)}num.partitions=2\n`)
  assert.match(await succeeds(site.install('kafka4')), /broker 4: ready/)
  assert.match(host.read(SETTINGS)!, /^node\.id=4$.*^num\.partitions=2$/ms)
  assert.equal(host.read('/etc/default/etcd'), null)
  assertWhole(site)
})

test('a broker that cannot start fails the command', async () => {
  const site = await siteWith(['kafka1'])
  site.host('kafka2').canStartBroker = false
  const { code, text } = await site.install('kafka2')
  assert.equal(code, 1)
  assert.match(text, /journalctl -u ottla/)
})

test('a wiped host needs --replace, which waits for its replicas', async () => {
  const site = await siteWith(NAMES)
  const host = site.boot('kafka2')
  await isRefused(site, /add --replace/)
  const before = host.state
  assert.match(await succeeds(site.install('kafka2', { options: '--replace --dry-run' })), /Would replace/)
  assert.deepEqual(host.state, before)
  host.inSyncAtMs = site.nowMs + 600_000
  site.lostAnswers = 2
  assert.match(await succeeds(site.install('kafka2', REPLACE)), /Waiting for ottla: replicas out of sync.*3 of 3/s)
  assert.ok(site.nowMs >= host.inSyncAtMs)
  assertWhole(site)
  site.changesLeft = 0
  await succeeds(site.install('kafka2', REPLACE))
})

test('a host without the data of etcd is refused while only brokers answer, or if its broker has run', async () => {
  const site = await siteWith(NAMES)
  for (const { services } of site.hosts.values()) services.etcd.isRunning = false
  const host = site.host('kafka2')
  site.boot('kafka2')
  await isRefused(site, /etcd does not answer on kafka1 and kafka3/)
  site.hosts.set('kafka2', host)
  host.files.delete(WAL)
  for (const { services } of site.hosts.values()) services.ottla.isRunning = false
  await isRefused(site, /etcd does not answer/)
})

test('a host that has lost only the data of etcd needs --replace too', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  host.services.etcd.isRunning = false
  host.files.delete(WAL)
  await isRefused(site, /add --replace/)
  await succeeds(site.install('kafka2', REPLACE))
  assertWhole(site)
})

test('a member is not replaced while it is alive, or while another is down', async () => {
  const site = await siteWith(NAMES)
  await isRefused(site, /it is alive/, REPLACE)
  site.aliveElsewhere.add(site.host('kafka2').memberId!)
  site.boot('kafka2')
  await isRefused(site, /it is alive/, REPLACE)
  site.aliveElsewhere.clear()
  for (const name of ['kafka1', 'kafka3']) {
    site.host(name).services.etcd.isRunning = false
    await isRefused(site, new RegExp(`must be healthy.*${name}`), REPLACE)
  }
})

test('a replacement keeps the data of the old member, and the edits of its settings', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  const wal = host.read(WAL)
  host.services.etcd.isRunning = false
  host.files.set('/etc/default/etcd', `${host.read('/etc/default/etcd')}ETCD_LOG_LEVEL=warn\n`)
  const [, aside] = /Moved the old member's data to (.*)/.exec(await succeeds(site.install('kafka2', REPLACE)))!
  assert.equal(host.read(`${aside}/wal/0.wal`), wal)
  assert.match(host.read('/etc/default/etcd')!, /ETCD_LOG_LEVEL=warn/)
  assertWhole(site)
})

const JOBS: Readonly<
  Record<string, readonly [installed: string[], options: string, prepare: (site: FakeSite) => void]>
> = {
  'an installation': [
    ['kafka1', 'kafka3'],
    '',
    (site) => Object.assign(site.host('kafka2').services.etcd, { isRunning: true }),
  ],
  'the replacement of a machine': [NAMES, '--replace', (site) => site.boot('kafka2')],
  'the replacement of a member': [
    NAMES,
    '--replace',
    (site) => Object.assign(site.host('kafka2').services.etcd, { isRunning: false }),
  ],
}

for (const [name, [installed, options, prepare]] of Object.entries(JOBS)) {
  test(`${name} can be killed at every change, and repeated`, async () => {
    const { files } = (await siteWith([])).operator
    for (let changes = 0, isDone = false; !isDone; changes++) {
      const site = new FakeSite()
      site.operator.files = files
      for (const one of installed) await succeeds(site.install(one))
      prepare(site)
      site.changesLeft = changes
      isDone = (await site.install('kafka2', { options })).code === 0
      assert.ok(!isDone || changes > 8)
      site.changesLeft = Number.POSITIVE_INFINITY
      // The operator may forget the option at first.
      if (changes % 2 === 1) await site.install('kafka2')
      await succeeds(site.install('kafka2', { options }))
      assertWhole(site)
    }
  })
}
