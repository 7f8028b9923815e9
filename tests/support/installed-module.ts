/**
 * Installs npm packages that only a few tests need into a cache outside the repository, so that `npm install` stays
 * quick.
 */
import { createRequire } from 'node:module'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { installProjectOnce } from './install-once.ts'

interface InstallOptions {
  readonly version: string
  readonly peers?: readonly string[]
  readonly flags?: readonly string[]
}

/** Returns the folder of the package. */
export async function installedPackage(
  name: string,
  { version, peers = [], flags = [] }: InstallOptions,
): Promise<string> {
  const cache = process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache')
  const place = join(cache, 'ottla/npm', `${name}-${version}`)
  await installProjectOnce(place, [...flags, `${name}@${version}`, ...peers])
  return join(place, 'node_modules', name)
}

export async function installedModule<Module>(name: string, options: InstallOptions): Promise<Module> {
  return createRequire(join(await installedPackage(name, options), 'package.json'))(name) as Module
}
