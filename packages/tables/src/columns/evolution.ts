/**
 * Changes a table's schema so that it holds the values of a shape, with the types that `ottla sql` gives them.
 *
 * It makes only the changes that Iceberg allows: it adds optional columns, renames columns, and widens `int`, `float`
 * and the precision of a decimal. If a type changes in another way, the field gets a companion: a further column such
 * as `total_double` beside `total`. A field of plain JSON gets none for another JSON type, because a string among
 * numbers is more likely a mistake than a new schema.
 */
import {
  COLUMNS_MAX,
  type ColumnType,
  columnTypeOf,
  DECIMAL_DIGITS_MAX,
  EXACT_NUMBERS,
  KIND,
  NUMBERS,
  OBJECTS,
  type ScalarName,
  type Shape,
  type Field as ShapeField,
  STRUCT_FIELDS_MAX,
  SUM_DIGITS,
} from '@ottla/sql/columns'
import { decimalOf, type Field, type PrimitiveType, type StructType, type Type } from '../format/schema.ts'
import { fieldNamesOf, LAYOUT, type Source, type TableColumns, valueColumnsIn } from './table-columns.ts'

/** The limit for the columns of a table and the fields within them. */
const TABLE_FIELDS_MAX = 10_000
const COLUMNS_PER_FIELD_MAX = 4
const FIELD_NAME_LENGTH_MAX = 255
/**
 * A JSON type with a smaller share of a new field's values is taken for a mistake, and does not make the column JSON.
 */
const SHARE_MIN = 0.1
/** The scale of a companion, and of a decimal whose schema has none, so that it also holds later values. */
const WIDE_SCALE = DECIMAL_DIGITS_MAX - SUM_DIGITS

const TYPES: Readonly<Record<ScalarName, PrimitiveType>> = {
  VARCHAR: 'string',
  JSON: 'string',
  BOOLEAN: 'boolean',
  INTEGER: 'int',
  BIGINT: 'long',
  UBIGINT: 'decimal(20, 0)',
  HUGEINT: 'decimal(38, 0)',
  FLOAT: 'float',
  DOUBLE: 'double',
  BLOB: 'binary',
  DATE: 'date',
  // Spark cannot read a table that has a column of the type `time`.
  TIME: 'string',
  TIMESTAMP: 'timestamp',
  TIMESTAMPTZ: 'timestamptz',
  TIMETZ: 'string',
  INTERVAL: 'string',
  TIME_NS: 'string',
  TIMESTAMP_NS: 'string',
  TIMESTAMPTZ_NS: 'string',
}
/** The kinds of each JSON type. */
const FAMILIES = { text: KIND.text, number: NUMBERS, boolean: KIND.boolean, list: KIND.list, object: OBJECTS } as const
/** Iceberg's metadata columns, and those of its changelog. */
const METADATA_COLUMNS =
  '_file _pos _deleted _spec_id _partition _row_id _last_updated_sequence_number _change_type _change_ordinal _commit_snapshot_id'.split(
    ' ',
  )

/** Iceberg's Java library refuses a table in which a column has the name of a partition field. */
const PARTITION_FIELD = '_timestamp_day'

export const RESERVED_NAMES = [...LAYOUT.schema.fields.map(({ name }) => name), ...METADATA_COLUMNS, PARTITION_FIELD]

/** A column or an item type. */
type Slot = Pick<Field, 'id' | 'type'>

/** A change of the schema, for the log. */
export interface Change {
  readonly text: string
  readonly isCompanion?: boolean
  /** For the first companion of a column of exact numbers: that column, and the type that holds the new numbers. */
  readonly outgrown?: Outgrown | undefined
}

export interface Outgrown {
  readonly id: number
  readonly path: string
  readonly type: PrimitiveType
}

export interface Evolved {
  readonly columns: TableColumns
  readonly changes: readonly Change[]
}

export interface EvolveOptions {
  /**
   * The row shapes of the records of each schema, with the newest schema first. The id is NaN for plain JSON. They are
   * consumed.
   */
  readonly rows: readonly { readonly shape: Shape; readonly schemaId: number }[]
  readonly addsCompanions: boolean
}

/** Returns null if nothing changes. */
export function evolve(before: TableColumns, { rows, ...options }: EvolveOptions): Evolved | null {
  const evolution = new Evolution(before, options)
  const schema = rows.reduce((struct, { shape, schemaId }) => evolution.row(struct, shape, schemaId), before.schema)
  const { lastColumnId, sources, changes } = evolution
  const text = ({ schema, sources }: TableColumns): string => JSON.stringify([schema.fields, [...sources]])
  const columns = { schema, lastColumnId, sources }
  return text(columns) === text(before) ? null : { columns, changes }
}

