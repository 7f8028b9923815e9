import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { DAY_MS } from '@ottla/base/time'
import { COMPANY, OTHER_COMPANY } from './testing/company.ts'
import { CLUSTER_ID, type FakeHost, FakeSite, NAMES, siteWith, WAL } from './testing/fake-hosts.ts'

const POSTGRES = { postgres: 'postgres://me@db/app' }
const META = '/var/lib/ottla/meta.properties'
const MOUNTS = '/proc/self/mounts'
const writing = (path: string, text: string) => (host: FakeHost) => host.files.set(path, text)
const socket = (port: number, state = '0A') =>
  `sl local rem st\n   0: 00000000:${port.toString(16)} 00000000:0000 ${state}\n`

function withEtcdAnswering(reply: { status: number; body: string } | null) {
  return (host: FakeHost) => {
    host.services.etcd.isRunning = true
    host.intercept = ({ url }) => (url.hostname === '127.0.0.1' ? (reply ?? assert.fail('refused')) : undefined)
  }
}

const SLIPS: readonly (readonly [name: string, slip: (host: FakeHost) => unknown, told: RegExp])[] = [
  ['whose name is a loopback address', (host) => host.names.set('kafka2', ['192.0.2.2', '127.0.1.1']), /to 127.0.1.1/],
  ['whose name does not resolve', (host) => host.names.set('kafka2', []), /kafka2 does not resolve/],
  ['that cannot resolve a member of etcd', (host) => host.names.set('kafka3', []), /kafka3 does not resolve/],
  ['without etcd', (host) => Object.assign(host.services.etcd, { isInstalled: false }), /apt-get install etcd/],
  ['without the unit', (host) => Object.assign(host.services.ottla, { isInstalled: false }), /not installed/],
  ['that runs a broker', (host) => Object.assign(host.services.ottla, { isRunning: true }), /already runs/],
  ['whose etcd has keys', withEtcdAnswering({ status: 200, body: '{"count":"1"}' }), /may be in use/],
  ['whose etcd needs a password', withEtcdAnswering({ status: 400, body: '{}' }), /may be in use/],
  ['whose etcd has another address', withEtcdAnswering(null), /may be in use/],
  ...[9093, 9644].map(
    (port) =>
      [
        `whose port ${port} is taken`,
        writing('/proc/net/tcp6', socket(port)),
        new RegExp(`^Port ${port} is in use.*\nNothing`),
      ] as const,
  ),
  ...[2379, 2380].map(
    (port) =>
      [
        `whose port ${port} is taken`,
        writing('/proc/net/tcp', socket(port)),
        new RegExp(`^Port ${port} is in use.*\nNothing`),
      ] as const,
  ),
  ['whose clock is ahead', (host) => Object.assign(host, { clockErrorMs: 300_000 }), /differs .* by 30[01] s/],
  ['whose clock is behind', (host) => Object.assign(host, { clockErrorMs: -32_000 }), /differs .* by 3[12] s/],
  [
    'whose disk is not mounted',
    (host) => host.files.set(MOUNTS, '').set('/etc/fstab', '\n UUID=1 \t/var/lib/ottla/ xfs defaults 0 2'),
    /not mounted/,
  ],
  ['whose disk is read-only', writing(MOUNTS, 'a /var/lib/ottla xfs rw\nb /var/lib/ottla xfs ro,noatime'), /read-only/],
  ['whose disk is full', (host) => Object.assign(host, { free: 2 ** 30 - 1 }), /less than 1 GiB/],
  ['with data', writing(META, 'cluster.id=a\nnode.id=2'), /ottla has data/],
  ['with unknown files on its disk', writing('/var/lib/ottla/orders-0/0.log', ''), /ottla has data/],
  ["with an earlier unit's data", writing('/var/lib/private/ottla/meta.properties', ''), /private\/ottla has data/],
  ['that has run a broker', writing(CLUSTER_ID, 'a\n'), /cluster\.id has data/],
  ['with data of etcd', writing(WAL, '1'), /etcd\/ottla has data/],
]

