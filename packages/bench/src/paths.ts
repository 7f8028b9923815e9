/** The paths of the programs that the benchmark runs. */
import { homedir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** Holds installations that outlast a run. */
export const CACHE = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'ottla')

export const loadDirectory = fileURLToPath(new URL('load/', import.meta.url))

export function sourceFile(name: string): string {
  return fileURLToPath(new URL(name, import.meta.url))
}
