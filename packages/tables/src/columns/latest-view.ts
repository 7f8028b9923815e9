/** Prints the SQL of a view with the newest row of each key of a table, without the deleted keys. */
import type { Field } from '../format/schema.ts'
import { TableError } from '../format/table-error.ts'
import type { TableState } from '../table/topic-table.ts'
import { freeName } from './evolution.ts'
import {
  fieldNamesOf,
  LAYOUT,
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
  /** The levels of the table's namespace, or null in a warehouse. */
  readonly namespace: readonly string[] | null
  /** The name under which the engine knows the catalog. Default: its current one. */
  readonly catalog?: string | undefined
}

/** A column, and the names of the columns that lead to it, with its own. */
interface Column extends Field {
  readonly path: readonly string[]
}

/** Throws TableError if a column that the view needs was dropped. */
export function latestViewOf(state: TableState, options: ViewOptions): string {
  const { fields } = state.schema
  const mark = options.engine === 'spark' ? '`' : '"'
  const quoted = (...names: readonly string[]): string =>
    names.map((name) => mark + name.replaceAll(mark, mark + mark) + mark).join('.')
  const indexes = recordColumnsIn(state.schema, LAYOUT)
  const own = (name: string): string => {
    const column = fields[indexes[LAYOUT.schema.fields.findIndex((field) => field.name === name)]!]
    if (column === undefined)
      throw new TableError(`Cannot make a view of "${options.table}": its column ${name} was dropped`, 'unusable')
    return quoted(column.name)
  }
  const { shown, deletions, isEnvelope } = contentOf(tableColumnsOf(state))
  const selected = [...(isEnvelope ? [] : [own('_key')]), ...shown.map(({ path }) => `t.${quoted(...path)}`)]
  const [same, inPartition, overall] = ['_same_key', '_rank_in_partition', '_rank'].map((name) =>
    freeName(name, { fields, reserved: [] }),
  )
  const conditions = [
    `${overall} = 1`,
    `NOT ${own('_tombstone')}`,
    ...deletions.map(({ path, value }) => `t.${quoted(...path)} IS DISTINCT FROM ${value}`),
  ]
  const { view, source } = namesOf(options, quoted)
  return `CREATE OR REPLACE ${view} AS
SELECT
  ${selected.join(',\n  ')}
FROM (
  SELECT *, row_number() OVER (
    PARTITION BY ${same}
    ORDER BY ${own('_timestamp')} DESC NULLS LAST, ${own('_kafka_partition')} DESC) AS ${overall}
  FROM (
    SELECT *, row_number() OVER (
      PARTITION BY ${own('_kafka_partition')}, ${same}
      ORDER BY ${own('_offset')} DESC) AS ${inPartition}
    FROM (
      SELECT *, ${identityOf(own('_key'), own('_key_bytes'))} AS ${same}
      FROM ${source}
      WHERE ${own('_key')} IS NOT NULL
    ) k
  ) p
  WHERE ${inPartition} = 1
) t
WHERE ${conditions.join(' AND ')};
`
}

/**
 * Keys are equal if their values are: the text of a decoded key, or the payload in Connect's envelope. Equal bytes are
 * one key too, even if only some of their rows were decoded. The prefix keeps undecoded bytes apart from a text that
 * looks like them.
 */
function identityOf(key: string, bytes: string): string {
  const payloadAt = `position('},"payload":' IN ${key})`
  return `max(CASE
        WHEN ${bytes} IS NOT NULL AND ${key} LIKE '0x%' THEN 'b' || ${key}
        WHEN ${key} LIKE '{"schema":{"type":%},"payload":%}'
          THEN 'v' || substr(${key}, ${payloadAt} + 12, length(${key}) - ${payloadAt} - 12)
        ELSE 'v' || ${key} END
      ) OVER (PARTITION BY ${bytes}, CASE WHEN ${bytes} IS NULL THEN ${key} END)`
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

/**
 * Neither DuckDB nor Spark's catalog of a warehouse stores views beside the tables. Only Spark has nested namespaces.
 */
function namesOf(
  { engine, table, location, namespace, catalog }: ViewOptions,
  quoted: (...names: readonly string[]) => string,
) {
  const levels = namespace === null || engine === 'spark' ? (namespace ?? []) : [namespace.join('.')]
  const scope = [...(catalog === undefined ? [] : [catalog]), ...levels]
  const name = `${table.replaceAll('.', '_')}_latest`
  const source = quoted(...scope, table)
  if (engine === 'duckdb') {
    const scan = `iceberg_scan('${location.replace(/^file:\/\//, '').replaceAll("'", "''")}')`
    return { view: `VIEW ${quoted(name)}`, source: namespace === null ? scan : source }
  }
  const isTemporary = engine === 'spark' && namespace === null
  return { view: isTemporary ? `TEMPORARY VIEW ${quoted(name)}` : `VIEW ${quoted(...scope, name)}`, source }
}
