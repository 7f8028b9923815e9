/**
 * Installs older Node versions that package.json supports. They come from npm, like the repository's own Node, but only on demand, because
 * each version is as large as all other dependencies combined.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { REPOSITORY, run, succeed } from '../support/processes.ts'

const INSTALL_MS_MAX = 300_000

/** Installs the oldest supported version. See `nodeOf`. */
export function oldestNode(): Promise<string | null> {
  const { engines } = JSON.parse(readFileSync(join(REPOSITORY, 'package.json'), 'utf8'))
  return nodeOf(`${/\d+\.\d+/.exec(engines.node)![0]}.0`)
}

/** Returns the path of the binary, or null if npm cannot install it, for example without a network. Throws instead if CI=true. */
export async function nodeOf(version: string): Promise<string | null> {
  const platform = `${process.platform}-${process.arch}`
  const name = platform === 'darwin-arm64' ? `node-bin-${platform}` : `node-${platform}`
  const folder = join(REPOSITORY, 'node_modules/.cache', `node-${version}`)
  const node = join(folder, 'node_modules', name, 'bin/node')
  if (!existsSync(node)) {
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, 'package.json'), '{ "private": true }')
    const args = ['install', '--prefer-offline', '--ignore-scripts', `${name}@${version}`]
    const installed = await run('npm', args, { cwd: folder, timeoutMs: INSTALL_MS_MAX })
    if (installed.exitCode !== 0 && process.env['CI'] !== 'true') return null
    if (installed.exitCode !== 0) throw new Error(`Cannot install ${name} ${version}: ${installed.errors}`)
  }
  const { output } = await succeed(node, ['--version'])
  if (output.toString() !== `v${version}\n`) throw new Error(`Expected Node ${version}, and got ${output}`)
  return node
}
