/**
 * Decides whether a query needs only some records of its topic as rows, and which. This file accepts only an allowlist
 * of query shapes:
 *
 * - The query is one SELECT on one table, so a record that WHERE excludes cannot affect the result, except through the
 *   types of the columns.
 * - It refers to columns only by name, apart from a lone `*`. So the caller can tell whether it depends on inferred
 *   columns, and whether a partial scan has found all of them.
 *
 * Any other query reads whole topics.
 */
import { ALWAYS, type BoundedColumn, type Condition, type Operator } from './condition.ts'
import { pathOf } from './projection.ts'
import type { SyntaxNode } from './syntax-tree.ts'

export interface Narrowing {
  readonly condition: Condition
  /** The number of rows after which the scan may stop. Infinity unless the query is a plain projection with a LIMIT. */
  readonly rowsMax: number
  /** The names, in lower case, that may bind to columns of the table. */
  readonly columns: readonly string[]
}

/** Computes a constant expression as ms since the Unix epoch. Resolves with null if it is not a point in time. */
export type EvaluateTime = (expression: SyntaxNode) => Promise<number | null>

const PLAIN_MEMBERS = ['type', 'cte_map', 'select_list', 'from_table', 'modifiers', 'aggregate_handling']
const SELECT_MEMBERS = [...PLAIN_MEMBERS, 'where_clause', 'group_expressions', 'group_sets', 'having', 'qualify']
const TABLE_MEMBERS = ['type', 'alias', 'schema_name', 'table_name', 'qualified_name']
const STAR_MEMBERS = ['class', 'type', 'columns']
/** The supported expression classes. Subqueries, stars and positional references such as `#1` are excluded. */
const EXPRESSION_CLASS =
  /^(COLUMN_REF|CONSTANT|FUNCTION|WINDOW|OPERATOR|COMPARISON|CONJUNCTION|BETWEEN|CASE|CAST|TYPE|COLLATE|LAMBDA)$/

const COLUMNS: readonly BoundedColumn[] = ['_partition', '_offset', '_timestamp']
const OPERATORS: Readonly<Record<string, Operator>> = {
  COMPARE_EQUAL: '=',
  COMPARE_NOTEQUAL: '<>',
  COMPARE_LESSTHAN: '<',
  COMPARE_LESSTHANOREQUALTO: '<=',
  COMPARE_GREATERTHAN: '>',
  COMPARE_GREATERTHANOREQUALTO: '>=',
}
const NEGATED = { '=': '<>', '<>': '=', '<': '>=', '<=': '>', '>': '<=', '>=': '<' } as const
const MIRRORED = { '=': '=', '<>': '<>', '<': '>', '<=': '>=', '>': '<', '>=': '<=' } as const
/** Functions whose results do not change within a transaction. */
const STABLE_FUNCTION =
  /^([-+*/]|now|today|trunc|date_trunc|epoch_ms|make_(date|timestamp(tz)?)|to_(timestamp|[a-z]+s))$/i

/** Determines which part of the topic the query needs. Resolves with null if the query shape is not supported. */
export async function narrowingOf(select: SyntaxNode, evaluate: EvaluateTime): Promise<Narrowing | null> {
  const { from_table: from, where_clause: where } = select
  if (select.type !== 'SELECT_NODE' || !hasOnly(select, SELECT_MEMBERS) || select.cte_map?.map !== undefined)
    return null
  if (from?.type !== 'BASE_TABLE' || !hasOnly(from, TABLE_MEMBERS)) return null
  const expressions = boundExpressionsOf(select)
  if (expressions === null || !expressions.every((node) => EXPRESSION_CLASS.test(node.class!))) return null
  const table = (from.alias ?? from.qualified_name!.path!.at(-1)!).toLowerCase()
  return {
    condition: where === undefined ? ALWAYS : await new ConditionReader(table, evaluate).read(where, false),
    rowsMax: rowsMaxOf(select),
    columns: expressions.flatMap((node) => columnsOf(node, table)),
  }
}

function hasOnly(node: SyntaxNode, members: readonly string[]): boolean {
  return Object.keys(node).every((member) => members.includes(member))
}

/**
 * Returns the expressions that DuckDB binds to the table, or null if a clause may refer to a column of `*` by position.
 */
function boundExpressionsOf(select: SyntaxNode): SyntaxNode[] | null {
  const { select_list: items = [], modifiers = [], ...clauses } = select
  const orders = modifiers.flatMap((modifier) => modifier.orders ?? []).map(({ expression }) => expression)
  const others = modifiers.filter(({ type }) => type !== 'ORDER_MODIFIER')
  if (items.length === 1 && isStar(items[0]!)) {
    const isByName =
      hasOnly(select, [...PLAIN_MEMBERS, 'where_clause']) &&
      orders.every((order) => order.class === 'COLUMN_REF') &&
      others.every(({ type }) => type === 'LIMIT_MODIFIER')
    return isByName ? expressionsIn([clauses, modifiers]) : null
  }
  // In ORDER BY, a bare alias takes precedence over a column name, and a lone `*` refers to the select list.
  // When combined with other terms, `*` refers to the columns of the table.
  const isOutput = (order: SyntaxNode): boolean =>
    (order.class === 'STAR' && orders.length === 1 && hasOnly(order, STAR_MEMBERS)) ||
    (order.column_names?.length === 1 && items.some(({ alias }) => alias === order.column_names![0]))
  return expressionsIn([items, clauses, others, orders.filter((order) => !isOutput(order))])
}

