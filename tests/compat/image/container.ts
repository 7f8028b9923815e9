/**
 * Runs an image's own command and health check in a chroot, as a random user and with a read-only root. buildah.ts
 * starts this program in new mount and network namespaces, so its mounts and ports end with it.
 *
 *   container.ts IMAGE WORK_DIRECTORY
 */
import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { existsSync, globSync, mkdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { BrokerProcess } from '../../support/broker-process.ts'
import { REPOSITORY, run, succeed } from '../../support/processes.ts'

interface ImageConfig {
  readonly Env: readonly string[]
  readonly Cmd: readonly string[]
  readonly Volumes: Readonly<Record<string, unknown>>
  readonly Healthcheck: { readonly Test: readonly string[] }
}

const BOOTSTRAP = '127.0.0.1:9092'
const PACKAGE = '/usr/local/lib/node_modules/ottla'
const LOADED_ON_USE = ['@azure/identity', '@node-rs/crc32', 'google-auth-library', 'lz4-napi', 'snappy']
const [image, work] = process.argv.slice(2) as [string, string]
const [root, volume] = [join(work, 'root'), join(work, 'volume')]

async function output(command: string, ...args: string[]): Promise<string> {
  return (await succeed(command, args)).output.toString().trim()
}

const config: ImageConfig = JSON.parse(await output('buildah', 'inspect', '--type', 'image', image)).Docker.config
const files = await output('buildah', 'mount', await output('buildah', 'from', '--pull-never', image))
const data = Object.keys(config.Volumes)[0]!
mkdirSync(root)
// A new volume is a copy of the image's directory, with its owner and mode.
await output('cp', '--archive', join(files, data), volume)
await output('mount', '--bind', '-o', 'ro', files, root)
await output('mount', '--bind', volume, join(root, data))
await output('mount', '-t', 'proc', 'proc', join(root, 'proc'))
await output('mount', '--rbind', '/dev', join(root, 'dev'))
await output('ip', 'link', 'set', 'lo', 'up')

const user = randomInt(10_000, 60_000)
const variables = [...config.Env, 'HOME=/', `KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://${BOOTSTRAP}`]
const INSIDE = [`--userspec=${user}:0`, root, '/usr/bin/env', '-i', ...variables]
const inside = (...command: readonly string[]) => run('chroot', [...INSIDE, ...command])
const isHealthy = async () => (await inside(...config.Healthcheck.Test.slice(1))).exitCode === 0

assert.match((await inside('touch', '/tmp/file')).errors, /Read-only file system/)
console.log(`ok    the user is ${(await inside('id', '-u')).output.toString().trim()}, and the root is read-only`)

const locked = JSON.parse(readFileSync(`${REPOSITORY}package-lock.json`, 'utf8')).packages
const libraries = globSync('**/node_modules/{*,@*/*}/package.json', { cwd: join(root, PACKAGE) }).map(dirname)
for (const path of libraries) {
  const cwd = join(root, PACKAGE, path)
  const read = (file: string): string => readFileSync(join(cwd, file), 'utf8')
  assert.equal(JSON.parse(read('package.json')).version, locked[path]?.version, path)
  // The license of an addon's binary is in the package that loads it.
  if (locked[path].cpu === undefined && globSync('{LICEN,Licen,licen}*', { cwd }).length === 0)
    assert.match(read('README.md'), /Permission is hereby granted/, `${path} has no license`)
}
const load = `for (const name of ${JSON.stringify(LOADED_ON_USE)}) require('${PACKAGE}/node_modules/' + name); process.arch`
const architecture = await output('chroot', ...INSIDE, 'node', '--print', load)
console.log(
  `ok    ${libraries.length} libraries have their locked version and a license, and the addons load on ${architecture}`,
)

const produced: string[] = []
for (const round of ['first start', 'restart']) {
  assert.equal(await isHealthy(), false)
  await using broker = BrokerProcess.of(['chroot', ...INSIDE, ...config.Cmd])
  await broker.ready()
  assert.equal(await isHealthy(), true)
  console.log(`ok    ${round}: the health check fails before the start, and passes after it`)

  await succeed('kcat', ['-b', BOOTSTRAP, '-P', '-t', 'greetings'], { input: `${round}\n` })
  produced.push(round)
  assert.equal(await output('kcat', '-b', BOOTSTRAP, '-C', '-t', 'greetings', '-e', '-q'), produced.join('\n'))
  assert.match((await inside('ottla', 'topic', 'list')).output.toString(), /greetings/)
  console.log(`ok    ${round}: kcat reads all that it has written, and the image's command lists the topic`)

  const marker = join(volume, '.kafka_cleanshutdown')
  assert.equal(existsSync(marker), false)
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
  assert.equal(existsSync(marker), true)
  assert.doesNotMatch(broker.logLines.join('\n'), /"level":"error"/)
  console.log(`ok    ${round}: SIGTERM ends the broker with exit code 0, after a clean shutdown`)
}
