/**
 * Fits values to the columns of a table.
 *
 * Invariant: a row has every value of its record exactly, or there is no row. A field may have several columns
 * (evolution.ts). Its value is stored in each that can hold it, and at least one of them must hold it exactly.
 */
import { isUtf8 } from 'node:buffer'
import { getOrInsert, shortened } from '@ottla/base'
import { WrittenNumber } from '@ottla/schemas'
import { DECIMAL_DIGITS_MAX, fitsDouble } from '@ottla/sql/columns'
import { decimalOf, type Field, type MapType, type PrimitiveType, type Type } from '../format/schema.ts'
import type { Row } from '../parquet/column-chunk.ts'
import type { Layout } from '../table/topic-table.ts'
import { fieldNamesOf, recordColumnsIn, type TableColumns } from './table-columns.ts'
import { Decimal, isList, jsonOf, Members, parsed, storedTime, Time, type Value } from './values.ts'

type Present = NonNullable<Value>
/** Returns the value in the form of a `Row`, or undefined if it does not fit. */
type Fit = (value: Present) => unknown

interface Target {
  /** The index in a row, or the name in a struct. */
  readonly key: string | number
  readonly fit: Fit
}

type Cells = Record<string | number, unknown>

const NAME_LENGTH_MAX = 100
/** The object of a struct or a map entry takes the memory of this many values. */
const OBJECT_VALUES = 8
const EXPONENT_MAX = 100
export const TIME_TYPES: Readonly<Record<string, Time['of']>> = {
  date: 'date',
  time: 'clock',
  timestamp: 'local',
  timestamptz: 'instant',
}
/** The prototype of structs. Objects that have none are slow. */
const NO_PROPERTIES: object = Object.freeze(Object.create(null))

export class RowBuilder {
  readonly columns: TableColumns
  /** Why the last record did not fit. */
  reason = ''
  /** The number of values in the rows so far, including missing columns. The caller may reset it. */
  valueCount = 0
  readonly #recordTargets: readonly (Target | null)[]
  readonly #fill: (members: Members, cells: Cells) => boolean
  /**
   * Whether the record has an Avro or Protobuf schema. Then a string column takes other scalars as text, as for a
   * union.
   */
  #isTyped = false
  /** Whether a time of the current field has lost its nanoseconds. */
  #isTruncated = false

  constructor(columns: TableColumns, layout: Layout) {
    const { fields } = columns.schema
    const indexes = recordColumnsIn(columns.schema, layout)
    this.columns = columns
    this.#recordTargets = indexes.map((key) =>
      key < 0 ? null : { key, fit: this.#fit(fields[key]!, fields[key]!.name) },
    )
    const keyed = fields.map((field, key) => ({ ...field, key }))
    this.#fill = this.#filler(keyed, { path: '', skipped: indexes })
  }

  /** `record` has the values for the layout's columns. Returns null, and sets `reason`, if a value does not fit. */
  build(record: readonly Value[], { members, isTyped }: { members: Members; isTyped: boolean }): Row | null {
    const row = new Array<unknown>(this.columns.schema.fields.length)
    this.valueCount += row.length
    this.#isTyped = isTyped
    for (let i = 0; i < record.length; i++) {
      const value = record[i]!
      const target = this.#recordTargets[i]!
      if (value === null || target === null) continue
      const cell = target.fit(value)
      if (cell === undefined) return null
      row[target.key as number] = cell
    }
    return this.#fill(members, row as unknown as Cells) ? row : null
  }

