import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EtcdMembers } from './etcd-members.ts'
import { COMPANY } from './testing/company.ts'
import { type FakeSite, NAMES, siteWith, WAL } from './testing/fake-hosts.ts'

const REPLACE = { job: 'replace' } as const
const { signal } = new AbortController()
const membersOf = (site: FakeSite) => new EtcdMembers(site.host('kafka2'), site.fileOf('kafka2'))
const stateOf = async (site: FakeSite) => (await membersOf(site).bootstrap({ hasBrokerJoined: false })).state

/** Returns a site in which kafka2 is a new machine. */
async function afterLoss(options = {}): Promise<FakeSite> {
  const site = await siteWith(NAMES, options)
  site.boot('kafka2')
  return site
}

function answer(site: FakeSite, address: RegExp, body: string, status = 200): void {
  site.host('kafka2').intercept = ({ url }) => (address.test(url.href) ? { status, body } : undefined)
}

test('a member that has served needs --replace, even if only one other member knows it', async () => {
  const site = await afterLoss()
  await site.refuses(/add --replace/)
  answer(site, /kafka1.*members/, '[{"id":1,"name":"kafka2","peerURLs":["https://kafka2:2380"]}]')
  await site.refuses(/has already been a member/)
  site.boot('kafka2')
  site.members = site.members.filter(({ host }) => host !== 'kafka2')
  await site.refuses(/has already been a member/)
})

test('a member that has not served joins as a founder, or as one that was added', async () => {
  const site = await siteWith(['kafka1', 'kafka3'])
  assert.equal(await stateOf(site), 'new')
  answer(site, /kafka1.*members/, '[{"id":1,"peerURLs":["https://kafka2:2380"]}]')
  assert.equal(await stateOf(site), 'existing')
})

test('a member that has just started, and knows no members, is no witness', async () => {
  const site = await siteWith([])
  for (const body of ['null', '[]']) {
    answer(site, /members/, body)
    assert.equal(await stateOf(site), 'new')
    assert.deepEqual(await membersOf(site).running(), NAMES)
  }
})

test('a host without the data of etcd is refused while only brokers answer, or if its broker has run', async () => {
  const site = await siteWith(NAMES)
  for (const { services } of site.hosts.values()) services.etcd.isRunning = false
  const host = site.host('kafka2')
  site.boot('kafka2')
  await site.refuses(/etcd does not answer on kafka1 and kafka3/)
  site.hosts.set('kafka2', host)
  host.files.delete(WAL)
  for (const { services } of site.hosts.values()) services.ottla.isRunning = false
  await site.refuses(/etcd does not answer/)
})

test('a member is not replaced while it is alive', async () => {
  const site = await siteWith(NAMES)
  await site.refuses(/it is alive, and connected to kafka1/, REPLACE)
  const id = site.host('kafka2').memberId!.toString(16)
  site.boot('kafka2')
  const metric = (count: number) => `# HELP\netcd_network_active_peers{Local="1",Remote="${id}"} ${count}\n`
  answer(site, /kafka3.*metrics/, metric(1))
  await site.refuses(/it is alive, and connected to kafka3/, REPLACE)
  answer(site, /metrics/, 'Forbidden\n', 403)
  await site.refuses(/metrics has answered 403 Forbidden\nNothing/, REPLACE)
  answer(site, /metrics/, metric(0))
  await site.install('kafka2', REPLACE)
  site.assertWhole()
})

test('a member is not replaced unless all others are healthy', async () => {
  const site = await afterLoss()
  const refuses = (names: string) =>
    site.refuses(new RegExp(`must be healthy, and this is not true of ${names}\\. `), REPLACE)
  answer(site, /kafka1.*health/, '{"health":"false"}')
  await refuses('kafka1')
  answer(site, /health/, '{"health":"false"}')
  await refuses('kafka1 and kafka3')
  site.boot('kafka2')
  site.host('kafka3').services.etcd.isRunning = false
  await refuses('kafka3')
  site.host('kafka3').services.etcd.isRunning = true
  answer(site, /health/, '{"health":"true"}')
  site.members.push({ id: 7n, name: '', host: 'kafka4', hasServed: false })
  await refuses('https://kafka4:2380')
})

test("a member is replaced once, although answers get lost, and with etcd's own certificate", async () => {
  const site = await afterLoss(COMPANY)
  const plan = await membersOf(site).planReplacement()
  assert.deepEqual(plan.bootstrap, {
    state: 'existing',
    members: ['kafka1', 'kafka3', 'kafka2'].map((name) => `${name}=https://${name}:2380`),
  })
  site.lostAnswers = 2
  site.changesLeft = 2
  await membersOf(site).replace(plan, signal)
  assert.deepEqual(
    site.members.map(({ name, host }) => `${name}@${host}`),
    ['kafka1@kafka1', 'kafka3@kafka3', '@kafka2'],
  )
})

test('a replacement gives up after half a minute, or when it is interrupted', async () => {
  const site = await afterLoss()
  const plan = await membersOf(site).planReplacement()
  answer(site, /remove/, 'unhealthy cluster', 503)
  const startMs = site.nowMs
  await assert.rejects(membersOf(site).replace(plan, AbortSignal.abort()))
  assert.equal(site.nowMs, startMs)
  await assert.rejects(membersOf(site).replace(plan, signal), /503 unhealthy cluster\. You can run this command again/)
  assert.equal(site.nowMs - startMs, 29_000)
})

test('a replacement continues after the old member has been removed', async () => {
  const site = await afterLoss()
  site.members = site.members.filter(({ host }) => host !== 'kafka2')
  await site.install('kafka2', REPLACE)
  site.assertWhole()
})
