/**
 * Tests the package as users receive it: packed, installed into an empty folder, and used by the CLI, a third-party
 * client, and TypeScript and CommonJS applications. The applications run on the Node version of these tests, and one
 * application also runs on the oldest supported version.
 */
import assert from 'node:assert/strict'
import { copyFileSync, existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { dirname, join } from 'node:path'
import { before, test } from 'node:test'
import { useCloudVariables } from '@ottla/base/testing/cloud-fixture.ts'
import { useKeys } from '@ottla/base/testing/s3-fixture.ts'
import { BUCKET, S3Server } from '@ottla/base/testing/s3-server.ts'
import { publint } from 'publint'
import { BrokerProcess } from '../../support/broker-process.ts'
import { CertificateAuthority } from '../../support/certificates.ts'
import { Child } from '../../support/child.ts'
import { needs } from '../../support/debian.ts'
import { modulesOfStart, UNUSED_OF_NODE } from '../../support/loaded-modules.ts'
import { BUILT_OTTLA, OTTLA, REPOSITORY, run, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { ESBUILD, testEnvironments } from '../environments/application.ts'
import { oldestNode } from './oldest-node.ts'

type Dependencies = Readonly<Record<string, string>>

const TSC = `${REPOSITORY}node_modules/.bin/tsc`
/** The package's declaration files are type-checked, but the compiler's built-in declarations are not. */
const CHECK_LIBRARIES = ['--skipLibCheck', 'false', '--skipDefaultLibCheck']
const MEGABYTE = 1e6
/**
 * These limits leave room for growth. They catch a broken build, such as one that bundles a large library or loads it
 * at startup.
 */
const PACKED_BYTES_MAX = 5 * MEGABYTE
const START_FILES_MAX = 20
const START_BYTES_MAX = 3 * MEGABYTE
/**
 * An idle broker should need 100 MB. The rest allows for other machines, and for a first start, which fills the compile
 * cache.
 */
const IDLE_BYTES_MAX = 120 * MEGABYTE

const PROGRAM = `
import { AssignedConsumer, openClient, Producer } from 'ottla'
import { Broker } from 'ottla/broker'

await using broker = await Broker.start({ storage: 'memory', port: 0 })
await using client = await openClient({ bootstrap: broker.bootstrap })
await using producer = new Producer(client)
await producer.send('greetings', { value: 'hello, Franz' })
const assignments = [{ topic: 'greetings', partition: 0, from: 'beginning', until: 'end' }] as const
await using consumer = await AssignedConsumer.open(client, { assignments })
for await (const { value } of consumer.records()) console.log(String(value))
`

const COMMON_PROGRAM = `
const { openClient, Producer, ProtocolError } = require('ottla')
const { Broker } = require('ottla/broker')

async function main() {
  const broker = await Broker.start({ storage: 'memory', port: 0 })
  const client = await openClient({ bootstrap: broker.bootstrap })
  const producer = new Producer(client)
  console.log((await producer.send('greetings', { value: 'hello' })).offset, new ProtocolError('NONE').error)
  for (const part of [producer, client, broker]) await part[Symbol.asyncDispose]()
}
main()
`

/**
 * Loads CommonJS in its own VM context, as Jest does. There \`import()\` fails, and Node's modules come from the outer
 * context, so their errors are instances of a different \`Error\` class.
 */
const LIKE_JEST = `
const { readFileSync } = require('node:fs')
const { createRequire } = require('node:module')
const { dirname } = require('node:path')
const vm = require('node:vm')

// Supply the globals that a new VM context lacks.
const names = ['Buffer', 'process', 'console', 'performance', 'AbortController', 'AbortSignal', 'URL', 'TextDecoder', 'TextEncoder']
names.push(...['Event', 'EventTarget', 'MessageChannel', 'Uint8Array', 'ArrayBuffer', 'queueMicrotask'])
for (const timer of ['Timeout', 'Interval', 'Immediate']) names.push('set' + timer, 'clear' + timer)
const context = vm.createContext(Object.fromEntries(names.map((name) => [name, globalThis[name]])))
const loaded = new Map()

function load(path) {
  if (loaded.has(path)) return loaded.get(path).exports
  const module = { exports: {} }
  loaded.set(path, module)
  const outer = createRequire(path)
  const require = (name) => (name.startsWith('.') || name.startsWith('ottla') ? load(outer.resolve(name)) : outer(name))
  const parameters = ['module', 'exports', 'require', '__filename', '__dirname']
  const run = vm.compileFunction(readFileSync(path, 'utf8'), parameters, { filename: path, parsingContext: context })
  run(module, module.exports, require, path, dirname(path))
  return module.exports
}
load(require('node:path').resolve(process.argv[2]))
`

/**
 * Fake timers that never fire, modeled on those of Vitest and Jest: each fake refers to a clock object that retains the
 * original timer functions.
 */
const FAKE_TIMERS_PROGRAM = `
function useFakeTimers() {
  const clock = {}
  const fake = (owner, name, value) => {
    clock['_' + name] = owner[name]
    owner[name] = Object.assign(value, { clock })
  }
  for (const timer of ['Timeout', 'Interval', 'Immediate'])
    for (const verb of ['set', 'clear']) fake(globalThis, verb + timer, () => ({ unref() {} }))
  globalThis.process = Object.create(process)
  fake(process, 'nextTick', () => {})
  fake(globalThis, 'performance', { now: () => 0 })
}

if (process.argv[3] === 'before') useFakeTimers()
const { Kafka } = require('ottla')
const { TestCluster } = require('ottla/testing')
if (process.argv[3] === 'after') useFakeTimers()

async function main() {
  const cluster = await TestCluster.start()
  const kafka = new Kafka({ brokers: cluster.bootstrap })
  cluster.dropResponses('Produce')
  await (await kafka.producer({ acks: 1 })).send('greetings', { value: 'hello' })
  console.log((await cluster.records('greetings')).length + ' records')
  await kafka.close()
  await cluster.close()
}
main()
`

/** Writes and reads a record with each kind of schema. */
const REGISTRY_PROGRAM = `
const { createServer } = require('node:http')
const { TypedTopic } = require('ottla')
const { SchemaRegistry } = require('ottla/registry')

const schemas = []
const server = createServer((request, response) => {
  let body = ''
  request.on('data', (part) => (body += part))
  request.on('end', () => {
    const answer = body === '' ? schemas[request.url.split('/').at(-1) - 1] : { id: schemas.push(JSON.parse(body)) }
    response.end(JSON.stringify(answer))
  })
})

async function main() {
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
  const registry = new SchemaRegistry({ url: 'http://127.0.0.1:' + server.address().port })
  const fields = [{ name: 'count', type: 'int' }]
  const formats = [
    registry.avro({ type: 'record', name: 'Order', fields }),
    registry.json({ properties: { count: { type: 'integer' }, code: { pattern: '^a+$' } } }),
    registry.protobuf('syntax = "proto3"; message Order { int32 count = 1; }'),
  ]
  for (const value of formats) {
    const orders = new TypedTopic('orders', { value })
    const record = await orders.encode({ value: { count: 7 } })
    const decoded = await orders.decode({ ...record, headers: [], topic: 'orders', partition: 0, offset: 0 })
    console.log(decoded.error ?? JSON.stringify(decoded.value))
  }
  server.close()
}
main()
`

/**
 * A TypeScript library that is compiled to CommonJS. Its declaration files must name the return types of its functions.
 */
const LIBRARY = `
import { type BatchResult, type Client, type ConsumerRecord, type FetchedBatch, formats, Kafka, TypedTopic } from 'ottla'
import { SchemaRegistry } from 'ottla/registry'
export { TestCluster } from 'ottla/testing'

export const kafka = new Kafka({ brokers: [] })
export const admin = async () => await kafka.admin()
export const orders = new TypedTopic('orders', { value: formats.json<{ count: number }>() })
const registry = new SchemaRegistry({ url: 'http://registry:8081' })
export const invoices = new TypedTopic('invoices', { value: registry.avro<{ total: string }>() })
export const totalOf = async (record: ConsumerRecord): Promise<string | undefined> => {
  const invoice = await invoices.decode(record)
  return invoice.error === null ? invoice.value?.total : undefined
}
export const decode = (record: ConsumerRecord) => orders.decode(record)
export const headersOf = (record: ConsumerRecord) => record.headers
export const headerOf = (batch: FetchedBatch) => batch.header
export const rangesOf = (result: BatchResult) => result.ranges
export const waitsOf = (client: Client) => [client.backoff, client.metrics()] as const
`

const MIXED_PROGRAM = `
import { createRequire } from 'node:module'
import { ProtocolError } from 'ottla'

console.log(createRequire(import.meta.url)('ottla').ProtocolError === ProtocolError)
`

/** A NestJS service and its client. They use no decorators, because Node does not support them. */
const NEST_PROGRAM = `
import 'reflect-metadata'
import { Controller, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { MessagePattern } from '@nestjs/microservices'
import { Broker } from 'ottla/broker'
import { OttlaClient, OttlaServer } from 'ottla/nestjs'
import { firstValueFrom } from 'rxjs'

class Greeter {
  greet(name) {
    return 'hello, ' + name
  }
}
MessagePattern('greet')(Greeter.prototype, 'greet', Object.getOwnPropertyDescriptor(Greeter.prototype, 'greet'))
Controller()(Greeter)
class Root {}
Module({ controllers: [Greeter] })(Root)

const broker = await Broker.start({ storage: 'memory', port: 0 })
const options = { client: { brokers: [broker.bootstrap] } }
const service = await NestFactory.createMicroservice(Root, { logger: false, strategy: new OttlaServer(options) })
await service.listen()
const client = new OttlaClient(options)
client.subscribeToResponseOf('greet')
console.log(await firstValueFrom(client.send('greet', 'Franz')))
await client.close()
await service.close()
await broker[Symbol.asyncDispose]()
`

const user = new TempDirectory('package')
const needsKcat = await needs('kcat')
const needsOpenssl = await needs('openssl')
let packed: { filename: string; size: number; files: { path: string }[] }

before(async () => {
  usersEnvironment()
  // Without this setting, npm would rebuild the package, and other tests could not use the existing build.
  const env = { OTTLA_PACK_AS_BUILT: `${OTTLA === BUILT_OTTLA}` }
  const args = ['pack', '--json', '--pack-destination', user.path]
  const { output } = await succeed('npm', args, { cwd: REPOSITORY, env })
  packed = JSON.parse(output.toString().slice(output.indexOf('[\n')))[0]
  writeFileSync(user.of('package.json'), '{ "private": true, "type": "module" }')
  await succeed('npm', ['install', '--prefer-offline', user.of(packed.filename), ESBUILD], { cwd: user.path })
})

/**
 * Removes the variables that npm sets for scripts of this repository, and puts the Node of these tests first in PATH.
 */
function usersEnvironment(): void {
  for (const name of Object.keys(process.env)) {
    if (/^npm_(package|lifecycle|command|config_(package|local_prefix|loglevel))/.test(name)) delete process.env[name]
  }
  process.env['PATH'] = `${dirname(process.execPath)}:${process.env['PATH']}`
}

test('the package contains only the build output, the documentation, the deployment files and the examples', () => {
  const isUsual =
    /^(dist\/[\w-]+\.(cjs|d\.cts)|(?!.*node_modules).+\.md|deploy\/.+|examples\/(programs|nextjs)\/[\w./-]+\.ts)$/
  const isEntry = /^packages\/ottla\/entries\/\w+\.cjs$/
  const others = packed.files.map(({ path }) => path).filter((path) => !isUsual.test(path) && !isEntry.test(path))
  assert.deepEqual(others.toSorted(), [
    'LICENSE',
    'NOTICE',
    'dist/LICENSES.txt',
    ...['LICENSES.txt', 'icon.svg', 'index.html', 'main.mjs', 'style.css'].map((name) => `dist/pages/${name}`),
    'docs/start/console.png',
    'llms.txt',
    'package.json',
    ...['latency.svg', 'soak.svg'].map((name) => `packages/bench/${name}`),
  ])
  assert.ok(packed.size < PACKED_BYTES_MAX, `${packed.size} bytes`)
})

test('publint finds no error in the package, and has no warning', async () => {
  const { messages } = await publint({ pkgDir: user.of('node_modules/ottla'), pack: false, level: 'warning' })
  assert.deepEqual(messages, [])
})

test('every unbundled module is declared as a dependency at the tested version', () => {
  const dependencies = (path: string): Dependencies =>
    JSON.parse(readFileSync(join(REPOSITORY, path, 'package.json'), 'utf8')).dependencies
  const { '@types/node': _ofDeclarations, ...own } = dependencies('.')
  const { peerDependencies } = JSON.parse(readFileSync(user.of('node_modules/ottla/package.json'), 'utf8'))
  const tested: Dependencies = Object.assign(
    {},
    ...['protocol', 'schemas', 'broker', 'cli'].map((name) => dependencies(`packages/${name}`)),
  )
  const named = packed.files.flatMap(({ path }) => (path.endsWith('.cjs') ? packagesIn(path) : []))
  const loaded = named.filter((name) => !Object.hasOwn(peerDependencies, name))
  // .github/dependabot.yml explains why these dependencies are pinned.
  const pinned = ['@node-rs/crc32', '@foxglove/wasm-lz4']
  const rangeOf = (name: string): string => `${pinned.includes(name) ? '' : '^'}${tested[name]}`
  assert.deepEqual(own, Object.fromEntries(loaded.map((name) => [name, rangeOf(name)])))
})

/** The packages that a built file loads, eagerly or lazily. */
function packagesIn(path: string): string[] {
  const text = readFileSync(user.of('node_modules/ottla', path), 'utf8')
  const loads = /\b(?:(?<!\w\.)require|import|LazyModule[\w$]*)\("([^"]+)"[),]/g
  // ajv contains source templates that it can write to files, and an error message of the AWS client suggests loading a
  // package. pg loads its native bindings only on request, which Ottla never makes.
  const isUnused = (name: string): boolean => /^(ajv|@aws-sdk)\//.test(name) || name === 'pg-native'
  const isOther = (name: string): boolean => !name.startsWith('.') && !isUnused(name) && !isBuiltin(name)
  const reads = /\breadPackageFile[\w$]*\("((?:@[^/]+\/)?[^/]+)\//g
  return [...text.matchAll(loads), ...text.matchAll(reads)].map(([, name]) => name!).filter(isOther)
}

test('the installed command prints its help, starts a broker, and runs as one process that handles signals', async () => {
  const help = await succeed('npx', ['ottla', '--help'], { cwd: user.path })
  assert.match(help.output.toString(), /^Usage: ottla/)
  const ottla = user.of('node_modules/.bin/ottla')
  await using broker = await BrokerProcess.start({ dataDir: user.of('signalled'), ottla })
  const [, logged] = await broker.logLinesFrom(0, 2)
  const console = /http:\/\/127\.0\.0\.1:\d+/.exec(logged!)![0]
  for (const path of ['/', '/assets/main.mjs', '/assets/style.css', '/api/v1/cluster']) {
    assert.equal((await fetch(`${console}${path}`)).status, 200, path)
  }
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
  // The output contains only the broker's own log, and no Node warnings.
  assert.match(broker.logLines[0]!, /^\{.*Created a new, empty cluster/)
  assert.match(broker.logLines.slice(1).join('\n'), /^\{[^\n]*web console[^\n]*\n\{[^\n]*Stopping: SIGTERM[^\n]*$/)
})

test('startup loads a bounded number of ASCII-only files, and no unused Node modules', async () => {
  const { files, ofNode } = await modulesOfStart(user, user.of('node_modules/.bin/ottla'))
  const texts = files.filter((path) => path.includes('/dist/')).map((path) => readFileSync(path, 'latin1'))
  assert.ok(texts.length > 3 && texts.length <= START_FILES_MAX, files.join('\n'))
  const bytes = texts.join('').length
  assert.ok(bytes > 0.5 * MEGABYTE && bytes < START_BYTES_MAX, `${bytes} bytes`)
  // A single non-ASCII character doubles a file's memory usage.
  assert.ok(texts.every((text) => !/[^\0-\x7f]/.test(text)))
  assert.deepEqual(
    UNUSED_OF_NODE.filter((name) => ofNode.includes(name)),
    [],
  )
})

test('the installed command writes a table without DuckDB, and stops cleanly on SIGTERM', async () => {
  const ottla = user.of('node_modules/.bin/ottla')
  await using broker = await BrokerProcess.start({ dataDir: user.of('for-table'), ottla })
  const options = { env: { OTTLA_BOOTSTRAP: broker.bootstrap, OTTLA_WAREHOUSE: user.of('lake') } }
  await succeed(ottla, ['produce', 'orders'], { ...options, input: '{"id":1}\n' })
  const stop = new AbortController()
  const syncing = succeed(ottla, ['table', 'sync', 'orders'], { ...options, signal: stop.signal })
  const hasRow = async () =>
    /"rows": 1,/.test((await run(ottla, ['table', 'status', '--json'], options)).output.toString())
  await Promise.race([syncing, waitUntil('the row', hasRow)]).finally(() => stop.abort())
  assert.doesNotMatch((await syncing).errors, /WARN|ERROR/)
})

test('an idle broker stays within its memory limit', {
  skip: process.platform !== 'linux' && 'needs /proc',
}, async () => {
  await using broker = await BrokerProcess.start({
    dataDir: user.of('idle'),
    ottla: user.of('node_modules/.bin/ottla'),
  })
  const status = readFileSync(`/proc/${broker.pid}/status`, 'utf8')
  const bytes = Number(/^VmRSS:\s+(\d+) kB/m.exec(status)![1]) * 1024
  assert.ok(bytes < IDLE_BYTES_MAX, `${bytes} bytes`)
})

test('a broker configured with an S3 bucket can load the AWS client', async () => {
  await using server = await S3Server.start()
  useKeys()
  const settings = [
    'remote.log.storage.system.enable=true',
    `object.store=s3://${BUCKET}/kafka?endpoint=${server.endpoint}`,
    'log.initial.task.delay.ms=100',
    'log.retention.check.interval.ms=1000',
  ]
  const args = settings.flatMap((setting) => ['--set', setting])
  const ottla = user.of('node_modules/.bin/ottla')
  await using broker = await BrokerProcess.start({ dataDir: user.of('tiered'), ottla, args })
  // The broker probes the bucket.
  await server.firstRequest
  assert.match(server.requests[0]!.line, /^PUT .*\/kafka\/~probe-/)
  assert.match(server.requests[0]!.headers.authorization!, /Credential=key\//)
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
})

for (const [library, store] of [
  ['google-auth-library', 'gs://logs?endpoint=http://127.0.0.1:9'],
  ['@azure/identity', 'azblob://logs?endpoint=http://127.0.0.1:9'],
] as const) {
  test(`${library} is not installed with the package, an error names its command, and the image has it`, async (t) => {
    useCloudVariables(t, {})
    const ottla = user.of('node_modules/.bin/ottla')
    const advice = new RegExp(`Cannot use "object.store": .*npm install --global ${library}`, 's')
    const args = ['--set', 'remote.log.storage.system.enable=true', '--set', `object.store=${store}`]
    await assert.rejects(BrokerProcess.start({ dataDir: user.of('no-library'), ottla, args }), {
      exitCode: 2,
      errors: advice,
    })
    assert.match(`${(await run(ottla, ['bucket', 'list', store])).errors}`, advice)
    const installer = readFileSync(join(REPOSITORY, 'scripts/release/locked-dependencies.ts'), 'utf8')
    assert.match(installer, new RegExp(`IMAGE_LIBRARIES = .*'${library}'`))
  })
}

test('third-party clients can use a broker started by npx', needsKcat, async () => {
  const args = ['ottla', 'start', '--data', user.of('data'), '--listen', '127.0.0.1:0', '--end-with-stdin']
  const npx = new Child(['npx', ...args], { cwd: user.path, stdin: 'pipe', stderr: 'inherit' })
  const bootstrap = (await npx.untilPrinted(/^ready kafka:\/\/(\S+)/))[1]!
  await succeed('kcat', ['-b', bootstrap, '-P', '-t', 'greetings'], { input: 'hello again\n' })
  const read = await succeed('kcat', ['-b', bootstrap, '-C', '-t', 'greetings', '-e', '-q'])
  assert.equal(read.output.toString(), 'hello again\n')
  npx.endInput()
  assert.deepEqual(await npx.exited, { exitCode: 0, signal: null })
})

test('a TypeScript application compiles in strict mode and runs, and the documented transaction example compiles', async () => {
  const manual = readFileSync(`${REPOSITORY}docs/develop/transactions.md`, 'utf8')
  writeFileSync(user.of('transaction.ts'), /^# Transactions$.*?^```ts\n(.*?)^```$/ms.exec(manual)![1]!)
  writeFileSync(user.of('program.ts'), PROGRAM)
  writeFileSync(user.of('common.cts'), LIBRARY)
  const files = ['program.ts', 'common.cts', 'transaction.ts']
  const strict = ['--strict', '--declaration', ...CHECK_LIBRARIES, '--target', 'esnext', ...files]
  for (const resolution of [['nodenext'], ['esnext', '--moduleResolution', 'bundler']]) {
    const types = await run(TSC, ['--noEmit', '--module', ...resolution, ...strict], { cwd: user.path })
    assert.equal(types.output.toString(), '')
  }
  const { output } = await succeed(process.execPath, ['program.ts'], { cwd: user.path })
  assert.equal(output.toString(), 'hello, Franz\n')
})

test('the types compile with a target of ES2020, and accept undefined for an option, which then has its default', async () => {
  const program = user.write('unset.ts', [
    "import { Kafka } from 'ottla'",
    "import { TestCluster } from 'ottla/testing'",
    "import 'ottla/broker'",
    "import 'ottla/streams'",
    'const unset = undefined',
    'async function main(): Promise<void> {',
    '  const cluster = await TestCluster.start()',
    "  const kafka = new Kafka({ brokers: cluster.bootstrap, clientId: process.env['UNSET'], sasl: unset, onEvent: unset })",
    '  const producer = await kafka.producer({ acks: unset, lingerMs: unset, transactionalId: unset })',
    "  await producer.send('t', { key: unset, value: 'v', partition: unset }, { signal: unset })",
    "  const consumer = await kafka.consumer({ group: 'g', topics: ['t'], from: 'beginning', autoCommit: unset })",
    '  for await (const { value } of consumer.records({ signal: unset })) {',
    '    console.log(String(value))',
    '    break',
    '  }',
    '  await kafka.close()',
    '  await cluster[Symbol.asyncDispose]()',
    '}',
    'void main()',
  ])
  const flags = ['--strict', '--exactOptionalPropertyTypes', '--target', 'es2020', '--module', 'nodenext']
  const types = await run(TSC, ['--noEmit', ...flags, ...CHECK_LIBRARIES, program], { cwd: user.path })
  assert.equal(types.output.toString(), '')
  assert.equal((await succeed(process.execPath, [program], { cwd: user.path })).output.toString(), 'v\n')
})

test('the first examples of the README and the client guide run unmodified on the oldest supported Node', async () => {
  const node = (await oldestNode()) ?? process.execPath
  const outputOf = async (page: string): Promise<string> => {
    writeFileSync(user.of('hello.mjs'), /^```ts\n(.*?)^```$/ms.exec(readFileSync(REPOSITORY + page, 'utf8'))![1]!)
    return (await succeed(node, ['hello.mjs'], { cwd: user.path })).output.toString()
  }
  assert.match(await outputOf('README.md'), /an order is stored once/)
  assert.equal(await outputOf('docs/develop/client.md'), 'hello, Franz\n')
})

test('a CommonJS application runs, including in a Jest-like context', async () => {
  writeFileSync(user.of('program.cjs'), COMMON_PROGRAM)
  writeFileSync(user.of('like-jest.cjs'), LIKE_JEST)
  for (const args of [['program.cjs'], ['like-jest.cjs', 'program.cjs']]) {
    const { output } = await succeed(process.execPath, args, { cwd: user.path })
    assert.equal(output.toString(), '0 NONE\n')
  }
})

test('producing and consuming with registry schemas needs no additional dependency', async () => {
  writeFileSync(user.of('registry.cjs'), REGISTRY_PROGRAM)
  for (const args of [['registry.cjs'], ['like-jest.cjs', 'registry.cjs']]) {
    const { output } = await succeed(process.execPath, args, { cwd: user.path })
    assert.equal(output.toString(), '{"count":7}\n'.repeat(3))
  }
})

test('loading the package does not load the schema registry code', async () => {
  writeFileSync(user.of('client-only.cjs'), "require('ottla'); console.log(Object.keys(require.cache).join('\\n'))")
  const { output } = await succeed(process.execPath, ['client-only.cjs'], { cwd: user.path })
  const loaded = output.toString()
  assert.match(loaded, /index\.cjs/)
  assert.doesNotMatch(loaded, /registry|avro|json-kind|protobuf/)
})

test('import and require return the same module instance', async () => {
  writeFileSync(user.of('mixed.mjs'), MIXED_PROGRAM)
  const { output } = await succeed(process.execPath, ['mixed.mjs'], { cwd: user.path })
  assert.equal(output.toString(), 'true\n')
})

test('an application runs in bundles and under jsdom', (t) => testEnvironments(t, user, 'ottla'))

test('the broker and the test cluster name the version of Node that they need', async () => {
  for (const entry of ['ottla/broker', 'ottla/testing']) {
    const program = `delete globalThis.AsyncDisposableStack; require('${entry}')`
    const { errors } = await run(process.execPath, ['--eval', program], { cwd: user.path })
    assert.match(errors, /^Error: Ottla needs Node 26\.9 or later, but this is Node \d/m, entry)
  }
})

test('import and require give the same names', async () => {
  const program = `
    import assert from 'node:assert/strict'
    import { createRequire } from 'node:module'
    for (const name of ['ottla', 'ottla/broker', 'ottla/registry', 'ottla/testing', 'ottla/streams']) {
      const { default: _, 'module.exports': __, ...imported } = await import(name)
      assert.deepEqual(imported, { ...createRequire(import.meta.url)(name) })
    }`
  await succeed(process.execPath, [user.write('names.mjs', [program])])
})

test('the legacy main, types and typesVersions fields of package.json point to existing files', () => {
  const { main, types, typesVersions } = JSON.parse(readFileSync(user.of('node_modules/ottla/package.json'), 'utf8'))
  for (const path of [main, types, ...Object.values<string[]>(typesVersions['*']).flat()]) {
    assert.ok(existsSync(user.of('node_modules/ottla', path)), path)
  }
})

test('NestJS is not installed with the package, and NestJS applications can use the transport', async () => {
  const loading = ['--input-type=module', '--eval', "import 'ottla/nestjs'"]
  const without = await run(process.execPath, loading, { cwd: user.path })
  assert.match(without.errors, /Cannot find module '@nestjs\/microservices'/)
  for (const name of ['@nestjs', 'reflect-metadata', 'rxjs'])
    symlinkSync(`${REPOSITORY}node_modules/${name}`, user.of('node_modules', name))
  writeFileSync(user.of('nest.mjs'), NEST_PROGRAM)
  const { output } = await succeed(process.execPath, ['nest.mjs'], { cwd: user.path })
  assert.equal(output.toString(), 'hello, Franz\n')
  const [, service] = /^```ts\n(.*?)^```$/ms.exec(readFileSync(`${REPOSITORY}docs/develop/nestjs.md`, 'utf8'))!
  writeFileSync(user.of('app.module.ts'), 'export class AppModule {}')
  writeFileSync(user.of('service.ts'), service!)
  const strict = ['--strict', '--target', 'esnext', '--module', 'nodenext', '--skipLibCheck']
  const types = await run(TSC, ['--noEmit', ...strict, 'service.ts'], { cwd: user.path })
  assert.equal(types.output.toString(), '')
})

test('a test cluster and a client run under fake timers installed either before or after the import', async () => {
  writeFileSync(user.of('fake-timers.cjs'), FAKE_TIMERS_PROGRAM)
  for (const when of ['before', 'after']) {
    const { output } = await succeed(process.execPath, ['like-jest.cjs', 'fake-timers.cjs', when], { cwd: user.path })
    assert.equal(output.toString(), '2 records\n')
  }
})

/** Returns the output of short-run.mjs. */
async function shortRun(name: string, [runtime, ...flags]: readonly [string, ...string[]]): Promise<string> {
  using issuer = await CertificateAuthority.make()
  const { cert, key } = await issuer.certify('broker')
  copyFileSync(`${REPOSITORY}tests/compat/package/short-run.mjs`, user.of('short-run.mjs'))
  const args = [...flags, 'short-run.mjs', issuer.cert, cert, key, user.of(`${name}-data`)]
  const env = { DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' }
  return (await succeed(runtime, args, { cwd: user.path, env })).output.toString()
}

for (const command of [['bun'], ['deno', 'run', '--allow-all']] as const) {
  const [runtime] = command
  test(`the client and a disk-backed broker work on ${runtime}`, needsOpenssl, async (t) => {
    const found = await run(runtime, ['--version']).catch(() => null)
    if (found?.exitCode !== 0) return t.skip(`${runtime} is not installed`)
    assert.match(await shortRun(runtime, command), /^done on /)
  })
}

for (const [age, findNode] of [
  ['newest', async () => process.execPath],
  ['oldest', oldestNode],
] as const) {
  test(`the client, the broker and the CLI work on the ${age} supported Node version`, needsOpenssl, async (t) => {
    const node = await findNode()
    if (node === null) return t.skip('npm cannot install the oldest supported Node')
    const { output: version } = await succeed(node, ['--version'])
    assert.equal(await shortRun(age, [node]), `done on ${version}`)
  })
}
