/** Installs the oldest Node that package.json supports. It comes from npm, but only on demand, because it is large. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { installProjectOnce } from '../../support/install-once.ts'
import { REPOSITORY, succeed } from '../../support/processes.ts'

/**
 * Returns the path of the binary, or null if npm cannot install it, for example without a network. Throws instead if
 * CI=true.
 */
export async function oldestNode(): Promise<string | null> {
  const { engines } = JSON.parse(readFileSync(join(REPOSITORY, 'package.json'), 'utf8'))
  const version = `${/\d+\.\d+/.exec(engines.node)![0]}.0`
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
