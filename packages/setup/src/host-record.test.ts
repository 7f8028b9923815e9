import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { issue, newAuthority } from './certificate-authority.ts'
import { beginRecord, pendingRestarts, RECORD, readRecord, writtenTexts } from './host-record.ts'
import { BROKER_SETTINGS, systemFiles } from './system-files.ts'
import { COMPANY, ROOT } from './testing/company.ts'
import { type FakeSite, NAMES, siteWith } from './testing/fake-hosts.ts'
import { rotationOf } from './testing/fake-rotation.ts'
import { asOfFirstRelease } from './testing/first-release.ts'

const CA = '/etc/ottla/ca.pem'
const IDENTITY = '/etc/ottla/broker.pem'
/** The CA changes in one step, so the host loses the other members of etcd. */
const AT_ONCE = { allowsDegraded: true }
const partitions = (count: number) => ({ set: [['num.partitions', `${count}`]] }) as const

/** Gives the directory another CA, and the hosts its certificates. */
async function replaceCa(site: FakeSite): Promise<string> {
  const before = site.prod.open()
  const authority = newAuthority(`Ottla CA ${before.cluster.id} 2`, site.nowMs)
  const issuers = { ...before, authority, ca: authority.chain }
  const hostFiles = await Array.fromAsync(before.cluster.hosts, (host) => site.prod.hostFileOf(host, issuers))
  site.prod.commit(before, { cluster: before.cluster, hostFiles, files: { 'ca.pem': authority.chain } })
  return authority.chain
}

test('a file of another copy of the directory is refused, even if its revision is later', async () => {
  const site = await siteWith(NAMES)
  const backup = new Map(site.operator.files)
  await site.prod.update(partitions(2))
  await site.install('kafka2')
  site.operator.files = backup
  for (const count of [3, 4]) {
    await site.prod.update(partitions(count))
    await site.refuses(/has revision 2 from another copy/)
  }
  await site.install('kafka2', { isForced: true })
  assert.match(site.host('kafka2').read(BROKER_SETTINGS)!, /^num.partitions=4$/m)
})

test('after a kill, neither the earlier nor the new text is a hand edit, and the earlier file is refused', async () => {
  for (const changes of [1, 2]) {
    const site = await siteWith(NAMES, partitions(1))
    await site.prod.update(partitions(2))
    site.changesLeft = changes
    await assert.rejects(site.install('kafka2'), /Killed/)
    site.changesLeft = Number.POSITIVE_INFINITY
    await site.refuses(/already has revision 2/, { file: '/prod/replaced/1/kafka2.host' })
    await site.prod.update(partitions(3))
    await site.install('kafka2')
    assert.match(site.host('kafka2').read(BROKER_SETTINGS)!, /^num.partitions=3$/m)
  }
})

test('a damaged record is not taken for a missing one', async () => {
  const site = await siteWith(['kafka2'])
  const record = JSON.parse(site.host('kafka2').read(RECORD)!)
  for (const damage of [{ file: {} }, { written: null }, { written: { a: [], b: [1] } }, { restarts: 1 }]) {
    site.host('kafka2').files.set(RECORD, JSON.stringify({ ...record, ...damage }))
    await site.refuses(/setup\.json is damaged/)
  }
})

test('the files of 1.1.0 install and renew a cluster, and an earlier one does not undo a renewal', async () => {
  const site = asOfFirstRelease(await siteWith([]))
  const first = site.operator.read('/prod/kafka2.host')!
  for (const name of NAMES) await site.install(name)
  site.assertWhole()
  site.nowMs += DAY_MS
  await site.prod.renew({})
  asOfFirstRelease(site).operator.files.set('/first.host', first)
  for (const file of ['/prod/kafka2.host', '/first.host']) {
    assert.deepEqual((await site.install('kafka2', { file }))!.advice, [])
    assert.equal(site.host('kafka2').read(IDENTITY), site.fileOf('kafka2').listener.identity)
  }
})

test("a new CA replaces the set-up's own on any host, and keeps the operator's", async () => {
  for (const age of [(site: FakeSite) => site, asOfFirstRelease]) {
    const site = age(await siteWith(NAMES))
    const host = site.host('kafka2')
    const own = newAuthority('Clients', site.nowMs).chain
    host.files.set(CA, host.read(CA) + own)
    const ca = await replaceCa(site)
    await site.install('kafka2', AT_ONCE)
    assert.deepEqual([host.read(CA), host.read('/etc/etcd/ca.pem')], [own + ca, ca])
    assert.equal(host.read(IDENTITY), site.fileOf('kafka2').listener.identity)
  }
})

test("a new CA is refused if the host would not trust the operator's own certificate", async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  const own = issue(site.prod.open().authority!, { host: 'kafka2', names: ['kafka2', 'public'], nowMs: site.nowMs })
  host.files.set(IDENTITY, own)
  await replaceCa(site)
  await site.refuses(/your own .*broker\.pem is not from the root CA.*--force/, AT_ONCE)
  const copy = `${IDENTITY}.replaced-${site.nowMs}`
  await site.install('kafka2', { ...AT_ONCE, isForced: true })
  assert.deepEqual([host.read(IDENTITY), host.read(copy)], [site.fileOf('kafka2').listener.identity, own])
  assert.deepEqual(host.permissions.get(copy), { mode: 0o600 })
})

test('a host of 1.1.0 whose CA the operator has replaced does not trust the old one again', async () => {
  const site = asOfFirstRelease(await siteWith(NAMES))
  const own = newAuthority('Company', site.nowMs).chain
  site.host('kafka2').files.set(CA, own)
  await site.prod.update(partitions(2))
  await site.install('kafka2')
  assert.equal(site.host('kafka2').read(CA), own)
})

