/**
 * Prints the SQL of a view with the newest row of each key of a table. It omits the deleted keys, and those whose newest
 * record was rejected, because their last row is outdated.
 */
import type { Field, StructType } from '../format/schema.ts'
import { TableError } from '../format/table-error.ts'
import { rejectedName } from '../table/rejected-table.ts'
import type { Layout, TableState } from '../table/topic-table.ts'
import { freeName } from './evolution.ts'
import {
  fieldNamesOf,
  LAYOUT,
  REJECTED_LAYOUT,
  recordColumnsIn,
  type TableColumns,
  tableColumnsOf,
  valueColumnsIn,
} from './table-columns.ts'

export type Engine = 'spark' | 'trino' | 'duckdb'

export interface ViewOptions {
  readonly engine: Engine
  readonly table: string
  readonly location: string
  /** The table of the rejected records, or null if there can be none. */
  readonly rejected: { readonly location: string; readonly schema: StructType } | null
  /** The levels of the table's namespace, or null in a warehouse. */
  readonly namespace: readonly string[] | null
  /** The name under which the engine knows the catalog. Default: its current one. */
  readonly catalog?: string | undefined
}

/** A column, and the names of the columns that lead to it, with its own. */
interface Column extends Field {
  readonly path: readonly string[]
}

const UTF8_BYTES: Readonly<Record<Engine, (text: string) => string>> = {
  spark: (text) => `CAST(${text} AS BINARY)`,
  trino: (text) => `to_utf8(${text})`,
  duckdb: (text) => `encode(${text})`,
}
/** The columns that the view adds to a record, whether it is a row, rejected, or both. */
const HELPERS = ['_part', '_position', '_time', '_bytes', '_rejected_key', '_same_key', '_rank_in_partition', '_rank']

/** Throws TableError if a column that the view needs was dropped. */
export function latestViewOf(state: TableState, options: ViewOptions): string {
  const { engine, table, rejected } = options
  const quoted = (...names: readonly string[]): string => quotedFor(engine, names)
  const own = columnFinder(state.schema, { ...options, layout: LAYOUT })
  const { shown, deletions, isEnvelope } = contentOf(tableColumnsOf(state))
  const selected = [...(isEnvelope ? [] : [own('_key')]), ...shown.map(({ path }) => `t.${quoted(...path)}`)]
  const [partition, offset, time, bytes, rejectedKey, same, inPartition, overall] = HELPERS.map((name) =>
    freeName(name, { fields: state.schema.fields, reserved: [] }),
  )
  // A rejected record has NULL in `_tombstone`, so the second condition omits it too.
  const conditions = [
    `${overall} = 1`,
    `NOT ${own('_tombstone')}`,
    ...deletions.map(({ path, value }) => `t.${quoted(...path)} IS DISTINCT FROM ${value}`),
  ]
  const theirs = rejected && columnFinder(rejected.schema, { ...options, layout: REJECTED_LAYOUT })
  const either = (name: string): string =>
    theirs === null ? `a.${own(name)}` : `coalesce(a.${own(name)}, r.${theirs(name)})`
  const allBytes = [
    `a.${own('_key_bytes')}`,
    UTF8_BYTES[engine](`a.${own('_key')}`),
    ...(theirs ? [`r.${theirs('_key')}`] : []),
  ]
  const hasKeyText = rejected !== null && recordColumnsIn(rejected.schema, REJECTED_LAYOUT).at(-1)! >= 0
  const identities = [
    identityOf(own('_key'), own('_key_bytes')),
    ...(hasKeyText ? [identityOf(rejectedKey!, `nullif(${bytes}, ${UTF8_BYTES[engine](rejectedKey!)})`)] : []),
  ].map((identity) => `max(${identity}\n      ) OVER (PARTITION BY ${bytes})`)
  const position = ['_kafka_partition', '_offset'].map((name) => `a.${own(name)} = r.${theirs?.(name)}`).join(' AND ')
  const join =
    rejected && `\n        FULL JOIN ${sourceOf(rejectedName(table), { ...options, ...rejected })} r ON ${position}`
  return `CREATE OR REPLACE ${viewName(options)} AS
SELECT
  ${selected.join(',\n  ')}
FROM (
  SELECT *, row_number() OVER (
    PARTITION BY ${same}
    ORDER BY ${time} DESC NULLS LAST, ${partition} DESC) AS ${overall}
  FROM (
    SELECT *, row_number() OVER (
      PARTITION BY ${partition}, ${same}
      ORDER BY ${offset} DESC) AS ${inPartition}
    FROM (
      SELECT *, ${hasKeyText ? `coalesce(${identities.join(', ')})` : identities[0]} AS ${same}
      FROM (
        SELECT a.*,
          ${either('_kafka_partition')} AS ${partition},
          ${either('_offset')} AS ${offset},
          ${either('_timestamp')} AS ${time},${hasKeyText ? `\n          r.${theirs!('_key_text')} AS ${rejectedKey},` : ''}
          coalesce(${allBytes.join(', ')}) AS ${bytes}
        FROM ${sourceOf(table, options)} a${join ?? ''}
      ) j
      WHERE ${bytes} IS NOT NULL
    ) k
  ) p
  WHERE ${inPartition} = 1
) t
WHERE ${conditions.join(' AND ')};
`
}

