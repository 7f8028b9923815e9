/**
 * Runs an application of `ottla` and one of `ottla-kafkajs` in bundles of webpack and Next.js, and under Jest and
 * Vitest with jsdom. Then checks the tracers under each package manager. `--packed` names a folder with the packed
 * files; by default they are built.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { cpSync, globSync, mkdirSync, mkdtempDisposableSync, renameSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { REPOSITORY, succeed } from '../../support/processes.ts'
import { type Named, runParts } from '../../support/run-parts.ts'
import { ALL_CODECS, checkProgram, mainOf, PACKAGE_NAMES, startBroker } from './application.ts'
import { install, installTools, QUIET, SLOW_MS_MAX } from './tools.ts'
import { type Stage, tracerParts } from './tracers.ts'

/** The runner mocks the adapter automatically. */
const MOCKED = {
  jest: "jest.mock('kafkajs'); expect(require('kafkajs').Kafka.mock).toBeDefined()",
  vi: "vi.doMock('kafkajs'); expect((await import('kafkajs')).Kafka.mock).toBeDefined()",
}

/** A project that has both packages, and the applications. */
class Project {
  readonly #stage: Stage
  readonly #folder: string
  #installed: Promise<void> | undefined

  constructor(stage: Stage) {
    this.#stage = stage
    this.#folder = join(stage.work, 'project')
  }

  part(name: string, check: () => Promise<void>): Named {
    const run = async (): Promise<string> => {
      this.#installed ??= this.#install()
      await this.#installed
      await check()
      return ''
    }
    return { name, run }
  }

