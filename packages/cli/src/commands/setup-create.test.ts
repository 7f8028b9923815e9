import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseProperties } from '@ottla/base'
import { issued } from '@ottla/base/testing/certificates.ts'
import { DAY_MS } from '@ottla/base/time'
import { loadConfig } from '@ottla/config'
import { issue, newAuthority } from '@ottla/setup/certificate-authority.ts'
import { certificateProblem, certificatesIn, leafOf } from '@ottla/setup/certificates.ts'
import { type HostFile, parseHostFile } from '@ottla/setup/host-file.ts'
import { serverProperties, systemFiles } from '@ottla/setup/system-files.ts'
import { type FakeHost, FakeSite } from '../testing/fake-hosts.ts'

const CREATE = 'setup create /prod --hosts a,b,c'

async function create(operator: FakeHost, line: string): Promise<string> {
  const { code, text } = await operator.ottla(line)
  assert.equal(code, 0, text)
  return text
}

async function isRefused(operator: FakeHost, line: string, told: RegExp): Promise<void> {
  const before = operator.state
  const { code, text } = await operator.ottla(line)
  assert.notEqual(code, 0, line)
  assert.match(text, told)
  assert.doesNotMatch(text, /hunter2/)
  assert.deepEqual(operator.state, before)
}

function hostFile(operator: FakeHost, name: string): HostFile {
  return parseHostFile(operator.read(`/prod/${name}.host`)!, name)
}

function settingsOf(file: HostFile): Record<string, string> {
  const text = serverProperties(file)
  assert.deepEqual(loadConfig({ files: [{ name: 'server.properties', text }] }).ignored, [])
  return Object.fromEntries(parseProperties(text).map(({ key, value }) => [key, value]))
}

test("only the owner can read the secrets, none is printed, and the CA's key is in no other file", async () => {
  const { operator } = new FakeSite()
  const output = await create(operator, CREATE)
  const { passwords } = hostFile(operator, 'a').cluster
  assert.doesNotMatch(output, new RegExp(`${passwords.admin}|${passwords.broker}`))
  const modes = [...operator.permissions].filter(([, { mode }]) => (mode & 0o077) !== 0).map(([path]) => path)
  assert.deepEqual(modes, ['/prod/ca.pem'])
  const keyLine = operator.read('/prod/ca.key')!.split('\n')[2]!
  assert.deepEqual(
    [...operator.files].filter(([, text]) => text.includes(keyLine)).map(([path]) => path),
    ['/prod/ca.key'],
  )
  await create(operator, CREATE.replace('prod', 'other'))
  const others = JSON.parse(operator.read('/other/cluster.json')!).passwords
  assert.equal(new Set([...Object.values(passwords), ...Object.values(others)]).size, 4)
})

for (const [options, told] of [
  ['', /Pass --hosts/],
  ['--hosts a,b', /at least 3 hosts/],
  ['--hosts a,b,A', /listed twice/],
  ['--hosts a,b,c:9093', /not a host name/],
  ['--hosts a,b,../c', /not a host name/],
  ['--hosts a,b,10.0.0.256', /not a host name/],
  ['--hosts a,b,localhost', /cannot reach/],
  ['--hosts a,b,c --racks x,y', /one name for each/],
  ['--hosts a,b,c --renew', /cannot be used with/],
  ['--hosts a,b,c --set node.id=7', /cannot change node.id/],
  ['--hosts a,b,c --set num.partitons=7', /num.partitons/],
  ['--hosts a,b,c --set ssl.key.password=hunter2', /secret/],
  ['--hosts a,b,c --postgres etcd://x', /expected postgres/],
  ['--hosts a,b,c --postgres postgres://me:hunter2@db/app', /password-file/],
  ['--hosts a,b,c --postgres postgres://me@db/app?password-file=/none', /none does not exist/],
  ['--hosts a,b,c --certificates /none', /ca.pem does not exist/],
  ['--renew', /cluster.json does not exist/],
] as const) {
  test(`setup create ${options} writes nothing`, () =>
    isRefused(new FakeSite().operator, `setup create /prod ${options}`, told))
}

test('no file is overwritten, also after an interrupted run', async () => {
  const site = new FakeSite()
  site.changesLeft = 3
  assert.equal((await site.operator.ottla(CREATE)).code, 1)
  site.changesLeft = Number.POSITIVE_INFINITY
  await isRefused(site.operator, CREATE, /already has ca.key, ca.pem, admin.properties/)
  site.operator.files = new Map([['/prod/cluster.yaml', '']])
  await create(site.operator, CREATE)
  await isRefused(site.operator, CREATE, /already has a cluster/)
  await isRefused(site.operator, 'setup create /prod --add-hosts d,b', /b.host already exists/)
})

test('etcd runs in three racks, and added hosts get new ids and the same settings', async () => {
  const { operator } = new FakeSite()
  await create(operator, 'setup create /prod --hosts a,b,c,d,10.0.0.5 --racks x,x,y,y,zoné --set brokers.per.host=2')
  await isRefused(operator, 'setup create /prod --add-hosts f', /pass --racks/)
  await create(operator, 'setup create /prod --add-hosts f,g --racks x,y')
  const file = hostFile(operator, 'g')
  assert.deepEqual(file.cluster.etcdMembers, ['a', 'c', '10.0.0.5'])
  const settings = settingsOf(file)
  assert.deepEqual([settings['node.id'], settings['broker.rack'], settings['brokers.per.host']], ['7', 'y', '2'])
  const byAddress = hostFile(operator, '10.0.0.5')
  assert.equal(settingsOf(byAddress)['broker.rack'], 'zoné')
  assert.equal(leafOf(byAddress.listener.identity).subjectAltName, 'IP Address:10.0.0.5')
  operator.files.delete('/prod/f.host')
  await create(operator, 'setup create /prod --add-hosts f --racks x')
  assert.equal(hostFile(operator, 'f').host.nodeId, 6)
})