for (const [name, slip, told] of SLIPS) {
  test(`a host ${name} is refused, and stays as it is`, async () => {
    const site = await siteWith(['kafka1'])
    slip(site.host('kafka2'))
    await site.refuses(told)
  })
}

test('a host as the packages leave it is installed', async () => {
  const site = await siteWith(['kafka1', 'kafka3'])
  const host = site.host('kafka2')
  host.services.etcd.isRunning = true
  site.nowMs -= site.nowMs % 1000
  Object.assign(host, { clockErrorMs: 30_000, free: 2 ** 30, ntp: 'no' })
  host.names.set('kafka2', ['2001:db8::2', '192.0.2.2'])
  site.host('kafka3').clockErrorMs = DAY_MS
  host.files
    .set('/etc/ottla/server.properties', '# Comments\n\n  #node.id=1\n')
    .set('/etc/default/etcd', '## etcd\n')
    .set('/etc/fstab', '#/dev/vdb /var/lib/ottla xfs\n')
    .set('/var/lib/ottla/lost+found/0', '')
    .set(MOUNTS, '/dev/vda / xfs rw\n')
    .set('/proc/net/tcp', socket(9093, '06') + socket(2379) + socket(22))
  await site.install('kafka2')
  assert.match(site.output, /^Warning: No disk is mounted.*\nWarning: The clock is not synchronized.*\n$/)
  site.assertWhole()
})

test('a well prepared host gets no warning', async () => {
  const site = await siteWith(['kafka1'])
  site.host('kafka2').files.set('/etc/fstab', '/dev/vdb /var/lib/ottla xfs defaults\n')
  await site.install('kafka2')
  assert.equal(site.output, '')
})

test("all problems are told at once, but with another host's file only that one", async () => {
  const site = await siteWith([])
  Object.assign(site.host('kafka2'), { free: 0, ntp: 'no' }).names.set('kafka1', [])
  await site.refuses(/^The name kafka1 .*\nThe disk .*\nNothing was changed.$/)
  await site.refuses(/^This file is for kafka3, but 192.0.2.3 .*\nNothing was changed.$/, { file: '/prod/kafka3.host' })
})

test("a host without etcd ignores etcd's ports and data, and a host that is gone", async () => {
  const site = await siteWith([], POSTGRES)
  const host = site.host('kafka2')
  host.services.etcd.isInstalled = false
  host.files.set('/proc/net/tcp', socket(2379)).set(WAL, '1')
  host.names.set('kafka3', [])
  await site.install('kafka2')
  assert.match(site.output, /^Warning: The name kafka3 does not resolve.*\n$/)
})

test('a host that waits for the others passes the checks again, with its own ports and data', async () => {
  const site = await siteWith(['kafka2'])
  const host = site.host('kafka2')
  host.files.set('/proc/net/tcp', socket(9644) + socket(2380)).set(META, '')
  host.free = 0
  await site.install('kafka2')
  assert.equal(site.output, '')
})

test('a data disk that has outlived its machine is accepted only by its own broker of its own cluster', async () => {
  const site = await siteWith(['kafka1'], POSTGRES)
  const own = 'version=1\ncluster.id=ours\nnode.id=2'
  for (const meta of [own.replace('=2', '=3'), own.replace('ours', 'theirs')]) {
    site.boot('kafka2').files.set(META, meta)
    await site.refuses(/ottla has data/)
  }
  site.boot('kafka2').files.set(META, own).set(CLUSTER_ID, 'theirs\n')
  await site.refuses(/cluster\.id has data/)
  for (const files of [{ [META]: own }, { [CLUSTER_ID]: 'ours\n' }]) {
    const host = site.boot('kafka2')
    host.files = new Map([...host.files, ...Object.entries(files)])
    site.output = ''
    await site.refuses(/has data/, { askBroker: async () => ({ type: 'unreachable', reason: 'timed out' }) })
    assert.match(site.output, /^Warning: No other broker answers, so the cluster id is unknown/)
    await site.install('kafka2')
  }
})

