import assert from 'node:assert/strict'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { parseProperties } from '@ottla/base'
import { issued } from '@ottla/base/testing/certificates.ts'
import { DAY_MS } from '@ottla/base/time'
import { newAuthority } from './certificate-authority.ts'
import { PLAIN_HOST } from './host-file.ts'
import { alone, COMPANY, ISSUING, identityOf, ROOT } from './testing/company.ts'
import { FakeSite, NAMES, siteWith } from './testing/fake-hosts.ts'

async function refuses(site: FakeSite, job: () => Promise<unknown>, code: string, message: RegExp): Promise<void> {
  const before = site.operator.state
  await assert.rejects(job(), { code, message })
  assert.deepEqual(site.operator.state, before)
}

function modesOf({ operator }: FakeSite): Record<string, string> {
  return Object.fromEntries(Array.from(operator.permissions, ([path, { mode }]) => [path, mode.toString(8)]))
}

function holdersOf({ operator }: FakeSite, key: string): string[] {
  return [...operator.files]
    .filter(([path, text]) => path.startsWith('/prod') && text.includes(key.split('\n')[2]!))
    .map(([path]) => path)
}

function companySite(): FakeSite {
  const site = new FakeSite()
  site.operator.files = new Map(Object.entries(COMPANY.files))
  return site
}

test("only the owner can read the secrets, and the CA's key is in no other file", async () => {
  const site = new FakeSite()
  const [file] = await site.prod.create('a,b,c', {})
  await site.prod.addHosts('d', {})
  await site.prod.renew({})
  const open = Object.entries(modesOf(site)).filter(([, mode]) => !/^[67]00$/.test(mode))
  assert.deepEqual(open, [['/prod/ca.pem', '644']])
  assert.deepEqual(holdersOf(site, site.operator.read('/prod/ca.key')!), ['/prod/ca.key'])
  assert.equal(file!.etcd, null)
  assert.equal(new X509Certificate(file!.listener.identity).issuer, `CN=Ottla CA ${file!.cluster.id}`)
  const admin = parseProperties(site.operator.read('/prod/admin.properties')!).map(({ key, value }) => [key, value])
  assert.deepEqual(Object.fromEntries(admin), {
    'bootstrap.servers': 'a:9093,b:9093,c:9093,d:9093',
    'security.protocol': 'SASL_SSL',
    'sasl.mechanism': 'SCRAM-SHA-256',
    'sasl.jaas.config': `org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="${file!.cluster.passwords.admin}";`,
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.certificates': file!.listener.ca.trim(),
  })
})

test('no file is overwritten, also after an interrupted run', async () => {
  const site = new FakeSite()
  const create = () => site.prod.create('a,b,c', {})
  site.changesLeft = 6
  await assert.rejects(create(), /Killed/)
  site.changesLeft = Number.POSITIVE_INFINITY
  await refuses(
    site,
    create,
    'existing-file',
    /already has ca.key, ca.pem, admin.properties, a.host, b.host, c.host, and/,
  )
  await refuses(site, () => site.prod.renew({}), 'missing-file', /cluster.json does not exist/)
  site.operator.files = new Map([['/prod/cluster.yaml', '']])
  await create()
  await refuses(site, create, 'existing-file', /already has cluster.json, .*Use "ottla setup update"/)
  await refuses(site, () => site.prod.addHosts('d,b', {}), 'existing-file', /already has b.host, .*--replace/)
  await refuses(site, () => site.prod.addHosts('d', { racks: 'x' }), 'invalid', /has no racks/)
})

test('added hosts get new ids and the same settings, and an interruption gives no id twice', async () => {
  const site = await siteWith([], { racks: 'x,y,z', set: [['brokers.per.host', '2']] })
  await refuses(site, () => site.prod.addHosts('d', {}), 'invalid', /pass --racks/)
  site.changesLeft = 4
  await assert.rejects(site.prod.addHosts('d,e', { racks: 'x,y' }), /Killed/)
  site.changesLeft = Number.POSITIVE_INFINITY
  await site.prod.addHosts('f', { racks: 'z' })
  assert.deepEqual(await site.prod.addHosts('e', { racks: 'y' }), [site.fileOf('e')])
  const { cluster, host } = site.fileOf('e')
  assert.deepEqual(host, { ...PLAIN_HOST, name: 'e', nodeId: 5, rack: 'y' })
  assert.deepEqual(
    cluster.hosts.map(({ nodeId }) => nodeId),
    [1, 2, 3, 4, 5, 6],
  )
  assert.deepEqual(cluster, site.fileOf('kafka1').cluster)
})

