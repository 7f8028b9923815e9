/**
 * Protobuf decodes with the reader schema alone, and never compares it with the writer's. If a field's type has
 * changed, it truncates an int64 to an int32, misreads a sint32, keeps the last item of a list, or skips the field.
 * This module detects such values.
 */
import { isBytes } from '@ottla/base'
import protobuf, { type Field, type Type } from 'protobufjs'
import { FormatError } from '../byte-reader.ts'
import type { Properties } from '../exact-values.ts'
import { decodeMessage, entriesOf, isMapEntry } from './protobuf-reader.ts'
import { isClosed } from './protobuf-schema.ts'

/** Throws FormatError if the reader schema would read a different value than was written. */
export type Check = (bytes: Buffer) => void

/** A field, or the key or value of a map, together with its values in one message. */
interface Values {
  readonly type: string
  readonly message: Type | null
  readonly items: readonly unknown[]
  /** Whether the field is a list. In a list, a zero differs from a missing value. */
  readonly isList?: boolean
}

/** Returns a check that has no per-record cost if the schemas differ only in added, removed and renamed fields. */
export function resolutionCheck(written: Type, wanted: Type): Check {
  if (isAlike(written, wanted, new Set())) return () => {}
  return (bytes) => {
    const [before, after] = [written, wanted].map((message) => {
      return { type: message.name, message, items: [decodeMessage(message, bytes)] }
    })
    compare(before!, after!, wanted.name)
  }
}

function isAlike(written: Type, wanted: Type, seen: Set<string>): boolean {
  const pair = `${written.fullName} ${wanted.fullName}`
  if (seen.has(pair)) return true
  seen.add(pair)
  return written.fieldsArray.every((field) => {
    const other = wanted.fieldsById[field.id]
    if (other === undefined) return true
    if (formOf(field) !== formOf(other)) return false
    const [from, to] = [valueField(field), valueField(other)]
    const [fromType, toType] = [from.resolvedType, to.resolvedType]
    if (fromType instanceof protobuf.Type) return toType instanceof protobuf.Type && isAlike(fromType, toType, seen)
    if (fromType === null) return from.type === to.type
    if (!(toType instanceof protobuf.Enum)) return false
    return !isClosed(toType) || Object.values(fromType.values).every((number) => number in toType.valuesById)
  })
}

function formOf(field: Field): string {
  const keyType = keyTypeOf(field)
  if (keyType !== null) return `map by ${keyType}`
  // An optional field has its own synthetic oneof.
  const oneof = field.partOf !== null && field.partOf.oneof.length > 1 ? field.partOf.name : ''
  return `${field.repeated} ${field.delimited} ${oneof}`
}

function keyTypeOf(field: Field): string | null {
  if (field instanceof protobuf.MapField) return field.keyType
  return isMapEntry(field) ? field.resolvedType.fields['key']!.type : null
}

function valueField(field: Field): Field {
  return isMapEntry(field) ? field.resolvedType.fields['value']! : field
}

function compare(before: Values, after: Values, path: string): void {
  const changed = (): FormatError =>
    new FormatError(`${path} was written as ${before.type}, and the reader schema would change its value`)
  if (before.isList && after.isList && before.items.length !== after.items.length) throw changed()
  // Bytes may hold an encoded message.
  const isEmbedded =
    (before.message === null) !== (after.message === null) && [before.type, after.type].includes('bytes')
  for (let index = 0; index < Math.max(before.items.length, after.items.length); index++) {
    const [from, to] = [before.items[index], after.items[index]]
    if (isEmbedded && from !== undefined && to !== undefined) continue
    if (before.message === null || after.message === null || from === undefined || to === undefined) {
      if (scalarText(from) !== scalarText(to)) throw changed()
      continue
    }
    for (const field of before.message.fieldsArray) {
      const other = after.message.fieldsById[field.id]
      if (other === undefined) continue
      const asMap = keyTypeOf(field) !== null || keyTypeOf(other) !== null
      const [written, read] = [valuesOf(field, from as Properties, asMap), valuesOf(other, to as Properties, asMap)]
      for (const [part, values] of written.entries()) compare(values, read[part] ?? NO_VALUES, `${path}.${other.name}`)
    }
  }
}

const NO_VALUES: Values = { type: '', message: null, items: [] }

/**
 * Returns the values of a field and, for a map, its keys, both in key order. With `asMap`, a list of entries is treated
 * as a map.
 */
function valuesOf(field: Field, message: Properties, asMap: boolean): Values[] {
  const value = Object.hasOwn(message, field.name) ? message[field.name] : undefined
  if (field instanceof protobuf.MapField) return mapValues(field.keyType, field, entriesOf(field, value ?? {}))
  const items = value === undefined ? [] : field.repeated ? (value as unknown[]) : [value]
  const { 1: key, 2: item } = field.resolvedType instanceof protobuf.Type ? field.resolvedType.fieldsById : {}
  if (!asMap || !field.repeated || key === undefined || item === undefined) return [fieldValues(field, items)]
  const entries = (items as Properties[]).map((one) => [String(one[key.name]), one[item.name] ?? undefined] as const)
  // A map keeps only the last entry for each key, whereas a list keeps all entries.
  return mapValues(key.type, item, isMapEntry(field) ? [...new Map(entries)] : entries)
}

function mapValues(keyType: string, value: Field, entries: readonly (readonly [string, unknown])[]): Values[] {
  const sorted = entries.toSorted(([a], [b]) => (a < b ? -1 : 1))
  const [keys, items] = [sorted.map(([key]) => key), sorted.map(([, item]) => item)]
  return [fieldValues(value, items), { type: keyType, message: null, items: keys }]
}

function fieldValues({ type, resolvedType, repeated }: Field, items: readonly unknown[]): Values {
  return {
    type: resolvedType?.name ?? type,
    message: resolvedType instanceof protobuf.Type ? resolvedType : null,
    items,
    isList: repeated,
  }
}

/**
 * Returns the same text for equal values of different types. A missing value is equal to zero and to the empty string.
 */
function scalarText(value: unknown): string {
  if (value instanceof protobuf.Message) return 'a message'
  if (typeof value === 'string' || isBytes(value)) return Buffer.from(value).toString('hex')
  const number = typeof value === 'boolean' ? String(Number(value)) : String(value ?? 0)
  return number === '0' ? '' : `number ${number}`
}
