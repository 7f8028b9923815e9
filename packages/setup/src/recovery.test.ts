import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileText } from './host-file.ts'
import { RECORD } from './host-record.ts'
import type { AskBroker } from './machine.ts'
import { exportHost, recoverDirectory } from './recovery.ts'
import { BROKER_SETTINGS } from './system-files.ts'
import { COMPANY, OTHER_COMPANY, ROOT } from './testing/company.ts'
import { type FakeSite, NAMES, siteWith } from './testing/fake-hosts.ts'
import { lockouts, rotate } from './testing/fake-rotation.ts'

const POSTGRES = { postgres: 'postgres://me@db/app?password-file=/db', files: { ...COMPANY.files, '/db': 'secret' } }

/** Leaves only the exported files in the directory. A host that Ottla 1.1.0 has installed has no record. */
async function lose(site: FakeSite, { names = NAMES, hasRecords = true } = {}): Promise<void> {
  const { files } = site.operator
  for (const path of files.keys()) if (path.startsWith('/prod/')) files.delete(path)
  for (const host of hasRecords ? [] : site.hosts.values()) host.files.delete(RECORD)
  for (const name of names)
    files.set(`/prod/${name}.host`, fileText(await exportHost(site.host(name), site.host(name).askBroker)))
}

for (const [kind, options] of Object.entries({
  etcd: {},
  postgres: POSTGRES,
  company: COMPANY,
  both: { ...COMPANY, ...POSTGRES },
})) {
  for (const hasRecords of [true, false]) {
    test(`a directory with ${kind} is recovered from hosts ${hasRecords ? 'with' : 'without'} records, and rotated`, async () => {
      const site = await siteWith(NAMES, { ...options, racks: 'a,b,c', set: [['num.partitions', '3']] })
      const described = () =>
        NAMES.map((name) => site.fileOf(name)).map((file) => ({
          ...file,
          cluster: { ...file.cluster, history: [], origin: null },
        }))
      const [before, admin] = [described(), site.operator.read('/prod/admin.properties')]
      await lose(site, { hasRecords })
      recoverDirectory(site.operator, '/prod')
      assert.deepEqual([described(), site.operator.read('/prod/admin.properties')], [before, admin])
      await rotate(site, [1, 2, 3, 4], 'certificates' in options ? COMPANY : {})
      assert.deepEqual([lockouts(site, NAMES), site.users.has('broker')], [[], false])
    })
  }
}

test('a dead host is known from the brokers, and can be replaced after step 2', async () => {
  const site = await siteWith(NAMES)
  const hosts = ['kafka1', 'kafka3']
  site.boot('kafka2')
  await lose(site, { names: hosts, hasRecords: false })
  assert.equal(recoverDirectory(site.operator, '/prod').length, 2)
  await assert.rejects(site.prod.renew({}), /ca.key does not exist. To make a new CA/)
  await rotate(site, [1, 2], { hosts, without: ['kafka2'] })
  await site.install('kafka2', { job: 'replace' })
  await rotate(site, [3, 4])
  site.assertWhole()
  assert.deepEqual([lockouts(site, NAMES), site.fileOf('kafka2').host.nodeId], [[], 2])
})

for (const [kind, options] of Object.entries({ etcd: {}, company: { ...COMPANY, ...POSTGRES } })) {
  test(`a directory with ${kind} that lacks the file of a dead host can record the password of admin`, async () => {
    const site = await siteWith(NAMES, options)
    site.users.set('admin', 'changed')
    await lose(site, { names: ['kafka1', 'kafka3'] })
    recoverDirectory(site.operator, '/prod')
    const notes: string[] = []
    await site.prod.update({ adminPassword: 'changed', note: (text) => notes.push(text) })
    assert.match(`${notes}`, /^kafka2 has no file[^,]*,[^,]*$/)
    assert.deepEqual(lockouts(site, NAMES), [])
    await assert.rejects(site.prod.update({ replaceHost: ['kafka2', 'kafka4'] }), /ca\.key|--certificates/)
  })
}

test('a setting or CA that only one host has stays its hand edit', async () => {
  const site = await siteWith(NAMES)
  const { files } = site.host('kafka1')
  files.set(BROKER_SETTINGS, `${files.get(BROKER_SETTINGS)}num.partitions=5\n`)
  files.set('/etc/ottla/ca.pem', files.get('/etc/ottla/ca.pem') + ROOT.chain)
  await lose(site, { hasRecords: false })
  recoverDirectory(site.operator, '/prod')
  await rotate(site, [1, 2, 3, 4])
  const kept = NAMES.map((name) => [
    site.host(name).settings.get('num.partitions'),
    site.host(name).read('/etc/ottla/ca.pem')!.includes(ROOT.chain),
  ])
  assert.deepEqual(kept, [
    ['5', true],
    [undefined, false],
    [undefined, false],
  ])
})

