import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { issue, newAuthority } from './certificate-authority.ts'
import { ownershipOf, planFiles, withoutSecrets } from './file-changes.ts'
import { systemFiles } from './system-files.ts'
import { alone, COMPANY, ISSUING, identityOf, ROOT } from './testing/company.ts'
import { type FakeSite, type Installation, NAMES, siteWith } from './testing/fake-hosts.ts'

const SETTINGS = '/etc/ottla/server.properties'
const CA = '/etc/ottla/ca.pem'
const LISTENER = '/etc/ottla/broker.pem'
const ETCD = '/etc/etcd/broker.pem'

/** Returns what a run on the installed kafka2 would change, or why it would not. */
async function changesOf(site: FakeSite, how: Installation = {}): Promise<string[]> {
  const changes = await planFiles(site.targetOf('kafka2', how), { isComplete: true })
  return changes.flatMap(({ path, action, keptBecause }) =>
    keptBecause !== undefined ? [`${action} ${path}: ${keptBecause}`] : action === 'keep' ? [] : [`${action} ${path}`],
  )
}

function authorityOf({ operator }: FakeSite) {
  return { chain: operator.read('/prod/ca.pem')!, key: operator.read('/prod/ca.key')! }
}

test('only its service can read a secret, and the owners and modes are those that the command shows', async () => {
  const site = await siteWith(['kafka1'])
  const { permissions } = site.host('kafka1')
  const ofBroker = { mode: 0o640, owner: { uid: 0, gid: 102 } }
  const ofEtcd = { mode: 0o600, owner: { uid: 103, gid: 104 } }
  const kinds = { 'root:ottla 640': ofBroker, 'etcd:etcd 600': ofEtcd, 'root:root 644': { mode: 0o644 } }
  const files = systemFiles(site.fileOf('kafka1'))
  assert.deepEqual(Object.fromEntries(permissions), {
    ...Object.fromEntries(files.map((file) => [file.path, kinds[ownershipOf(file) as keyof typeof kinds]])),
    '/etc/ottla/setup.json': { mode: 0o600 },
    ...Object.fromEntries(
      ['ottla', 'etcd', 'default', 'systemd/system/ottla.service.d'].map((path) => [`/etc/${path}`, { mode: 0o755 }]),
    ),
  })
  assert.deepEqual(
    [LISTENER, SETTINGS, '/etc/ottla/users.scram', ETCD].map((path) => permissions.get(path)),
    [ofBroker, ofBroker, ofBroker, ofEtcd],
  )
})

test('a dry run shows no key and no password, also in a hand edit', async () => {
  const file = (await siteWith([])).fileOf('kafka1')
  const shown = (path: string) => withoutSecrets({ path, text: 'secret', reader: null })
  assert.deepEqual([shown('broker.pem'), shown('db-client.key'), shown('db-password')], Array(3).fill('(not shown)\n'))
  const all = systemFiles(file).map((one) =>
    withoutSecrets({ ...one, text: `${one.text}gateway.jwt.secret=hunter\\\n2\n# gateway.jwt.secret=hunter1\n` }),
  )
  assert.doesNotMatch(all.join(), new RegExp(Object.values(file.cluster.passwords).join('|')))
  assert.match(all.join(), /^super.users=User:admin\ngateway.jwt.secret=\*+\n# gateway.jwt.secret=\*+\n,/m)
})

test('a host that was set up by hand is refused', async () => {
  const site = await siteWith([])
  for (const text of ['# Ours\nnode.id=2\n', '  node.id=2']) {
    site.host('kafka2').files.set(SETTINGS, text)
    await site.refuses(/server\.properties exists/)
  }
})

test('an installed host refuses the file of another host or cluster', async () => {
  const site = await siteWith(['kafka2'])
  site.operator.files.set('/other.host', (await siteWith([], COMPANY)).operator.read('/prod/kafka2.host')!)
  await site.refuses(/installed as kafka2\. Use kafka2\.host/, { file: '/prod/kafka3.host' })
  await site.refuses(/belongs to another cluster/, { file: '/other.host' })
})

test('a renewal changes only the certificates, and an earlier file does not undo it', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  host.files.set(SETTINGS, 'node.id=2\n').delete('/etc/ottla/users.scram')
  assert.deepEqual(await changesOf(site), [])
  site.nowMs += DAY_MS
  await site.prod.renew({})
  assert.deepEqual(await changesOf(site), [`renew ${LISTENER}`, `renew ${ETCD}`])
  await site.install('kafka2')
  assert.equal(host.read(ETCD), site.fileOf('kafka2').listener.identity)
  await site.refuses(/^This file has revision 1, but this host already has revision 2/, {
    file: '/prod/replaced/1/kafka2.host',
  })
})

