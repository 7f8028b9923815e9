/**
 * Fills a cache directory, so that an installation that is interrupted or times out is never taken for a complete one.
 */
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { succeed } from './processes.ts'

const NPM_MS_MAX = 300_000

/**
 * Unless `place` exists, calls `fill` with an empty directory beside it, and then renames that directory. Returns
 * `place`.
 */
export async function installOnce(place: string, fill: (directory: string) => Promise<unknown>): Promise<string> {
  if (existsSync(place)) return place
  mkdirSync(dirname(place), { recursive: true })
  const directory = mkdtempSync(`${place}-partial-`)
  const remove = (): void => rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
  process.once('exit', remove)
  try {
    await fill(directory)
    // Another test process may have installed the same meanwhile.
    if (!existsSync(place)) renameSync(directory, place)
  } finally {
    process.off('exit', remove)
    remove()
  }
  return place
}

/** Makes `place` a project with these packages. `args` are those of `npm install`. */
export function installProjectOnce(place: string, args: readonly string[]): Promise<string> {
  return installOnce(place, (cwd) => {
    writeFileSync(join(cwd, 'package.json'), '{ "private": true }')
    const flags = ['--prefer-offline', '--no-audit', '--no-fund']
    return succeed('npm', ['install', ...flags, ...args], { cwd, timeoutMs: NPM_MS_MAX })
  })
}
