/** Names the required version of Node where an older one would fail with an error about a missing global. */

/** The oldest supported version, as in `engines` of package.json. */
const NODE_VERSION_MIN = '26.9'

class NodeVersionError extends Error {
  override readonly name = 'NodeVersionError'
  readonly retriable = false
}

/** Throws NodeVersionError. It tests a feature, because Bun and Deno report older versions than they implement. */
export function checkNodeVersion(): void {
  if (!('AsyncDisposableStack' in globalThis))
    throw new NodeVersionError(
      `Ottla needs Node ${NODE_VERSION_MIN} or later, but this is Node ${process.versions.node}`,
    )
}