test('a damaged certificate is renewed, as is one of the same second, or one that has expired', async () => {
  const site = await siteWith(['kafka2'])
  const issuedAt = (nowMs: number) => issue(authorityOf(site), { host: 'kafka2', nowMs })
  for (const present of ['damaged', issuedAt(site.nowMs), issuedAt(site.nowMs - 400 * DAY_MS)]) {
    site.host('kafka2').files.set(LISTENER, present)
    assert.deepEqual(await changesOf(site), [`renew ${LISTENER}`])
  }
})

test("the operator's own certificate is kept, unless the operator supplies the new one", async () => {
  const site = await siteWith(['kafka2'])
  const nowMs = site.nowMs - DAY_MS
  const ofOtherCa = issue(newAuthority('Company', nowMs), { host: 'kafka2', nowMs })
  for (const own of [ofOtherCa, issue(authorityOf(site), { host: 'kafka2.example.com', nowMs })]) {
    site.host('kafka2').files.set(LISTENER, own)
    assert.match(`${await changesOf(site)}`, /^keep \S*ottla\S*: it has another issuer or other names[^,]*$/)
  }
  const company = await siteWith(['kafka2'], COMPANY)
  company.host('kafka2').files.set(LISTENER, ofOtherCa).set(ETCD, ofOtherCa)
  assert.match(`${await changesOf(company)}`, /^renew \S*ottla.broker.pem,keep \S*etcd\S*: it has another issuer/)
})

test('a certificate must be from the CA that the host trusts, which may be the issuing one', async () => {
  const site = await siteWith(['kafka2'], COMPANY)
  const { files } = site.host('kafka2')
  files.set(LISTENER, identityOf('kafka2', { days: -1 })).set('/etc/ottla/ca.pem', alone(ISSUING))
  assert.deepEqual(await changesOf(site), [`renew ${LISTENER}`])
  files.delete('/etc/ottla/ca.pem')
  assert.deepEqual(await changesOf(site), [`renew ${LISTENER}`])
  files.set('/etc/ottla/ca.pem', files.get('/etc/etcd/ca.pem')!)
  await site.refuses(/^The certificate in this file is not from the root CA/)
})

test('a file whose certificate has expired is refused, unless the host has that certificate', async () => {
  const site = await siteWith([])
  const file = site.fileOf('kafka2')
  const identity = issue(authorityOf(site), { host: 'kafka2', nowMs: site.nowMs - 400 * DAY_MS })
  site.operator.files.set('/prod/kafka2.host', JSON.stringify({ ...file, listener: { ...file.listener, identity } }))
  site.host('kafka2').files.set('/etc/ottla/ca.pem', '# Put the CA here\n')
  await site.refuses(/Correct the clock, or renew/)
  site.boot('kafka2').files.set(LISTENER, identity).set(ETCD, identity)
  assert.deepEqual(await changesOf(site), [])
})

test('a placeholder for the CA is replaced, and not trusted', async () => {
  const site = await siteWith([])
  site.host('kafka2').files.set('/etc/ottla/ca.pem', '# Put the CA here\n')
  const changes = await planFiles(site.targetOf('kafka2'), { isComplete: false })
  assert.deepEqual(new Set(changes.map(({ action }) => action)), new Set(['write']))
})

