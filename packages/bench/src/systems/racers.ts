/**
 * The JavaScript clients that are compared with Ottla's client, and their versions. When a selected workload needs a client, `npm install`
 * installs it into a cache outside the repository.
 */
import { existsSync, mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { runCommand } from '../child.ts'
import { CACHE } from '../paths.ts'

export type Racer = 'ottla' | 'kafkajs' | 'platformatic' | 'kafka-ts' | 'confluent'

export type ForeignRacer = Exclude<Racer, 'ottla'>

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

async function npmInstall(path: string, packages: readonly string[], environment: Readonly<Record<string, string>>) {
  const node = dirname(process.execPath)
  // Use the headers of the running Node, which node-gyp would otherwise download.
  const headers = `--nodedir=${dirname(node)}`
  const args = ['install', '--prefix', path, '--no-audit', '--no-fund', headers, ...packages]
  await runCommand('npm', args, { timeoutMs: INSTALL_MS_MAX, environment })
}