class Evolution {
  lastColumnId: number
  readonly sources: Map<number, Source>
  readonly changes: Change[] = []
  readonly #options: Omit<EvolveOptions, 'rows'>
  #idsLeft: number
  #schemaId = Number.NaN

  constructor({ schema, lastColumnId, sources }: TableColumns, options: Omit<EvolveOptions, 'rows'>) {
    this.lastColumnId = lastColumnId
    this.sources = structuredClone(new Map(sources))
    this.#options = options
    this.#idsLeft = TABLE_FIELDS_MAX - fieldCount(schema)
  }

  /** The columns of fields come before those of the record, as in `ottla sql`. */
  row(schema: StructType, shape: Shape, schemaId: number): StructType {
    this.#schemaId = schemaId
    const ofFields = valueColumnsIn(schema)
    const ofRecord = schema.fields.filter((field) => !ofFields.includes(field))
    const reserved = [...ofRecord.map(({ name }) => name), ...RESERVED_NAMES]
    const { fields } = this.#struct(ofFields, shape, { path: '', reserved, fieldsMax: COLUMNS_MAX })
    const byId = new Map(fields.map((field) => [field.id, field]))
    const kept = schema.fields.map((field) => byId.get(field.id) ?? field)
    const at = ofRecord.length === 0 ? kept.length : schema.fields.indexOf(ofRecord[0]!)
    return { type: 'struct', fields: kept.toSpliced(at, 0, ...fields.slice(ofFields.length)) }
  }

