/** Migrates a project with each package manager as the manual says, and checks that each tracer sees the adapter. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Broker } from '@ottla/broker'
import { openClient } from '@ottla/client'
import { REPOSITORY, succeed } from '../../support/processes.ts'
import type { Named } from '../../support/run-parts.ts'
import { QUIET, SLOW_MS_MAX } from './tools.ts'

export interface Stage {
  readonly broker: Broker
  readonly tools: string
  /** A folder below `tools` that is removed after the run. */
  readonly work: string
  /** The folder with the packed files. */
  readonly packed: string
}

interface Manager {
  /** The row of the manual's table. */
  readonly row: string
  /** The program, relative to the tools. npm is on the PATH. */
  readonly program?: string
  readonly install: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  readonly hasNodeModules?: false
}

const PAGE = readFileSync(`${REPOSITORY}docs/develop/migrate-from-kafkajs.md`, 'utf8')
const YARN_4 = 'other/node_modules/@yarnpkg/cli-dist/bin/yarn.js'

const MANAGERS: Readonly<Record<string, Manager>> = {
  npm: { row: 'npm', install: ['install', '--prefer-offline', '--no-audit'] },
  pnpm: { row: 'pnpm', program: 'node_modules/pnpm/bin/pnpm.cjs', install: ['install', '--no-frozen-lockfile'] },
  'yarn-1': {
    row: 'Yarn',
    program: 'node_modules/yarn/bin/yarn.js',
    install: ['install', '--non-interactive', '--cache-folder', '../yarn-1-cache'],
  },
  'yarn-4': { row: 'Yarn', program: YARN_4, install: ['--no-immutable'], env: { YARN_NODE_LINKER: 'node-modules' } },
  'yarn-pnp': { row: 'Yarn', program: YARN_4, install: ['--no-immutable'], hasNodeModules: false },
}

export function tracerParts(stage: Stage): Named[] {
  return Object.entries(MANAGERS).flatMap(([name, manager]) => {
    const project = new Project(join(stage.work, name), { manager, stage })
    return ['opentelemetry', 'dd-trace', 'sentry', 'newrelic'].map((tracer) => ({
      name: `${tracer} under ${name}`,
      run: () => project.checkTracer(tracer),
    }))
  })
}

class Project {
  readonly #folder: string
  readonly #manager: Manager
  readonly #stage: Stage
  #migrated: Promise<void> | undefined

  constructor(folder: string, { manager, stage }: { manager: Manager; stage: Stage }) {
    this.#folder = folder
    this.#manager = manager
    this.#stage = stage
  }

  async checkTracer(tracer: string): Promise<string> {
    this.#migrated ??= this.#migrate()
    await this.#migrated
    const { tools, broker } = this.#stage
    const args = ['traced.cjs', tracer, tools, broker.bootstrap, randomUUID()]
    const preload = this.#manager.hasNodeModules === false ? ['--require', './.pnp.cjs'] : []
    const { output } = await succeed(process.execPath, [...preload, ...args], { cwd: this.#folder })
    await using client = await openClient({ bootstrap: broker.bootstrap })
    // As with kafkajs, dd-trace and New Relic do not see the sends of a transaction, and Sentry and New Relic record no
    // cluster id.
    const sent = ['dd-trace', 'newrelic'].includes(tracer) ? 2 : 3
    const clusterIds = [['sentry', 'newrelic'].includes(tracer) ? null : client.metadata.clusterId]
    assert.deepEqual(JSON.parse(output.toString()), { sent, handled: 3, linked: sent, clusterIds })
    return ''
  }

  /** The project starts with kafkajs 2.2.4, and with a library that needs kafkajs 1. */
  async #migrate(): Promise<void> {
    const library = join(this.#folder, 'library')
    mkdirSync(library, { recursive: true })
    const manifest = { name: 'library', version: '1.0.0', dependencies: { kafkajs: '^1.16.0' } }
    writeFileSync(join(library, 'package.json'), JSON.stringify(manifest))
    writeFileSync(join(library, 'index.js'), "module.exports = require('kafkajs')")
    await succeed('npm', ['pack', './library'], { cwd: this.#folder })
    for (const from of [this.#stage.packed, join(import.meta.dirname, 'fixtures')])
      cpSync(from, this.#folder, { recursive: true })
    // Yarn takes the folder with this file for the root of the project.
    if (this.#manager.row === 'Yarn') writeFileSync(join(this.#folder, 'yarn.lock'), '')

    await this.#install('"kafkajs": "2.2.4"', '"private": true')
    assert.notEqual(await this.#remainingCopies(), '')
    const [, dependency, override] = new RegExp(`^\\| ${this.#manager.row} \\| \`(.*)\` \\| \`(.*)\` \\|$`, 'm').exec(
      PAGE,
    )!
    await this.#install(dependency!, override!)
    if (this.#manager.row === 'npm') {
      await this.#manage(['uninstall', 'library', '--no-audit'])
      await this.#install(dependency!, override!)
    }
    assert.equal(await this.#remainingCopies(), '')
  }

  async #install(dependency: string, field: string): Promise<void> {
    const dependencies = `"dependencies": { "library": "file:./library-1.0.0.tgz", ${dependency} }`
    writeFileSync(join(this.#folder, 'package.json'), `{ "name": "shop", ${dependencies}, ${field} }`)
    await this.#manage(this.#manager.install)
  }

  async #remainingCopies(): Promise<string> {
    if (this.#manager.hasNodeModules === false)
      return /─ kafkajs@npm:/.exec(await this.#manage(['why', 'kafkajs']))?.[0] ?? ''
    if (this.#manager.row === 'pnpm') await this.#manage(['prune'])
    const [command] = /^find .*$/m.exec(PAGE)!
    return (await succeed('sh', ['-c', command], { cwd: this.#folder })).output.toString()
  }

  async #manage(args: readonly string[]): Promise<string> {
    const { program, env } = this.#manager
    const registry = (await succeed('npm', ['config', 'get', 'registry'])).output.toString().trim()
    const ofYarn =
      program === YARN_4
        ? { YARN_NPM_REGISTRY_SERVER: registry, YARN_GLOBAL_FOLDER: join(this.#stage.work, 'yarn') }
        : { YARN_REGISTRY: registry, YARN_DISABLE_SELF_UPDATE_CHECK: 'true' }
    const options = { cwd: this.#folder, env: { ...QUIET, ...ofYarn, ...env }, timeoutMs: SLOW_MS_MAX }
    const { output } = await (program === undefined
      ? succeed('npm', args, options)
      : succeed(process.execPath, [join(this.#stage.tools, program), ...args], options))
    return output.toString()
  }
}