  #filler(
    fields: readonly (Field & { readonly key: string | number })[],
    { path, skipped = [] }: { path: string; skipped?: readonly (string | number)[] },
  ): (members: Members, cells: Cells) => boolean {
    const targets = new Map<string, Target[]>()
    for (const field of fields.filter(({ key }) => !skipped.includes(key))) {
      const target = { key: field.key, fit: this.#fit(field, path + field.name) }
      for (const name of fieldNamesOf(field, this.columns.sources)) getOrInsert(targets, name, () => []).push(target)
    }
    const required = fields.filter((field) => field.required)
    return ({ names, values }, cells) => {
      for (let i = 0; i < names.length; i++) {
        const value = values[i]!
        const found = targets.get(names[i]!)
        if (found === undefined) {
          if (value === null) continue
          return this.#fail(`the table has no room for the field ${quoted(path + names[i])}`)
        }
        if (cells[found[0]!.key] !== undefined) return this.#fail(`the field ${quoted(path + names[i])} occurs twice`)
        if (value !== null && !this.#store(value, found, cells)) return false
      }
      if (required.length === 0) return true
      const missing = required.find(({ key }) => (cells[key] ?? null) === null)
      return missing === undefined || this.#fail(`the required column ${quoted(path + missing.name)} has no value`)
    }
  }

  #store(value: Present, targets: readonly Target[], cells: Cells): boolean {
    let isExact = false
    for (const { key, fit } of targets) {
      const cell = fit(value)
      cells[key] = cell ?? null
      isExact ||= cell !== undefined && !this.#isTruncated
      this.#isTruncated = false
    }
    return isExact
  }

  #fail(reason: string): false {
    this.reason = reason
    return false
  }

  #fit(slot: Pick<Field, 'id' | 'type'>, path: string): Fit {
    const { id, type } = slot
    const fit = this.#exactFit(slot, path)
    if (this.columns.sources.get(id)?.isStated !== true || typeof type !== 'string' || type === 'string') return fit
    const as = TIME_TYPES[type] ?? 'number'
    return (value) => fit(typeof value === 'string' || value instanceof Decimal ? parsed(String(value), as)! : value)
  }

  #exactFit({ id, type }: Pick<Field, 'id' | 'type'>, path: string): Fit {
    const misfit = (value: Present): undefined => {
      const name = typeof type === 'string' ? type : type.type
      this.reason = `the column ${quoted(path)} of type ${name} cannot hold ${description(value)}`
    }
    if (typeof type !== 'string') return this.#nestedFit(type, { path, misfit })
    const of = TIME_TYPES[type]
    if (of === undefined) {
      const fit = type === 'string' ? this.#stringFit(id) : scalarFit(type)
      return (value) => fit(value) ?? misfit(value)
    }
    return (value) => {
      if (!(value instanceof Time) || value.of !== of || value.stored === null) return misfit(value)
      if (!value.isExact) {
        this.#isTruncated = true
        misfit(value)
      }
      return of === 'date' ? Number(value.stored) : value.stored
    }
  }

  #stringFit(id: number): Fit {
    const { holds, isStated, lineage } = this.columns.sources.get(id) ?? {}
    if (holds === 'no-items') return () => undefined
    if (holds === 'no-members') return (value) => (isEmptyObject(value) ? jsonOf(value) : undefined)
    const fit: Fit =
      holds === 'json'
        ? jsonOf
        : (value) => (typeof value === 'string' ? value : this.#isTyped || isStated ? textOf(value) : undefined)
    const former = lineage?.formerTypes.findLast((type) => type !== 'string')
    return former === undefined ? fit : (value) => fit(asStoredIn(former, value))
  }

  #nestedFit(type: Exclude<Type, string>, { path, misfit }: { path: string; misfit: Fit }): Fit {
    if (type.type === 'map') return this.#mapFit(type, { path, misfit })
    if (type.type === 'list') {
      const fit = this.#itemsFit(
        { id: type['element-id'], required: type['element-required'], type: type.element },
        path,
      )
      return (value) => (isList(value) ? fit(value) : misfit(value))
    }
    const fill = this.#filler(
      type.fields.map((field) => ({ ...field, key: field.name })),
      { path: `${path}.` },
    )
    return (value) => {
      if (!(value instanceof Members)) return misfit(value)
      const struct: Cells = Object.create(NO_PROPERTIES)
      this.valueCount += OBJECT_VALUES + value.names.length
      return fill(value, struct) ? struct : undefined
    }
  }

  #mapFit(type: MapType, { path, misfit }: { path: string; misfit: Fit }): Fit {
    const fit = this.#itemsFit({ id: type['value-id'], required: type['value-required'], type: type.value }, path)
    return (value) => {
      if (!(value instanceof Members) || type.key !== 'string') return misfit(value)
      const { names, values } = value
      if (new Set(names).size < names.length) return void this.#fail(`the map ${quoted(path)} has a duplicate key`)
      this.valueCount += OBJECT_VALUES * names.length
      return fit(values)?.map((item, i) => ({ key: names[i], value: item }))
    }
  }

  #itemsFit(item: Omit<Field, 'name'>, path: string): (values: readonly Value[]) => unknown[] | undefined {
    const fit = this.#fit(item, `${path}[]`)
    return (values) => {
      this.valueCount += values.length
      if (item.required && values.includes(null))
        return void this.#fail(`the column ${quoted(path)} cannot hold a null`)
      const items = values.map((value) => (value === null ? null : fit(value)))
      return items.includes(undefined) ? undefined : items
    }
  }
}

