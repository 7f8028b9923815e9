/**
 * Checks that the libraries which are held at a version stay there. .github/dependabot.yml lists them, each with its
 * reason, as entries that ignore all later versions.
 */
import type { Finding } from './source.ts'

const HELD = /dependency-name: '([^']+)'\n\s+versions: \['>([^']+)'\]/g

/** `manifests` has the text of each package.json, by its path. */
export function heldVersionFindings(dependabot: string, manifests: ReadonlyMap<string, string>): Finding[] {
  const findings: Finding[] = []
  for (const [, name, version] of dependabot.matchAll(HELD)) {
    const message = `${name} must be exactly ${version}: .github/dependabot.yml says why`
    for (const [path, text] of manifests) {
      for (const [index, line] of text.split('\n').entries()) {
        if (line.includes(`"${name}": "`) && !line.includes(`": "${version}"`))
          findings.push({ path, line: index + 1, rule: 'held', message })
      }
    }
  }
  return findings
}
