import assert from 'node:assert/strict'
import { test } from 'node:test'
import { planInstallation } from './install-plan.ts'
import { install } from './installation.ts'
import { type FakeSite, NAMES, siteWith, WAL } from './testing/fake-hosts.ts'

const stopEtcd = (site: FakeSite) => Object.assign(site.host('kafka2').services.etcd, { isRunning: false })

test('an interrupted command changes nothing, and the files are reported before a service starts', async () => {
  const site = await siteWith([])
  await site.refuses(/aborted/, { signal: AbortSignal.abort() })
  const target = site.targetOf('kafka2')
  const onWritten = () => Promise.reject(new Error('The output has closed'))
  await assert.rejects(install(target, await planInstallation(target), onWritten), /output has closed/)
  const { files, services } = site.host('kafka2')
  assert.deepEqual([files.has('/etc/default/etcd'), services.etcd.isEnabled], [true, false])
})

test('an added host runs no etcd', async () => {
  const site = await siteWith(NAMES)
  const host = site.boot('kafka4')
  await site.prod.addHosts('kafka4', {})
  assert.equal((await site.install('kafka4'))!.error, null)
  assert.deepEqual([host.read('/etc/default/etcd'), host.services.etcd.isRunning], [null, false])
  site.assertWhole()
})

test('a second run does not restart a member that has data', async () => {
  const site = await siteWith(['kafka2'])
  const host = site.host('kafka2')
  const run = host.run.bind(host)
  host.run = (program, args) => (args.includes('stop') ? assert.fail('stopped') : run(program, args))
  assert.equal((await site.install('kafka2'))!.error, null)
})

test('a broker that cannot start fails the command', async () => {
  const site = await siteWith(['kafka1'])
  site.host('kafka2').canStartBroker = false
  assert.match(`${(await site.install('kafka2'))!.error}`, /journalctl -u ottla/)
})

test('a replacement keeps the data of the old member, and the edits of its settings', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  const wal = host.read(WAL)
  stopEtcd(site)
  host.files.set('/etc/default/etcd', `${host.read('/etc/default/etcd')}ETCD_LOG_LEVEL=warn\n`)
  await site.install('kafka2', { job: 'replace' })
  const aside = `/var/lib/etcd/ottla/member.replaced-${site.nowMs}`
  assert.equal(site.output, `Moved the old member's data to ${aside}\nReplaced the etcd member kafka2\n`)
  assert.equal(host.read(`${aside}/wal/0.wal`), wal)
  assert.match(host.read('/etc/default/etcd')!, /ETCD_LOG_LEVEL=warn/)
  site.assertWhole()
})

test('a replacement that fails, or cannot be reported, starts nothing', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  stopEtcd(site)
  for (const step of ['Moved', 'Replaced']) {
    const print = async (text: string) => assert.ok(!text.startsWith(step), 'The output has closed')
    await assert.rejects(site.install('kafka2', { job: 'replace', print }), /output has closed/)
  }
  host.intercept = ({ url }) => (url.pathname.endsWith('remove') ? { status: 503, body: '' } : undefined)
  await assert.rejects(site.install('kafka2', { job: 'replace' }), /Cannot replace/)
  assert.equal(host.services.etcd.isRunning, false)
})

const JOBS = {
  'an installation': [
    ['kafka1', 'kafka3'],
    'install',
    (site: FakeSite) => Object.assign(site.host('kafka2').services.etcd, { isRunning: true }),
  ],
  'the replacement of a machine': [NAMES, 'replace', (site: FakeSite) => site.boot('kafka2')],
  'the replacement of a member': [NAMES, 'replace', stopEtcd],
} as const

for (const [name, [installed, job, prepare]] of Object.entries(JOBS)) {
  test(`${name} can be killed at every change, and repeated`, async () => {
    for (let changes = 0, isDone = false; !isDone; changes++) {
      const site = await siteWith(installed)
      const succeeds = (running: Promise<unknown>) =>
        running.then(
          () => true,
          () => false,
        )
      prepare(site)
      site.changesLeft = changes
      isDone = await succeeds(site.install('kafka2', { job }))
      assert.ok(isDone ? changes > 8 : changes < 30)
      site.changesLeft = Number.POSITIVE_INFINITY
      // The operator may forget the option at first.
      if (changes % 2 === 1) await succeeds(site.install('kafka2'))
      await site.install('kafka2', { job })
      site.assertWhole()
    }
  })
}

test('a command of systemd that fails ends the installation', async () => {
  const commands = [
    'stop etcd',
    'daemon-reload',
    'stop etcd',
    'enable etcd',
    'start --no-block etcd',
    'enable ottla',
    'start ottla',
  ]
  for (const [index, command] of commands.entries()) {
    const site = await siteWith(['kafka1', 'kafka3'])
    site.members.find(({ host }) => host === 'kafka2')!.hasServed = true
    const host = site.host('kafka2')
    const run = host.run.bind(host)
    let left = index
    host.run = async (program, args) =>
      program === 'systemctl' && args[0] !== 'show' && left-- === 0 ? { isOk: false, output: 'no' } : run(program, args)
    await assert.rejects(site.install('kafka2', { job: 'replace' }), {
      message: `"systemctl ${command}" has failed: no`,
    })
  }
})

test("each file is written once: the marker first, and etcd's before the broker's", async () => {
  const site = await siteWith([])
  const host = site.host('kafka2')
  const [paths, write] = [[] as string[], host.write.bind(host)]
  host.write = (path, ...rest) => {
    if (!path.endsWith('setup.json')) paths.push(path.replaceAll('\\', '/').replace('/etc/', ''))
    write(path, ...rest)
  }
  await site.install('kafka2')
  assert.deepEqual(paths.slice(0, 4), ['ottla/setup.id', 'etcd/ca.pem', 'etcd/broker.pem', 'default/etcd'])
  assert.deepEqual(paths, [...new Set(paths)])
})