/**
 * The values that are copied from a column of times or decimals have lost their number of digits. So the text that
 * replaces such a column gives all values the digits of that column, and more only if they need them.
 */
function asStoredIn(former: Type, value: Present): Present {
  if (value instanceof Time) return value.isExact ? storedTime(value.stored!, value.of) : value
  const scaleMin = decimalOf(former)?.scale ?? (value instanceof Decimal ? 0 : null)
  if (scaleMin === null || !isNumber(value)) return value
  for (let scale = scaleMin; scale <= DECIMAL_DIGITS_MAX; scale++) {
    const unscaled = unscaledOf(value, scale)
    if (unscaled !== undefined) return new Decimal(unscaled, scale)
  }
  return value
}

function scalarFit(type: PrimitiveType): Fit {
  const decimal = decimalOf(type)
  if (decimal !== null) {
    const limit = 10n ** BigInt(decimal.precision)
    return (value) => {
      const unscaled = unscaledOf(value, decimal.scale)
      return unscaled !== undefined && unscaled < limit && unscaled > -limit ? unscaled : undefined
    }
  }
  switch (type) {
    case 'boolean':
      return (value) => (typeof value === 'boolean' ? value : undefined)
    case 'int':
      return (value) => (typeof value === 'number' && (value | 0) === value ? value | 0 : undefined)
    case 'long':
      return longOf
    case 'float':
      return (value) => (typeof value === 'number' && Object.is(Math.fround(value), value) ? value : undefined)
    case 'double':
      return doubleOf
    case 'binary':
      return (value) => (Buffer.isBuffer(value) ? value : undefined)
    default:
      return () => undefined
  }
}

function longOf(value: Present): bigint | undefined {
  if (typeof value === 'number') return Number.isSafeInteger(value) ? BigInt(value) : undefined
  const integer = unscaledOf(value, 0)
  return integer !== undefined && BigInt.asIntN(64, integer) === integer ? integer : undefined
}

function doubleOf(value: Present): number | undefined {
  if (typeof value === 'number') return value
  if (typeof value === 'bigint') return BigInt(Number(value)) === value ? Number(value) : undefined
  return value instanceof WrittenNumber && fitsDouble(String(value)) ? value.valueOf() : undefined
}

/** Returns undefined unless the value is a number with at most `scale` decimal places. */
function unscaledOf(value: Present, scale: number): bigint | undefined {
  if (value instanceof Decimal && value.scale === scale) return value.unscaled
  if (!isNumber(value)) return undefined
  const [, whole, fraction = '', exponent = 0] =
    /^(-?\d{1,999})(?:\.(\d{1,999}))?(?:e([+-]?\d+))?$/i.exec(String(value)) ?? []
  if (whole === undefined || Math.abs(Number(exponent)) > EXPONENT_MAX) return undefined
  const shift = scale - fraction.length + Number(exponent)
  const digits = BigInt(whole + fraction)
  const factor = 10n ** BigInt(Math.abs(shift))
  if (shift >= 0) return digits * factor
  return digits % factor === 0n ? digits / factor : undefined
}

function isNumber(value: Present): boolean {
  return (
    typeof value === 'number' || typeof value === 'bigint' || value instanceof WrittenNumber || value instanceof Decimal
  )
}

function textOf(value: Present): string | undefined {
  if (isList(value) || value instanceof Members) return undefined
  if (Buffer.isBuffer(value)) return isUtf8(value) ? value.toString() : undefined
  return Object.is(value, -0) ? '-0' : String(value)
}

function isEmptyObject(value: Present): boolean {
  return value instanceof Members && value.values.every((member) => member === null)
}

/** A reason is logged, so it describes the value without quoting it. */
function description(value: Present): string {
  if (isNumber(value)) return 'this number'
  if (value instanceof Time) return 'this time'
  if (value instanceof Members) return 'an object'
  return isList(value) ? 'a list' : Buffer.isBuffer(value) ? 'bytes' : `a ${typeof value}`
}

function quoted(path: string): string {
  return JSON.stringify(shortened(path, NAME_LENGTH_MAX).toWellFormed())
}
