import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RotationPorts } from './rotation.ts'
import { BROKER_SETTINGS } from './system-files.ts'
import { COMPANY, OTHER_COMPANY, ROOT } from './testing/company.ts'
import { type FakeSite, NAMES, siteWith, trusts } from './testing/fake-hosts.ts'
import { connectTo, credentialsOf, lockouts, rotate, rotationOf } from './testing/fake-rotation.ts'

const POSTGRES = { postgres: 'postgres://me@db/app?password-file=/db', files: { '/db': 'first' } }

async function refuses(site: FakeSite, taking: () => Promise<unknown>, reason: RegExp): Promise<void> {
  const state = () => structuredClone([site.operator.files, site.users])
  const before = state()
  await assert.rejects(taking(), ({ message }: Error) => assert.match(message, reason) ?? true)
  assert.deepEqual(state(), before)
}

async function stop(site: FakeSite, name: string): Promise<void> {
  for (const service of ['etcd', 'ottla']) await site.host(name).run('systemctl', ['stop', service])
}

test('each step waits for every host, and names what it lacks', async () => {
  const site = await siteWith(NAMES)
  const rotation = rotationOf(site)
  const hosts = ['kafka1', 'kafka3']
  await refuses(site, () => rotation.take(2), /next step of the rotation is 1, not 2/)
  await rotate(site, [1], { hosts })
  await refuses(
    site,
    () => rotation.take(2, { without: NAMES }),
    /step 1, .*:\nkafka2 does not trust the new CA[^\n]*$/,
  )
  await site.install('kafka2')
  await rotate(site, [2], { hosts })
  await refuses(site, () => rotation.take(3), /:\nkafka2 has no certificate of the new CA[^\n]*$/)
  await site.install('kafka2')
  await rotate(site, [3], { hosts })
  await refuses(site, () => rotation.take(4), /:\nkafka2 still trusts the old CA[^\n]*$/)
  await site.install('kafka2')
  await refuses(site, () => rotation.take(4), /:\nkafka2 still logs in as broker\. [^\n]*$/)
  await site.restart(['kafka2'])
  await rotation.take(4)
  assert.deepEqual([lockouts(site, NAMES), site.users.has('broker')], [[], false])
  assert.deepEqual(site.fileOf('kafka1').cluster.formerBrokerUsers, [])
  assert.equal(site.operator.permissions.get('/prod/rotation.json')!.mode, 0o600)
})

test('a step that is repeated changes nothing, and a second rotation makes another CA and user', async () => {
  const site = await siteWith(NAMES, POSTGRES)
  await rotate(site, [1, 2, 3, 4])
  const [first, files] = [site.fileOf('kafka1'), new Map(site.operator.files)]
  await rotationOf(site).take(4)
  assert.deepEqual(site.operator.files, files)
  await rotate(site, [1, 2, 3, 4])
  assert.deepEqual([site.users.size, site.users.has(first.cluster.brokerUser)], [2, false])
  assert.ok(!trusts(site.operator.read('/prod/ca.pem')!, first.listener.identity))
})

for (const step of [1, 2, 3, 4] as const) {
  test(`step ${step} can be killed at each of its changes, and completed`, async () => {
    const site = await siteWith(NAMES)
    await rotate(site, ([1, 2, 3] as const).slice(0, step - 1))
    const [files, users] = [new Map(site.operator.files), new Map(site.users)]
    for (let changes = 0, isKilled = true; isKilled; changes++) {
      site.operator.files = new Map(files)
      site.users.clear()
      for (const entry of users) site.users.set(...entry)
      site.changesLeft = changes
      isKilled = await rotationOf(site)
        .take(step)
        .then(
          () => false,
          ({ message }) => assert.equal(message, 'Killed') ?? true,
        )
      site.changesLeft = Number.POSITIVE_INFINITY
      if (isKilled && changes > 0) assert.equal(rotationOf(site).progress()!.isDone, false)
      const { cluster } = await rotationOf(site).take(step)
      assert.deepEqual(cluster.formerBrokerUsers, step === 3 ? ['broker'] : [])
      assert.deepEqual(lockouts(site, NAMES), [])
      assert.ok(
        site.operator.read('/prod/admin.properties')!.includes(site.fileOf('kafka3').listener.ca.split('\n').at(-3)!),
      )
    }
    for (const name of NAMES) await site.install(name)
    await site.restart()
    await rotate(site, ([2, 3, 4] as const).slice(step - 1))
  })
}

