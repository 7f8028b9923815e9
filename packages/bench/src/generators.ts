/** Compiles the programs in load/ that are written in C. On Debian it installs missing packages if the user is root. */

import { compileC } from '../../../tests/support/c-compiler.ts'
import { installMissing, type ToolName } from '../../../tests/support/debian.ts'
import { loadDirectory } from './paths.ts'

export type Generator = 'replay' | 'steady' | 'latency' | 'warm-pages' | 'floor' | 'append' | 'waits' | 'volume'

interface Program {
  /** The source files that the program needs in addition to its own file and wire.c. */
  readonly sources: readonly string[]
  readonly libraries: readonly string[]
  readonly tools: readonly ToolName[]
}

const PROGRAMS: Readonly<Record<Generator, Program>> = {
  replay: { sources: [], libraries: ['-lssl', '-lcrypto', '-pthread'], tools: ['gcc', 'libssl-dev'] },
  steady: { sources: ['times'], libraries: ['-lrdkafka', '-pthread'], tools: ['librdkafka-dev'] },
  waits: { sources: ['times'], libraries: ['-lrdkafka', '-pthread'], tools: ['librdkafka-dev'] },
  volume: { sources: [], libraries: ['-lfuse3', '-pthread'], tools: ['gcc', 'libfuse3-dev'] },
  latency: { sources: ['times'], libraries: [], tools: ['gcc'] },
  'warm-pages': { sources: [], libraries: [], tools: ['gcc'] },
  append: { sources: ['times'], libraries: ['-pthread'], tools: ['gcc'] },
  floor: { sources: ['crc32c'], libraries: [], tools: ['gcc'] },
}
const COMPILER_FLAGS = ['-O2', '-Wall', '-Wextra', '-Wpedantic']

/** Compiles a program into the existing `directory`, and returns its path. */
export async function compile(name: Generator, directory: string): Promise<string> {
  const { sources, libraries, tools } = PROGRAMS[name]
  // The result is not checked here, because compilation fails if the packages are missing.
  await installMissing(tools)
  const path = `${directory}/${name}`
  const files = [name, 'wire', ...sources].map((source) => `${loadDirectory}${source}.c`)
  await compileC([...COMPILER_FLAGS, '-o', path, ...files, ...libraries])
  return path
}