test('each renewal keeps the earlier files, the passwords and the CA', async () => {
  const site = await siteWith([])
  const { operator } = site
  operator.files.set('/prod/replaced/notes.txt', '').set('/prod/replaced/8/a.host', '').delete('/prod/kafka3.host')
  for (const renewal of [9, 10]) {
    const [text, earlier] = [operator.read('/prod/kafka2.host'), site.fileOf('kafka2')]
    site.nowMs += 40 * DAY_MS
    await site.prod.renew({})
    const { cluster, listener } = site.fileOf('kafka2')
    assert.equal(operator.read(`/prod/replaced/${renewal}/kafka2.host`), text)
    assert.deepEqual(
      [{ ...cluster, history: cluster.history.slice(0, -1) }, listener.ca],
      [earlier.cluster, earlier.listener.ca],
    )
    assert.equal(
      +new X509Certificate(listener.identity).validToDate - +new X509Certificate(earlier.listener.identity).validToDate,
      40 * DAY_MS,
    )
  }
  assert.deepEqual(operator.list('/prod/replaced/9'), ['cluster.json', 'kafka1.host', 'kafka2.host'])
})

test('a renewal needs the CA that the cluster has', async () => {
  const site = await siteWith([])
  await refuses(site, () => site.prod.renew(COMPANY), 'invalid', /come from its ca.key/)
  site.nowMs += 3651 * 86_400_000
  await refuses(site, () => site.prod.renew({}), 'invalid', /ca.key is of a CA that has expired on 2/)
  site.operator.files.set('/prod/ca.key', newAuthority('Other', site.nowMs).key)
  await refuses(site, () => site.prod.renew({}), 'invalid', /ca.key does not match the CA's certificate/)
})

test("a company's certificates serve the listener, and none of its other keys is copied", async () => {
  const site = companySite()
  const { files } = site.operator
  const own = issued('kafka3', { hosts: ['kafka3'], issuer: ISSUING })
  files.delete('/company/kafka3.pem')
  await refuses(site, () => site.prod.create(NAMES.join(), COMPANY), 'missing-file', /Neither .*3.pem nor .*3.crt/)
  files
    .set('/company/ca.pem', ROOT.key + ROOT.chain)
    .set('/company/kafka1.pem', COMPANY.files['/company/kafka1.pem'] + ROOT.key)
    .set('/company/kafka3.crt', own.chain)
    .set('/company/kafka3.key', `${createPrivateKey(own.key).export({ type: 'sec1', format: 'pem' })}`.trim())
  await site.prod.create(NAMES.join(), COMPANY)
  assert.deepEqual(holdersOf(site, ROOT.key), [])
  const { listener, etcd } = site.fileOf('kafka3')
  assert.deepEqual(listener, { ca: ROOT.chain, identity: own.key + own.chain })
  assert.equal(etcd!.ca, files.get('/prod/etcd-ca.pem'))
  assert.equal(modesOf(site)['/prod/etcd-ca.key'], '600')
  await refuses(site, () => site.prod.renew({}), 'invalid', /pass the new ones with --certificates/)
  const renewed = identityOf('kafka3')
  files.set('/company/kafka3.pem', renewed).delete('/company/kafka3.key')
  await site.prod.renew(COMPANY)
  assert.deepEqual([site.fileOf('kafka3').listener.identity, site.fileOf('kafka3').etcd!.ca], [renewed, etcd!.ca])
})

test("with a company's CA and PostgreSQL, the set-up has no CA", async () => {
  const site = companySite()
  await site.prod.create(NAMES.join(), { ...COMPANY, postgres: 'postgres://me@db/app' })
  assert.deepEqual(
    site.operator.list('/prod').filter((name) => /key|pem/.test(name)),
    ['ca.pem'],
  )
  assert.deepEqual(
    (await site.prod.renew(COMPANY)).map(({ etcd }) => etcd),
    [null, null, null],
  )
})

test('a chain that a client would reject is refused', async () => {
  const site = companySite()
  const create = () => site.prod.create(NAMES.join(), COMPANY)
  site.operator.files.set('/company/ca.pem', alone(ISSUING))
  await refuses(site, create, 'invalid', /ca.pem has only intermediate/)
  site.operator.files.set('/company/ca.pem', alone(ISSUING) + issued('other', { ca: true }).chain)
  await refuses(site, create, 'invalid', /^The certificate of kafka1 is not from the root CA/)
})

test("an added host needs only its own certificate of the company's CA, and a missing file stays missing", async () => {
  const site = await siteWith([], COMPANY)
  const { listener, etcd } = site.fileOf('kafka1')
  site.operator.files.set('/new/d.pem', identityOf('d')).delete('/prod/kafka3.host')
  const added = await site.prod.addHosts('d', { certificates: '/new' })
  assert.deepEqual([added, site.operator.read('/prod/kafka3.host')], [[site.fileOf('d')], null])
  assert.deepEqual([site.fileOf('kafka1').listener, site.fileOf('kafka1').etcd], [listener, etcd])
})

test('an update writes a missing file again if it can issue the certificates, and fails if no host would have one', async () => {
  for (const [options, change] of [
    [{}, {}],
    [COMPANY, { certificates: '/company' }],
    [{ ...COMPANY, postgres: 'postgres://me@db/app' }, { certificates: '/company' }],
  ] as const) {
    const site = await siteWith([], options)
    site.operator.files.delete('/prod/kafka3.host')
    await site.prod.update(change)
    assert.equal(site.fileOf('kafka3').host.nodeId, 3)
  }
  const site = await siteWith([], COMPANY)
  site.operator.files.delete('/prod/kafka3.host')
  assert.equal((await site.prod.update({ names: [['kafka1', 'a']] })).files.length, 2)
  for (const name of NAMES) site.operator.files.delete(`/prod/${name}.host`)
  await refuses(site, () => site.prod.update({}), 'invalid', /with --certificates/)
  const own = await siteWith([])
  await refuses(own, () => own.prod.update({ certificates: '/company' }), 'invalid', /come from its ca.key/)
})

test("the names that a company's certificate lacks are listed, and its common name does not count", async () => {
  const site = companySite()
  const { key, chain } = issued('a', { hosts: ['10.0.0.1'], issuer: ISSUING })
  site.operator.files.set('/company/10.0.0.1.pem', key + chain)
  await site.prod.create('10.0.0.1,kafka2,kafka3', COMPANY)
  const notes: string[] = []
  await site.prod.update({ names: [['10.0.0.1', 'a,b']], note: (text) => notes.push(text) })
  assert.deepEqual(notes, ["Your CA's certificate of 10.0.0.1 lacks a, b"])
})

test('the history has the settings before each change of them, without secrets', async () => {
  const site = await siteWith([], { set: [['num.partitions', '1']] })
  const secret = 'gateway.jwt.secret=0123456789abcdef0123456789abcdef'
  await site.prod.update({ imported: { name: 'file', text: secret } })
  await site.prod.renew({})
  await site.prod.update({ unset: ['gateway.jwt.secret'] })
  const { history, origin } = site.fileOf('kafka1').cluster
  assert.deepEqual(
    [origin, history.map(({ earlierSettings }) => earlierSettings)],
    [null, [null, ['num.partitions=1'], null, ['num.partitions=1']]],
  )
})

test('only an import reads the earlier descriptions, and only those in the numbered directories', async () => {
  const site = await siteWith([])
  const imported = { name: 'file', text: 'num.partitions=2' }
  site.operator.files.set('/prod/replaced/mine/cluster.json', 'damaged').set('/prod/replaced/3/a.host', '')
  await site.prod.update({ imported })
  site.operator.files.set('/prod/replaced/3/cluster.json', 'damaged')
  await refuses(site, () => site.prod.update({ imported }), 'invalid', /3.cluster.json is damaged/)
  await site.prod.update({ unset: ['num.partitions'] })
})
