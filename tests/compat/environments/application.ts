/** Runs the application of a package in a project that has installed it: in a bundle, or in a realm like jsdom's. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { Broker } from '@ottla/broker'
import { run, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { oldestNode } from '../package/oldest-node.ts'

export const PACKAGE_NAMES = ['kafkajs', 'ottla'] as const
type PackageName = (typeof PACKAGE_NAMES)[number]

export const ESBUILD = 'esbuild@0.28.2'
/** What an application returns. */
export const ALL_CODECS = 'none gzip snappy lz4 zstd'

export function startBroker(): Promise<Broker> {
  return Broker.start({ storage: 'memory', port: 0, settings: { 'group.initial.rebalance.delay.ms': '0' } })
}

/** Returns a program that prints the result of the application. It belongs beside the fixtures. */
export function mainOf(name: PackageName): string {
  return `require('./${name}-app.cjs')(...process.argv.slice(2)).then(console.log)`
}

/** Runs such a program to its end, given as a Node with its arguments. Returns the topic that it has written. */
export async function checkProgram([node, ...args]: readonly string[], { bootstrap }: Broker): Promise<string> {
  const topic = randomUUID()
  const { output } = await succeed(node!, [...args, bootstrap, topic])
  assert.equal(output.toString(), `${ALL_CODECS}\n`)
  return topic
}

/** The subtests that the compat tier runs for each package. The project must have ESBUILD. */
export async function testEnvironments(t: TestContext, project: TempDirectory, name: PackageName): Promise<void> {
  await using broker = await startBroker()
  using bundles = new TempDirectory('bundles')
  cpSync(join(import.meta.dirname, 'fixtures'), project.path, { recursive: true })
  const main = project.write('main.cjs', [mainOf(name)])
  let written = ''

  for (const [format, file] of Object.entries({ cjs: bundles.of('main.cjs'), esm: bundles.of('main.mjs') })) {
    await t.test(`all codecs work in a minified ${format} bundle without node_modules`, async () => {
      const options = ['--bundle', '--minify', '--platform=node', `--format=${format}`, `--outfile=${file}`]
      await succeed(project.of('node_modules/.bin/esbuild'), [main, ...options])
      written = await checkProgram([process.execPath, file], broker)
    })
  }

  await t.test('all codecs work in a realm like jsdom’s, on the oldest supported Node', async () => {
    await checkProgram([(await oldestNode()) ?? process.execPath, project.of('like-jsdom.cjs'), main], broker)
  })

  await t.test('a codec that cannot be loaded is reported as missing, to consumers and producers', async () => {
    const preload = bundles.write('no-wasm.cjs', ['delete globalThis.WebAssembly'])
    for (const mode of ['read', 'write']) {
      const args = ['--require', preload, bundles.of('main.cjs'), broker.bootstrap, written, mode]
      const { errors } = await run(process.execPath, args)
      assert.match(errors, /^[\w$]+( \[\w+\])?: Cannot use the codec lz4: .* no WebAssembly/m, mode)
    }
  })

  await t.test('a Node that lacks a feature is named', async () => {
    for (const feature of ['globalThis.AsyncDisposableStack', 'process.getBuiltinModule']) {
      const preload = bundles.write('older.cjs', [`delete ${feature}`])
      const { errors } = await run(process.execPath, ['--require', preload, main, broker.bootstrap, written])
      assert.match(errors, /^\w+: Ottla needs Node 26\.9 or later, but this is Node \d/m, feature)
    }
  })
}