async function withFileOfAnotherCluster(site: FakeSite, options = {}): Promise<{ file: string }> {
  site.operator.files.set(
    '/other.host',
    (await siteWith([], { ...options, racks: 'x,y,z' })).operator.read('/prod/kafka2.host')!,
  )
  return { file: '/other.host' }
}

test("a file of another cluster is refused, by etcd's certificates or by those of all brokers", async () => {
  const waiting = await siteWith(['kafka3'])
  await waiting.refuses(/another cluster: .* of kafka3\n/, await withFileOfAnotherCluster(waiting))
  const site = await siteWith(['kafka1', 'kafka3'], POSTGRES)
  await site.refuses(/another cluster: .* of kafka1 and kafka3\n/, await withFileOfAnotherCluster(site, POSTGRES))
})

test("one broker with the operator's own certificate does no harm, but one member of another etcd does", async () => {
  const site = await siteWith(['kafka1', 'kafka3'], POSTGRES)
  site.host('kafka1').files.set('/etc/ottla/broker.pem', OTHER_COMPANY.files['/other/kafka1.pem']!)
  await site.install('kafka2')
  const mixed = await siteWith(['kafka1', 'kafka3'], COMPANY)
  mixed.host('kafka1').files.set('/etc/etcd/broker.pem', OTHER_COMPANY.files['/other/kafka1.pem']!)
  await mixed.refuses(/another cluster: .* of kafka1\n/)
})

test('a reply without a date does not hide a wrong clock', async () => {
  const site = await siteWith(['kafka1', 'kafka3'])
  site.host('kafka2').clockErrorMs = 60_000
  site.host('kafka2').intercept = ({ url, onHeaders }) =>
    url.hostname === NAMES[0] ? (onHeaders?.({}) ?? { status: 200, body: '' }) : undefined
  await site.refuses(/clock differs/)
})

test('--root does not hide foreign data, or an etcd that is in use, from the checks', async () => {
  const site = await siteWith(['kafka1'])
  for (const path of [WAL, META, '/var/lib/private/ottla/meta.properties', CLUSTER_ID]) {
    site.boot('kafka2').files.set(`/image${path}`, '1')
    await site.refuses(/image.* has data/, { job: 'stage', root: '/image' })
  }
  const host = site.boot('kafka2')
  host.services.etcd.isRunning = true
  host.files.set('/var/lib/etcd/default/key', '')
  await site.install('kafka2', { job: 'stage' })
  await site.refuses(/may be in use/)
})

test("a host's own services do not vouch for its clock", async () => {
  const site = await siteWith(['kafka1', 'kafka2'])
  Object.assign(site.host('kafka2'), { clockErrorMs: 60_000 }).files.delete(CLUSTER_ID)
  await site.refuses(/clock differs/)
})

test('a host behind NAT, or with a second address, is installed once the directory has that address', async () => {
  const site = await siteWith(['kafka1'])
  const host = site.host('kafka2')
  host.names.set('kafka2', ['203.0.113.2']).set('192.0.2.2', ['192.0.2.2']).set('192.0.2.9', ['192.0.2.9'])
  await site.refuses(/If NAT .*--names kafka2=ADDRESS\n/)
  await site.prod.update({ names: [['kafka2', '192.0.2.2']] })
  host.source = '192.0.2.9'
  await site.refuses(/connects to kafka1 from 192.0.2.9, .*--names kafka2=192.0.2.2,192.0.2.9\n/)
  await site.prod.update({ names: [['kafka2', '192.0.2.2,192.0.2.9']] })
  assert.equal((await site.install('kafka2'))!.error, null)
  const withoutEtcd = await siteWith([], POSTGRES)
  withoutEtcd.host('kafka2').source = '192.0.2.9'
  await withoutEtcd.install('kafka2')
})

