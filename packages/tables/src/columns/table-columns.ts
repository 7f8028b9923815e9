/** The columns of a table, and where their values come from. */
import type { Field, StructType, Type } from '../format/schema.ts'
import { TableError } from '../format/table-error.ts'
import type { Layout, TableState } from '../table/topic-table.ts'

/**
 * The table property that maps field ids to their `Source`, as JSON. It changes in the same commit as the schema.
 * Columns are found by it, so another engine may rename them.
 */
export const SOURCES_PROPERTY = 'ottla.columns'

/**
 * The table property that lets the sync give a column of numbers a type that holds further ones. Tables of 0.5.0 lack
 * it.
 */
export const RETYPE_PROPERTY = 'ottla.retype.enabled'

export interface Source {
  /**
   * The names and aliases of the record's field. The current name is the first. Empty if another column has replaced
   * this one.
   */
  fields?: string[]
  /** The id of the schema in the registry that has given the current name. */
  namedBy?: number
  /**
   * What a string holds instead of a field's text. `json`: any value, as JSON. The others stand in for a type that no
   * record has shown yet. `no-items`: the item of a list that was always empty. `no-members`: an object that was always
   * empty, as JSON.
   */
  holds?: 'json' | 'no-items' | 'no-members'
  /**
   * Whether a user has chosen the type. It then never changes by itself, and also takes numbers and times that are
   * written as strings.
   */
  isStated?: boolean
  /**
   * Links the columns that a retyped field has had: the id of its first one, and the types that it had before this
   * column.
   */
  lineage?: { readonly first: number; readonly formerTypes: readonly Type[] }
  /** Whether the column lacks values that did not fit its stated type, and that its former columns still have. */
  isPartial?: boolean
  /** The ids of columns outside its lineage whose values the column has got (legacy/displaced-columns.ts). */
  collected?: readonly number[]
}

export interface TableColumns {
  readonly schema: StructType
  readonly lastColumnId: number
  readonly sources: ReadonlyMap<number, Source>
}

export function tableColumnsOf({ schema, lastColumnId, properties }: TableState): TableColumns {
  try {
    const entries = Object.entries<Source>(JSON.parse(properties[SOURCES_PROPERTY] ?? '{}'))
    return { schema, lastColumnId, sources: new Map(entries.map(([id, source]) => [Number(id), source])) }
  } catch (cause) {
    const advice = 'Restore it, or remove it to match the columns by name'
    throw new TableError(`The table property ${SOURCES_PROPERTY} is not valid JSON. ${advice}`, 'unusable', { cause })
  }
}

/**
 * The names of the field that fills a column. A column without a source was added by another engine, and takes the
 * field of its name.
 */
export function fieldNamesOf({ id, name }: Field, sources: TableColumns['sources']): readonly string[] {
  return sources.get(id)?.fields ?? [name]
}

/** The top-level columns that hold the fields of values. */
export function valueColumnsIn(schema: StructType): Field[] {
  const indexes = recordColumnsIn(schema, LAYOUT)
  return schema.fields.filter((_, index) => !indexes.includes(index))
}

export function sourcesText({ sources }: TableColumns): string {
  return JSON.stringify(Object.fromEntries(sources))
}

/**
 * `_partition`, as in `ottla sql`, is the name of a metadata column of Iceberg. Spark cannot read a table that has such
 * a column.
 */
const POSITION = { _timestamp: 'timestamptz', _kafka_partition: 'int', _offset: 'long' } as const

export const LAYOUT: Layout = {
  ...layoutOf({ _key: 'string', ...POSITION, _headers: 'string', _key_bytes: 'binary', _tombstone: 'boolean' }),
  properties: { [RETYPE_PROPERTY]: 'true' },
}
export const REJECTED_LAYOUT = layoutOf({
  _error: 'string',
  _value: 'binary',
  _key: 'binary',
  ...POSITION,
  _headers: 'binary',
  /** What `_key` would be in the topic's table. The view needs it if no row has the same bytes. A table may lack it. */
  _key_text: 'string',
})

/** The type that is given for `_headers` is that of their values. */
function layoutOf(types: Readonly<Record<string, Field['type']>>): Layout {
  const count = Object.keys(types).length
  const headersOf = (value: Field['type']): Field['type'] => {
    const fields = [optional(count + 2, 'key', 'string'), optional(count + 3, 'value', value)]
    return { type: 'list', 'element-id': count + 1, 'element-required': false, element: { type: 'struct', fields } }
  }
  const fields = Object.entries(types).map(([name, type], index) =>
    optional(index + 1, name, name === '_headers' ? headersOf(type) : type),
  )
  return { schema: { type: 'struct', fields }, timeColumn: ['_timestamp'] }
}

function optional(id: number, name: string, type: Field['type']): Field {
  return { id, name, required: false, type }
}

/**
 * Finds the columns of a layout in a table, in the layout's order. A renamed one has its first id, because catalogs
 * number the top-level fields in order. The index is −1 for one that was dropped.
 */
export function recordColumnsIn({ fields }: StructType, layout: Layout): number[] {
  return layout.schema.fields.map(({ id, name }) => {
    const index = fields.findIndex((field) => field.name === name)
    return index >= 0 ? index : fields.findIndex((field) => field.id === id)
  })
}