test('a change that a hand edit makes invalid is refused, unless the file was invalid before', async () => {
  const site = await siteWith(NAMES, { set: [['audit.enable', 'true']] })
  const { files } = site.host('kafka2')
  files.set(BROKER_SETTINGS, `${files.get(BROKER_SETTINGS)}audit.access.topics=a\n`)
  await site.prod.update({ unset: ['audit.enable'] })
  await site.refuses(/the broker would not start: .*audit/)
  const text = files.get(BROKER_SETTINGS)
  files.set(BROKER_SETTINGS, `${text}a=\\u1\n`)
  await site.refuses(/^Cannot read .*server.properties: .*hexadecimal/)
  files.set(BROKER_SETTINGS, `${text}unknown=1\n`)
  await site.install('kafka2')
})

test("a database's new password and files reach an installed host, and need no restart", async () => {
  const postgres = 'postgres://me@db/app?password-file=/password'
  const site = await siteWith(NAMES, { postgres, files: { '/password': 'first' } })
  const host = site.host('kafka2')
  site.operator.files.set('/password', 'second').set('/ca', site.operator.read('/prod/ca.pem')!)
  await site.prod.update({ postgres })
  assert.deepEqual([(await site.install('kafka2'))!.advice, host.read('/etc/ottla/db-password')], [[], 'second'])
  await site.prod.update({ postgres: `${postgres}&sslmode=verify-full&sslrootcert=/ca` })
  assert.match(`${(await site.install('kafka2'))!.advice}`, /rolling restart.*systemctl restart ottla'$/)
  assert.equal(host.read('/etc/ottla/db-ca.pem'), site.operator.read('/ca'))
  await assert.rejects((await siteWith([])).prod.update({ postgres }), /keeps its metadata in etcd/)
})

test('a value that an earlier file had is a hand edit once the later file is installed', async () => {
  const site = await siteWith(['kafka2'], partitions(1))
  const { files } = site.host('kafka2')
  const first = files.get(BROKER_SETTINGS)!
  await site.prod.update(partitions(2))
  await site.install('kafka2')
  files.set(BROKER_SETTINGS, first)
  await site.install('kafka2')
  assert.equal(files.get(BROKER_SETTINGS), first)
})

test('a service needs a restart from a staged change of its files until it has restarted', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  const pendingAfter = async (root: string) => {
    await site.install('kafka2', { job: 'stage', root })
    return await pendingRestarts(host)
  }
  await pendingAfter('/image')
  await rotationOf(site).take(1)
  assert.deepEqual(await pendingAfter('/'), ['etcd'])
  assert.match(`${(await site.install('kafka2'))!.advice}`, /systemctl restart etcd ottla'$/)
  await site.prod.update(partitions(2))
  assert.deepEqual([await pendingAfter('/image'), readRecord(host, '/image')!.restarts], [['etcd'], {}])
  assert.deepEqual(await pendingAfter('/'), ['etcd', 'ottla'])
  await host.run('systemctl', ['restart', 'etcd'])
  assert.deepEqual(await pendingRestarts(host), ['ottla'])
})

test("a change of etcd's settings needs its restart, and a stopped service needs none", async () => {
  const site = await siteWith(NAMES)
  const target = site.targetOf('kafka2')
  site.host('kafka2').services.ottla.isRunning = false
  const files = systemFiles(target.file).filter(({ parts }) => parts === 'settings')
  await beginRecord(
    target,
    files.map((file) => ({ ...file, action: 'update' })),
  )
  assert.deepEqual(await pendingRestarts(target.machine), ['etcd'])
  assert.deepEqual(await pendingRestarts(site.operator), [])
})

test('a host of 1.1.0 gets a change of its own settings, and a host that was added since is installed', async () => {
  const site = asOfFirstRelease(await siteWith(NAMES))
  await site.prod.update({ ...partitions(2), host: 'kafka2' })
  await site.prod.addHosts('kafka4', {})
  site.boot('kafka4')
  for (const name of ['kafka2', 'kafka4']) assert.equal((await site.install(name))!.error, null)
  assert.match(site.host('kafka2').read(BROKER_SETTINGS)!, /^num.partitions=2$/m)
})

test("on a host of 1.1.0, the CAs of the file and of the cluster count as installed, and the operator's do not", async () => {
  const site = asOfFirstRelease(await siteWith(['kafka2'], COMPANY))
  const [ofCluster, own] = [site.fileOf('kafka2').etcd!.ca, newAuthority('Clients', site.nowMs).chain]
  const { files } = site.host('kafka2')
  const damaged = own.replace(/\n.*\n/, '\n')
  files.set(CA, `# Ours\n${own}${ROOT.chain}${damaged}${ofCluster}`).delete('/etc/etcd/ca.pem')
  const written = writtenTexts(site.targetOf('kafka2'))
  assert.deepEqual(
    [CA, '/etc/etcd/ca.pem', IDENTITY].map((path) => written[path]),
    [[ROOT.chain + ofCluster], [ofCluster], []],
  )
})

test('a host of 1.1.0 takes a change of its own addresses, and keeps a hand edit of an installed setting', async () => {
  const site = asOfFirstRelease(await siteWith(['kafka2']))
  const { files } = site.host('kafka2')
  files.set(BROKER_SETTINGS, files.get(BROKER_SETTINGS)!.replace('min.insync.replicas=2', 'min.insync.replicas=3'))
  await site.prod.update({ outside: NAMES.map((name) => [name, `${name}.example`] as const) })
  await site.install('kafka2')
  assert.match(files.get(BROKER_SETTINGS)!, /OUTSIDE:..kafka2.example:9094$.*^min.insync.replicas=3$/ms)
})
