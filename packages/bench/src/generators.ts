/**
 * Compiles the load generators, which are written in C, at the start of a benchmark run. On Debian it installs missing packages if the user
 * is root. If a generator cannot be compiled, its workloads are skipped and the reason is reported.
 */
import { assert } from '@ottla/base'
import type { Disk } from '@ottla/base/disk'
import { installMissing } from '../../../tests/support/debian.ts'
import { runCommand } from './child.ts'
import { type Built, loadDirectory } from './paths.ts'
import { type ForeignRacer, installRacers } from './race/racers.ts'

type Compiled =
  | (
      | 'librdkafka'
      | 'transactions'
      | 'mixed'
      | 'raw-produce'
      | 'paced-produce'
      | 'latency'
      | 'drop-cache'
      | 'warm-pages'
    )
  | ('floor' | 'counted-produce' | 'production')

export type Generator = Compiled | ForeignRacer

export type Generators = { readonly [name in Generator]: Built }

interface Program {
  readonly name: Compiled
  /** The source files that the program needs in addition to its own file and wire.c. */
  readonly sources: readonly string[]
  readonly libraries: readonly string[]
}

const PROGRAMS: readonly Program[] = [
  { name: 'librdkafka', sources: ['kafka', 'text'], libraries: ['-lrdkafka', '-lm', '-pthread'] },
  { name: 'transactions', sources: ['kafka', 'text', 'times'], libraries: ['-lrdkafka', '-lm', '-pthread'] },
  { name: 'mixed', sources: ['kafka', 'text', 'times'], libraries: ['-lrdkafka', '-lm', '-pthread'] },
  { name: 'raw-produce', sources: ['connection'], libraries: [] },
  { name: 'paced-produce', sources: ['connection', 'times'], libraries: [] },
  { name: 'latency', sources: ['times'], libraries: [] },
  { name: 'drop-cache', sources: [], libraries: [] },
  { name: 'warm-pages', sources: [], libraries: [] },
]
const OPENSSL = ['-lssl', '-lcrypto']
/** These programs need additional packages and x86-64, so they are compiled only if a selected workload needs one of them. */
const OPTIONAL_PROGRAMS: readonly Program[] = [
  { name: 'floor', sources: ['crc32c'], libraries: [...OPENSSL, '-llz4'] },
  { name: 'counted-produce', sources: ['channel'], libraries: OPENSSL },
  {
    name: 'production',
    sources: ['channel', 'crc32c', 'kafka'],
    libraries: [...OPENSSL, '-lrdkafka', '-pthread'],
  },
]
const COMPILER_FLAGS = ['-O2', '-Wall', '-Wextra', '-Wpedantic']
const COMPILE_MS_MAX = 60_000

/** Compiles the generators into the existing `directory`. Installs only the third-party clients that are listed in `wanted`. */
export async function buildGenerators(
  disk: Disk,
  directory: string,
  wanted: ReadonlySet<string> = new Set(),
): Promise<Generators> {
  const isOptionalWanted = OPTIONAL_PROGRAMS.some(({ name }) => wanted.has(name))
  // The result is not checked here, because compilation fails if the packages are missing.
  await installMissing(isOptionalWanted ? ['librdkafka-dev', 'libssl-dev'] : ['librdkafka-dev'])
  const built = [...PROGRAMS, ...OPTIONAL_PROGRAMS].map(async (program): Promise<[Compiled, Built]> => {
    const isWanted = isOptionalWanted || PROGRAMS.includes(program)
    return [program.name, isWanted ? await build(directory, program) : { missing: 'it was not compiled' }]
  })
  return { ...Object.fromEntries(await Promise.all(built)), ...(await installRacers(disk, wanted)) } as Generators
}

async function build(directory: string, { name, sources, libraries }: Program): Promise<Built> {
  const path = `${directory}/${name}`
  const files = [name, 'wire', ...sources].map((source) => `${loadDirectory}${source}.c`)
  try {
    await runCommand('cc', [...COMPILER_FLAGS, '-o', path, ...files, ...libraries], { timeoutMs: COMPILE_MS_MAX })
    return { path }
  } catch (error) {
    return { missing: (error as Error).message.split('\n')[0]! }
  }
}

/** Returns the path of a load generator. Workloads whose generator is missing are skipped before this is called. */
export function programOf(generators: Generators, name: Generator): string {
  const built = generators[name]
  assert('path' in built, `The generator ${name} must have been built`)
  return built.path
}
