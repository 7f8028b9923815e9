/**
 * Determines which columns a query may read, so that a scan can skip the others. The result errs on the side of more
 * columns: it has every name that the query could bind to a column, and is `all` if the query can reach a column
 * without naming it.
 */
import type { SyntaxNode } from './syntax-tree.ts'

/** The names of columns, in lower case. */
export type Projection = ReadonlySet<string> | 'all'

/** Other table functions, such as `query_table` and `histogram`, may read a topic. */
const SIMPLE_TABLE_FUNCTION = /^(unnest|range|generate_series|read_\w+)$/i
/** The members of a `*` that neither replaces nor renames a column. */
const PLAIN_STAR_MEMBERS = ['class', 'type', 'columns', 'relation_name', 'exclude_list']

export function projectionOf(query: SyntaxNode): Projection {
  const nodes = nodesIn(query)
  // In ORDER BY, a lone `*` is ORDER BY ALL, which refers to the select list.
  const sortsByAll = new Set(
    nodes.flatMap(({ type, orders = [] }) => (type === 'ORDER_MODIFIER' && isAll(orders) ? orders[0]!.expression : [])),
  )
  if (nodes.some((node) => readsUnnamedColumns(node) && !sortsByAll.has(node))) return 'all'
  const paths = nodes.map(pathOf).map((path) => path.map((part) => part.toLowerCase()))
  const tables = nodes.flatMap(({ type, alias, qualified_name: name }) =>
    type === 'BASE_TABLE' ? (alias ?? name!.path!.at(-1)!).toLowerCase() : [],
  )
  // The name of a table stands for its whole row.
  if (paths.some((path) => path.length > 0 && tables.includes(path.at(-1)!))) return 'all'
  return new Set([
    ...paths.flat(),
    ...nodes.flatMap((node) => node.using_columns ?? []).map((name) => name.toLowerCase()),
  ])
}

/**
 * Like `projectionOf`, without the columns that the query only prints: those that are items of a plain SELECT, and
 * occur nowhere else. Their types cannot affect which rows the result has, or their order.
 */
export function operandsOf(query: SyntaxNode): Projection {
  if (!isPlainSelect(query)) return projectionOf(query)
  const items = query.select_list!
  const mentioned = new Set(nodesIn(query).flatMap((node) => pathOf(node).map((part) => part.toLowerCase())))
  const isPrinted = (item: SyntaxNode): boolean =>
    item.class === 'COLUMN_REF'
      ? !mentioned.has(item.alias?.toLowerCase() ?? '')
      : item.class === 'STAR' && Object.keys(item).every((member) => PLAIN_STAR_MEMBERS.includes(member))
  return projectionOf({ ...query, select_list: items.filter((item) => !isPrinted(item)) })
}

/** Whether no clause refers to the select list other than by a name, as DISTINCT, GROUP BY 1 and ORDER BY ALL do. */
function isPlainSelect(query: SyntaxNode): boolean {
  const isNamed = (key: SyntaxNode): boolean => key.class === 'COLUMN_REF' || key.class === 'FUNCTION'
  const isPlain = ({ type, orders = [] }: SyntaxNode): boolean =>
    type === 'LIMIT_MODIFIER' || (type === 'ORDER_MODIFIER' && orders.every(({ expression }) => isNamed(expression)))
  return (
    query.type === 'SELECT_NODE' &&
    query.aggregate_handling === 'STANDARD_HANDLING' &&
    query.group_expressions === undefined &&
    (query.modifiers ?? []).every(isPlain)
  )
}

export function covers(projection: Projection, other: Projection): boolean {
  return projection === 'all' || (other !== 'all' && other.isSubsetOf(projection))
}

export function nodesIn(value: unknown): SyntaxNode[] {
  if (typeof value !== 'object' || value === null) return []
  return [...(Array.isArray(value) ? [] : [value as SyntaxNode]), ...Object.values(value).flatMap(nodesIn)]
}

function isAll([first, ...others]: NonNullable<SyntaxNode['orders']>): boolean {
  const members = Object.keys(first?.expression ?? {})
  return others.length === 0 && members.sort().join() === 'class,columns,type' && first!.expression.class === 'STAR'
}

function readsUnnamedColumns(node: SyntaxNode): boolean {
  if (node.class === 'STAR' || node.class === 'POSITIONAL_REFERENCE' || node.ref_type === 'NATURAL') return true
  if (node.type === 'BASE_TABLE') return node.column_name_alias !== undefined
  if (node.type === 'TABLE_FUNCTION') return !SIMPLE_TABLE_FUNCTION.test(node.function?.function_name ?? '')
  return node.type === 'SHOW_REF' || node.type === 'PIVOT'
}

/** The dotted name of a column. DuckDB reads `name.upper()` as `upper(name)`. */
export function pathOf(node: SyntaxNode): readonly string[] {
  const isCall = node.class === 'FUNCTION' || node.class === 'WINDOW'
  return (isCall ? node.qualified_name?.path?.slice(0, -1) : node.column_names) ?? []
}
