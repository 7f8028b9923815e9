/**
 * Reports `...{ a, b }` inside an object. It only saves lines, and it hides a misspelled property from the type
 * checker.
 */
import { type Node, SyntaxKind } from 'typescript/ast'
import { descendants, type Finding, finding, type SourceUnit } from './source.ts'

export function spreadFindings(units: readonly SourceUnit[]): Finding[] {
  return units.flatMap((unit) =>
    descendants(unit.source)
      .filter(isSpreadOfLiteral)
      .map((node) => finding(unit, node, 'spread', 'write the properties directly, without ...{ }')),
  )
}

function isSpreadOfLiteral(node: Node): boolean {
  if (node.kind !== SyntaxKind.SpreadAssignment) return false
  return (node as Node & { expression: Node }).expression.kind === SyntaxKind.ObjectLiteralExpression
}