test('a host is added and certificates are renewed after each step', async () => {
  const site = await siteWith(NAMES, POSTGRES)
  const hosts = [...NAMES]
  for (const step of [1, 2, 3] as const) {
    await rotate(site, [step], { hosts })
    hosts.push(`kafka${3 + step}`)
    site.boot(hosts.at(-1)!)
    await site.prod.addHosts(hosts.at(-1)!, {})
    await site.prod.renew({})
    for (const name of hosts.toReversed()) {
      await site.install(name)
      assert.deepEqual(lockouts(site, hosts), [])
    }
  }
  await rotate(site, [4])
})

test('a host that has missed the whole rotation returns with its newest file', async () => {
  const site = await siteWith(NAMES)
  await stop(site, 'kafka3')
  await rotationOf(site).take(1)
  await site.refuses(/no quorum without this host, because kafka3 is not healthy/)
  await rotate(site, [1], { hosts: ['kafka1', 'kafka2'], without: [] })
  await refuses(site, () => rotationOf(site).take(2), /:\nkafka3 has a broker that does not answer.* --without kafka3$/)
  await rotate(site, [2, 3, 4], { hosts: ['kafka1', 'kafka2'], without: ['kafka3'] })
  assert.doesNotMatch(site.output, /Restarted the broker/)
  for (const service of ['etcd', 'ottla']) await site.host('kafka3').run('systemctl', ['start', '--no-block', service])
  assert.deepEqual((await site.install('kafka3'))!.advice, [])
  assert.deepEqual(lockouts(site, NAMES), [])
})

test('a stopped service is not started for a rotation', async () => {
  const site = await siteWith(NAMES)
  await stop(site, 'kafka3')
  await rotate(site, [1, 2, 3, 4], { hosts: ['kafka1', 'kafka2'], without: ['kafka3'] })
  await site.install('kafka3')
  assert.deepEqual(
    Object.values(site.host('kafka3').services).map(({ isRunning }) => isRunning),
    [false, false],
  )
})

test('a certificate is refused while a member of etcd has its new CA only on the disk', async () => {
  const site = await siteWith(NAMES)
  await rotate(site, [1], { hosts: ['kafka1', 'kafka2'] })
  await site.install('kafka3', { job: 'stage' })
  await rotationOf(site).take(2)
  await site.refuses(/could not connect to etcd on kafka3\./)
  await site.host('kafka3').run('systemctl', ['restart', 'etcd'])
  await site.install('kafka2')
  assert.deepEqual(lockouts(site, NAMES), [])
})

test("an etcd that does not return leaves the broker's CA as it was", async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  const [{ trusted }, { etcdCa }] = [credentialsOf(host), host]
  await rotationOf(site).take(1)
  host.intercept = ({ url }) =>
    url.href.includes('kafka2:2379/health') && host.etcdCa !== etcdCa ? { status: 503, body: '' } : undefined
  await assert.rejects(site.install('kafka2'), /etcd is not healthy 60 s after its restart/)
  assert.equal(credentialsOf(host).trusted, trusted)
})

test('without any broker, step 2 can be taken for all hosts, but step 3 does not begin', async () => {
  const site = await siteWith(NAMES)
  await rotationOf(site).take(1)
  for (const name of NAMES) await stop(site, name)
  await refuses(site, () => rotationOf(site).take(2, { without: ['kafka1', 'kafka2'] }), /No broker answers/)
  await rotationOf(site).take(2, { without: NAMES })
  await refuses(site, () => rotationOf(site).take(3, { without: NAMES }), /No broker answers/)
})

