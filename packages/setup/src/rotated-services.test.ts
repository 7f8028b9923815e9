import assert from 'node:assert/strict'
import { test } from 'node:test'
import { planFiles } from './file-changes.ts'
import type { AskBroker } from './machine.ts'
import { planRestarts, restartEtcd } from './rotated-services.ts'
import { BROKER_JAAS, BROKER_SETTINGS } from './system-files.ts'
import { type FakeSite, type Installation, NAMES, siteWith, WAL } from './testing/fake-hosts.ts'
import { rotationOf } from './testing/fake-rotation.ts'

/** Returns the services that an installation would restart, or why it is refused. */
async function restartsOf(site: FakeSite, how: Installation = {}, name = 'kafka2'): Promise<string> {
  const target = site.targetOf(name, how)
  return await planRestarts(target, await planFiles(target, { isComplete: true })).then(String, String)
}

async function siteWithNewCa(): Promise<FakeSite> {
  const site = await siteWith(NAMES)
  await rotationOf(site).take(1)
  return site
}

test('etcd restarts for a new CA unless that cuts the host off from a member, or costs the quorum', async () => {
  const site = await siteWithNewCa()
  const host = site.host('kafka2')
  // The digits are the members that are healthy for the host's present CA, and for its new one.
  for (const [isRunning, before, after, outcome] of [
    [true, '123', '123', /^etcd$/],
    [true, '12', '123', /^etcd$/],
    [true, '123', '13', /^etcd$/],
    [true, '1', '1', /^etcd$/],
    [true, '2', '2', /no quorum without this host, because kafka1 and kafka3 is/],
    [true, '123', '2', /could not connect to etcd on kafka1 and kafka3\./],
    [false, '12', '12', /^$/],
    [false, '123', '13', /could not connect to etcd on kafka2\./],
  ] as const) {
    host.services.etcd.isRunning = isRunning
    host.intercept = ({ url, tls }) => {
      const healthy: string = tls!.trusted === host.read('/etc/ottla/ca.pem') ? before : after
      return { status: 200, body: `{"health":"${healthy.includes(url.hostname.at(-1)!)}"}` }
    }
    assert.match(await restartsOf(site), outcome, `${before} ${after}`)
  }
})

test('etcd restarts if either its own file or that of the broker lacks the new CA', async () => {
  const site = await siteWithNewCa()
  const host = site.host('kafka2')
  const { files } = host
  for (const path of ['/etc/ottla/ca.pem', '/etc/etcd/ca.pem']) {
    host.files = new Map(files).set(path, site.fileOf('kafka2').listener.ca)
    assert.equal(await restartsOf(site), 'etcd')
  }
})

test('an etcd that is no member of the cluster is not restarted', async () => {
  const site = await siteWith(NAMES)
  await site.prod.addHosts('kafka4', {})
  const added = site.boot('kafka4')
  await site.install('kafka4')
  assert.equal(await restartsOf(site, {}, 'kafka4'), '')
  await rotationOf(site).take(1)
  added.services.etcd.isRunning = true
  added.files.set(WAL, '7')
  assert.equal(await restartsOf(site, {}, 'kafka4'), '')
  site.host('kafka2').files.delete(WAL)
  assert.equal(await restartsOf(site), '')
})

test('a renewal restarts nothing, and does not wait for etcd, even if it replaces a damaged certificate', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  await site.prod.renew({})
  let requests = 0
  host.intercept = () => void requests++
  assert.deepEqual([await restartsOf(site), requests], ['', 0])
  host.files.set('/etc/ottla/broker.pem', 'damaged')
  assert.equal(await restartsOf(site), '')
})

test('a restart of etcd is complete when the new process answers, which needs no quorum if there was none', async () => {
  const site = await siteWith(NAMES)
  const startMs = site.nowMs
  for (const name of ['kafka1', 'kafka3']) site.host(name).services.etcd.isRunning = false
  await restartEtcd(site.targetOf('kafka2'))
  assert.match(site.output, /^Restarted etcd/)
  const print = () => Promise.reject(new Error('The output has closed'))
  await assert.rejects(restartEtcd(site.targetOf('kafka2', { print })), /output has closed/)
  const host = site.host('kafka2')
  const run = host.run.bind(host)
  let isOk = false
  host.run = async (program, args) => (args[0] === 'restart' ? { isOk, output: 'masked' } : run(program, args))
  await assert.rejects(restartEtcd(site.targetOf('kafka2')), /has failed: masked/)
  isOk = true
  await assert.rejects(restartEtcd(site.targetOf('kafka2', { signal: AbortSignal.abort() })), { name: 'AbortError' })
  await assert.rejects(restartEtcd(site.targetOf('kafka2')), /not healthy 60 s after/)
  assert.equal(site.nowMs - startMs, 60_000)
})

async function withNewCredentials(site: FakeSite): Promise<void> {
  const text = `${BROKER_JAAS}=ScramLoginModule required username="peer" password="new";`
  await site.prod.update({ imported: { name: 'file', text } })
  site.users.set('peer', 'new')
}

test('a running broker restarts for new credentials only if its own are rejected, and nowhere accepted', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  type Answer = 'answered' | 'rejected' | 'unreachable'
  const restartsWith = (first: Answer, third: Answer) => {
    const askBroker: AskBroker = async (address, how) => {
      const type = address === 'kafka1:9093' ? first : third
      return type === 'answered' ? await host.askBroker(address, how) : { type, reason: 'no' }
    }
    return restartsOf(site, { askBroker })
  }
  assert.equal(await restartsWith('rejected', 'rejected'), '')
  await withNewCredentials(site)
  assert.equal(await restartsWith('rejected', 'unreachable'), 'ottla')
  assert.equal(await restartsWith('rejected', 'answered'), '')
  assert.equal(await restartsWith('unreachable', 'unreachable'), '')
  host.services.ottla.isRunning = false
  assert.equal(await restartsWith('rejected', 'rejected'), '')
  host.services.ottla.isRunning = true
  host.files.set(BROKER_SETTINGS, host.read(BROKER_SETTINGS)!.replace(/.*jaas.*\n/, ''))
  site.users.delete('broker')
  assert.equal(await restartsOf(site, { isForced: true }), '')
})

test('the restart of a broker that is locked out is reported, and its failure ends the command', async () => {
  const site = await siteWith(NAMES)
  await withNewCredentials(site)
  site.users.delete('broker')
  const host = site.host('kafka2')
  const [files, run] = [host.files, host.run.bind(host)]
  const install = (how: Installation = {}) => {
    host.files = new Map(files)
    return site.install('kafka2', how)
  }
  await install()
  assert.match(site.output, /^Restarted the broker/)
  await assert.rejects(install({ print: () => Promise.reject(new Error('closed')) }), /closed/)
  host.run = async (program, args) => (args[0] === 'restart' ? { isOk: false, output: 'masked' } : run(program, args))
  await assert.rejects(install(), /restart ottla" has failed: masked/)
})
