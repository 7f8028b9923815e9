/**
 * Adds a service as packages/server/README.md describes, using that page's example code, to a copy of the packages
 * `server` and `cli`. All other packages, including the broker, are used directly from the repository.
 */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { openClient } from '@ottla/client'
import { createAcls, createTopics } from '@ottla/client/admin'
import { BrokerProcess } from '../support/broker-process.ts'
import { Child } from '../support/child.ts'
import { OTTLA, REPOSITORY, run } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

const FAULTY = `
export const service = ({ routes }) => {
  routes.get('/', (c) => c.text('up'))
  routes.get('/exit', () => process.exit(3))
  routes.get('/throw', () => new Promise(() => setTimeout(() => { throw new Error('planted') })))
}`
const FAULTY_LINES = `
  { name: 'faulty', path: '/faulty', load: () => import('./faulty.ts') },
  { name: 'missing', path: '/missing', load: () => import('./missing.ts') },`

const SETTINGS = `
listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT
sasl.enabled.mechanisms=PLAIN
listener.name.plaintext.plain.sasl.jaas.config=a.PlainLoginModule required user_admin="one" user_alice="two";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin
inventory.title=Hosted
`
const ADMIN_SETTINGS = `
security.protocol=SASL_PLAINTEXT
sasl.mechanism=PLAIN
sasl.jaas.config=a.PlainLoginModule required username="admin" password="one";
`
const [ADMIN, ALICE] = ['admin:one', 'alice:two']

const directory = new TempDirectory('services')
const ottla = directory.of('packages/cli/bin/ottla')
let broker: BrokerProcess

function addServices(): void {
  for (const name of ['server', 'cli']) {
    cpSync(`${REPOSITORY}packages/${name}`, directory.of('packages', name), { recursive: true })
  }
  for (const name of ['node_modules', 'scripts']) symlinkSync(REPOSITORY + name, directory.of(name))
  mkdirSync(directory.of('packages/node_modules/@ottla'), { recursive: true })
  symlinkSync(directory.of('packages/server'), directory.of('packages/node_modules/@ottla/server'))
  const page = readFileSync(`${REPOSITORY}packages/server/README.md`, 'utf8')
  const [file, line] = Array.from(page.matchAll(/^```ts\n(.*?)^```$/gms), ([, block]) => block!)
  const source = (name: string): string => directory.of('packages/server/src', name)
  writeFileSync(source('inventory.ts'), file!)
  writeFileSync(source('faulty.ts'), FAULTY)
  const list = readFileSync(source('services.ts'), 'utf8')
  writeFileSync(source('services.ts'), list.replace(/^export const SERVICES.*\n/m, `$&${line}${FAULTY_LINES}`))
}

before(async () => {
  addServices()
  writeFileSync(directory.of('server.properties'), SETTINGS)
  writeFileSync(directory.of('admin.properties'), ADMIN_SETTINGS)
  const args = [directory.of('server.properties'), '--http', '127.0.0.1:0']
  broker = await BrokerProcess.start({ dataDir: directory.of('data'), ottla, args })
  const sasl = { mechanism: 'PLAIN', username: 'admin', password: 'one' } as const
  await using client = await openClient({ bootstrap: broker.bootstrap, sasl })
  await createTopics(client, [{ name: 'orders' }, { name: 'salaries' }])
  const acl = { principal: 'User:alice', host: '*', permission: 'allow', patternType: 'literal' } as const
  await createAcls(client, [{ ...acl, resourceType: 'topic', resourceName: 'orders', operation: 'describe' }])
})

after(async () => await broker[Symbol.asyncDispose]())

async function get(url: string, credentials?: string): Promise<{ status: number; text: string }> {
  const response = await fetch(url, { headers: credentials ? { authorization: `Basic ${btoa(credentials)}` } : {} })
  return { status: response.status, text: await response.text() }
}