test('each renewal keeps the earlier files, and the passwords', async () => {
  const site = new FakeSite()
  const { operator } = site
  await create(operator, CREATE)
  for (const renewal of [1, 2]) {
    const [text, earlier] = [operator.read('/prod/b.host'), hostFile(operator, 'b')]
    site.nowMs += 350 * DAY_MS
    await create(operator, 'setup create /prod --renew')
    const { cluster, listener } = hostFile(operator, 'b')
    assert.equal(operator.read(`/prod/replaced/${renewal}/b.host`), text)
    assert.deepEqual([cluster, listener.ca], [earlier.cluster, earlier.listener.ca])
    assert.equal(certificateProblem(listener, { host: 'b', nowMs: site.nowMs + 364 * DAY_MS }), null)
  }
})

test("PostgreSQL's files go to the hosts, which run no etcd", async () => {
  const { operator } = new FakeSite()
  const { chain, key } = issued('db')
  operator.files.set('/my ca', `${key}${chain}`).set('/password', 'hunter2\n')
  const url = 'postgres://me@db/app?sslmode=verify-full&sslrootcert=/my%20ca&password-file=/password&schema=a'
  await create(operator, `${CREATE} --postgres ${url}`)
  const file = hostFile(operator, 'a')
  const onHost = url.replace('/my%20ca', '/etc/ottla/db-ca.pem').replace('=/password', '=/etc/ottla/db-password')
  assert.equal(settingsOf(file)['metadata.store'], onHost)
  const files = new Map(systemFiles(file).map(({ path, text }) => [path, text]))
  assert.equal(files.get('/etc/ottla/db-password'), 'hunter2\n')
  assert.equal(files.get('/etc/ottla/db-ca.pem'), certificatesIn(chain))
  assert.doesNotMatch([...files.keys()].join(), /etcd/)
})

test("a company's certificates serve the listener, and its CA gives no access to etcd", async () => {
  const { operator, nowMs } = new FakeSite()
  const company = await newAuthority('Company', nowMs)
  const [a, b, c] = await Promise.all(['a', 'b', 'c'].map((host) => issue(company, { host, nowMs })))
  const key = c!.replace(certificatesIn(c!), '')
  const line = `${CREATE} --certificates /company`
  operator.files
    .set('/company/ca.pem', company.key + company.certificate)
    .set('/company/a.pem', a! + company.key)
    .set('/company/c.crt', certificatesIn(c!))
    .set('/company/c.key', key)
  await isRefused(operator, line, /Neither .*b.pem nor .*b.crt exists/)
  for (const [text, told] of [
    [a, /is for DNS:a, not for b/],
    [certificatesIn(b!), /lacks its private key/],
    [key + certificatesIn(b!), /does not match the private key/],
    [await issue(await newAuthority('Company', nowMs), { host: 'b', nowMs }), /is not from the CA/],
    [await issue(company, { host: 'b', nowMs: nowMs - 400 * DAY_MS }), /renew the certificate/],
  ] as const) {
    operator.files.set('/company/b.pem', text!)
    await isRefused(operator, line, told)
  }
  operator.files.set('/company/b.pem', b!)
  await create(operator, line)
  assert.ok(!operator.read('/prod/a.host')!.includes(company.key.split('\n')[2]!))
  const file = hostFile(operator, 'c')
  const files = new Map(systemFiles(file).map(({ path, text }) => [path, text]))
  assert.equal(files.get('/etc/ottla/broker.pem'), c)
  assert.equal(files.get('/etc/etcd/ca.pem'), operator.read('/prod/etcd-ca.pem'))
  assert.notEqual(files.get('/etc/etcd/ca.pem'), company.certificate)
  for (const path of settingsOf(file)['metadata.store']!.match(/\/etc\/[^&]+/g)!)
    assert.equal(files.get(path), files.get(path.replace('ottla/etcd-', 'etcd/')))
  await isRefused(operator, 'setup create /prod --renew', /--certificates/)
  await create(operator, 'setup create /prod --renew --certificates /company')
})

test("a company's ca.pem needs its root", async () => {
  const { operator } = new FakeSite()
  const intermediate = issued('intermediate', { ca: true, issuer: issued('root', { ca: true }) })
  operator.files.set('/company/ca.pem', leafOf(intermediate.chain).toString())
  await isRefused(operator, `${CREATE} --certificates /company`, /Add the root CA's/)
  operator.files.set('/company/ca.pem', intermediate.chain.replace(/\n.*\n/, '\n'))
  await isRefused(operator, `${CREATE} --certificates /company`, /ca.pem has a damaged certificate/)
})

test('a certificate needs its intermediate CA, and must be for servers', () => {
  const root = issued('root', { ca: true })
  const issuer = issued('intermediate', { ca: true, issuer: root })
  const problemOf = ({ key, chain }: typeof root) =>
    certificateProblem({ ca: root.chain, identity: key + chain }, { host: '127.0.0.1', nowMs: Date.now() })
  const leaf = issued('host', { issuer })
  assert.equal(problemOf(leaf), null)
  assert.match(problemOf({ ...leaf, chain: leafOf(leaf.chain).toString() })!, /Intermediate/)
  assert.match(problemOf(issued('host', { issuer, purpose: 'clientAuth' }))!, /serverAuth/)
})
