/** Parses the types that a user states for fields, and changes a table's columns to them. */
import { isDeepStrictEqual } from 'node:util'
import { DECIMAL_DIGITS_MAX } from '@ottla/sql/columns'
import { decimalOf, type Field, type PrimitiveType, type Type } from '../format/schema.ts'
import { TableError } from '../format/table-error.ts'
import { displacedBy } from '../legacy/displaced-columns.ts'
import { freeName, itemOf, RESERVED_NAMES, standsIn, typeName } from './evolution.ts'
import { companionsOf, type Retyped, retired, retyped, withSiblings } from './retyping.ts'
import { fieldNamesOf, type Source, type TableColumns, valueColumnsIn } from './table-columns.ts'

export interface StatedType {
  /** As the user wrote it. */
  readonly text: string
  /** The fields that lead to the column. `isList` means that the next one is in its items. */
  readonly parents: readonly { readonly name: string; readonly isList: boolean }[]
  readonly name: string
  readonly container: 'list' | 'map' | null
  readonly scalar: PrimitiveType | 'json'
}

const SCALARS = ['boolean', 'int', 'long', 'double', 'date', 'time', 'timestamp', 'timestamptz', 'string', 'json']

/** Parses `PATH=TYPE`, such as `items[].price=decimal(9,2)`. Returns the problem if it is invalid. */
export function parseStatedType(text: string): StatedType | string {
  const [, path, written] = /^(.+)=([^=]+)$/s.exec(text) ?? []
  if (path === undefined) return 'expected FIELD=TYPE, such as total=double'
  const type = written!.toLowerCase().replaceAll(' ', '')
  const [, container = null, item = type] = /^(list|map)<(.+)>$/.exec(type) ?? []
  const { precision = 0, scale = 0 } = decimalOf(item as Type) ?? {}
  const isDecimal = precision > 0 && precision <= DECIMAL_DIGITS_MAX && scale <= precision
  if (!isDecimal && !SCALARS.includes(item))
    return `the types are ${SCALARS.join(', ')}, decimal(P,S) with at most ${DECIMAL_DIGITS_MAX} digits, and list<TYPE> and map<TYPE> of these`
  const steps = path.split('.').map((step) => ({ name: step.replace(/\[]$/, ''), isList: step.endsWith('[]') }))
  if (steps.some(({ name }) => name === '')) return 'a name in the path is empty'
  if (RESERVED_NAMES.includes(steps[0]!.name)) return `${steps[0]!.name} is not a field of the value`
  const { name, isList } = steps.pop()!
  if (isList) return `write the type of a list as ${name}=list<TYPE>`
  const scalar = (isDecimal ? `decimal(${precision}, ${scale})` : item) as StatedType['scalar']
  return { text, parents: steps, name, container: container as StatedType['container'], scalar }
}

/** Returns null if the table already has the type. Throws TableError if it cannot get it. */
export function withStatedType(before: TableColumns, stated: StatedType): Retyped | null {
  const { sources } = before
  const find = (fields: readonly Field[], name: string): Field | undefined =>
    fields.find((one) => one.name === name && fieldNamesOf(one, sources).length > 0) ??
    fields.find((one) => fieldNamesOf(one, sources).includes(name))
  let siblings: readonly Field[] = valueColumnsIn(before.schema)
  for (const [depth, { name, isList }] of stated.parents.entries()) {
    const parent = find(siblings, name)
    if (parent === undefined) return added(before, { ...stated, parents: stated.parents.slice(depth), siblings })
    if (standsIn(parent, sources)) return withStatedType(retired(before, [parent]).columns, stated)
    const items = typeof parent.type !== 'string' && parent.type.type === 'list' ? parent.type.element : null
    const type = isList ? items : parent.type
    if (type === null || typeof type === 'string' || type.type !== 'struct')
      throw cannotState(stated, `the column "${parent.name}" is not ${isList ? 'a list of structs' : 'a struct'}`)
    siblings = type.fields
  }
  const column = find(siblings, stated.name)
  if (column === undefined) return added(before, { ...stated, parents: [], siblings })
  if (standsIn(column, sources)) return withStatedType(retired(before, [column]).columns, stated)
  const collected = sources.get(column.id)?.collected ?? []
  const displaced = typeof column.type === 'string' ? displacedBy(column, { siblings, sources }) : []
  const others = [
    ...companionsOf(column, { siblings, sources }),
    ...displaced.filter(({ id }) => !collected.includes(id)),
  ]
  return changed(before, { stated, column, others })
}

