/**
 * Tests the settings in docs/operate/manual-setup.md, and that `ottla setup` writes the same.
 * `npm run interop -- manual-systemd` runs the steps of both.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { test } from 'node:test'
import { parseProperties } from '@ottla/base'
import { loadConfig, parseMetadataStore } from '@ottla/config'
import { nodeMachine } from '@ottla/setup'
import { OTTLA, REPOSITORY, succeed } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

const PAGE = readFileSync(`${REPOSITORY}docs/operate/manual-setup.md`, 'utf8')

test('a broker accepts the settings of the production guide, and ignores none of them', () => {
  const text = /```properties\n(node\.id=1\n[^`]*)```/.exec(PAGE)![1]!
  const { config, ignored } = loadConfig({ files: [{ name: 'server.properties', text }] })
  assert.deepEqual(ignored, [])
  assert.deepEqual(
    config.listeners.map(({ securityProtocol, advertisedHost }) => [securityProtocol, advertisedHost]),
    [['SASL_SSL', 'kafka1']],
  )
  assert.ok(config.hasAuthorizer)
})

test('the production guide uses the same users in its settings and its commands', () => {
  const users = [...PAGE.matchAll(/^SCRAM-SHA-256=\[name=(\w+),password=([\w-]+)\]$/gm)].map(([, ...user]) => user)
  const credentials = [...PAGE.matchAll(/^(?:listener|sasl)\..*username="(\w+)" password="([\w-]+)";$/gm)].map(
    ([, ...one]) => one,
  )
  assert.equal(users.length, 2)
  assert.deepEqual(credentials.toSorted(), users.toSorted())
  assert.equal(parseProperties(PAGE.match(/```properties\n(security[^`]*)```/)![1]!).length, 5)
})

test('the PostgreSQL URL of the production guide verifies the server, and has no password', () => {
  const location = parseMetadataStore(/^metadata\.store=(postgres:.*)$/m.exec(PAGE)![1]!)
  assert.ok(location.type === 'postgres' && location.password !== null && 'file' in location.password)
  assert.equal(location.sslMode, 'verify-full')
  for (const path of [location.sslRootCert!, location.password.file]) assert.ok(PAGE.includes(`to \`${path}\``), path)
})

test('ottla setup writes the files of the guide, privately, and a broker accepts them', async () => {
  using directory = new TempDirectory('setup')
  const ottla = (line: string) => succeed(OTTLA, line.split(' '), { cwd: directory.path })
  const read = (path: string): string => readFileSync(directory.of(path), 'utf8')
  await ottla('setup create prod --hosts kafka1,kafka2,kafka3')
  await ottla('setup install prod/kafka1.host --root root')
  const { admin, broker } = JSON.parse(read('prod/cluster.json')).passwords
  const page = PAGE.replaceAll('secret-a', admin).replaceAll('secret-b', broker).replaceAll('$(hostname)', 'kafka1')
  const linesOf = (text: string) => text.match(/^[^#\n].*/gm)!.toSorted()
  for (const [path, shown] of [
    ['etc/ottla/server.properties', /^node\.id=1\n[^`]*/m.exec(page)![0]],
    ['etc/ottla/users.scram', /^SCRAM-SHA-256=[^`]*/m.exec(page)![0]],
    ['etc/systemd/system/ottla.service.d/override.conf', /^\[Service][^`]*/m.exec(page)![0]],
    ['etc/default/etcd', `${page.match(/^ETCD_.*/gm)!.join('\n')}\nETCD_INITIAL_CLUSTER_STATE=new`],
  ] as const)
    assert.deepEqual(linesOf(read(`root/${path}`)), linesOf(shown), path)

  const isShared = (path: string) => (statSync(directory.of(path)).mode & 0o077) !== 0
  const sharedIn = (path: string) => readdirSync(directory.of(path)).filter((name) => isShared(`${path}/${name}`))
  assert.deepEqual(['prod', 'root/etc/ottla', 'root/etc/etcd'].map(sharedIn), [['ca.pem'], ['setup.id'], []])
  assert.ok(!isShared('prod'))

  directory.write('local.properties', [read('root/etc/ottla/server.properties').replaceAll('/etc/', 'root/etc/')])
  await ottla('start local.properties --add-scram root/etc/ottla/users.scram --check')
})

test('the set-up gets the outcome of a real program, and of a missing one', async () => {
  assert.deepEqual(await nodeMachine.run('sh', ['-c', 'echo a; echo b >&2; exit 1']), { isOk: false, output: 'a\nb' })
  assert.deepEqual(await nodeMachine.run('sh', ['-c', 'true']), { isOk: true, output: '' })
  assert.match((await nodeMachine.run('/missing', [])).output, /ENOENT/)
})
