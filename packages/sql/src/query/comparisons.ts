/**
 * Finds the places in a query where a time and its text may behave differently: comparisons, sorts, groups and casts. Fields are matched by
 * the last part of their name, through aliases and through functions that return one of their arguments.
 */
import { nodesIn } from './projection.ts'
import { literal } from './sql-text.ts'
import type { SyntaxNode } from './syntax-tree.ts'

/** Either the values are sorted, or tested for equality with each other, or each is followed by `suffix`, such as `> '12:00'`. */
type Use = { readonly kind: 'order' | 'equality' } | { readonly kind: 'each'; readonly suffix: string }
/** The names are in lower case, and `*` stands for every field. */
export type Comparison = Use & { readonly names: ReadonlySet<string> }
type Operands = Use & { readonly operands: readonly (SyntaxNode | undefined)[] }

const OPERATORS: Readonly<Record<string, readonly [operator: string, mirrored: string]>> = {
  COMPARE_LESSTHAN: ['<', '>'],
  COMPARE_GREATERTHAN: ['>', '<'],
  COMPARE_LESSTHANOREQUALTO: ['<=', '>='],
  COMPARE_GREATERTHANOREQUALTO: ['>=', '<='],
}
const EQUAL = ['=', '='] as const
const SORTING_FUNCTION = /^(min|max|least|greatest|median|quantile(_disc)?|(list|array)_(min|max|sort|reverse_sort))$/i
/** Of `arg_max(value, key)`, only the key is compared. */
const KEYED_FUNCTION = /^(arg_?(min|max)(_null)?|(min|max)_by)$/i
const PASSING_FUNCTION = /^(first|last|(any|first|last|nth)_value|lag|lead|ifnull|nullif|unnest|list|array_agg)$/i
const TIME_TYPE = /^(date|time|timestamp|datetime)$/i

export function comparisonsOf(queries: readonly SyntaxNode[]): Comparison[] {
  const nodes = nodesIn(queries)
  const aliased = nodes.filter((node) => node.class !== undefined && node.alias !== undefined)
  // A list of column names, as in `(select …) t(a, b)`, may rename any field.
  const listed = nodes
    .flatMap((node) => node.column_name_alias ?? node.aliases ?? [])
    .map((alias): SyntaxNode => ({ class: 'STAR', alias }))
  const aliases = Map.groupBy([...aliased, ...listed], ({ alias }) => alias!.toLowerCase())
  return nodes.flatMap(usesOf).map(({ operands, ...use }) => {
    const names = new Set(operands.flatMap(namesOf))
    // The loop also visits the names that it adds.
    for (const name of names) for (const source of (aliases.get(name) ?? []).flatMap(namesOf)) names.add(source)
    return { ...use, names }
  })
}

function usesOf(node: SyntaxNode): Operands[] {
  const { type = '', function_name: name = '', children = [] } = node
  if (type === 'COMPARE_BETWEEN')
    return [compared([node.input, node.lower], ['>=', '<=']), compared([node.input, node.upper], ['<=', '>='])]
  if (type === 'COMPARE_IN' || type === 'COMPARE_NOT_IN')
    return children.slice(1).map((item) => compared([children[0], item], EQUAL))
  if (type.startsWith('COMPARE_')) return [compared([node.left, node.right], OPERATORS[type] ?? EQUAL)]
  if (node.class === 'SUBQUERY' && node.child !== undefined) return [{ kind: 'order', operands: [node.child, node] }]
  const cast = node.class === 'CAST' ? (node.type_expr?.type_name ?? '') : ''
  if (TIME_TYPE.test(cast)) return [{ kind: 'each', suffix: `::${cast}`, operands: [node.child] }]
  const given = argumentsOf(node)
  const compares = SORTING_FUNCTION.test(name) ? given : KEYED_FUNCTION.test(name) ? given.slice(1, 2) : []
  return [
    { kind: 'order', operands: compares },
    ...sortKeysOf(node).map((key): Operands => ({ kind: 'order', operands: [key] })),
    ...groupKeysOf(node).map((key): Operands => ({ kind: 'equality', operands: [key] })),
  ]
}

