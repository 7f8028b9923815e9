/** Finds where a statement sorts or compares a field, or asks for its text. */
import { nameOf, operandsOf, selectListsOf, type Tree, trailOf } from './field-names.ts'
import { nodesIn } from './projection.ts'
import { outlineOf, type Token } from './sql-text.ts'
import type { SyntaxNode } from './syntax-tree.ts'

export interface Comparison {
  /** False for a test of equality. */
  readonly isOrder: boolean
  /** The other operands: a string constant, or null for any other expression. A sort has none. */
  readonly others: readonly (string | null)[]
}

export interface Uses {
  readonly comparisons: readonly Comparison[]
  /** The field's names in the statement's result, in lower case. */
  readonly names: ReadonlySet<string>
  /** The names of the columns with which it is compared, as in a join, in lower case. */
  readonly partners: readonly string[]
  /** Whether the statement turns the field into text, and whether it returns that text. */
  readonly asText: 'no' | 'used' | 'returned'
}

const SORT: Comparison = { isOrder: true, others: [] }
const ORDERS_ALL = /^(compare_(lessthan\w*|greaterthan\w*|(not_)?between)|greatest|least)$/
/** These functions order the values of their first argument, and those of the next pattern by their second. */
const ORDERS_FIRST = /^(min|max|median|quantile(_disc)?|(list|array)_(min|max|(reverse_)?sort)|(\w+_)?grade_up)$/
const ORDERS_SECOND = /^(arg_?(min|max)(_null|_nulls_last)?|(min|max)_by)$/
const MAKES_TEXT = /^(\|\||concat(_ws)?|->>)$/

export function usesIn(trees: readonly Tree[], field: string): Uses {
  const nodes = nodesIn(trees.map(({ query }) => query))
  const { names, isField } = trailOf(trees, field)
  const partners = nodes.flatMap((node): readonly string[] => {
    if (node.ref_type === 'NATURAL') return [field]
    if (node.using_columns !== undefined) return node.using_columns.filter((name) => names.has(name.toLowerCase()))
    const selected = node.subquery_type === 'ANY' ? [node.child!, ...selectListsOf(node.subquery!.node).flat()] : []
    const sides = node.class === 'COMPARISON' ? operandsOf(node) : selected
    const index = sides.findIndex(isField)
    return index < 0 ? [] : sides.toSpliced(index, 1).flatMap((side) => side.column_names?.at(-1) ?? [])
  })
  const isText = (node: SyntaxNode): boolean =>
    node.class === 'CAST'
      ? /"(varchar|text|string)"/i.test(JSON.stringify({ ...node, child: null, alias: null })) && isField(node.child)
      : MAKES_TEXT.test(nameOf(node)) && operandsOf(node).some(isField)
  const isReturned = nodesIn(nodes.map((node) => node.select_list)).some(isText)
  return {
    comparisons: comparisonsIn(nodes, { field, isField }),
    names,
    partners: partners.map((name) => name.toLowerCase()),
    asText: isReturned ? 'returned' : nodes.some(isText) ? 'used' : 'no',
  }
}

function comparisonsIn(
  nodes: readonly SyntaxNode[],
  { field, isField }: { readonly field: string; readonly isField: (node: SyntaxNode | undefined) => boolean },
): Comparison[] {
  return nodes.flatMap((node): Comparison[] => {
    const [name, operands] = [nameOf(node), operandsOf(node)]
    const ordered = ORDERS_FIRST.test(name) ? operands[0] : ORDERS_SECOND.test(name) ? operands[1] : undefined
    const ordersEach = ordered?.columns === true && ordered.expr === undefined
    if (ordersEach || [ordered, ...sortKeysOf(node, field)].some(isField)) return [SORT]
    const index = ORDERS_ALL.test(name) || name.startsWith('compare_') ? operands.findIndex(isField) : -1
    const others = operands
      .toSpliced(index, 1)
      .map(({ literal }) => (literal?.kind === 'STRING' ? (literal.text ?? '') : null))
    // DuckDB compares with a number as a number, or fails.
    if (operands.some(({ literal }) => /^(INTEGER|NUMERIC|DECIMAL|DOUBLE)$/.test(literal?.kind ?? ''))) return []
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
function sortKeysOf(node: SyntaxNode, field: string): SyntaxNode[] {
  const { orders = [], modifiers = [] } = node
  const [items = []] = modifiers.length === 0 ? [] : selectListsOf(node)
  const selected = modifiers
    .flatMap((modifier) => modifier.orders ?? [])
    .flatMap(({ expression: key }) => (key.class === 'STAR' ? items : (items[Number(key.literal?.text) - 1] ?? [])))
  const isAll = modifiers.some((modifier) => modifier.orders?.[0]?.expression.class === 'STAR')
  const named = selected.map((item) => (isAll && item.class === 'STAR' ? { column_names: [field] } : item))
  return [...orders.map(({ expression }) => expression), ...named]
}