/** Whether the node is `*` or `* EXCLUDE (...)`. */
function isStar(node: SyntaxNode): boolean {
  return node.class === 'STAR' && node.columns === false && hasOnly(node, [...STAR_MEMBERS, 'exclude_list'])
}

function expressionsIn(value: unknown): SyntaxNode[] {
  if (typeof value !== 'object' || value === null) return []
  return [...('class' in value ? [value as SyntaxNode] : []), ...Object.values(value).flatMap(expressionsIn)]
}

/**
 * The parts of a dotted name that DuckDB may bind to a column: the part after the table's name, or otherwise the first
 * part.
 */
function columnsOf(node: SyntaxNode, table: string): string[] {
  const parts = pathOf(node).map((part) => part.toLowerCase())
  return parts.filter((part, i) => (i === 0 ? part !== table || parts.length === 1 : parts[i - 1] === table))
}

function rowsMaxOf(select: SyntaxNode): number {
  const [modifier, ...others] = select.modifiers ?? []
  const isPlain =
    hasOnly(select, PLAIN_MEMBERS) &&
    select.aggregate_handling === 'STANDARD_HANDLING' &&
    select.select_list!.every((node) => node.class === 'COLUMN_REF' || isStar(node))
  if (!isPlain || modifier?.limit_type !== 'ROW_COUNT' || others.length > 0) return Infinity
  const skipped = modifier.offset === undefined ? 0 : integerOf(modifier.offset)
  return (integerOf(modifier.limit) ?? Infinity) + (skipped ?? Infinity)
}

function integerOf(node: SyntaxNode | undefined): number | null {
  const value = node?.literal?.kind === 'INTEGER' ? Number(node.literal.text) : Number.NaN
  return Number.isSafeInteger(value) ? value : null
}

/** Comparisons of one expression with several others, joined by AND or OR. */
interface Comparisons {
  readonly subject: SyntaxNode
  readonly isAnd: boolean
  readonly terms: readonly (readonly [Operator, SyntaxNode])[]
}

class ConditionReader {
  /** The table's alias or name, in lower case. */
  readonly #table: string
  readonly #evaluate: EvaluateTime

  constructor(table: string, evaluate: EvaluateTime) {
    this.#table = table
    this.#evaluate = evaluate
  }

  /**
   * Converts an expression to a condition. NOT is pushed down to the comparisons, because negating an
   * over-approximation could exclude matching records.
   */
  async read(node: SyntaxNode, isNegated: boolean): Promise<Condition> {
    const { type, children = [] } = node
    if (type === 'OPERATOR_NOT') return await this.read(children[0]!, !isNegated)
    if (node.class === 'CONJUNCTION') {
      const conditions: Condition[] = []
      for (const child of children) conditions.push(await this.read(child, isNegated))
      return { kind: (type === 'CONJUNCTION_AND') === isNegated ? 'or' : 'and', children: conditions }
    }
    const comparisons = comparisonsOf(node)
    return comparisons === null ? ALWAYS : await this.#compare(comparisons, isNegated)
  }

  /**
   * Converts comparisons to a condition. DuckDB casts all operands of BETWEEN and IN to one type, so no comparison can
   * be analyzed if any operand is unknown.
   */
  async #compare({ subject, isAnd, terms }: Comparisons, isNegated: boolean): Promise<Condition> {
    const name = subject.column_names?.join('\0').toLowerCase()
    const column = COLUMNS.find((one) => name === one || name === `${this.#table}\0${one}`)
    if (column === undefined) return ALWAYS
    const children: Condition[] = []
    for (const [operator, operand] of terms) {
      const value = column === '_timestamp' ? await this.#timeOf(operand) : integerOf(operand)
      if (value === null) return ALWAYS
      children.push({ kind: 'compare', column, operator: isNegated ? NEGATED[operator] : operator, value })
    }
    return { kind: isAnd === isNegated ? 'or' : 'and', children }
  }

  async #timeOf(node: SyntaxNode): Promise<number | null> {
    return isConstant(node) ? await this.#evaluate(node) : null
  }
}

function comparisonsOf(node: SyntaxNode): Comparisons | null {
  const { type = '', left, right, children: [first, ...list] = [] } = node
  if (type === 'COMPARE_IN' || type === 'COMPARE_NOT_IN') {
    const isAnd = type === 'COMPARE_NOT_IN'
    return { subject: first!, isAnd, terms: list.map((item) => [isAnd ? '<>' : '=', item]) }
  }
  if (type === 'COMPARE_BETWEEN') {
    const terms = [['>=', node.lower!] as const, ['<=', node.upper!] as const]
    return { subject: node.input!, isAnd: true, terms }
  }
  const operator = OPERATORS[type]
  if (operator === undefined) return null
  return left!.class === 'COLUMN_REF'
    ? { subject: left!, isAnd: true, terms: [[operator, right!]] }
    : { subject: right!, isAnd: true, terms: [[MIRRORED[operator], left!]] }
}

function isConstant(node: SyntaxNode): boolean {
  if (node.class === 'CAST') return isConstant(node.child!)
  if (node.class !== 'FUNCTION') return node.class === 'CONSTANT'
  // Exclude qualified calls such as `total.trunc()`, in which the qualifier may be a column passed as the first
  // argument.
  const isStable = node.qualified_name?.path?.length === 1 && STABLE_FUNCTION.test(node.function_name!)
  return isStable && (node.arguments ?? []).every((one) => isConstant(one.expression))
}