test('passwords that were changed by hand must be brought into the directory, and are then replaced', async () => {
  const site = await siteWith(NAMES, POSTGRES)
  const { broker } = site.fileOf('kafka1').cluster.passwords
  site.users.set('admin', 'mine').set('second', 'other')
  const path = '/etc/ottla/server.properties'
  for (const host of site.hosts.values())
    host.files.set(path, host.read(path)!.replace('"broker"', '"second"').replace(broker, 'other'))
  await site.restart()
  await rotate(site, [1])
  await refuses(site, () => rotationOf(site).take(2), /reject the password of admin.*--admin-password-file/)
  await site.prod.update({ adminPassword: 'mine' })
  await refuses(site, () => rotationOf(site).take(2), /kafka1 logs in as second, which is a hand edit/)
  await site.prod.update({ imported: { name: path, text: site.host('kafka1').read(path)! } })
  await rotate(site, [2, 3, 4])
  assert.deepEqual([lockouts(site, NAMES), site.users.has('second')], [[], false])
})

test("a company's CA needs its certificates, which must be of the CA that step 1 has announced", async () => {
  const site = await siteWith(NAMES, { ...COMPANY, files: { ...COMPANY.files, ...OTHER_COMPANY.files } })
  const rotation = rotationOf(site)
  await refuses(site, () => rotation.take(1), /pass the new ones with --certificates/)
  await rotate(site, [1], OTHER_COMPANY)
  await refuses(site, () => rotation.take(2), /pass the new ones with --certificates/)
  await refuses(site, () => rotation.take(2, COMPANY), /kafka1 is not from the root CA/)
  await rotate(site, [2], OTHER_COMPANY)
  await rotate(site, [3, 4])
  assert.deepEqual(
    [lockouts(site, NAMES), site.operator.read('/prod/ca.pem')],
    [[], OTHER_COMPANY.files['/other/ca.pem']],
  )
})

test("with the same company's CA, only etcd's changes", async () => {
  const site = await siteWith(NAMES, COMPANY)
  const { etcd } = site.fileOf('kafka1')
  await rotate(site, [1], { ...COMPANY, hosts: ['kafka1', 'kafka3'] })
  await refuses(site, () => rotationOf(site).take(2, COMPANY), /kafka2 does not trust the new CA/)
  await site.install('kafka2')
  await rotate(site, [2, 3, 4], COMPANY)
  assert.deepEqual(
    [rotationOf(site).progress()!.changesClientCa, trusts(site.host('kafka2').etcdCa, etcd!.identity)],
    [false, false],
  )
})

test('a CA that the operator has added to the directory stays', async () => {
  const site = await siteWith(NAMES, POSTGRES)
  const added = ROOT.chain + OTHER_COMPANY.files['/other/ca.pem']
  site.operator.files.set('/prod/ca.pem', site.operator.read('/prod/ca.pem') + added)
  await rotate(site, [1, 2, 3, 4])
  for (const ca of [site.operator.read('/prod/ca.pem')!, credentialsOf(site.host('kafka1')).trusted])
    assert.ok(ca.includes(added))
})

test('wrong options, a damaged state, and brokers that log in as admin are refused', async () => {
  const site = await siteWith(NAMES)
  const take = (options = {}) => rotationOf(site).take(1, options)
  await refuses(site, () => take(COMPANY), /--certificates cannot be used/)
  const { files } = site.operator
  files.set(
    '/prod/cluster.json',
    files.get('/prod/cluster.json')!.replace('"brokerUser": "broker"', '"brokerUser": "admin"'),
  )
  await refuses(site, take, /log in as admin/)
  files.set('/prod/rotation.json', '{"step": 1}')
  await refuses(site, take, /rotation.json is damaged/)
})

test("an import from a host that has not taken step 3 does not bring back the brokers' old user", async () => {
  const site = await siteWith(NAMES, POSTGRES)
  await rotate(site, [1, 2])
  await rotationOf(site).take(3)
  const text = site.host('kafka2').read(BROKER_SETTINGS)!.replace('required ', 'required  ')
  await site.prod.update({ imported: { name: 'file', text } })
  await rotate(site, [3, 4])
  assert.deepEqual([lockouts(site, NAMES), site.users.has('broker')], [[], false])
})

