/**
 * Finds how a statement sorts and compares some text. The caller gives that text the collation MARK, which DuckDB's
 * binder carries through aliases, subqueries, views and functions. So the bound plan shows each use of it.
 */
import { isObject } from '@ottla/base'
import type { Database } from '../database.ts'
import { literal, type Token } from './sql-text.ts'

export const MARK = 'POSIX'

export interface Comparison {
  /** False for a test of equality. */
  readonly isOrder: boolean
  /** The other operands: a string constant, or null for any other expression. A sort has none. */
  readonly others: readonly (string | null)[]
}

type PlanNode = Readonly<Record<string, unknown>>

const SORT: Comparison = { isOrder: true, others: [] }
const TEXT_CAST = /^(: : (varchar|text|string)|as (varchar|text|string) \))$/i
const ORDER_OPERATOR = /^COMPARE_(LESSTHAN|GREATERTHAN|(NOT_)?BETWEEN)/
/** These functions order the values of their first argument, and those of the next pattern by their second. */
const ORDERS_FIRST = /^(min|max|median|quantile(_disc)?|(list|array)_(reverse_)?sort|(list_|array_)?grade_up)$/
const ORDERS_SECOND = /^(arg_?(min|max)(_null|_nulls_last)?|(min|max)_by)$/

/** Returns null if DuckDB cannot serialize the plan, as for PIVOT, for a CSV or JSON file, or for an invalid statement. */
export async function plannedComparisons(
  database: Database,
  { sql, tokens }: { readonly sql: string; readonly tokens: readonly Token[] },
): Promise<Comparison[] | null> {
  // A cast to text asks for the order of text, but keeps the collation. A detour removes it.
  const casts = tokens.filter((_, i) => TEXT_CAST.test(textOf(tokens.slice(i, i + 3), ' ')))
  const probe = casts.reduceRight((text, { start }) => `${text.slice(0, start)}::blob ${text.slice(start)}`, sql)
  const [row] = await database.rows(`select json_serialize_plan(${literal(probe)}, skip_null := true)`)
  const { plans } = JSON.parse(String(row![0]))
  return plans === undefined ? null : nodesIn(plans).flatMap(comparisonsOf)
}

/** For a statement without a plan: finds the comparisons that name the field directly. */
export function writtenComparisons(tokens: readonly Token[], field: string): Comparison[] {
  const isField = ({ kind, text }: Token): boolean => kind !== 'string' && text.toLowerCase() === field.toLowerCase()
  return tokens.flatMap((token, i): Comparison[] => {
    if (!isField(token)) return []
    const before = textOf(tokens.slice(0, i), ' ').replace(/( \S+ \.)+$/, '')
    const after = textOf(tokens.slice(i + 1, i + 3), ' ')
    if (/^(: :|collate |[.(])/i.test(after)) return []
    if (/^([<>](?! >)|between )/i.test(after) || /(?<![-<] )[<>]( =)?$/.test(before))
      return [{ isOrder: true, others: [null] }]
    return /\b((min|max) \(|order by( [^()]* ,)?)$/i.test(before) ? [SORT] : []
  })
}

function textOf(tokens: readonly Token[], separator: string): string {
  return tokens.map(({ text }) => text).join(separator)
}

function comparisonsOf(node: PlanNode): Comparison[] {
  if ('null_order' in node) return isMarked(node['expression']) ? [SORT] : []
  const operands = (node['children'] as unknown[] | undefined) ?? [node['left'], node['right']]
  const name = (node['qname'] as { path?: string[] } | undefined)?.path?.at(-1) ?? ''
  if (ORDERS_FIRST.test(name)) return isMarked(operands[0]) ? [SORT] : []
  if (ORDERS_SECOND.test(name)) return isMarked(operands[1]) ? [SORT] : []
  const operator = String(node['comparison'] ?? node['type'])
  const isOrder = ORDER_OPERATOR.test(operator) || name === 'greatest' || name === 'least'
  const index = isOrder || operator.startsWith('COMPARE_') ? operands.findIndex(isMarked) : -1
  return index < 0 ? [] : [{ isOrder, others: operands.toSpliced(index, 1).map(constantOf) }]
}

function isMarked(expression: unknown): boolean {
  return isObject(expression) && nodesIn(expression['return_type']).some((type) => type['collation'] === MARK)
}

function constantOf(expression: unknown): string | null {
  const { type, children, value } = expression as { type: string; children?: unknown[]; value?: { value?: unknown } }
  if (type === 'OPERATOR_CAST') return constantOf(children![0])
  return type === 'VALUE_CONSTANT' && typeof value?.value === 'string' ? value.value : null
}

function nodesIn(value: unknown): PlanNode[] {
  if (typeof value !== 'object' || value === null) return []
  return [...(Array.isArray(value) ? [] : [value as PlanNode]), ...Object.values(value).flatMap(nodesIn)]
}
