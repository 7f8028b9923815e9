/** Assigns the columns of a CSV file to the fields of the key and the value, and builds their JSON from a row. */
import { nearest } from '@ottla/base'
import type { FieldType, NamedField, RecordFields } from '@ottla/schemas/field-types'
import { UsageError } from '../arguments.ts'
import { CommandError } from '../exit-codes.ts'
import type { CellReader, Column } from './cells.ts'
import { type Header, looseName, shown } from './header.ts'
import type { Dialect, Row } from './rows.ts'

/** Each option may be repeated, and may list several columns with commas. */
export interface ColumnOptions {
  readonly keyField?: readonly string[] | undefined
  readonly numberFields?: readonly string[] | undefined
  readonly timeFields?: readonly string[] | undefined
  readonly ignoreFields?: readonly string[] | undefined
}

export interface RowJsonOptions extends ColumnOptions {
  readonly types: { readonly key?: RecordFields | FieldType; readonly value?: RecordFields | FieldType }
  readonly dialect: Dialect
  readonly cells: CellReader
}

interface Member {
  readonly column: Column
  /** The field's name in JSON, with its colon. */
  readonly prefix: string
}

const NAMES_SHOWN_MAX = 30

export class RowJson {
  readonly #header: Header
  readonly #options: RowJsonOptions
  readonly #key: Column | readonly Member[] | null
  readonly #value: Column | readonly Member[]

  /** Throws if an option names no column, or if a column has no field. */
  constructor(header: Header, options: RowJsonOptions) {
    this.#header = header
    this.#options = options
    const { types, keyField, ignoreFields } = options
    const keys = this.#indexesOf(keyField, '--key-field')
    const ignored = this.#indexesOf(ignoreFields, '--ignore-fields')
    const all = this.#untypedColumns()
    const used = all.filter(({ index }) => !ignored.includes(index))
    this.#value =
      types.value === undefined
        ? used.map((one) => memberOf(one, one.name))
        : this.#typed(used, { part: 'value', optional: keys })
    const keyColumns = keys.map((key) => all.find(({ index }) => index === key)!)
    if (keys.length === 0) this.#key = null
    else if (types.key !== undefined) this.#key = this.#typed(keyColumns, { part: 'key', optional: [] })
    else if (keys.length > 1) throw new UsageError('A key of several columns needs a --key-schema with those fields')
    else {
      const inValue = 'index' in this.#value ? [this.#value] : this.#value.map(({ column }) => column)
      const column = inValue.find(({ index }) => index === keys[0]) ?? keyColumns[0]!
      this.#key = { ...column, type: { ...column.type, none: 'null' }, keepsEmpty: false }
    }
  }

