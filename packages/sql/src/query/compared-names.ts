/** Finds the fields that a query compares or sorts without a cast. It does not follow aliases, so the result serves only for warnings. */
import { nodesIn } from './projection.ts'
import type { SyntaxNode } from './syntax-tree.ts'

const COMPARING_FUNCTION = /^((arg_?)?(min|max)(_by)?|least|greatest)$/i

/** Returns the last part of each name, in lower case. */
export function comparedNamesOf(query: SyntaxNode): Set<string> {
  const operands = nodesIn(query).flatMap(operandsOf)
  return new Set(operands.flatMap((operand) => nameOf(operand)?.toLowerCase() ?? []))
}

function operandsOf(node: SyntaxNode): (SyntaxNode | undefined)[] {
  if (String(node.type).startsWith('COMPARE_'))
    return [node.left, node.right, node.input, node.lower, node.upper, node.children?.[0]]
  // Of `arg_max(value, key)`, only the key is compared.
  const compared = COMPARING_FUNCTION.test(node.function_name ?? '') ? (node.arguments?.slice(-1) ?? []) : []
  return [...compared, ...(node.orders ?? [])].map(({ expression }) => expression)
}

function nameOf(node: SyntaxNode | undefined): string | undefined {
  return node?.type === 'STRUCT_EXTRACT' ? node.children?.[1]?.literal?.text : node?.column_names?.at(-1)
}