  /** New columns are appended. `isComplete` is false if there was no room for one. */
  #struct(
    before: readonly Field[],
    shape: Shape,
    scope: Omit<Scope, 'fields'>,
  ): { fields: Field[]; isComplete: boolean } {
    const fields = [...before]
    let isComplete = shape.isRow || !(shape.kinds & KIND.map)
    for (const field of shape.orderedFields()) {
      const own = { ...scope, fields }
      const indexes = this.#columnsOf(field, shape, own)
      if (!this.#field(field, indexes, own)) isComplete = false
    }
    return { fields, isComplete }
  }

  /** Returns the indexes of a field's columns. A field that is found by an alias has been renamed. */
  #columnsOf({ name, aliases }: ShapeField, { fields: siblings }: Shape, scope: Scope): number[] {
    const { fields } = scope
    const namesOf = (column: Field): readonly string[] => fieldNamesOf(column, this.sources)
    // A schema that has the current name of a column beside an earlier one means two fields.
    const isTaken = (column: Field): boolean => namesOf(column)[0] !== name && siblings.has(namesOf(column)[0]!)
    const find = (names: readonly string[]): number[] =>
      fields.flatMap((column, index) => (namesOf(column).some((one) => names.includes(one)) ? [index] : []))
    for (const index of find([name]).filter((one) => isTaken(fields[one]!)))
      this.#source(fields[index]!).fields = namesOf(fields[index]!).filter((one) => one !== name)
    const named = find([name])
    const indexes = named.length > 0 ? named : find(aliases).filter((index) => !isTaken(fields[index]!))
    const free = aliases.filter((alias) => !siblings.has(alias) && find([alias]).length === 0)
    for (const index of indexes) {
      const column = fields[index]!
      const source = this.#source(fields[index]!)
      const known = namesOf(column)
      const isRenamed = named.length === 0 && !(this.#schemaId < source.namedBy!)
      source.fields = [...new Set([...(isRenamed ? [name] : []), ...known, name, ...free])]
      if (isRenamed) Object.assign(source, this.#namedBy())
      if (isRenamed && column.name === columnName(known[0]!)) this.#rename(index, name, scope)
    }
    return indexes
  }

  /** Returns false if there is no room for a column that the field needs. */
  #field(field: ShapeField, indexes: readonly number[], scope: Scope): boolean {
    const { fields, path } = scope
    const { name, shape } = field
    if (indexes.some((index) => this.sources.get(fields[index]!.id)?.isStated)) return true
    keepDeclared(shape)
    const settled = indexes.filter((index) => !standsIn(fields[index]!, this.sources))
    const holding = indexes.filter((index) => {
      const { type, holds } = this.#merge(fields[index]!, shape, path + fields[index]!.name)
      fields[index] = { ...fields[index]!, type }
      return holds
    })
    if (holding.length > 0 || shape.kinds === 0) return true
    if (settled.length > 0 && !this.#options.addsCompanions) return true
    const hasRoom = fields.length < scope.fieldsMax && this.#idsLeft > 0 && indexes.length < COLUMNS_PER_FIELD_MAX
    if (!hasRoom || name.length > FIELD_NAME_LENGTH_MAX) return false
    for (const index of indexes)
      if (settled.length === 0 && fields[index]!.name === columnName(name)) this.#rename(index, `${name}_empty`, scope)
    const id = this.#newId()
    const type =
      settled.length === 0 ? this.#newType(id, shape) : this.#companionType(id, shape, fields[settled[0]!]!.type)
    const column = freeName(settled.length === 0 ? name : `${name}_${this.#suffixOf({ id, type })}`, scope)
    const names =
      indexes.length === 0 ? [name, ...this.#freeAliases(field, scope)] : this.#source(fields[indexes[0]!]!).fields!
    fields.push({ id, name: column, required: false, type })
    Object.assign(this.#source({ id }), { fields: [...names], ...this.#namedBy() })
    const companion =
      settled.length === 0 ? '' : `, for the values that ${path}${fields[settled[0]!]!.name} cannot hold`
    if (scope.isNew !== true)
      this.changes.push({
        text: `added ${path}${column} (${typeName(type)})${companion}`,
        isCompanion: settled.length > 0,
        outgrown: indexes.length === 1 ? outgrownBy(fields[indexes[0]!]!, { path, type }) : undefined,
      })
    return true
  }

  #freeAliases({ aliases }: ShapeField, { fields }: Scope): string[] {
    return aliases.filter((alias) => !fields.some(({ id }) => this.sources.get(id)?.fields?.includes(alias)))
  }

  /** Returns the slot's new type, and whether it holds all values of the shape that are not rejected. */
  #merge(slot: Slot, shape: Shape, path: string): { type: Type; holds: boolean } {
    const { id, type } = slot
    const source = this.sources.get(id)
    keepDeclared(shape)
    if (source?.holds === 'json' || shape.kinds === 0) return { type, holds: true }
    if (source?.holds === 'no-members') return { type, holds: shape.kinds === KIND.struct && !hasMembers(shape) }
    if (source?.holds === 'no-items') {
      dropOutliers(shape)
      if (shape.kinds === KIND.text) delete source.holds
      return { type, holds: shape.kinds === KIND.text }
    }
    if (!shape.isTyped && shape.declaredKinds === 0) shape.kinds &= familyOf(type)
    if (shape.kinds === 0) return { type, holds: true }
    if (typeof type !== 'string') return this.#mergeNested(type, shape, path)
    const widened = widenedType(type, shape)
    if (widened !== null && widened !== type) this.changes.push({ text: `widened ${path} to ${widened}` })
    return { type: widened ?? type, holds: widened !== null }
  }

  #mergeNested(type: Exclude<Type, string>, shape: Shape, path: string): { type: Type; holds: boolean } {
    if (shape.kinds & ~familyOf(type)) return { type, holds: false }
    if (type.type === 'struct') {
      const fieldsMax = shape.isTyped || type.fields.length > STRUCT_FIELDS_MAX ? COLUMNS_MAX : STRUCT_FIELDS_MAX
      const { fields, isComplete } = this.#struct(type.fields, shape, { path: `${path}.`, reserved: [], fieldsMax })
      return { type: { ...type, fields }, holds: isComplete }
    }
    const items = type.type === 'list' ? shape.items() : shape.mapValues()
    if (items === null) return { type, holds: false }
    const merged = this.#merge(itemOf(type), items, `${path}[]`)
    return {
      ...merged,
      type: type.type === 'list' ? { ...type, element: merged.type } : { ...type, value: merged.type },
    }
  }

  #newType(id: number, shape: Shape, { isCompanion = false } = {}): Type {
    keepDeclared(shape)
    dropOutliers(shape)
    if (shape.kinds === 0) return this.#marked(id, 'no-items')
    if (shape.isDeclaredMap && !(shape.kinds & ~OBJECTS)) return this.#declaredMap(shape.mapValues())
    if (shape.kinds === KIND.struct && !hasMembers(shape)) return this.#marked(id, 'no-members')
    const type = columnTypeOf(shape)
    if (type.is === 'scalar' || type.is === 'decimal') return this.#newScalar(id, { type, shape, isCompanion })
    if (type.is === 'struct') {
      const scope = { path: '', reserved: [], fieldsMax: COLUMNS_MAX, isNew: true }
      const { fields } = this.#struct([], shape, scope)
      return fields.length > 0 ? { type: 'struct', fields } : this.#marked(id, 'json')
    }
    const itemsOf = (itemId: number): Type => this.#newType(itemId, type.items, { isCompanion })
    if (type.is === 'map') return this.#newMap(itemsOf)
    const elementId = this.#newId()
    return { type: 'list', 'element-id': elementId, 'element-required': false, element: itemsOf(elementId) }
  }

  #newScalar(id: number, { type, shape, isCompanion }: { type: Scalar; shape: Shape; isCompanion: boolean }): Type {
    const hasNoScale = shape.kinds === KIND.decimal && shape.digits.integer === Number.POSITIVE_INFINITY
    if (type.is === 'decimal') {
      const wide = Math.max(shape.needed.scale, Math.min(WIDE_SCALE, DECIMAL_DIGITS_MAX - shape.needed.integer))
      return isCompanion || hasNoScale
        ? `decimal(${DECIMAL_DIGITS_MAX}, ${wide})`
        : `decimal(${type.precision}, ${type.scale})`
    }
    // The first values have too many digits for any decimal. They get a companion, so that the later ones are still
    // numbers.
    if (hasNoScale && !isCompanion) return `decimal(${DECIMAL_DIGITS_MAX}, ${WIDE_SCALE})`
    const isDouble = !isCompanion && (shape.kinds & (KIND.float | KIND.double)) !== 0
    const isText = type.caveat === 'rounded' ? !isDouble : type.caveat !== null && isCompanion
    if (type.name === 'JSON' || (isText && (type.caveat === 'mixed' || !shape.isTyped))) return this.#marked(id, 'json')
    return isText ? 'string' : TYPES[type.name]
  }

  /** An object that outgrows its column has keys that are data, and values of any type. */
  #companionType(id: number, shape: Shape, first: Type): Type {
    const isObject = familyOf(first) === OBJECTS && (shape.kinds & ~OBJECTS) === 0
    if (isObject) return this.#newMap((valueId) => this.#marked(valueId, 'json'))
    return this.#newType(id, shape, { isCompanion: true })
  }

  /** Values of no declared type may have any. */
  #declaredMap(values: Shape): Type {
    return this.#newMap((id) => (values.declaredKinds === 0 ? this.#marked(id, 'json') : this.#newType(id, values)))
  }

  #newMap(valuesOf: (id: number) => Type): Type {
    const [keyId, valueId] = [this.#newId(), this.#newId()]
    return {
      type: 'map',
      'key-id': keyId,
      key: 'string',
      'value-id': valueId,
      'value-required': false,
      value: valuesOf(valueId),
    }
  }

  #marked(id: number, holds: NonNullable<Source['holds']>): 'string' {
    this.#source({ id }).holds = holds
    return 'string'
  }

  #suffixOf({ id, type }: Slot): string {
    if (typeof type !== 'string') return type.type === 'list' ? this.#suffixOf(itemOf(type)) : type.type
    return this.sources.get(id)?.holds === 'json' ? 'json' : type.replace(/\(.*/, '')
  }

  #rename(index: number, wanted: string, scope: Scope): void {
    const { fields, path } = scope
    const name = freeName(wanted, { ...scope, fields: fields.toSpliced(index, 1) })
    this.changes.push({ text: `renamed ${path}${fields[index]!.name} to ${name}` })
    fields[index] = { ...fields[index]!, name }
  }

  #source({ id }: { readonly id: number }): Source {
    if (!this.sources.has(id)) this.sources.set(id, {})
    return this.sources.get(id)!
  }

  #namedBy(): Pick<Source, 'namedBy'> {
    return Number.isNaN(this.#schemaId) ? {} : { namedBy: this.#schemaId }
  }

  #newId(): number {
    this.#idsLeft--
    return ++this.lastColumnId
  }
}