test('the newest revision on any host counts', async () => {
  const site = await siteWith(NAMES)
  await site.prod.update({ set: [['num.partitions', '5']] })
  await site.install('kafka2')
  await lose(site)
  assert.deepEqual(recoverDirectory(site.operator, '/prod')[0]!.cluster.settings, ['num.partitions=5'])
})

test('files that do not describe one whole cluster are refused', async () => {
  const site = await siteWith(NAMES)
  const { files } = site.operator
  const refuses = (message: RegExp, code = 'invalid') =>
    assert.throws(() => recoverDirectory(site.operator, '/prod'), { message, code })
  refuses(/already has cluster.json/, 'existing-file')
  await lose(site, { names: [] })
  refuses(/has no file HOST.host/, 'missing-file')
  await lose(site)
  const [text, { cluster }] = [files.get('/prod/kafka2.host')!, site.fileOf('kafka2')]
  for (const [damaged, reason] of [
    ['', /kafka2.host is empty/],
    [text.replace(cluster.id, 'other'), /kafka1 and kafka2 belong to different clusters/],
    [text.replace(cluster.history[0]!.id, 'other'), /different copies/],
  ] as const) {
    files.set('/prod/kafka2.host', damaged)
    refuses(reason)
  }
  await site.host('kafka1').run('systemctl', ['stop', 'ottla'])
  await lose(site, { names: ['kafka1'], hasRecords: false })
  refuses(/do not name all hosts/)
})

test('only root exports, and only an installed host', async () => {
  const host = (await siteWith([])).host('kafka1')
  await assert.rejects(exportHost(host, host.askBroker), { code: 'missing-file', message: /setup.id does not exist/ })
  host.isRoot = false
  await assert.rejects(exportHost(host, host.askBroker), { code: 'not-root', message: /as root/ })
})

test('in the middle of a rotation, the directory trusts each CA of any host once', async () => {
  const site = await siteWith(NAMES, { ...COMPANY, files: { ...COMPANY.files, ...OTHER_COMPANY.files } })
  await rotate(site, [1], { ...OTHER_COMPANY, hosts: ['kafka2'] })
  const cas = () => ['ca.pem', 'etcd-ca.pem'].map((name) => site.operator.read(`/prod/${name}`))
  const before = cas()
  await lose(site)
  const [first] = recoverDirectory(site.operator, '/prod')
  assert.deepEqual([cas(), [first!.listener.ca, first!.etcd!.ca]], [before, before])
})

test("a recovered directory ignores other files, and has a CA for etcd only beside a company's", async () => {
  const site = await siteWith(NAMES)
  await lose(site)
  site.operator.files.set('/prod/notes.txt', '')
  recoverDirectory(site.operator, '/prod')
  assert.equal(site.operator.read('/prod/etcd-ca.pem'), null)
})

test('a host of 1.1.0 exports one entry for each host, and ignores spaces after its settings', async () => {
  const site = await siteWith(NAMES, { ...POSTGRES, racks: 'a,b,c', set: [['brokers.per.host', '2']] })
  const host = site.host('kafka2')
  host.files.set(BROKER_SETTINGS, host.read(BROKER_SETTINGS)!.replaceAll('\n', ' \n')).delete(RECORD)
  const askBroker: AskBroker = (address, how) =>
    how.login.mechanism === 'SCRAM-SHA-256' ? host.askBroker(address, how) : assert.fail('Unknown mechanism')
  const { cluster } = await exportHost(host, askBroker)
  assert.deepEqual(
    [cluster.hosts.map(({ name, rack }) => `${name} ${rack}`), cluster.postgres],
    [['kafka2 b', 'kafka1 null', 'kafka3 null'], site.fileOf('kafka2').cluster.postgres],
  )
  host.files.set('/etc/ottla/users.scram', '')
  await assert.rejects(exportHost(host, askBroker), /lacks the user admin/)
})

test('files of 1.1.0 must name at least three hosts, and every member of etcd', async () => {
  for (const [options, gone] of [
    [POSTGRES, [3, 4]],
    [{}, [3]],
  ] as const) {
    const site = await siteWith(NAMES, options)
    site.brokers.set(4, 'kafka4')
    for (const id of gone) site.brokers.delete(id)
    await lose(site, { names: ['kafka1', 'kafka2'], hasRecords: false })
    assert.throws(() => recoverDirectory(site.operator, '/prod'), /do not name all hosts/)
  }
})

test('hosts of 1.1.0 are listed by their ids, whichever has been exported', async () => {
  const site = await siteWith(NAMES)
  await lose(site, { names: ['kafka3'], hasRecords: false })
  assert.deepEqual(
    recoverDirectory(site.operator, '/prod')[0]!.cluster.hosts.map(({ name }) => name),
    NAMES,
  )
})