test('a dry run hides only the secrets', () => {
  for (const [parts, text, shown] of [
    ['users', 'M=[name=a,password=b c]\n', 'M=[name=a,password=********]\n'],
    ['settings', '# Plain\n  ! a = b=c\na=1\n', '# Plain\n  ! a =********\na=1\n'],
    ['settings', 'ETCD_INITIAL_CLUSTER=a#b=c\n', 'ETCD_INITIAL_CLUSTER=a#b=c\n'],
    [undefined, '# a=b', '# a=b'],
  ] as const)
    assert.equal(withoutSecrets({ path: '/a.pem/password/b', text, reader: null, ...(parts && { parts }) }), shown)
})

test('the plan names the settings that change and the hand edits that stay, and a file of CAs as a whole', async () => {
  const site = await siteWith(['kafka2'])
  const { files } = site.host('kafka2')
  files.set(SETTINGS, `${files.get(SETTINGS)}log.retention.hours=1\n`).set(CA, files.get(CA) + ROOT.chain)
  await site.prod.update({ set: [['num.partitions', '2']] })
  const changes = await planFiles(site.targetOf('kafka2'), { isComplete: true })
  assert.deepEqual(
    changes.flatMap(({ path, action, changed, edited }) => (changed ? [[path, action, changed, edited]] : [])),
    [
      [CA, 'keep', [], ['']],
      [SETTINGS, 'update', ['num.partitions'], ['log.retention.hours']],
    ],
  )
})

test('a hand edit is overwritten only with --force, which keeps a copy', async () => {
  const postgres = 'postgres://me@db/app?password-file=/db'
  const site = await siteWith(['kafka2'], { postgres, files: { '/db': 'first' } })
  const host = site.host('kafka2')
  const edits = { '/etc/ottla/db-password': 'mine', [SETTINGS]: `${host.read(SETTINGS)}num.partitions=5\n` }
  for (const [path, text] of Object.entries(edits)) host.files.set(path, text)
  site.operator.files.set('/db', 'second')
  await site.prod.update({ postgres, set: [['num.partitions', '2']] })
  await site.refuses(/^.*edit of \S*db-password\n.*edit of num.partitions in \S*server.properties\n.*add --force\n/)
  await site.install('kafka2', { isForced: true })
  assert.equal(host.read('/etc/ottla/db-password'), 'second')
  for (const [path, text] of Object.entries(edits)) assert.equal(host.read(`${path}.replaced-${site.nowMs}`), text)
})

test("a certificate of the cluster's CA is renewed if the new one has all its names, and is not older", async () => {
  const site = await siteWith(['kafka2'])
  await site.prod.update({ names: [['kafka2', 'a,b']] })
  for (const [names, nowMs, outcome] of [
    [['b', 'kafka2'], site.nowMs, /^renew [^:]*$/],
    [['kafka'], site.nowMs, /^keep .* other names/],
    [['kafka2'], site.nowMs + 1_000, /^keep .* issued later/],
  ] as const) {
    site.host('kafka2').files.set(LISTENER, issue(authorityOf(site), { host: 'kafka2', names, nowMs }))
    assert.match((await changesOf(site))[0]!, outcome)
  }
})

test("with --force, the operator's own certificate gives way to a new CA, as a lost hand edit", async () => {
  const site = await siteWith(['kafka2'])
  const own = issue(authorityOf(site), { host: 'kafka2', names: ['kafka2', 'public'], nowMs: site.nowMs })
  site.host('kafka2').files.set(LISTENER, own)
  const file = site.fileOf('kafka2')
  const listener = { ca: ROOT.chain, identity: COMPANY.files['/company/kafka2.pem']! }
  const target = { ...site.targetOf('kafka2', { isForced: true }), file: { ...file, listener } }
  const { action, conflicts } = (await planFiles(target, { isComplete: true })).find(({ path }) => path === LISTENER)!
  assert.deepEqual([action, conflicts], ['renew', ['']])
})