  /** Returns JSON if the key has a schema, and otherwise the text of the field's value. Null if there is no key. */
  keyOf(row: Row): string | null {
    const json = this.#key === null ? null : this.#jsonOf(row, this.#key)
    if (json === null || this.#options.types.key !== undefined) return json
    if (!json.startsWith('"')) return json
    return json.includes('\\') ? JSON.parse(json) : json.slice(1, -1)
  }

  valueOf(row: Row): string | null {
    return this.#jsonOf(row, this.#value)
  }

  #jsonOf(row: Row, source: Column | readonly Member[]): string | null {
    const { cells } = this.#options
    if ('index' in source) {
      const json = cells.jsonOf(row, source, this.#header) ?? 'null'
      return json === 'null' ? null : json
    }
    let members = ''
    for (const { column, prefix } of source) {
      const json = cells.jsonOf(row, column, this.#header)
      if (json !== undefined) members += members === '' ? prefix + json : `,${prefix}${json}`
    }
    return `{${members}}`
  }

  #untypedColumns(): Column[] {
    const { numberFields, timeFields, dialect } = this.#options
    const numbers = this.#indexesOf(numberFields, '--number-fields')
    const times = this.#indexesOf(timeFields, '--time-fields')
    return this.#header.names.flatMap((name, index): Column[] => {
      const kind = numbers.includes(index) ? 'number' : times.includes(index) ? 'any' : 'text'
      // Other delimiters than the comma are used where numbers have decimal commas, so each column needs its own proof.
      const scope = dialect.delimiters[0] === ',' ? -1 : index
      return name === null ? [] : [{ index, name, type: { kind, none: 'null' }, keepsEmpty: true, scope }]
    })
  }

  /** The `optional` columns are not lost if the schema lacks them, because they are in the key. */
  #typed(
    columns: readonly Column[],
    { part, optional }: { part: 'key' | 'value'; optional: readonly number[] },
  ): Column | Member[] {
    const schema = this.#options.types[part]!
    const withType = (column: Column, type: FieldType): Column => ({ ...column, type, keepsEmpty: false })
    if (!('fields' in schema)) {
      const own = columns.length === 1 ? columns : columns.filter(({ index }) => !optional.includes(index))
      if (own.length === 1) return withType(own[0]!, schema)
      throw new CommandError(`The ${part}'s schema is not a record, so it takes one column, not ${own.length}`)
    }
    const taken = new Map<string, string>()
    return columns.flatMap((column) => {
      const { name, index } = column
      const field = fieldNamed(name, schema.fields)
      const type = field ?? schema.others
      if (type === undefined && optional.includes(index)) return []
      if (type === undefined) throw this.#noField(name, { part, fields: schema.fields })
      const target = field?.names[0] ?? name
      const other = taken.get(target)
      if (other !== undefined)
        throw new CommandError(
          `The columns ${shown(other)} and ${shown(name)} both match the field ${shown(target)}. Omit one with --ignore-fields`,
        )
      taken.set(target, name)
      return [memberOf(withType(column, type), target)]
    })
  }

  #noField(name: string, { part, fields }: { part: string; fields: readonly NamedField[] }): CommandError {
    const names = fields.map((field) => field.names[0])
    const meant = name === '' ? null : nearest(name, names)
    const { line, advice, names: columns } = this.#header
    const matching = columns.filter((one) => one !== null && fieldNamed(one, fields) !== undefined)
    return new CommandError(
      `${line === null ? '' : `Line ${line}: `}the ${part}'s schema has no field for the column ${shown(name)}. ${meant === null ? `Its fields are ${listed(names)}.` : `Is it ${shown(meant)}?`}\nRename the column, or omit it with --ignore-fields ${shown(name)}.${matching.length === 0 ? advice : ''}`,
    )
  }

  #indexesOf(lists: readonly string[] | undefined, option: string): number[] {
    const { names, advice } = this.#header
    const columns = names.flatMap((name, index) => (name === null ? [] : [{ names: [name], index }]))
    const wanted = (lists ?? []).flatMap((list) => (names.includes(list) ? [list] : list.split(',')))
    return wanted.map((name) => {
      const found = fieldNamed(name, columns)
      if (found !== undefined) return found.index
      const known = listed(names.filter((one) => one !== null))
      throw new CommandError(`${option}: there is no column ${shown(name)}. The columns are ${known}.${advice}`)
    })
  }
}

function memberOf(column: Column, field: string): Member {
  return { column, prefix: `${JSON.stringify(field)}:` }
}

/** Returns the field with this name, or else the only one whose name differs in case, spaces or underscores. */
function fieldNamed<T extends { readonly names: readonly string[] }>(
  name: string,
  fields: readonly T[],
): T | undefined {
  const exact = fields.find(({ names }) => names[0] === name) ?? fields.find(({ names }) => names.includes(name))
  if (exact !== undefined) return exact
  const loose = looseName(name)
  const similar = fields.filter(({ names }) => names.some((one) => looseName(one) === loose))
  return similar.length === 1 ? similar[0] : undefined
}

function listed(names: readonly string[]): string {
  return names.slice(0, NAMES_SHOWN_MAX).map(shown).join(', ') + (names.length > NAMES_SHOWN_MAX ? ', …' : '')
}
