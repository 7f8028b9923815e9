/** Checks that there are no import cycles, including through type imports, re-exports and `import()`. */
import { type Finding, finding, importsOf, ownPath, type SourceUnit } from './tidy-source.ts'

/** Reports each cycle of imports once. */
export function cycleFindings(units: readonly SourceUnit[]): Finding[] {
  const byPath = new Map(units.map((unit) => [unit.path, unit]))
  const done = new Set<string>()
  const findings: Finding[] = []
  const visit = (unit: SourceUnit, way: readonly string[]): void => {
    if (done.has(unit.path)) return
    for (const { specifier, node } of importsOf(unit)) {
      const target = byPath.get(ownPath(unit, specifier) ?? '')
      if (target === undefined) continue
      const start = [...way, unit.path].indexOf(target.path)
      if (start < 0) visit(target, [...way, unit.path])
      else findings.push(cycle(unit, node, [...way, unit.path].slice(start)))
    }
    done.add(unit.path)
  }
  for (const unit of units) visit(unit, [])
  return findings
}

function cycle(unit: SourceUnit, node: Parameters<typeof finding>[1], paths: readonly string[]): Finding {
  return finding(unit, node, 'cycle', [...paths, paths[0]].join(' → '))
}
