/**
 * Checks that no module has mutable state, because many brokers may run in one process. A module may fill a table while
 * it loads. Functions must not modify such a table later.
 */
import { type Node, SyntaxKind } from 'typescript/ast'
import { descendants, type Finding, finding, type SourceUnit } from './source.ts'

/** These folders contain programs that run once in their own process, so they may have module state. */
const MAY_HOLD_STATE = ['tests/', 'packages/bench/', 'scripts/']

const MUTATING_METHODS = new Set([
  ...['push', 'pop', 'shift', 'unshift', 'splice', 'sort', 'reverse', 'copyWithin', 'fill'],
  ...['set', 'add', 'delete', 'clear', 'getOrInsert', 'getOrInsertComputed'],
])

const ASSIGNMENT_FIRST = SyntaxKind.FirstAssignment
const ASSIGNMENT_LAST = SyntaxKind.LastAssignment

export function stateFindings(units: readonly SourceUnit[]): Finding[] {
  const checked = units.filter(
    ({ path, isTest }) => !isTest && !MAY_HOLD_STATE.some((folder) => path.startsWith(folder)),
  )
  return checked.flatMap(unitFindings)
}

function unitFindings(unit: SourceUnit): Finding[] {
  const findings: Finding[] = []
  const constants = new Set<string>()
  for (const { declaration, isConst } of moduleVariables(unit)) {
    if (isConst) constants.add(declaration.name.getText())
    else
      findings.push(
        finding(unit, declaration, 'state', `${declaration.name.getText()} is a mutable module-level variable`),
      )
  }
  for (const node of descendants(unit.source)) {
    const target = writtenTarget(node)
    const root = target === null ? null : rootOf(target)
    if (root === null || !constants.has(root.getText()) || !isInsideFunction(node)) continue
    if (!isShadowed(root))
      findings.push(finding(unit, node, 'state', `a function modifies the module-level constant ${root.getText()}`))
  }
  return findings
}

interface Declaration extends Node {
  readonly name: Node
}

function* moduleVariables(unit: SourceUnit): Generator<{ declaration: Declaration; isConst: boolean }> {
  for (const statement of unit.source.statements) {
    if (statement.kind !== SyntaxKind.VariableStatement) continue
    const { declarationList } = statement as unknown as {
      declarationList: Node & { declarations: readonly Declaration[] }
    }
    const isConst = declarationList.getText().startsWith('const')
    for (const declaration of declarationList.declarations) yield { declaration, isConst }
  }
}

/**
 * Returns the target that the node writes to, or null if it writes nothing. The target is `a.b` in `a.b = 1`, `a.b++`,
 * `delete a.b` and `a.b.push(1)`.
 */
function writtenTarget(node: Node): Node | null {
  const { left, operatorToken, operator, operand, expression } = node as Node &
    Record<string, Node & { kind: SyntaxKind }>
  switch (node.kind) {
    case SyntaxKind.BinaryExpression: {
      const { kind } = operatorToken!
      return kind >= ASSIGNMENT_FIRST && kind <= ASSIGNMENT_LAST ? left! : null
    }
    case SyntaxKind.PostfixUnaryExpression:
      return operand!
    case SyntaxKind.PrefixUnaryExpression: {
      const steps = [SyntaxKind.PlusPlusToken, SyntaxKind.MinusMinusToken]
      return steps.includes(operator as unknown as SyntaxKind) ? operand! : null
    }
    case SyntaxKind.DeleteExpression:
      return expression!
    case SyntaxKind.CallExpression:
      return mutatedByCall(expression!)
    default:
      return null
  }
}

function mutatedByCall(callee: Node): Node | null {
  if (callee.kind !== SyntaxKind.PropertyAccessExpression) return null
  const { expression, name } = callee as Node & { expression: Node; name: Node }
  return MUTATING_METHODS.has(name.getText()) ? expression : null
}

/** Returns `a` for `a.b[c]!.d`, or null if the expression starts with a call or anything else. */
function rootOf(target: Node): Node | null {
  const steps = [
    ...[SyntaxKind.PropertyAccessExpression, SyntaxKind.ElementAccessExpression, SyntaxKind.NonNullExpression],
    ...[SyntaxKind.ParenthesizedExpression, SyntaxKind.AsExpression],
  ]
  let node = target
  while (steps.includes(node.kind)) node = (node as Node & { expression: Node }).expression
  return node.kind === SyntaxKind.Identifier ? node : null
}

function isFunction(node: Node): boolean {
  switch (node.kind) {
    case SyntaxKind.FunctionDeclaration:
    case SyntaxKind.FunctionExpression:
    case SyntaxKind.ArrowFunction:
    case SyntaxKind.MethodDeclaration:
    case SyntaxKind.Constructor:
    case SyntaxKind.GetAccessor:
    case SyntaxKind.SetAccessor:
      return (node as Node & { body?: Node }).body !== undefined
    default:
      return false
  }
}

function isInsideFunction(node: Node): boolean {
  return [...ancestors(node)].some(isFunction)
}

/** Whether a surrounding function declares the same name, so that the name does not refer to the module's variable. */
function isShadowed(name: Node): boolean {
  const declares = (node: Node) =>
    [SyntaxKind.Parameter, SyntaxKind.VariableDeclaration, SyntaxKind.BindingElement].includes(node.kind) &&
    (node as Declaration).name.getText() === name.getText()
  return [...ancestors(name)].filter(isFunction).some((owner) => descendants(owner).some(declares))
}

function* ancestors(node: Node): Generator<Node> {
  for (let parent = node.parent; parent !== undefined; parent = parent.parent) yield parent
}
