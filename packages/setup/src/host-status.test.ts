import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HostStatus } from './host-status.ts'
import type { AskBroker } from './machine.ts'
import { COMPANY } from './testing/company.ts'
import { type FakeSite, type Installation, NAMES, siteWith } from './testing/fake-hosts.ts'

const REPLACE = { job: 'replace' } as const

/** Returns what a run on the host prints at its end. */
async function reportOf(site: FakeSite, name = 'kafka2', how: Installation = {}): Promise<string> {
  const { states, error, advice } = (await site.install(name, how))!
  return [...states.map((state) => state.join(': ')), ...advice, ...(error ? [error.message] : [])].join('\n')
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
  assert.equal(await reportOf(site, 'kafka2', REPLACE), 'broker 2: ready and in sync, at kafka2:9093')
  const waiting = await siteWith([])
  await waiting.prod.addHosts('kafka4', {})
  waiting.boot('kafka4')
  assert.match(await reportOf(waiting, 'kafka4'), /\nInstall kafka1 and kafka2 and kafka3 next.*$/)
})

test('a broker that is not ready, not in sync, silent or stopped fails the command, which names the cause', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  for (const path of [/ready/, /in-sync/]) {
    failing(site, path)
    assert.match(await reportOf(site), /broker 2: not ready, at.*\n.*ottla is not ready after 120 s: one; two\. /)
  }
  failing(site, /ready|health/)
  assert.match(await reportOf(site), /two; etcd: 0 of 3 members are healthy.*ports 2379 and 2380/)
  host.intercept = ({ url }) => (url.port === '9644' ? assert.fail('refused') : undefined)
  assert.match(await reportOf(site), /120 s: no answer on port 9644/)
  host.services.ottla.isRunning = false
  assert.match(await reportOf(site), /broker 2: stopped, .*\nThe service ottla is not running/)
  host.services.etcd.isRunning = false
  assert.match(await reportOf(site), /without kafka2\n.*\nThe service etcd is not running/)
})

test('a run waits for the own member and for the broker, and says so every ten seconds', async () => {
  const site = await siteWith(NAMES)
  failing(site, /kafka2.*members/, 25_000)
  assert.equal(await msOf(site, () => site.install('kafka2')), 25_000)
  failing(site, /ready/, 10_500)
  assert.equal(await msOf(site, () => site.install('kafka2')), 10_500)
  const ofEtcd = 'Waiting for etcd: its member does not answer on port 2380\n'
  assert.equal(site.output, `${ofEtcd.repeat(2)}Waiting for ottla: one; two\n`)
})

test('a replacement waits two minutes for the members, or until it is interrupted', async () => {
  const site = await siteWith(NAMES)
  site.boot('kafka2')
  await site.install('kafka2', REPLACE)
  failing(site, /kafka3.*health/)
  assert.match(await reportOf(site, 'kafka2', REPLACE), /etcd is not ready after 120 s: 2 of 3 .* without kafka3/)
  const target = site.targetOf('kafka2', { ...REPLACE, signal: AbortSignal.abort() })
  await assert.rejects(new HostStatus(target).settled({ isStarting: true }), { name: 'AbortError' })
})

test('a replaced host waits for as long as its replicas are copied, but not if the copying stands still', async () => {
  const site = await siteWith(NAMES)
  const host = Object.assign(site.boot('kafka2'), { inSyncAtMs: site.nowMs + 400_000, copiedBytesPerMs: 100 })
  assert.match(await reportOf(site, 'kafka2', REPLACE), /not ready after 120 s: replicas out of sync/)
  assert.match(site.output, /^Replaced the etcd member kafka2\nWaiting for ottla: replicas out of sync/)
  host.copiedBytesPerMs = 200
  assert.equal(await msOf(site, () => site.install('kafka2', REPLACE)), 280_000)
  site.assertWhole()
  failing(site, /in-sync/)
  assert.equal(await msOf(site, () => site.install('kafka2')), 120_000)
})

test('a replaced host without etcd does not wait for a member that is down', async () => {
  const site = await siteWith(['kafka1', 'kafka2'])
  await site.prod.addHosts('kafka4', {})
  site.boot('kafka4')
  assert.equal(await msOf(site, () => site.install('kafka4', REPLACE)), 0)
})

test('half of the members are no quorum', async () => {
  const site = await siteWith(['kafka2'])
  const target = site.targetOf('kafka2')
  const file = { ...target.file, cluster: { ...target.file.cluster, etcdMembers: ['kafka1', 'kafka2'] } }
  const { states } = await new HostStatus({ ...target, file }).settled({ isStarting: true })
  assert.deepEqual(states[0], ['etcd', 'no quorum yet'])
})

test("a closed port fails the command, also that of another host's further broker", async () => {
  const site = await siteWith(['kafka1'], { set: [['brokers.per.host', '2']] })
  site.closedPorts.add(9093)
  assert.match(await reportOf(site), /after 30 s: broker 1 runs on kafka1, but .* port 9093 is open/)
  site.closedPorts.add(9103).delete(9093)
  assert.match(await reportOf(site), /broker 1001 runs on kafka1, but .* port 9103 is open/)
  site.closedPorts.clear()
  assert.match(await reportOf(site), /\nbrokers 2, 1002: ready and in sync, at kafka2:9093$/)
})

