/**
 * Checks the rules of this project: allowed imports, nondeterministic code, module-level state, `any`, globals that the oldest supported
 * Node lacks, sizes, and whether docs/reference is up to date. Prints each finding as `file:line: rule: message`, with exit code 1,
 * or the sizes if there are no findings. Each rule is in a file `tidy-….ts`, except the reference check, which is in reference.ts.
 */
import { globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { referenceFindings } from './reference.ts'
import { bindingFindings } from './tidy-bindings.ts'
import { cycleFindings } from './tidy-cycles.ts'
import { globalFindings } from './tidy-globals.ts'
import { layerFindings } from './tidy-layers.ts'
import { purityFindings } from './tidy-purity.ts'
import { sizeReport } from './tidy-sizes.ts'
import { type Finding, readProject, type SourceUnit } from './tidy-source.ts'
import { termFindings, wordingFindings } from './tidy-wording.ts'

export function tidyFindings(units: readonly SourceUnit[]): Finding[] {
  const rules = [layerFindings, cycleFindings, purityFindings, bindingFindings, globalFindings, wordingFindings]
  const findings = rules.flatMap((rule) => rule(units))
  return [...findings, ...sizeReport(units).findings].sort(
    (left, right) => left.path.localeCompare(right.path) || left.line - right.line,
  )
}

function pageFindings(root: string): Finding[] {
  const pages = globSync('**/*.md', { cwd: root, exclude: ['**/node_modules', 'dist'] })
  return pages.flatMap((page) => termFindings(page, readFileSync(join(root, page), 'utf8')))
}

async function main(root: string): Promise<number> {
  const units = readProject(root)
  const findings = [...tidyFindings(units), ...pageFindings(root), ...(await referenceFindings(units, root))]
  if (findings.length === 0) console.log(sizeReport(units).text)
  for (const { path, line, rule, message } of findings) console.error(`${path}:${line}: ${rule}: ${message}`)
  return findings.length === 0 ? 0 : 1
}

if (import.meta.main) process.exitCode = await main(dirname(dirname(fileURLToPath(import.meta.url))))
