import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HostStatus } from './host-status.ts'
import { type FakeSite, type Installation, NAMES, siteWith } from './testing/fake-hosts.ts'

const statusOf = (site: FakeSite, how?: Installation) => new HostStatus(site.targetOf('kafka2', how))

async function reportOf(site: FakeSite, name = 'kafka2'): Promise<string> {
  const { states, error, advice } = await new HostStatus(site.targetOf(name)).report()
  return [...states.map((state) => state.join(': ')), ...(error ? [error.message] : advice)].join('\n')
}

/** The address answers with an error for this long. */
function failing(site: FakeSite, address: RegExp, ms = Number.POSITIVE_INFINITY): void {
  const untilMs = site.nowMs + ms
  site.host('kafka2').intercept = ({ url }) =>
    address.test(url.href) && site.nowMs < untilMs ? { status: 503, body: 'one\ntwo\n' } : undefined
}

async function msOf(site: FakeSite, wait: () => Promise<unknown>): Promise<number> {
  const startMs = site.nowMs
  await wait()
  return site.nowMs - startMs
}

test('the first host returns at once, and the last one reports a whole cluster', async () => {
  const site = await siteWith([])
  assert.equal(await msOf(site, () => site.install('kafka2')), 0)
  await site.install('kafka2')
  assert.match(
    await reportOf(site),
    /^etcd: no quorum yet\nbroker 2: waiting for etcd, at kafka2:9093\nInstall kafka1 and kafka3 next.*\nIf this machine replaces a dead one.*$/,
  )
  await site.install('kafka1')
  assert.match(await reportOf(site), /^etcd: 2 of 3 members are healthy, without kafka3\n.*$/)
  await site.install('kafka3')
  assert.equal(await reportOf(site), 'etcd: 3 of 3 members are healthy\nbroker 2: ready and in sync, at kafka2:9093')
  site.assertWhole()
})

test('a host without etcd waits only for its broker, and is not told to replace a member', async () => {
  const site = await siteWith([], { postgres: 'postgres://me@db/app' })
  failing(site, /ready/, 1_000)
  assert.equal(await msOf(site, () => site.install('kafka2')), 1_000)
  assert.equal(await msOf(site, () => statusOf(site).untilWhole()), 0)
  assert.equal(await reportOf(site), 'broker 2: ready and in sync, at kafka2:9093')
  const waiting = await siteWith([])
  await waiting.prod.addHosts('kafka4', {})
  waiting.boot('kafka4')
  await waiting.install('kafka4')
  assert.match(await reportOf(waiting, 'kafka4'), /\nInstall kafka1 and kafka2 and kafka3 next.*$/)
})

test('the report tells a broker that is not ready, not in sync, silent or stopped', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  failing(site, /ready/)
  assert.match(await reportOf(site), /broker 2: not ready \(one; two\), at/)
  failing(site, /in-sync/)
  assert.match(await reportOf(site), /broker 2: ready, at/)
  host.intercept = ({ url }) => (url.port === '9644' ? assert.fail('refused') : undefined)
  assert.match(await reportOf(site), /broker 2: not ready \(no answer on port 9644\)/)
  host.services.ottla.isRunning = false
  assert.match(await reportOf(site), /broker 2: stopped, .*\nThe service ottla is not running/)
  host.services.etcd.isRunning = false
  assert.match(await reportOf(site), /without kafka2\n.*\nThe service etcd is not running/)
})

test('a start waits for the own member and for the broker, and says so every ten seconds', async () => {
  const site = await siteWith(NAMES)
  failing(site, /kafka2.*members/, 25_000)
  assert.equal(await msOf(site, () => statusOf(site).untilStarted()), 25_000)
  failing(site, /ready/, 10_000)
  assert.equal(await msOf(site, () => statusOf(site).untilStarted()), 10_000)
  assert.equal(site.output, `${'Waiting for etcd: no answer\n'.repeat(2)}Waiting for ottla: one; two\n`)
})

test('a wait ends after two minutes, when the service stops, or when it is interrupted', async () => {
  const site = await siteWith(NAMES)
  for (const [address, service] of [
    [/health/, 'etcd'],
    [/ready/, 'ottla'],
  ] as const) {
    failing(site, address)
    const told = new RegExp(`${service} is not ready after 120 s .*journalctl -u ${service}`)
    assert.equal(await msOf(site, () => assert.rejects(statusOf(site).untilWhole(), told)), 120_500)
  }
  await assert.rejects(statusOf(site, { signal: AbortSignal.abort() }).untilStarted(), { name: 'AbortError' })
  site.host('kafka2').services.ottla.isRunning = false
  await assert.rejects(statusOf(site).untilStarted(), /ottla is not running/)
})

test('a replaced host waits for as long as its replicas are copied', async () => {
  const site = await siteWith(NAMES)
  site.boot('kafka2').inSyncAtMs = site.nowMs + 200_000
  assert.equal(await msOf(site, () => site.install('kafka2', { job: 'replace' })), 200_000)
  assert.match(site.output, /^Replaced the etcd member kafka2\nWaiting for ottla: replicas out of sync/)
  site.assertWhole()
})

test('a replaced host without etcd does not wait for a member that is down', async () => {
  const site = await siteWith(['kafka1', 'kafka2'])
  await site.prod.addHosts('kafka4', {})
  site.boot('kafka4')
  assert.equal(await msOf(site, () => site.install('kafka4', { job: 'replace' })), 0)
})

test('half of the members are no quorum', async () => {
  const site = await siteWith(['kafka2'])
  const target = site.targetOf('kafka2')
  const file = { ...target.file, cluster: { ...target.file.cluster, etcdMembers: ['kafka1', 'kafka2'] } }
  assert.deepEqual((await new HostStatus({ ...target, file }).report()).states[0], ['etcd', 'no quorum yet'])
})
