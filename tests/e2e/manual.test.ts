/**
 * Runs each TypeScript block of the manual to completion, using the built package and a dedicated cluster. A block that
 * consumes gets records until it has handled a record, and then receives SIGTERM. It must exit with 0, print what the
 * page shows, and leave its groups. New blocks are discovered automatically; manual-context.ts defines the names that a
 * block may use without declaring them.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { dirname } from 'node:path'
import { before, describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka } from '@ottla/client/kafka'
import { TestCluster } from '@ottla/testing'
import { Rolldown } from 'tsdown'
import { Child } from '../support/child.ts'
import { type CodeBlock, manualBlocks } from '../support/manual-blocks.ts'
import { BUILT_OTTLA, REPOSITORY, succeed } from '../support/processes.ts'
import { initProject, READER_ZONE } from '../support/reader-project.ts'
import { TempDirectory } from '../support/temp-directory.ts'
import { HANG_MS } from '../support/wait-until.ts'
import { contextFor, HANDLED, MODULES } from './manual-context.ts'

/** The blocks in these languages are run by manual-languages.test.ts and the tests in tests/compat/gateway. */
const OTHER_PROGRAMS = ['html', 'python', 'java', 'go', 'nginx', 'syslog-ng']
/** The code block languages that denote commands, settings, output or diagrams rather than programs. */
const NO_PROGRAMS = ['', 'sh', 'properties', 'ini', 'yaml', 'json', 'text', 'mermaid']

const FEED_INTERVAL_MS = 100

const user = new TempDirectory('manual')

before(async () => {
  if (!existsSync(BUILT_OTTLA)) await succeed('npm', ['run', 'build'], { cwd: REPOSITORY })
  await initProject(user, ['@nestjs'])
  for (const [path, text] of Object.entries(MODULES)) {
    mkdirSync(dirname(user.of(path)), { recursive: true })
    writeFileSync(user.of(path), text)
  }
})

/** Replaces the manual's addresses with those of this test. No example may contact any other address. */
function withAddresses(code: string, { bootstrap, registryUrl }: TestCluster): string {
  return code.replaceAll('http://registry:8081', registryUrl).replaceAll(/\b[\w.-]+:\d{4,5}\b/g, (address) => {
    if (registryUrl.includes(address)) return address
    assert.match(address, /:9092$/, 'The test has no server for this address')
    return bootstrap
  })
}

/** Returns the name of the file to run. */
async function writeProgram({ place, code }: CodeBlock, cluster: TestCluster): Promise<string> {
  const name = place.replaceAll(/\W/g, '-')
  writeFileSync(user.of(`${name}-context.mjs`), withAddresses(contextFor(code), cluster))
  const program = `import { close as closeContext } from './${name}-context.mjs'; ${withAddresses(code, cluster)}`
  const source = `${program}\nawait closeContext()\n`
  if (!/^\s*@\w+\(/m.test(code)) {
    // This is Node's own type stripping. Loading it in each example's process would take longer than most examples.
    writeFileSync(user.of(`${name}.mjs`), stripTypeScriptTypes(source))
    return `${name}.mjs`
  }
  // Node does not run decorators.
  writeFileSync(user.of(`${name}.mts`), source)
  const external = (id: string): boolean => /^(@nestjs|ottla|node:|\.\/)/.test(id)
  const transform = { decorator: { legacy: true } }
  await Rolldown.build({ input: user.of(`${name}.mts`), external, transform, output: { file: user.of(`${name}.mjs`) } })
  return `${name}.mjs`
}

/** Returns the `text` block that follows the block directly, or '' if there is none. */
function shownOutputOf({ page, code }: CodeBlock): string {
  const text = readFileSync(`${REPOSITORY}${page}`, 'utf8')
  return /^```\n\n```text\n(.*?)```/s.exec(text.slice(text.indexOf(code) + code.length))?.[1] ?? ''
}

async function runToItsEnd(block: CodeBlock): Promise<void> {
  await using cluster = await TestCluster.start({ topics: [{ name: 'orders', partitions: 4 }, { name: 'invoices' }] })
  await using kafka = new Kafka({ brokers: cluster.bootstrap })
  const [producer, admin] = [await kafka.producer(), await kafka.admin()]
  // Unset NODE_TEST_CONTEXT, or an example that calls `test` would report its results to this test runner.
  const env = { NODE_TEST_CONTEXT: undefined, TZ: READER_ZONE, HOST: '127.0.0.1', PORT: '0' }
  const options = { cwd: user.path, env, stdin: 'pipe', timeoutMs: HANG_MS } as const
  await using child = new Child([process.execPath, await writeProgram(block, cluster)], options)
  if (/\.(forEach|forEachBatch|listen|work)\(/.test(block.code) && !/'node:test'|app\.test\(/.test(block.code)) {
    while (!child.printed.includes(HANDLED) && (await cluster.records('invoices')).length === 0) {
      assert.ok(child.isRunning, `The example exited without handling a record:\n${child.printed}`)
      await producer.send('orders', { key: 'customer 7', value: '{"book":"Emma","count":2}' })
      await sleep(FEED_INTERVAL_MS)
    }
    child.signal('SIGTERM')
  }
  assert.deepEqual(await child.exited, { exitCode: 0, signal: null }, child.printed)
  assert.ok(child.printed.includes(shownOutputOf(block)), `The page shows other output than:\n${child.printed}`)
  const groupIds = (await admin.listGroups()).map(({ groupId }) => groupId)
  const members = (await admin.describeGroups(groupIds)).flatMap((group) => group.members)
  assert.deepEqual(members, [], 'The example did not leave its group')
}

const blocks = manualBlocks()

test('every code block in the manual is in a tested language or contains no code', () => {
  const known = ['ts', ...OTHER_PROGRAMS, ...NO_PROGRAMS]
  assert.deepEqual(
    blocks.filter(({ language }) => !known.includes(language)).map(({ place }) => place),
    [],
  )
})

describe('the examples of the manual', { concurrency: 3 }, () => {
  for (const block of blocks.filter(({ language }) => language === 'ts')) {
    test(`the example at ${block.place} runs to completion`, () => runToItsEnd(block))
  }
})