/** `others` are the further columns that have values of the field. */
function changed(
  before: TableColumns,
  { stated, column, others }: { stated: StatedType; column: Field; others: readonly Field[] },
): Retyped | null {
  const { type, source } = scalarOf(stated)
  const isNested = typeof column.type !== 'string'
  const slot = isNested && column.type.type !== 'struct' ? itemOf(column.type) : column
  const isAlike = (isNested ? typeName(column.type) : null) === stated.container && others.length === 0
  const known = before.sources.get(slot.id)
  if (isAlike && known?.holds === source.holds && isPromotion(slot.type, type)) {
    const sources = new Map(before.sources).set(slot.id, { ...known, ...source })
    sources.set(column.id, { ...sources.get(column.id), isStated: true })
    const isSame = isPromotion(type, slot.type)
    if (isSame && isDeepStrictEqual(sources, before.sources)) return null
    const change = (fields: readonly Field[]) => fields.map((one) => (one.id === column.id ? { ...one, type } : one))
    const changes = [{ text: `stated ${stated.text}` }]
    if (isSame) return { columns: { ...before, sources }, changes }
    // Only a rewrite can get back the values that an earlier, narrower type has left behind.
    if (!isNested && !known?.isPartial)
      return {
        columns: { ...before, sources, schema: withSiblings(before.schema, { id: column.id, change }) },
        changes,
      }
  }
  const nested = [column, ...others].find((one) => typeof one.type !== 'string')
  if (nested !== undefined || stated.container !== null || column.required) {
    const what = column.required ? 'is required' : `has the type ${typeName((nested ?? column).type)}`
    throw cannotState(
      stated,
      `the column "${(nested ?? column).name}" ${what}, and only optional scalars are converted. Drop it with another engine, or sync into a new table`,
    )
  }
  return retyped(before, { id: column.id, type, source })
}

/** Adds the column, within new columns for `parents`, to the struct that has `siblings`. */
function added(before: TableColumns, stated: StatedType & { readonly siblings: readonly Field[] }): Retyped {
  const { parents, container, siblings } = stated
  const sources = new Map(before.sources)
  let { lastColumnId } = before
  const listOf = (element: Type): Type => ({
    type: 'list',
    'element-id': ++lastColumnId,
    'element-required': false,
    element,
  })
  const mapOf = (value: Type): Type => ({
    type: 'map',
    'key-id': ++lastColumnId,
    key: 'string',
    'value-id': ++lastColumnId,
    'value-required': false,
    value,
  })
  const fieldOf = (name: string, type: Type): Field => ({
    id: ++lastColumnId,
    name: freeName(name, { fields: [], reserved: [] }),
    required: false,
    type,
  })
  const { type, source } = scalarOf(stated)
  let field = fieldOf(stated.name, container === null ? type : container === 'list' ? listOf(type) : mapOf(type))
  if (typeof field.type !== 'string' && field.type.type !== 'struct') sources.set(itemOf(field.type).id, source)
  sources.set(field.id, { fields: [stated.name], ...(container === null ? source : { isStated: true }) })
  for (const { name, isList } of parents.toReversed()) {
    const struct = { type: 'struct', fields: [field] } as const
    field = fieldOf(name, isList ? listOf(struct) : struct)
  }
  const id = (siblings[0] ?? before.schema.fields[0]!).id
  const schema = withSiblings(before.schema, {
    id,
    change: (fields) => {
      if (freeName(field.name, { fields, reserved: [] }) !== field.name)
        throw cannotState(stated, `another column has the name "${field.name}", at least in another case`)
      return fields.toSpliced(siblings.length === 0 ? 0 : fields.indexOf(siblings.at(-1)!) + 1, 0, field)
    },
  })
  return { columns: { schema, sources, lastColumnId }, changes: [{ text: `added ${stated.text}` }] }
}

function scalarOf({ scalar }: StatedType): { type: PrimitiveType; source: Source } {
  return scalar === 'json'
    ? { type: 'string', source: { isStated: true, holds: 'json' } }
    : { type: scalar, source: { isStated: true } }
}

/** Whether the types are equal, or Iceberg can read the one as the other. */
function isPromotion(from: Type, to: Type): boolean {
  const [narrow, wide] = [decimalOf(from), decimalOf(to)]
  if (narrow !== null && wide !== null) return narrow.scale === wide.scale && narrow.precision <= wide.precision
  return from === to || (from === 'int' && to === 'long') || (from === 'float' && to === 'double')
}

export function cannotState({ text }: StatedType, why: string): TableError {
  return new TableError(`Cannot apply --column ${text}: ${why}`, 'unusable')
}