function compared(
  [left, right]: (SyntaxNode | undefined)[],
  [operator, mirrored]: readonly [string, string],
): Operands {
  const [first, second] = [constantOf(left, operator), constantOf(right, operator)]
  if (second !== null) return { kind: 'each', suffix: `${operator} ${second}`, operands: [left] }
  if (first !== null) return { kind: 'each', suffix: `${mirrored} ${first}`, operands: [right] }
  return { kind: operator === '=' ? 'equality' : 'order', operands: [left, right] }
}

/** The SQL of a constant to which DuckDB compares a string. For equality it casts the string, and otherwise it refuses a typed constant. */
function constantOf(node: SyntaxNode | undefined, operator: string): string | null {
  const text = textOf(node)
  if (text !== null) return literal(text)
  if (node === undefined || operator !== '=') return null
  if (/^(today|current_date)$/i.test(node.function_name ?? node.column_names?.join('.') ?? '')) return 'today()'
  const [value, type] = [textOf(node.child), node.type_expr?.type_name ?? '']
  return value !== null && TIME_TYPE.test(type) ? `${literal(value)}::${type}` : null
}

function sortKeysOf(node: SyntaxNode): SyntaxNode[] {
  const orders = [node, ...(node.modifiers ?? [])].flatMap(({ orders = [] }) => orders)
  // ORDER BY ALL and positions need the select list, so the query resolves them rather than its modifier.
  const own = node.type === 'ORDER_MODIFIER' ? orders.filter(({ expression }) => expression.class !== 'STAR') : orders
  return own.flatMap(({ expression }) => selected(expression, node))
}

function groupKeysOf(node: SyntaxNode): SyntaxNode[] {
  const distinct = node.modifiers?.find(({ type }) => type === 'DISTINCT_MODIFIER')
  const groupsRows =
    (distinct !== undefined && distinct.distinct_on_targets === undefined) ||
    node.aggregate_handling === 'FORCE_AGGREGATES' ||
    (node.setop_type !== undefined && !(node.setop_all === true && node.setop_type.startsWith('UNION')))
  return [
    ...(groupsRows ? selectListsOf(node).flat() : []),
    ...[...(node.group_expressions ?? []), ...(distinct?.distinct_on_targets ?? [])].flatMap((key) =>
      selected(key, node),
    ),
    ...(node.partitions ?? []),
    ...(node.distinct === true ? argumentsOf(node) : []),
    ...(node.using_columns ?? []).map((name) => ({ column_names: [name] })),
  ]
}

/** Resolves a position or ALL to items of the select list. */
function selected(key: SyntaxNode, query: SyntaxNode): readonly SyntaxNode[] {
  if (key.class === 'STAR') return selectListsOf(query).flat()
  if (key.literal?.kind !== 'INTEGER') return [key]
  const position = Number(key.literal.text)
  return selectListsOf(query).flatMap((list) =>
    list.slice(0, position).some((item) => item.class === 'STAR') ? list : list.slice(position - 1, position),
  )
}

function selectListsOf({ select_list: list, children = [] }: SyntaxNode): (readonly SyntaxNode[])[] {
  return list === undefined ? children.flatMap(selectListsOf) : [list]
}

/** The names of the fields whose values the expression may return. */
function namesOf(node: SyntaxNode | undefined): string[] {
  if (node === undefined) return []
  if (node.class === 'STAR') return ['*']
  const { type, children = [], function_name: called = '' } = node
  const isExtract = type === 'STRUCT_EXTRACT' || type === 'ARRAY_EXTRACT'
  const name = isExtract ? textOf(children[1]) : (node.column_names?.at(-1) ?? null)
  if (name !== null) return [name.toLowerCase()]
  if (isExtract) return namesOf(children[0])
  const passes = [SORTING_FUNCTION, KEYED_FUNCTION, PASSING_FUNCTION].some((pattern) => pattern.test(called))
  return [
    ...(passes ? argumentsOf(node).slice(0, KEYED_FUNCTION.test(called) ? 1 : undefined) : []),
    ...(type === 'OPERATOR_COALESCE' ? children : []),
    ...(node.case_checks ?? []).map(({ then_expr: value }) => value),
    node.else_expr,
    ...selectListsOf(node.subquery?.node ?? {}).flat(),
  ].flatMap(namesOf)
}

function argumentsOf(node: SyntaxNode): SyntaxNode[] {
  return (node.arguments ?? []).map(({ expression }) => expression)
}

function textOf(node: SyntaxNode | undefined): string | null {
  return node?.literal?.kind === 'STRING' ? (node.literal.text ?? '') : null
}
