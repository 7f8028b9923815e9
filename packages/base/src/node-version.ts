/** Names the required version of Node where an older one would fail with a TypeError about a missing function. */

/** The oldest supported version, as in `engines` of package.json. */
const NODE_VERSION_MIN = '22.16'

class NodeVersionError extends Error {
  override readonly name = 'NodeVersionError'
  readonly retriable = false
}

/** Returns the remedy for a feature that this runtime lacks. */
export function nodeVersionAdvice(): string {
  return `Ottla needs Node ${NODE_VERSION_MIN} or later, but this is Node ${process.versions.node}`
}

/**
 * Throws NodeVersionError on Node 21 and earlier. It tests features, because Bun and Deno report older versions than
 * they implement.
 */
export function checkNodeVersion(): void {
  if (!Promise.withResolvers || !Map.groupBy || !('Iterator' in globalThis))
    throw new NodeVersionError(nodeVersionAdvice())
}
