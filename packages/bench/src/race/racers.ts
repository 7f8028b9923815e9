/**
 * The JavaScript clients that are compared with Ottla's client, and their versions. When a selected workload needs a client, `npm install`
 * installs it into a cache outside the repository. If a client cannot be installed, its workloads are skipped and the reason is reported.
 */
import { homedir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import type { Disk } from '@ottla/base/disk'
import { runCommand } from '../child.ts'
import type { Built } from '../paths.ts'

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

/** Installs the wanted clients. Returns each client's package directory, or the reason why it is missing. */
export async function installRacers(
  disk: Disk,
  wanted: ReadonlySet<string>,
): Promise<Readonly<Record<ForeignRacer, Built>>> {
  const built: [ForeignRacer, Built][] = []
  for (const name of FOREIGN_RACERS)
    built.push([name, wanted.has(name) ? await install(disk, name) : { missing: 'it was not installed' }])
  return Object.fromEntries(built) as Record<ForeignRacer, Built>
}

async function install(disk: Disk, name: ForeignRacer): Promise<Built> {
  const { packages, retryWith } = INSTALLATIONS[name]
  const cache = process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache')
  // Native modules are built for one version of Node, so the cache directory depends on that version.
  const version = packages[0]!.slice(packages[0]!.lastIndexOf('@') + 1)
  const path = join(cache, 'ottla', 'racers', `${name}-${version}-node${process.versions.modules}`)
  // An empty marker directory. It is created last, so that an interrupted installation is retried.
  const mark = join(path, 'complete')
  if (disk.exists(mark)) return { path }
  disk.makeDirectory(path)
  try {
    await npmInstall(path, packages, {}).catch(async (error) => {
      if (retryWith === undefined) throw error
      await npmInstall(path, packages, retryWith)
    })
    disk.makeDirectory(mark)
    return { path }
  } catch (error) {
    return { missing: `npm cannot install ${packages[0]}: ${(error as Error).message.split('\n').at(-1)}` }
  }
}

async function npmInstall(path: string, packages: readonly string[], more: Readonly<Record<string, string>>) {
  const node = dirname(process.execPath)
  const environment = { ...more, PATH: `${node}${delimiter}${process.env['PATH']}` }
  // Use the headers of the running Node, which node-gyp would otherwise download.
  const headers = `--nodedir=${dirname(node)}`
  const args = ['install', '--prefix', path, '--no-audit', '--no-fund', headers, ...packages]
  await runCommand('npm', args, { timeoutMs: INSTALL_MS_MAX, environment })
}