type Scalar = Extract<ColumnType, { is: 'scalar' | 'decimal' }>

/** A struct that is being changed. */
interface Scope {
  readonly fields: Field[]
  /** Empty, or ends with a dot. */
  readonly path: string
  readonly reserved: readonly string[]
  readonly fieldsMax: number
  readonly isNew?: boolean
}

/** Returns the type, promoted if necessary, or null if no promotion of it holds the shape's values. */
function widenedType(type: PrimitiveType, shape: Shape): PrimitiveType | null {
  const decimal = decimalOf(type)
  if (decimal !== null) {
    const { kinds, digits, needed } = shape
    const { precision, scale } = decimal
    if (kinds & ~EXACT_NUMBERS || needed.scale > scale || needed.integer + scale > DECIMAL_DIGITS_MAX) return null
    const wanted = Math.min(DECIMAL_DIGITS_MAX, digits.integer + scale)
    return wanted > precision ? `decimal(${wanted}, ${scale})` : type
  }
  if (type === 'string' && shape.isTyped)
    return shape.kinds & (KIND.bytes | KIND.list | OBJECTS | KIND.json) ? null : type
  const wanted = columnTypeOf(shape)
  if (wanted.is !== 'scalar' || wanted.caveat !== null || wanted.name === 'JSON') return null
  const other = TYPES[wanted.name]
  if (other === type || (type === 'long' && other === 'int') || (type === 'time' && wanted.name === 'TIME')) return type
  if (type === 'double' && !(shape.kinds & ~(KIND.int32 | KIND.safeInteger | KIND.float))) return type
  return (type === 'int' && other === 'long') || (type === 'float' && other === 'double') ? other : null
}