test('the progress says whether clients need a new CA, and whether old files can still use the database', async () => {
  const postgres = 'postgres://me@db/app?sslmode=require&password-file=/db&sslcert=/certificate&sslkey=/key'
  const site = await siteWith([], { postgres, files: { '/db': 'first', '/certificate': 'first', '/key': 'first' } })
  const rotation = rotationOf(site)
  assert.equal(rotation.progress(), null)
  const { cluster, ...progress } = await rotation.take(1)
  assert.deepEqual(progress, { step: 1, isDone: true, changesClientCa: true, hasOldDatabaseLogin: true })
  assert.deepEqual(cluster, site.fileOf('kafka1').cluster)
  for (const [path, isOld] of Object.entries({ '/db': false, '/key': false, '/certificate': true })) {
    site.operator.files.set(path, 'second')
    await site.prod.update({ postgres })
    assert.equal(rotation.progress()!.hasOldDatabaseLogin, isOld, path)
    site.operator.files.set(path, 'first')
  }
  assert.equal((await rotationOf(await siteWith([])).take(1)).hasOldDatabaseLogin, false)
})

test('a state with any wrong value is refused', async () => {
  const site = await siteWith([])
  await rotationOf(site).take(1)
  const state = JSON.parse(site.operator.read('/prod/rotation.json')!)
  for (const damage of [
    { step: 5 },
    { isDone: 1 },
    { listener: { before: '' } },
    { etcd: { after: '' } },
    { key: 1 },
    { logins: { passwords: { admin: 'a', broker: 'b' } } },
    { logins: { brokerUser: 'a', passwords: { admin: 'a' } } },
    { databaseLogin: null },
  ]) {
    site.operator.files.set('/prod/rotation.json', JSON.stringify({ ...state, ...damage }))
    assert.throws(() => rotationOf(site).progress(), /rotation.json is damaged/, JSON.stringify(damage))
  }
})

test('a step gives the brokers 15 s to reload their files, unless it is interrupted', async () => {
  const site = await siteWith(NAMES, POSTGRES)
  await rotate(site, [1], { hosts: ['kafka3'] })
  const startMs = site.nowMs
  await assert.rejects(rotationOf(site, { signal: AbortSignal.abort() }).take(2), { name: 'AbortError' })
  await refuses(site, () => rotationOf(site).take(2), /:\nkafka1 does not trust .*\nkafka2 does not trust .*$/)
  assert.equal(site.nowMs - startMs, 15_000)
})

test('the brokers are asked as admin, at the addresses in admin.properties, or else at those of all hosts', async () => {
  const site = await siteWith([])
  await rotationOf(site).take(1)
  const asked: unknown[] = []
  const connect: RotationPorts['connect'] = async (bootstrap, { login, tls }) => {
    asked.push([bootstrap, login.mechanism, login.username, tls.identity])
    return null
  }
  site.operator.files.set('/prod/admin.properties', 'bootstrap.servers=tunnel:19093\n')
  await assert.rejects(rotationOf(site, { connect }).take(2))
  site.operator.files.delete('/prod/admin.properties')
  await assert.rejects(rotationOf(site, { connect }).take(2))
  assert.deepEqual(asked, [
    ['tunnel:19093', 'SCRAM-SHA-256', 'admin', null],
    ['kafka1:9093,kafka2:9093,kafka3:9093', 'SCRAM-SHA-256', 'admin', null],
  ])
})

test('a connection that fails once does not let step 3 begin unchecked', async () => {
  const site = await siteWith(NAMES, POSTGRES)
  await rotate(site, [1])
  await rotationOf(site).take(2)
  let failures = 1
  const connect: RotationPorts['connect'] = (...args) =>
    failures-- > 0 ? Promise.reject(new Error('timed out')) : connectTo(site)(...args)
  await refuses(site, () => rotationOf(site, { connect }).take(3, { without: NAMES }), /timed out/)
})

test("with a company's CA and PostgreSQL, a rotation makes no CA", async () => {
  const site = await siteWith([], { ...COMPANY, postgres: 'postgres://me@db/app' })
  for (const step of [1, 2] as const) await rotationOf(site).take(step, { ...COMPANY, without: NAMES })
  assert.deepEqual(
    site.operator.list('/prod').filter((name) => /key|pem/.test(name)),
    ['ca.pem'],
  )
})