  async checkWebpack(): Promise<void> {
    const entry = Object.fromEntries(PACKAGE_NAMES.map((name) => [name, this.#write(`${name}-main.cjs`, mainOf(name))]))
    const config = { mode: 'production', target: 'node', entry, output: { path: join(this.#folder, 'webpack') } }
    const report = "(error, stats) => console.log(error ?? stats.toString('errors-warnings'))"
    const printed = await this.#node(['--eval', `require('webpack')(${JSON.stringify(config)}, ${report})`])
    assert.equal(printed, 'webpack compiled successfully\n')
    await this.#withoutPackages(async () => {
      for (const name of PACKAGE_NAMES)
        await checkProgram([process.execPath, join(config.output.path, `${name}.js`)], this.#stage.broker)
    })
  }

  async checkNext(bundler: 'turbopack' | 'webpack'): Promise<void> {
    const { tools } = this.#stage
    const config = { turbopack: { root: tools }, outputFileTracingRoot: tools }
    this.#write('next.config.js', `module.exports = ${JSON.stringify(config)}`)
    for (const name of PACKAGE_NAMES) {
      const route = `import run from '../../${name}-app.cjs'
        export const POST = async (request) => new Response(await run(...(await request.json())))`
      this.#write(`app/${name}/route.js`, route)
    }
    const report = await this.#node([join(tools, 'node_modules/next/dist/bin/next'), 'build', `--${bundler}`])
    assert.doesNotMatch(report, /warning/i)
    await this.#withoutPackages(async () => {
      for (const name of PACKAGE_NAMES)
        await checkProgram([process.execPath, join(this.#folder, 'next-request.cjs'), name], this.#stage.broker)
    })
  }

  /** `runner` is a test runner with its arguments. The tests use its globals. */
  async checkJsdom(runner: readonly string[], { mocks }: { mocks: 'jest' | 'vi' }): Promise<void> {
    const run = (name: string): string =>
      `expect(await require('./${name}-app.cjs')('${this.#stage.broker.bootstrap}', '${randomUUID()}')).toBe('${ALL_CODECS}')`
    const inProcess = `const cluster = await require('ottla/testing').TestCluster.start()
      expect(await require('./ottla-app.cjs')(cluster.bootstrap, 'orders')).toBe('${ALL_CODECS}')
      await cluster.close()`
    const files = {
      real: [...PACKAGE_NAMES.map(run), inProcess],
      fake: PACKAGE_NAMES.map((name) => `${mocks}.useFakeTimers(); ${run(name)}`),
      mocked: [MOCKED[mocks]],
    }
    for (const [name, bodies] of Object.entries(files)) {
      const tests = bodies.map((body, index) => `test('${index}', async () => { ${body} }, ${SLOW_MS_MAX})`)
      this.#write(`${name}.test.js`, tests.join('\n'))
    }
    await this.#node([join(this.#stage.tools, runner[0]!), ...runner.slice(1)])
  }

  async #install(): Promise<void> {
    const [ottla, adapter] = ['ottla-[0-9]*.tgz', 'ottla-kafkajs-*.tgz'].map(
      (pattern) => globSync(join(this.#stage.packed, pattern))[0],
    )
    await install(this.#folder, [ottla!, `kafkajs@file:${adapter}`])
    cpSync(join(import.meta.dirname, 'fixtures'), this.#folder, { recursive: true })
  }

  async #withoutPackages(check: () => Promise<void>): Promise<void> {
    const [installed, hidden] = [join(this.#folder, 'node_modules'), join(this.#folder, 'hidden')]
    renameSync(installed, hidden)
    await check().finally(() => renameSync(hidden, installed))
  }

  /** Returns all that the program has printed. */
  async #node(args: readonly string[]): Promise<string> {
    const options = { cwd: this.#folder, env: QUIET, timeoutMs: SLOW_MS_MAX }
    const { output, errors } = await succeed(process.execPath, args, options)
    return `${output}${errors}`
  }

  #write(name: string, text: string): string {
    const path = join(this.#folder, name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
    return path
  }
}

function parts(stage: Stage): Named[] {
  const project = new Project(stage)
  const jest = (folder: string) => {
    const modules = join(folder, 'node_modules')
    const environment = `--env=${join(stage.tools, modules, 'jest-environment-jsdom/build/index.js')}`
    const runner = [join(modules, 'jest/bin/jest.js'), environment, '--runInBand', '--no-watchman', '--transform={}']
    return () => project.checkJsdom(runner, { mocks: 'jest' })
  }
  const vitest = (pool: string) => {
    const runner = ['node_modules/vitest/vitest.mjs', 'run', '--globals', '--environment=jsdom', `--pool=${pool}`]
    return () => project.checkJsdom(runner, { mocks: 'vi' })
  }
  return [
    project.part('webpack alone', () => project.checkWebpack()),
    project.part('next with turbopack', () => project.checkNext('turbopack')),
    project.part('next with webpack', () => project.checkNext('webpack')),
    project.part('jest-29', jest('other')),
    project.part('jest-30', jest('.')),
    project.part('vitest forks', vitest('forks')),
    project.part('vitest vmForks', vitest('vmForks')),
    ...tracerParts(stage),
  ]
}

async function main(): Promise<void> {
  const { values, positionals: wanted } = parseArgs({
    options: { tools: { type: 'string', default: join(tmpdir(), 'ottla-environments') }, packed: { type: 'string' } },
    allowPositionals: true,
  })
  process.env['PATH'] = `${dirname(process.execPath)}:${process.env['PATH']}`
  const tools = resolve(values.tools)
  await installTools(tools)
  using work = mkdtempDisposableSync(join(tools, 'work-'))
  const packed = resolve(values.packed ?? join(work.path, 'packed'))
  if (values.packed === undefined) {
    mkdirSync(packed)
    for (const command of ['pack --pack-destination', 'run pack:kafkajs --'])
      await succeed('npm', [...command.split(' '), packed], { cwd: REPOSITORY, timeoutMs: SLOW_MS_MAX })
  }
  await using broker = await startBroker()
  await runParts(parts({ broker, tools, work: work.path, packed }), { wanted })
}

await main()
