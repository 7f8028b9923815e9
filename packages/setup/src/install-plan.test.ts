import assert from 'node:assert/strict'
import { test } from 'node:test'
import { planInstallation } from './install-plan.ts'
import { BROKER_JAAS } from './system-files.ts'
import { CLUSTER_ID, NAMES, siteWith, WAL } from './testing/fake-hosts.ts'
import { rotationOf } from './testing/fake-rotation.ts'

const REPLACE = { job: 'replace' } as const
const SETTINGS = '/etc/ottla/server.properties'
const ETCD_SETTINGS = '/etc/default/etcd'

test('an installation needs root, and the users of its services', async () => {
  const site = await siteWith([])
  const host = Object.assign(site.host('kafka2'), { isRoot: false })
  await assert.rejects(site.install('kafka2'), ({ cause }: Error) => (cause as { code: string }).code === 'not-root')
  Object.assign(host, { isRoot: true, passwd: 'ottla:x:101:102::/:' })
  await site.refuses(/^The user etcd does not exist.*\nNothing was changed.$/)
})

test('files below another root get its users if root writes them, and are private otherwise', async () => {
  const site = await siteWith([])
  const passwd = 'root:x:0:0::/:\nottla:x:7:8::/:\nottla-old:x:9:9::/:\n'
  for (const [isRoot, users, permissions] of [
    [true, passwd, { mode: 0o640, owner: { uid: 0, gid: 8 } }],
    [true, null, { mode: 0o600, owner: undefined }],
    [false, passwd, { mode: 0o600, owner: undefined }],
  ] as const) {
    const host = Object.assign(site.boot('kafka2'), { isRoot })
    if (users !== null) host.files.set('/image/etc/passwd', users)
    const how = { job: 'stage', root: '/image' } as const
    assert.equal((await planInstallation(site.targetOf('kafka2', how))).startsServices, false)
    assert.equal(await site.install('kafka2', how), null)
    assert.deepEqual(host.permissions.get(`/image${SETTINGS}`), permissions)
    assert.deepEqual([host.read(SETTINGS), host.services.ottla.isRunning], [null, false])
    host.files.set(`/image${WAL}`, '1')
    await site.install('kafka2', how)
  }
})

test('a second run changes nothing, and leaves a stopped broker stopped', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  host.files.set(SETTINGS, 'node.id=2\n').delete('/etc/ottla/users.scram')
  host.services.ottla.isRunning = false
  host.names.set('kafka3', [])
  site.changesLeft = 0
  const { states, error } = (await site.install('kafka2'))!
  assert.match(`${states} ${error}`, /stopped.*ottla is not running/)
})

test('an installed host whose member has never started keeps its files as they are', async () => {
  const site = await siteWith(['kafka1', 'kafka3'])
  await site.install('kafka2', { job: 'stage' })
  site.host('kafka2').files.set(CLUSTER_ID, 'ours').delete(ETCD_SETTINGS)
  site.changesLeft = 0
  assert.match(`${(await site.install('kafka2'))!.error}`, /etcd is not running/)
})

test('the edits after --root / are kept, and an unchanged file is not written again', async () => {
  const site = await siteWith(['kafka1', 'kafka3'])
  const host = site.host('kafka2')
  await site.install('kafka2', { job: 'stage' })
  const { changes } = await planInstallation(site.targetOf('kafka2'))
  assert.deepEqual(
    changes.filter(({ action }) => action !== 'keep'),
    [],
  )
  for (const path of [SETTINGS, ETCD_SETTINGS]) host.files.set(path, `${host.read(path)}EDIT=1\n`)
  await site.install('kafka2')
  for (const path of [SETTINGS, ETCD_SETTINGS]) assert.match(host.read(path)!, /^EDIT=1$/m)
  site.assertWhole()
})

test("the package's settings of etcd are replaced whole", async () => {
  const site = await siteWith([])
  site.host('kafka2').files.set(ETCD_SETTINGS, '## etcd\n')
  assert.equal((await planInstallation(site.targetOf('kafka2'))).changes.at(-1)!.action, 'write')
  await site.install('kafka2')
  assert.match(site.host('kafka2').read(ETCD_SETTINGS)!, /^ETCD_NAME=kafka2\n/)
})

test('a host that has lost only the data of etcd needs --replace, also for a second time', async () => {
  const site = await siteWith(NAMES)
  const host = site.host('kafka2')
  for (const isRunning of [false, true]) {
    host.services.etcd.isRunning = isRunning
    host.files.delete(WAL)
    await site.refuses(/add --replace/)
    await site.install('kafka2', REPLACE)
    site.assertWhole()
  }
})

test('a repeated --replace changes nothing while the new member runs, and replaces it once it has failed', async () => {
  const site = await siteWith(NAMES)
  const host = site.boot('kafka2')
  await site.install('kafka2', REPLACE)
  const [before, id] = [host.state, host.memberId]
  await site.install('kafka2', REPLACE)
  assert.deepEqual(host.state, before)
  host.services.etcd.isRunning = false
  await site.install('kafka2', REPLACE)
  assert.notEqual(host.memberId, id)
  site.assertWhole()
})

test('a member that is replaced during a rotation is not restarted first, and its broker is not left locked out', async () => {
  const site = await siteWith(NAMES)
  await rotationOf(site).take(1)
  const text = `${BROKER_JAAS}=ScramLoginModule required username="peer" password="new";`
  await site.prod.update({ imported: { name: 'file', text } })
  site.users.set('peer', 'new').delete('broker')
  site.host('kafka2').intercept = ({ url }) => (url.pathname === '/metrics' ? { status: 200, body: '' } : undefined)
  const restartsOf = async (how = {}) => (await planInstallation(site.targetOf('kafka2', how))).restarts
  assert.deepEqual([await restartsOf(), await restartsOf(REPLACE)], [['etcd', 'ottla'], ['ottla']])
})

test('a file that the operator has removed stays missing, unless the files are only staged', async () => {
  const site = await siteWith(NAMES)
  const { files } = site.host('kafka2')
  files.delete('/etc/ottla/users.scram')
  await site.install('kafka2')
  assert.equal(files.has('/etc/ottla/users.scram'), false)
  await site.install('kafka2', { job: 'stage' })
  assert.equal(files.has('/etc/ottla/users.scram'), true)
})

test("the replacement of a member writes only etcd's settings again", async () => {
  const site = await siteWith(NAMES)
  site.host('kafka2').services.etcd.isRunning = false
  const { changes } = await planInstallation(site.targetOf('kafka2', REPLACE))
  assert.deepEqual(
    changes.flatMap(({ action, path }) => (action === 'keep' ? [] : [`${action} ${path}`])),
    [`write ${ETCD_SETTINGS}`],
  )
})