async function checkIdentities(url: string, title: string): Promise<void> {
  assert.deepEqual(JSON.parse((await get(url, ADMIN)).text), { title, topics: ['orders', 'salaries'] })
  assert.deepEqual(JSON.parse((await get(url, ALICE)).text), { title, topics: ['orders'] })
  assert.deepEqual([(await get(url)).status, (await get(url, 'alice:wrong')).status], [401, 401])
}

function serveArguments(...args: string[]): string[] {
  const cluster = ['-b', broker.bootstrap, '--command-config', directory.of('admin.properties')]
  return ['serve', ...args, ...cluster, '--listen', '127.0.0.1:0']
}

async function serve(command: string, ...args: string[]) {
  const child = new Child([command, ...serveArguments(...args)])
  const [, url] = await child.untilPrinted(/^ready (\S+)/)
  const stop = async (): Promise<void> => assert.deepEqual(await child.stop(), { exitCode: 0, signal: null })
  return { url: url!, [Symbol.asyncDispose]: stop }
}

test('a custom service runs under ottla start with caller identity, settings, logging and metrics', async () => {
  const metrics = async () => (await get(`${broker.httpUrl}/metrics`)).text
  assert.doesNotMatch(await metrics(), /ottla_inventory/)
  await checkIdentities(`http://${broker.bootstrap}/inventory/topics`, 'Hosted')
  await checkIdentities(`${broker.httpUrl}/inventory/topics`, 'Hosted')
  assert.match(await metrics(), /^ottla_inventory_listings_total 4$/m)
  assert.match(broker.logLines.join('\n'), /"message":"Listed topics","service":"inventory","user":"alice"/)
  assert.match((await get(`http://${broker.bootstrap}/inventory-list`, ALICE)).text, /^<!doctype html>/)
})

test("a custom service also runs standalone, and callers do not inherit the command's credentials", async () => {
  await using alone = await serve(ottla, 'inventory', '--set', 'inventory.title=Alone')
  await checkIdentities(`${alone.url}/topics`, 'Alone')
  assert.match((await get(`${alone.url}/metrics`)).text, /^ottla_inventory_listings_total 2$/m)
})

test('the console runs as a standalone process', async () => {
  writeFileSync(directory.of('console.properties'), 'console.read.only=true\n')
  await using alone = await serve(OTTLA, 'console', '--config-file', directory.of('console.properties'))
  const { user, topics, readOnly } = JSON.parse((await get(`${alone.url}/api/v1/cluster`, ALICE)).text)
  assert.deepEqual({ user, topics, readOnly }, { user: 'alice', topics: 1, readOnly: true })
  assert.match((await get(alone.url, ALICE)).text, /^<!doctype html>/)
})

test('a service that fails to load, exits or throws affects only its own requests', async () => {
  const statusOf = async (path: string) => (await get(`http://${broker.bootstrap}${path}`, ALICE)).status
  const paths = ['/missing', '/faulty/exit', '/faulty', '/faulty/throw', '/faulty', '/api/v1/topics', '/ready']
  assert.deepEqual(await Array.fromAsync(paths, statusOf), [500, 500, 200, 500, 200, 200, 200])
  assert.match((await get(`${broker.httpUrl}/metrics`)).text, /^ottla_faulty_thread_failures_total 2$/m)
})

test('startup fails if a service name or a service setting is invalid', async () => {
  const start = ['start', '--data', directory.of('unused'), '--listen', '127.0.0.1:0']
  for (const [command, args, message] of [
    [ottla, [...start, '--set', 'inventory.titel=x'], /did you mean "inventory\.title"/],
    [OTTLA, serveArguments('console', '--set', 'console.tokn=x'), /did you mean "console\.token"/],
    [OTTLA, serveArguments('console', '--set', 'console.read.only=yes'), /^ottla: .*expected true or false\n$/],
    [OTTLA, serveArguments('other'), /Unknown service "other": expected one of console/],
  ] as const) {
    const { exitCode, errors } = await run(command, args)
    assert.match(errors, message)
    assert.equal(exitCode, 2)
  }
})
