/** Finds where a statement sorts or compares a field, by the field's name. A cast ends a use. */
import { nodesIn } from './projection.ts'
import { outlineOf, type Token } from './sql-text.ts'
import type { SyntaxNode } from './syntax-tree.ts'

export interface Comparison {
  /** False for a test of equality. */
  readonly isOrder: boolean
  /** The other operands: a string constant, or null for any other expression. A sort has none. */
  readonly others: readonly (string | null)[]
}

const SORT: Comparison = { isOrder: true, others: [] }
const ORDERS_ALL = /^(compare_(lessthan\w*|greaterthan\w*|(not_)?between)|greatest|least)$/
/** These functions order the values of their first argument, and those of the next pattern by their second. */
const ORDERS_FIRST = /^(min|max|median|quantile(_disc)?|(list|array)_(min|max|(reverse_)?sort)|(\w+_)?grade_up)$/
const ORDERS_SECOND = /^(arg_?(min|max)(_null|_nulls_last)?|(min|max)_by)$/
/** These return their first argument, or nearly. */
const PASSES = /^([lr]?trim|lower|upper|replace|nullif|operator_coalesce|array_extract|unnest|list|first|last|min|max)$/

export function comparisonsIn(queries: readonly SyntaxNode[], field: string): Comparison[] {
  const nodes = nodesIn(queries)
  const names = new Set([field.toLowerCase()])
  const isField = (node: SyntaxNode | undefined): boolean =>
    node !== undefined &&
    (names.has(node.column_names?.at(-1)?.toLowerCase() ?? '') ||
      (PASSES.test(nameOf(node)) && isField(operandsOf(node)[0])))
  const aliases = nodes.flatMap((node) => node.replace_list ?? (node.class ? { key: node.alias, value: node } : []))
  // The loop also visits the names that it adds.
  for (const _ of names) for (const { key, value } of aliases) if (key && isField(value)) names.add(key.toLowerCase())
  // After `seats::int as seats`, the name means another value.
  for (const { key = '' } of aliases.filter(({ value }) => !isField(value))) names.delete(key.toLowerCase())
  return nodes.flatMap((node): Comparison[] => {
    const [name, operands] = [nameOf(node), operandsOf(node)]
    const ordered = ORDERS_FIRST.test(name) ? operands[0] : ORDERS_SECOND.test(name) ? operands[1] : undefined
    if ([ordered, ...sortKeysOf(node, field)].some(isField)) return [SORT]
    const index = ORDERS_ALL.test(name) || name.startsWith('compare_') ? operands.findIndex(isField) : -1
    const others = operands
      .toSpliced(index, 1)
      .map(({ literal }) => (literal?.kind === 'STRING' ? (literal.text ?? '') : null))
    return index < 0 ? [] : [{ isOrder: ORDERS_ALL.test(name), others }]
  })
}

/** For a statement without a syntax tree, such as a PIVOT: finds the comparisons that name the field directly. */
export function writtenComparisons(tokens: readonly Token[], field: string): Comparison[] {
  return tokens.flatMap(({ kind, text }, i): Comparison[] => {
    if (kind === 'string' || text.toLowerCase() !== field.toLowerCase()) return []
    const before = outlineOf(tokens.slice(0, i)).replace(/( \S+ \.)+$/, '')
    const after = outlineOf(tokens.slice(i + 1, i + 3))
    if (/^(: :|collate |[.(])/.test(after)) return []
    if (/^([<>](?! >)|between )/.test(after) || /(?<![-<] )[<>]( =)?$/.test(before))
      return [{ isOrder: true, others: [null] }]
    return /\b((min|max) \(|order by( [^()]* ,)?)$/.test(before) ? [SORT] : []
  })
}

/** Includes the items of the select list that a position or ALL stands for. */
function sortKeysOf({ orders = [], modifiers = [], select_list: items = [] }: SyntaxNode, field: string): SyntaxNode[] {
  const selected = modifiers
    .flatMap((modifier) => modifier.orders ?? [])
    .flatMap(({ expression: key }) => (key.class === 'STAR' ? items : (items[Number(key.literal?.text) - 1] ?? [])))
  const isAll = modifiers.some((modifier) => modifier.orders?.[0]?.expression.class === 'STAR')
  const named = selected.map((item) => (isAll && item.class === 'STAR' ? { column_names: [field] } : item))
  return [...orders.map(({ expression }) => expression), ...named]
}

function nameOf({ function_name: name, type = '' }: SyntaxNode): string {
  return (name ?? type).toLowerCase()
}

function operandsOf({ class: kind, children, arguments: given, left, right, input, lower, upper }: SyntaxNode) {
  const sides = kind === undefined ? [] : [left, right, input, lower, upper].filter((side) => side !== undefined)
  return children ?? given?.map(({ expression }) => expression) ?? sides
}
