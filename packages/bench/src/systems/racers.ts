/**
 * The JavaScript clients that are compared with Ottla's client, and their versions. When a selected workload needs a
 * client, `npm install` installs it into a cache outside the repository.
 */
import { existsSync, globSync, mkdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { REPOSITORY } from '../../../../tests/support/processes.ts'
import { runCommand } from '../child.ts'
import { CACHE } from '../paths.ts'

export type Racer = 'ottla' | 'ottla-kafkajs' | 'kafkajs' | 'platformatic' | 'kafka-ts' | 'confluent'

export type ForeignRacer = Exclude<Racer, 'ottla' | 'ottla-kafkajs'>

interface Installation {
  readonly packages: readonly string[]
  /** Additional environment variables for retrying a failed installation. */
  readonly retryWith?: Readonly<Record<string, string>>
}

const INSTALLATIONS: Readonly<Record<ForeignRacer, Installation>> = {
  // kafkajs has no built-in lz4 codec, so it gets the same module that Ottla's client uses.
  kafkajs: { packages: ['kafkajs@2.2.4', 'lz4-napi@2.10.0'] },
  platformatic: { packages: ['@platformatic/kafka@2.15.0'] },
  'kafka-ts': { packages: ['kafka-ts@1.5.0'] },
  // Without a prebuilt binary, the package compiles librdkafka against this machine's libraries.
  confluent: { packages: ['@confluentinc/kafka-javascript@1.11.1'], retryWith: { CKJS_LINKING: 'dynamic' } },
}

export const FOREIGN_RACERS = Object.keys(INSTALLATIONS) as ForeignRacer[]

const INSTALL_MS_MAX = 1_200_000

/** Installs a client unless it is cached, and returns its package directory. Rejects with CommandError. */
export async function installRacer(name: ForeignRacer): Promise<string> {
  const { packages, retryWith } = INSTALLATIONS[name]
  // Native modules are built for one version of Node, so the cache directory depends on that version.
  const version = packages[0]!.slice(packages[0]!.lastIndexOf('@') + 1)
  const path = join(CACHE, 'racers', `${name}-${version}-node${process.versions.modules}`)
  // An empty marker directory. It is created last, so that an interrupted installation is retried.
  const mark = join(path, 'complete')
  if (existsSync(mark)) return path
  mkdirSync(path, { recursive: true })
  await npmInstall(path, packages, {}).catch(async (error) => {
    if (retryWith === undefined) throw error
    await npmInstall(path, packages, retryWith)
  })
  mkdirSync(mark)
  return path
}

/**
 * Packs this clone's adapter and installs it under the name `kafkajs`, so that it runs the program of kafkajs. Returns
 * the directory.
 */
export async function installAdapter(): Promise<string> {
  const path = join(REPOSITORY, 'node_modules/.cache/ottla-kafkajs-racer')
  rmSync(path, { recursive: true, force: true })
  mkdirSync(path, { recursive: true })
  await runCommand('npm', ['pack', join(REPOSITORY, 'packages/kafkajs'), '--pack-destination', path], {
    timeoutMs: INSTALL_MS_MAX,
  })
  await npmInstall(
    path,
    [`kafkajs@file:${globSync(join(path, '*.tgz'))[0]}`, ...INSTALLATIONS.kafkajs.packages.slice(1)],
    {},
  )
  return path
}

async function npmInstall(path: string, packages: readonly string[], environment: Readonly<Record<string, string>>) {
  const node = dirname(process.execPath)
  // Use the headers of the running Node, which node-gyp would otherwise download.
  const headers = `--nodedir=${dirname(node)}`
  const args = ['install', '--prefix', path, '--no-audit', '--no-fund', headers, ...packages]
  await runCommand('npm', args, { timeoutMs: INSTALL_MS_MAX, environment })
}
