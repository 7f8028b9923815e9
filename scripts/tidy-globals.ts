/**
 * Checks that the package uses only globals that exist in the oldest supported Node. The `lib` in tsconfig.json excludes newer JavaScript
 * features, but Node's types declare some of them anyway.
 */
import { SyntaxKind } from 'typescript/unstable/ast'
import { descendants, type Finding, finding, type SourceUnit } from './tidy-source.ts'

/**
 * Node 22.16 has none of these globals. AsyncDisposableStack is allowed because the package includes an implementation:
 * packages/ottla/src/async-disposable-stack.ts.
 */
const LATER_GLOBALS = new Set(['DisposableStack', 'SuppressedError', 'Float16Array', 'URLPattern'])

/** These folders are not part of the package, and run only on Node 26. */
const NOT_PACKED = ['packages/bench/', 'packages/simulator/', 'tests/', 'examples/', 'scripts/']

export function globalFindings(units: readonly SourceUnit[]): Finding[] {
  const packed = units.filter(({ path, isTest }) => !isTest && !NOT_PACKED.some((folder) => path.startsWith(folder)))
  return packed.flatMap((unit) => {
    const names = descendants(unit.source).filter(({ kind, parent }) => {
      return kind === SyntaxKind.Identifier && parent.kind !== SyntaxKind.TypeReference
    })
    const later = names.filter((name) => LATER_GLOBALS.has(name.getText()))
    return later.map((name) => finding(unit, name, 'globals', `${name.getText()} is not available in Node 22`))
  })
}