test('cloud-init is reported if it will rewrite /etc/hosts', async () => {
  const header = { '/etc/hosts': "# Your system has configured 'manage_etc_hosts' as True." }
  for (const [files, isReported] of [
    [header, true],
    [{ '/etc/cloud/cloud.cfg': 'manage_etc_hosts:  "template"' }, true],
    [{ '/etc/cloud/cloud.cfg': 'a: 1\nmanage_etc_hosts: localhost' }, true],
    [
      { '/etc/cloud/cloud.cfg': '# manage_etc_hosts: true', '/etc/cloud/cloud.cfg.d/a.cfg~': 'manage_etc_hosts: true' },
      false,
    ],
    [
      {
        '/etc/cloud/cloud.cfg.d/9.cfg': 'manage_etc_hosts: true',
        '/etc/cloud/cloud.cfg.d/1.cfg': 'manage_etc_hosts: false',
      },
      true,
    ],
    [{ ...header, '/var/lib/cloud/instance/cloud-config.txt': 'manage_etc_hosts: False' }, false],
  ] as const) {
    const site = await siteWith([])
    for (const [path, text] of Object.entries(files)) site.host('kafka2').files.set(path, text)
    await site.install('kafka2')
    assert.equal(/cloud-init will rewrite/.test(site.output), isReported, JSON.stringify(files))
  }
})

test('one named source address for each other member is enough, and a member without a route is no problem', async () => {
  const site = await siteWith([])
  const host = site.host('kafka2')
  host.names.set('kafka1', ['2001:db8::1', '192.0.2.1'])
  const sources: Record<string, string> = { '2001:db8::1': '2001:db8::2', '192.0.2.1': '192.0.2.2', '192.0.2.2': '::1' }
  Object.assign(host, { sourceAddress: async (address: string) => sources[address] ?? null })
  await site.install('kafka2')
  await site.prod.addHosts('kafka4', {})
  site.boot('kafka4').source = '192.0.2.9'
  await site.install('kafka4')
})

test('cloud-init is not reported if all hosts are known by their addresses', async () => {
  for (const [names, isReported] of [
    ['192.0.2.1,192.0.2.2,192.0.2.3', false],
    ['kafka1,192.0.2.2,192.0.2.3', true],
  ] as const) {
    const site = new FakeSite(names.split(','))
    await site.prod.create(names, POSTGRES)
    site.host('192.0.2.2').files.set('/etc/cloud/cloud.cfg', 'manage_etc_hosts: true')
    await site.install('192.0.2.2')
    assert.equal(/cloud-init .* docs.operate.cloud-machines.md/.test(site.output), isReported)
  }
})

test('the port for outside clients must be free if the host has an outside address', async () => {
  const site = await siteWith([], { outside: NAMES.map((name) => [name, `${name}.example`] as const) })
  site.host('kafka2').files.set('/proc/net/tcp', socket(9094))
  await site.refuses(/^Port 9094 is in use/)
})

test("data without a cluster id is not this broker's, whether or not another broker answers", async () => {
  for (const [others, warning] of [
    [[], /^Warning: No other broker answers/],
    [['kafka1'], /^$/],
  ] as const) {
    const site = await siteWith(others, POSTGRES)
    site.host('kafka2').files.set(META, 'node.id=2')
    await site.refuses(/ottla has data/)
    assert.match(site.output, warning)
  }
})

test('the checks wait for a host that answers slowly', async () => {
  const site = await siteWith(['kafka1'])
  const host = Object.assign(site.host('kafka2'), { clockErrorMs: 60_000 })
  const { http } = host
  host.http = (request) => setImmediate().then(() => http(request))
  await site.refuses(/clock differs/)
})