test('a host is not ready without one of its brokers, or with a password that has been changed', async () => {
  const site = await siteWith(NAMES)
  site.brokers.set(1002, 'kafka2')
  assert.match(await reportOf(site), /broker 1002 belongs to this host, but does not run/)
  site.users.set('broker', 'changed')
  assert.match(await reportOf(site), /cannot authenticate to this host's broker: invalid credentials/)
})

test('another host that is down does not fail the command, and a first start waits briefly for it', async () => {
  const site = await siteWith(['kafka1'])
  site.host('kafka1').services.ottla.isRunning = false
  assert.equal(await msOf(site, () => site.install('kafka2')), 10_000)
  await site.install('kafka3')
  assert.equal(await msOf(site, async () => assert.match(await reportOf(site), /ready and in sync/)), 0)
})

test('after an expiry, the first renewal names the hosts whose certificates are still missing', async () => {
  const site = await siteWith(NAMES)
  site.host('kafka2').intercept = ({ url }) => {
    if (/kafka1:2380|kafka3:9093/.test(url.href))
      throw Object.assign(new Error('expired'), { code: 'CERT_HAS_EXPIRED' })
    return url.port === '9644' ? { status: 503, body: 'not ready' } : undefined
  }
  assert.match(
    await reportOf(site),
    /waiting for the other certificates.*\nThe certificates of kafka1 and kafka3 have expired[^\n]*$/,
  )
})

test('the first start on a large host mentions brokers.per.host, unless it is set', async () => {
  for (const [set, cores, isMentioned] of [
    [[], 4, true],
    [[], 3, false],
    [[['brokers.per.host', '1']], 4, false],
  ] as const) {
    const site = await siteWith(['kafka1'], { set })
    site.host('kafka2').cores = cores
    assert.equal(/4 cores.*brokers\.per\.host/.test(await reportOf(site)), isMentioned)
    assert.doesNotMatch(await reportOf(site), /cores/)
  }
})

test('copying extends the wait for at most a day, and only while nothing else is wrong', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  const { sleep } = host.timers
  host.timers.sleep = () => sleep(3_600_000)
  for (const [body, bytesPerHour, hours] of [
    ['broker 2: replicas out of sync: 6\nbroker 1002: replicas out of sync: 12', 2 ** 24, 24],
    ['replicas out of sync: 6', -(2 ** 24), 24],
    ['replicas out of sync: 6', 2 ** 24 - 1, 1],
    ['replicas out of sync: 6\ndisk offline', 2 ** 24, 1],
    ['disk offline\nreplicas out of sync: 6', 2 ** 24, 1],
  ] as const) {
    host.intercept = ({ url }) => {
      if (url.pathname !== '/in-sync') return undefined
      host.free -= bytesPerHour
      return { status: 503, body }
    }
    assert.equal((await msOf(site, () => site.install('kafka2'))) / 3_600_000, hours, body)
  }
})

test('a host behind NAT asks its broker at the loopback address, and one that does not listen there by its name', async () => {
  const site = await siteWith(NAMES)
  for (const [closed, expected] of [
    ['kafka2:9093', ['127.0.0.1:9093 false', 'kafka1:9093 true', 'kafka3:9093 true']],
    ['127.0.0.1:9093', ['127.0.0.1:9093 false', 'kafka2:9093 true', 'kafka1:9093 true', 'kafka3:9093 true']],
  ] as const) {
    const asked: string[] = []
    const askBroker: AskBroker = async (address, how) => {
      if (!how.withSettings) asked.push(`${address} ${how.tls.checksHostName}`)
      return address === closed ? { type: 'unreachable', reason: 'no' } : site.host('kafka2').askBroker(address, how)
    }
    assert.match(await reportOf(site, 'kafka2', { askBroker }), /ready and in sync/)
    assert.deepEqual(asked, expected)
  }
})

test('a broker that rejects this host fails the command, and one that has accepted it is not asked again', async () => {
  const site = await siteWith(NAMES)
  const asked: string[] = []
  const askBroker: AskBroker = async (address, how) => {
    if (!how.withSettings) asked.push(address)
    return address === 'kafka3:9093' ? { type: 'rejected', reason: 'no' } : site.host('kafka2').askBroker(address, how)
  }
  assert.match(await reportOf(site, 'kafka2', { askBroker }), /broker 3 on kafka3 rejects this host: no\./)
  assert.equal(asked.filter((address) => address === 'kafka1:9093').length, 1)
})

test('a later run does not wait for other brokers, none of which runs', async () => {
  const site = await siteWith(NAMES)
  for (const name of ['kafka1', 'kafka3']) site.host(name).services.ottla.isRunning = false
  assert.equal(await msOf(site, () => site.install('kafka2')), 0)
})

test('a first host whose broker cannot start fails the command, without advice about its cores', async () => {
  const site = await siteWith([])
  Object.assign(site.host('kafka2'), { canStartBroker: false, cores: 8 })
  const report = await reportOf(site)
  assert.match(report, /broker 2: stopped.*The service ottla is not running/s)
  assert.doesNotMatch(report, /cores/)
})

test('with PostgreSQL, etcd is neither blamed nor asked', async () => {
  const site = await siteWith(NAMES, { postgres: 'postgres://me@db/app' })
  site.host('kafka2').intercept = ({ url }) => {
    if (url.port === '2380') throw Object.assign(new Error('expired'), { code: 'CERT_HAS_EXPIRED' })
    return url.pathname === '/ready' ? { status: 503, body: 'starting' } : undefined
  }
  assert.match(await reportOf(site), /not ready after 120 s: starting\. /)
})

test("an expired certificate of etcd is recognized with etcd's own CA, and the healthy members are counted", async () => {
  const site = await siteWith(NAMES, COMPANY)
  const { ca } = site.fileOf('kafka2').etcd!
  site.host('kafka2').intercept = ({ url, tls }) => {
    if (url.host !== 'kafka1:2380' || tls!.trusted !== ca) return undefined
    throw Object.assign(new Error('expired'), { code: 'CERT_HAS_EXPIRED' })
  }
  assert.match(await reportOf(site), /^etcd: 3 of 3 members .*The certificates of kafka1 have expired/s)
})
