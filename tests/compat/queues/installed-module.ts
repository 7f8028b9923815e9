/** Installs the client library of a third-party queue into a cache outside the repository, and loads it. */
import { existsSync, mkdirSync } from 'node:fs'
import { createRequire } from 'node:module'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { succeed } from '../../support/processes.ts'

export async function installedModule<Module>(
  name: string,
  { version, peers = [] }: { version: string; peers?: readonly string[] },
): Promise<Module> {
  const cache = process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache')
  const place = join(cache, 'ottla', `${name}-${version}`)
  if (!existsSync(join(place, 'node_modules', name))) {
    mkdirSync(place, { recursive: true })
    await succeed('npm', ['install', '--prefix', place, '--no-audit', '--no-fund', `${name}@${version}`, ...peers])
  }
  return createRequire(join(place, 'package.json'))(name) as Module
}
