/** Finds the JSON strings that DuckDB would read as dates or times in a file. */
import type { Database } from './database.ts'
import { literal } from './query/sql-text.ts'

/** A field of JSON strings. */
export interface TextField {
  /** The last name in its path. */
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

export interface Querying {
  readonly database: Database
  readonly signal: AbortSignal
}

const DATE = String.raw`\d{4}-\d\d?-\d\d?`
const TIME = String.raw`\d\d?:\d\d(:\d\d(\.\d+)?)?`
/**
 * DuckDB's JSON reader types a field if all its strings have one of these ISO 8601 forms. Without a zone, it accepts
 * few variations.
 */
const FORMS: readonly (readonly [type: string, form: string])[] = [
  ['DATE', DATE],
  ['TIME', TIME],
  ['TIMESTAMP', String.raw`${DATE}T\d\d:\d\d:\d\d`],
  ['TIMESTAMP', String.raw`${DATE} \d\d:\d\d:\d\d`],
  ['TIMESTAMP', String.raw`${DATE} \d\d:\d\d:\d\d\.\d{1,6}`],
  ['TIMESTAMPTZ', String.raw`${DATE}[T ]${TIME}(Z|[+-]\d\d(:?\d\d)?)`],
]

/** Omits the fields whose strings do not all have one form. An empty string is no time, and becomes NULL. */
export async function timeTypesOf(fields: readonly TextField[], querying: Querying): Promise<TimeTypes> {
  const types = new Map<string, string>()
  for (const field of fields) {
    const type = await typeOf(field, querying)
    if (type !== null) types.set(field.path, type)
  }
  return types
}

async function typeOf({ values }: TextField, querying: Querying): Promise<string | null> {
  const first = await firstValue(`select v from (${values}) where v <> '' limit 1`, querying)
  const [type, form] = FORMS.find(([, one]) => new RegExp(`^${one}$`).test(String(first))) ?? []
  if (type === undefined) return null
  const fits = `regexp_full_match(v, ${literal(form!)}) and try_cast(v as ${type}) is not null`
  const allFit = await firstValue(`select bool_and(${fits}) from (${values}) where v <> ''`, querying)
  return allFit === true ? type : null
}

export async function firstValue(query: string, { database, signal }: Querying): Promise<unknown> {
  return (await (await database.run(query, { signal })).getRows())[0]?.[0]
}