/** Returns a function that gives the quoted name that a column of the layout has in the schema. */
function columnFinder(
  schema: StructType,
  options: ViewOptions & { readonly layout: Layout },
): (name: string) => string {
  const { engine, table, layout } = options
  const indexes = recordColumnsIn(schema, layout)
  return (name) => {
    const column = schema.fields[indexes[layout.schema.fields.findIndex((field) => field.name === name)]!]
    if (column !== undefined) return quotedFor(engine, [column.name])
    const whose = layout === LAYOUT ? `its column ${name}` : `the column ${name} of "${rejectedName(table)}"`
    throw new TableError(`Cannot make a view of "${table}": ${whose} was dropped`, 'unusable')
  }
}

function quotedFor(engine: Engine, names: readonly string[]): string {
  const mark = engine === 'spark' ? '`' : '"'
  return names.map((name) => mark + name.replaceAll(mark, mark + mark) + mark).join('.')
}

/**
 * Keys are equal if their values are: the text of a decoded key, or the payload in Connect's envelope. The view gives
 * equal bytes one identity, even if only some of their rows were decoded. The prefix keeps undecoded bytes apart from a
 * text that looks like them.
 */
function identityOf(key: string, bytes: string): string {
  const payloadAt = `position('},"payload":' IN ${key})`
  return `CASE
        WHEN ${bytes} IS NOT NULL AND ${key} LIKE '0x%' THEN 'b' || ${key}
        WHEN ${key} LIKE '{"schema":{"type":%},"payload":%}'
          THEN 'v' || substr(${key}, ${payloadAt} + 12, length(${key}) - ${payloadAt} - 12)
        ELSE 'v' || ${key} END`
}

/**
 * Recognizes the envelope of Connect's JsonConverter, Debezium's change events, and the `__deleted` of its flattened
 * ones.
 */
function contentOf({ schema, sources }: TableColumns) {
  const filled = (fields: readonly Field[], parent: readonly string[]): Column[] =>
    fields
      .filter((field) => fieldNamesOf(field, sources).length > 0)
      .map((field) => ({ ...field, path: [...parent, field.name] }))
  const membersOf = (column: Column | undefined): Column[] | null =>
    typeof column?.type === 'object' && column.type.type === 'struct' ? filled(column.type.fields, column.path) : null
  const find = (columns: readonly Column[], name: string) =>
    columns.find((one) => fieldNamesOf(one, sources).includes(name))
  const top = filled(valueColumnsIn(schema), [])
  const hasChanges = (columns: readonly Column[]): boolean =>
    find(columns, 'op')?.type === 'string' && (find(columns, 'after') ?? find(columns, 'before')) !== undefined
  const payload = membersOf(find(top, 'payload'))
  // One stray record adds a column beside the payload, and must not hide the deletions in it.
  const isWrapped = payload !== null && (top.length === 1 || hasChanges(payload) || find(payload, '__deleted'))
  const row = isWrapped && !hasChanges(top) ? payload : top
  const flag = find(row, '__deleted')
  const isChange = hasChanges(row)
  const after = isChange ? membersOf(find(row, 'after')) : null
  const deletions = [
    ...(isChange ? [{ path: find(row, 'op')!.path, value: "'d'" }] : []),
    ...(flag?.type === 'string' || flag?.type === 'boolean'
      ? [{ path: flag.path, value: flag.type === 'string' ? "'true'" : 'true' }]
      : []),
  ]
  return { shown: after ?? row.filter((column) => column !== flag), deletions, isEnvelope: after !== null }
}

/** Neither DuckDB nor Spark's catalog of a warehouse stores views beside the tables. */
function viewName(options: ViewOptions): string {
  const { engine, table, namespace } = options
  const name = `${table.replaceAll('.', '_')}_latest`
  if (engine === 'spark' && namespace === null) return `TEMPORARY VIEW ${quotedFor(engine, [name])}`
  return `VIEW ${quotedFor(engine, engine === 'duckdb' ? [name] : [...scopeOf(options), name])}`
}

function sourceOf(table: string, options: ViewOptions): string {
  const { engine, location, namespace } = options
  if (engine !== 'duckdb' || namespace !== null) return quotedFor(engine, [...scopeOf(options), table])
  return `iceberg_scan('${location.replace(/^file:\/\//, '').replaceAll("'", "''")}')`
}

/** Only Spark has nested namespaces. */
function scopeOf({ engine, namespace, catalog }: ViewOptions): string[] {
  const levels = namespace === null || engine === 'spark' ? (namespace ?? []) : [namespace.join('.')]
  return [...(catalog === undefined ? [] : [catalog]), ...levels]
}
