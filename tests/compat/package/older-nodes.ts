/**
 * Installs older Node versions that package.json supports. They come from npm, like the repository's own Node, but only
 * on demand, because each version is as large as all other dependencies combined.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { installProjectOnce } from '../../support/install-once.ts'
import { REPOSITORY, succeed } from '../../support/processes.ts'

/** Installs the oldest supported version. See `nodeOf`. */
export function oldestNode(): Promise<string | null> {
  const { engines } = JSON.parse(readFileSync(join(REPOSITORY, 'package.json'), 'utf8'))
  return nodeOf(`${/\d+\.\d+/.exec(engines.node)![0]}.0`)
}

/**
 * Returns the path of the binary, or null if npm cannot install it, for example without a network. Throws instead if
 * CI=true.
 */
export async function nodeOf(version: string): Promise<string | null> {
  const platform = `${process.platform}-${process.arch}`
  const name = platform === 'darwin-arm64' ? `node-bin-${platform}` : `node-${platform}`
  const folder = join(REPOSITORY, 'node_modules/.cache/nodes', version)
  const node = join(folder, 'node_modules', name, 'bin/node')
  try {
    await installProjectOnce(folder, ['--ignore-scripts', `${name}@${version}`])
  } catch (error) {
    if (process.env['CI'] === 'true') throw error
    return null
  }
  const { output } = await succeed(node, ['--version'])
  if (output.toString() !== `v${version}\n`) throw new Error(`Expected Node ${version}, and got ${output}`)
  return node
}
