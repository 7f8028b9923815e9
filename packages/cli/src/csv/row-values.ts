/** Assigns the columns of a CSV file to the fields of the key and the value, and builds both from a row. */
import { nearest } from '@ottla/base'
import type { PartEncoder } from '@ottla/insight/records'
import type { FieldType, NamedField, RecordFields } from '@ottla/schemas/field-types'
import { TextError } from '@ottla/schemas/text'
import { UsageError } from '../arguments/arguments.ts'
import { CommandError } from '../exit-codes.ts'
import { type CellReader, type Column, cellError } from './cells.ts'
import { type Header, looseName, shown, type Warn } from './header.ts'
import { jsonText, verbatim } from './json-text.ts'
import type { Dialect, Row } from './row.ts'

/** Each option may be repeated, and may list several columns with commas. */
export interface ColumnOptions {
  readonly keyField?: readonly string[] | undefined
  /** Only one column. */
  readonly timestampField?: string | undefined
  readonly numberFields?: readonly string[] | undefined
  readonly timeFields?: readonly string[] | undefined
  readonly ignoreFields?: readonly string[] | undefined
}

export interface RowValuesOptions extends ColumnOptions {
  readonly types: { readonly key?: RecordFields | FieldType; readonly value?: RecordFields | FieldType }
  readonly dialect: Dialect
  readonly cells: CellReader
  readonly warn: Warn
}

interface Member {
  readonly column: Column
  readonly field: string
}

const NAMES_SHOWN_MAX = 30

export class RowValues {
  readonly #header: Header
  readonly #options: RowValuesOptions
  readonly #key: Column | readonly Member[] | null
  readonly #value: Column | readonly Member[]
  readonly #timestamp: Column | undefined

  /** Throws if an option names no column, or if a column has no field. */
  constructor(header: Header, options: RowValuesOptions) {
    this.#header = header
    this.#options = options
    const { types, keyField, timestampField, ignoreFields } = options
    const keys = this.#indexesOf(keyField, '--key-field')
    const ignored = this.#indexesOf(ignoreFields, '--ignore-fields')
    const all = this.#untypedColumns()
    const times = this.#indexesOf(timestampField === undefined ? [] : [timestampField], '--timestamp-field')
    if (times.length > 1) throw new UsageError('--timestamp-field takes one column')
    this.#timestamp = all.find(({ index }) => index === times[0])
    const used = all.filter(({ index }) => !ignored.includes(index))
    this.#value =
      types.value === undefined
        ? used.map((column) => ({ column, field: column.name }))
        : this.#typed(used, { part: 'value', optional: [...keys, ...times] })
    const keyColumns = keys.map((key) => all.find(({ index }) => index === key)!)
    if (keys.length === 0) this.#key = null
    else if (types.key !== undefined) this.#key = this.#typed(keyColumns, { part: 'key', optional: [] })
    else if (keys.length > 1) throw new UsageError('A key of several columns needs a --key-schema with those fields')
    else {
      const inValue = 'index' in this.#value ? [this.#value] : this.#value.map(({ column }) => column)
      const column = inValue.find(({ index }) => index === keys[0]) ?? keyColumns[0]!
      this.#key = { ...column, type: { ...column.type, none: 'null', isBytes: false }, keepsEmpty: false }
    }
  }

  /** Returns a function that gives a row's part as JSON, or as its plain text if it is a key without a schema. */
  textReader(part: 'key' | 'value'): (row: Row) => string | null {
    const source = part === 'key' ? this.#key : this.#value
    const readerOf = (column: Column) => this.#options.cells.readerOf(column, { parse: verbatim })
    if (source === null) return () => null
    if ('index' in source) {
      const read = readerOf(source)
      const isPlain = this.#options.types[part] === undefined
      return (row) => {
        const value = read(row) ?? null
        return value === null || (isPlain && typeof value === 'string') ? value : jsonText(value)
      }
    }
    const members = source.map(({ column, field }) => {
      const name = `${JSON.stringify(field)}:`
      return { first: name, later: `,${name}`, read: readerOf(column) }
    })
    return (row) => {
      let text = ''
      for (const { first, later, read } of members) {
        const value = read(row)
        if (value !== undefined) text += (text === '' ? first : later) + jsonText(value)
      }
      return `{${text}}`
    }
  }

  /** Returns a function that gives a row's part as the value that its encoder takes, or null. */
  valueReader(part: 'key' | 'value', { parse, convert }: PartEncoder['json']): (row: Row) => unknown {
    const source = part === 'key' ? this.#key : this.#value
    const { cells } = this.#options
    if (source === null) return () => null
    if ('index' in source) return cells.readerOf(source, { parse })
    const members = source.map(({ column, field }) => {
      const convertField = convert && ((value: unknown) => Object.values(convert({ [field]: value }) as object)[0])
      return { field, read: cells.readerOf(column, { parse, convert: convertField }) }
    })
    // An assignment to `__proto__` would set the prototype of an ordinary object.
    const hasProto = members.some(({ field }) => field === '__proto__')
    return (row) => {
      const record: Record<string, unknown> = hasProto ? Object.create(null) : {}
      for (const { field, read } of members) {
        const value = read(row)
        if (value !== undefined) record[field] = value
      }
      return record
    }
  }

  /** Returns undefined if no column has the timestamp. `read` throws TextError. */
  timestampOf(row: Row, read: (text: string) => number): number | undefined {
    const column = this.#timestamp
    try {
      return column && read(row.cells[column.index]!.trim())
    } catch (error) {
      throw error instanceof TextError ? cellError(error.message, { row, column: column! }) : error
    }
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

  /** The `optional` columns are not lost if the schema lacks them, because they are the key or the timestamp. */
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
    const members = columns.flatMap((column): Member[] => {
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
      return [{ column: withType(column, type), field: target }]
    })
    // A column that the user has omitted is no surprise.
    const omitted = this.#indexesOf(this.#options.ignoreFields, '--ignore-fields').map((i) => this.#header.names[i]!)
    const known = new Set(omitted.map((name) => fieldNamed(name, schema.fields)))
    const missing = schema.fields.filter((field) => !taken.has(field.names[0]) && !known.has(field))
    if (missing.length > 0) {
      const names = listed(missing.map(({ names }) => names[0]))
      const fields =
        missing.length === 1 ? `field ${names}, which gets its default` : `fields ${names}, which get their defaults`
      const { line } = this.#header
      const remedy = `--fields NAME,…${line === null ? '' : ` --ignore-lines ${line}`}`
      this.#options.warn(
        `missing ${part}`,
        `No column has the ${part}'s ${fields} in every record. To rename the columns, use ${remedy}`,
      )
    }
    return members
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
