/**
 * Decides which JSON strings a statement reads as dates or times. DuckDB types such fields in a file, but typing them always would change
 * how they are printed and break `LIKE`. So a field stays text, unless its values show that the text would give another answer.
 */
import type { Database } from './database.ts'
import type { Comparison } from './query/comparisons.ts'
import { literal } from './query/sql-text.ts'

/** A field whose first string looks like a date or time. */
export interface TimeField {
  /** The last part of the field's name, in lower case. */
  readonly name: string
  /** The field's column, in lower case. */
  readonly column: string
  /** Identifies the field in all snapshots of its topic. */
  readonly path: string
  /** A query for the field's strings, in the column `v`. */
  readonly values: string
}

/** The SQL types of fields, by path. */
export type TimeTypes = ReadonlyMap<string, string>

/** Which of the fields that DuckDB would type are typed: those whose text would give another answer, all, or none. */
export type Typing = 'differing' | 'all' | 'none'

export interface TimeDecision {
  readonly types: TimeTypes
  /** The paths of the fields whose text gives the same answer as their type. */
  readonly alike: ReadonlySet<string>
}

export interface TimeQuestion {
  readonly database: Database
  readonly comparisons: readonly Comparison[]
  readonly typing: Typing
  readonly signal: AbortSignal
}

type TypedField = TimeField & { readonly type: string }

const DATE = String.raw`\d{4}-\d\d?-\d\d?`
const TIME = String.raw`\d\d?:\d\d(:\d\d(\.\d+)?)?`
/** DuckDB's JSON reader types a field if all its strings have one of these ISO 8601 forms. Without a zone, it accepts few variations. */
const FORMS: readonly (readonly [type: string, form: string])[] = [
  ['DATE', DATE],
  ['TIME', TIME],
  ['TIMESTAMP', String.raw`${DATE}T\d\d:\d\d:\d\d`],
  ['TIMESTAMP', String.raw`${DATE} \d\d:\d\d:\d\d`],
  ['TIMESTAMP', String.raw`${DATE} \d\d:\d\d:\d\d\.\d+`],
  ['TIMESTAMPTZ', String.raw`${DATE}[T ]${TIME}(Z|[+-]\d\d(:?\d\d)?)`],
]

export function involves({ names }: Comparison, { name }: Pick<TimeField, 'name'>): boolean {
  return names.has(name) || names.has('*')
}

export async function decideTimes(fields: readonly TimeField[], question: TimeQuestion): Promise<TimeDecision> {
  const typed: TypedField[] = []
  for (const field of fields) {
    const type = await typeOf(field, question)
    if (type !== null) typed.push({ ...field, type })
  }
  const chosen = new Set(question.typing === 'all' ? typed : [])
  const checked = new Set<string>()
  for (const comparison of question.comparisons) {
    const involved = typed.filter((field) => involves(comparison, field))
    if (involved.every((field) => chosen.has(field))) continue
    const isJoint = comparison.kind !== 'each' && !comparison.names.has('*')
    for (const group of isJoint ? [involved] : involved.map((field) => [field])) {
      const query = differenceQuery(group, comparison)
      if (checked.has(query)) continue
      checked.add(query)
      if ((await firstValue(query, question)) === true) for (const field of group) chosen.add(field)
    }
  }
  return {
    types: new Map([...chosen].map(({ path, type }) => [path, type])),
    alike: new Set(typed.filter((field) => !chosen.has(field)).map(({ path }) => path)),
  }
}

/** Returns the type that all strings of the field have, or null. */
async function typeOf({ values }: TimeField, question: TimeQuestion): Promise<string | null> {
  const first = await firstValue(`select v from (${values}) where v is not null limit 1`, question)
  const [type, form] = FORMS.find(([, one]) => new RegExp(`^${one}$`).test(String(first))) ?? []
  if (type === undefined) return null
  const fits = `regexp_full_match(v, ${literal(form!)}) and try_cast(v as ${type}) is not null`
  return (await firstValue(`select bool_and(${fits}) from (${values}) where v is not null`, question)) === true
    ? type
    : null
}

/** A query that returns true if the comparison treats some strings of the fields differently from their times. */
function differenceQuery(fields: readonly TypedField[], comparison: Comparison): string {
  if (fields.some(({ type }) => type !== fields[0]!.type)) return 'select true'
  const parts = fields.map(({ values, type }) => `select v, v::${type} as t from (${values}) where v is not null`)
  const pairs = `(${parts.join(' union all ')})`
  // If the suffix is invalid for a time, as `> '2026-05'` is, DuckDB has no answer and the text is meant.
  if (comparison.kind === 'each')
    return `select bool_or(try(v ${comparison.suffix}) <> try(t ${comparison.suffix})) from ${pairs}`
  if (comparison.kind === 'equality') return `select count(distinct v) <> count(distinct t) from ${pairs}`
  return `select bool_or(v <> earlier_v and t <= earlier_t) from (
    select v, t, lag(v) over sorted as earlier_v, lag(t) over sorted as earlier_t from ${pairs} window sorted as (order by v))`
}

async function firstValue(query: string, { database, signal }: TimeQuestion): Promise<unknown> {
  return (await (await database.run(query, { signal })).getRows())[0]?.[0]
}