function outgrownBy(column: Field, { path, type }: { path: string; type: Type }): Outgrown | undefined {
  const isExact = typeof column.type === 'string' && /^(int|long|decimal)/.test(column.type)
  if (!isExact || column.required || familyOf(type) !== NUMBERS) return undefined
  return { id: column.id, path: path + column.name, type: type as PrimitiveType }
}

/** The kinds of the JSON values that a column of this type may hold. */
function familyOf(type: Type): number {
  if (typeof type !== 'string') return type.type === 'list' ? FAMILIES.list : FAMILIES.object
  if (type === 'string' || type === 'boolean') return FAMILIES[type === 'string' ? 'text' : type]
  return /^(int|long|float|double|decimal)/.test(type) ? FAMILIES.number : 0
}

/** Forgets the JSON types that the JSON Schema does not allow, so that such records are rejected. */
function keepDeclared(shape: Shape): void {
  if (shape.declaredKinds === 0) return
  for (const family of Object.values(FAMILIES)) if (!(shape.declaredKinds & family)) shape.kinds &= ~family
}

/** Values that a column has rejected for their JSON type do not count, so that they cannot outnumber its valid ones. */
function dropOutliers(shape: Shape): void {
  if (shape.declaredKinds !== 0) return
  const counts = Object.entries(shape.counts)
    .map(([name, count]) => ({ family: FAMILIES[name as keyof typeof FAMILIES], count }))
    .filter(({ family }) => shape.kinds & family)
  const total = counts.reduce((sum, { count }) => sum + count, 0)
  for (const { family, count } of counts) if (count < SHARE_MIN * total) shape.kinds &= ~family
}

/** Whether the slot has only ever had empty lists and objects. */
export function standsIn({ id, type }: Slot, sources: TableColumns['sources']): boolean {
  if (typeof type !== 'string') return type.type !== 'struct' && standsIn(itemOf(type), sources)
  return sources.get(id)?.holds?.startsWith('no-') === true
}

function hasMembers({ fields }: Shape): boolean {
  return fields.values().some(({ shape }) => shape.kinds !== 0)
}

export function itemOf(type: Exclude<Type, string | StructType>): Slot {
  return type.type === 'list'
    ? { id: type['element-id'], type: type.element }
    : { id: type['value-id'], type: type.value }
}

function fieldCount(type: Type): number {
  if (typeof type === 'string') return 0
  if (type.type === 'struct') return type.fields.reduce((sum, field) => sum + 1 + fieldCount(field.type), 0)
  return (type.type === 'list' ? 1 : 2) + fieldCount(itemOf(type).type)
}

export function typeName(type: Type): string {
  return typeof type === 'string' ? type : type.type
}

/**
 * Iceberg finds columns by dotted paths, and refuses a schema in which the column `a.b` is beside the field `b` of `a`.
 */
function columnName(field: string): string {
  return field.replace(/[.\p{Cc}]/gu, '_') || '_'
}

/**
 * Most engines ignore the case of names, so a name that is taken gets a suffix. The reader for merging cannot assign
 * `__proto__`.
 */
export function freeName(
  field: string,
  { fields, reserved }: { fields: readonly Field[]; reserved: readonly string[] },
): string {
  const taken = new Set([...fields.map(({ name }) => name), ...reserved, '__proto__'].map((name) => name.toLowerCase()))
  const base = columnName(field)
  let name = base
  for (let suffix = 1; taken.has(name.toLowerCase()); suffix++) name = `${base}_${suffix}`
  return name
}
