/**
 * Encodes application values as Protobuf messages. A value that does not match, or a field that the message lacks, is
 * an error.
 */
import { getOrInsert, isBytes, nearest } from '@ottla/base'
import { msOfDate } from '@ottla/base/time'
import protobuf, { type Field } from 'protobufjs'
import { decimalParts, isDecimalInput } from '../connect-types.ts'
import { bytesOfInteger, precisionOf } from '../decimal-text.ts'
import { HEX_BYTES } from '../display/json-values.ts'
import { float32, hasProperties, isInstance, type Properties, utf8Text } from '../exact-values.ts'
import { fromJson, type Input } from '../json-input.ts'
import { isOverridden, renamedFields } from '../legacy/field-names.ts'
import { timeFromText } from '../time-text.ts'
import { errorWithin, ValueError, wrongType } from '../value-error.ts'
import { rounded, withoutScale } from '../written-number.ts'
import { fieldNames } from './field-names.ts'
import { isDecimalMessage, isMapEntry, UNKNOWN_FIELDS } from './protobuf-reader.ts'
import { isClosed } from './protobuf-schema.ts'

const NANOS_PER_MS = 1_000_000n
const NANOS_PER_SECOND = 1_000_000_000n
/** The range of a Timestamp in timestamp.proto: the years 1 to 9999. */
const SECONDS_MIN = -62_135_596_800n
const SECONDS_MAX = 253_402_300_799n
/** The same nesting limit as in protobufjs. It prevents infinite recursion on circular values. */
const DEPTH_MAX = 100

/** The fields of a message by each name that a value may use. */
interface Names {
  readonly fields: ReadonlyMap<string, Field>
  readonly json: ReadonlyMap<Field, string>
  /** Maps a JSON name to the legacy name of its field if they differ, and the reverse. */
  readonly otherNames: ReadonlyMap<string, string>
  /** protobufjs recomputes a full name on each access. */
  readonly isTimestamp: boolean
}

/** A 64-bit integer, as protobufjs takes it. */
type Halves = Record<'low' | 'high', number>

export class MessageWriter {
  readonly #input: Input
  readonly #names = new Map<protobuf.Type, Names>()

  constructor(input: Input) {
    this.#input = input
  }

  /** Throws ValueError if the value does not match the message type. */
  write(type: protobuf.Type, value: unknown): Uint8Array {
    return type.encode(this.#message(type, value, 0) as unknown as protobuf.Message).finish()
  }

  #message(type: protobuf.Type, value: unknown, depth: number): Properties {
    if (depth > DEPTH_MAX) throw new ValueError('the values are nested too deeply')
    if (!hasProperties(value) && this.#namesOf(type).isTimestamp) return timestamp(value)
    if (isDecimalInput(value) && isDecimalMessage(type)) return decimal(type, value)
    if (!hasProperties(value)) throw wrongType(`an object (${type.name})`, value)
    if (
      ['number', 'bigint'].includes(typeof rounded(value['value'])) &&
      !('scale' in value) &&
      isDecimalMessage(type)
    ) {
      const { value: number, ...others } = value
      return this.#message(type, { ...decimal(type, number), ...others }, depth)
    }
    const names = this.#namesOf(type)
    // Without a prototype, protobufjs cannot mistake an inherited `constructor` for a field.
    const stored: Record<string, unknown> = Object.create(null)
    for (const [name, given] of [...Object.entries(value), ...gettersOf(names, value)]) {
      if (given === undefined || given === null) continue
      if (name === UNKNOWN_FIELDS && this.#input !== 'values') {
        stored['$unknowns'] = [part(name, () => unknownFields(type, given))]
        continue
      }
      const field = names.fields.get(name)
      if (isOverridden(value, name, names.otherNames.get(name))) continue
      if (field === undefined) throw unknownField(name, { type, names })
      if (field.name in stored)
        throw new ValueError('the field is set twice, by its Protobuf name and its JSON name', [name])
      stored[field.name] = part(name, () => this.#field(field, given, depth + 1))
    }
    check(type, stored)
    if (names.isTimestamp) part('seconds', () => checkSeconds(stored['seconds'] as Halves | undefined))
    return stored
  }

  #namesOf(type: protobuf.Type): Names {
    return getOrInsert(this.#names, type, () => namesOf(type))
  }

  #field(field: Field, value: unknown, depth: number): unknown {
    if (field instanceof protobuf.MapField) {
      if (!hasProperties(value)) throw wrongType('an object', value)
      const items = Object.entries(value).map(([name, item]) => {
        return [checkedKey(field.keyType, name), part(name, () => this.#single(field, item, depth))] as const
      })
      return Object.fromEntries(items)
    }
    if (!field.repeated) return this.#single(field, value, depth)
    if (isMapEntry(field)) return this.#entries(field.resolvedType, value, depth)
    if (!Array.isArray(value)) throw wrongType('a list', value)
    return value.map((item, index) => part(index, () => this.#single(field, item, depth)))
  }

  #entries({ fields }: protobuf.Type, value: unknown, depth: number): unknown {
    if (!hasProperties(value)) throw wrongType('an object', value)
    const [keyField, valueField] = [fields['key']!, fields['value']!]
    return Object.entries(value).map(([name, item]) => {
      const text = checkedKey(keyField.type, name)
      const key = keyField.type === 'string' ? text : keyField.type === 'bool' ? text === 'true' : BigInt(text)
      return { key: scalar(keyField.type, key), value: part(name, () => this.#single(valueField, item, depth)) }
    })
  }

  #single({ type, resolvedType }: Field, value: unknown, depth: number): unknown {
    if (resolvedType instanceof protobuf.Type) return this.#message(resolvedType, value, depth)
    if (resolvedType instanceof protobuf.Enum) return enumValue(resolvedType, withoutScale(value))
    return scalar(type, fromJson(type, value, this.#input))
  }
}

function decimal(type: protobuf.Type, value: unknown): Properties {
  const { unscaled, scale } = decimalParts(value)
  const precision = 'precision' in type.fields ? { precision: precisionOf(unscaled) } : {}
  return { value: bytesOfInteger(unscaled), scale, ...precision }
}

/** They follow the known fields, so one with the number of a known field would replace its value. */
function unknownFields({ name, fieldsById }: protobuf.Type, hex: unknown): Buffer {
  if (typeof hex !== 'string' || !HEX_BYTES.test(hex)) throw wrongType('bytes like "0x0801"', hex)
  const bytes = Buffer.from(hex.slice(2), 'hex')
  for (const reader = protobuf.Reader.create(bytes); reader.pos < reader.len;) {
    const id = skipField(reader)
    const field = fieldsById[id]
    // A number that a closed enum lacks is an unknown field too.
    if (field !== undefined && !(field.resolvedType instanceof protobuf.Enum && isClosed(field.resolvedType)))
      throw new ValueError(`${name} has a field with the number ${id}. Set ${field.name} instead`)
  }
  return bytes
}

/** Returns the field's number. */
function skipField(reader: protobuf.Reader): number {
  try {
    const tag = reader.uint32()
    reader.skipType(tag & 7, 0, tag >>> 3)
    return tag >>> 3
  } catch {
    throw new ValueError('the bytes are not Protobuf fields')
  }
}

function namesOf(type: protobuf.Type): Names {
  const json = fieldNames(type, 'json')
  const all = [json, fieldNames(type, 'legacy'), fieldNames(type, 'proto')]
  return {
    json,
    isTimestamp: type.fullName === '.google.protobuf.Timestamp',
    otherNames: new Map(
      renamedFields(json).flatMap(
        ([a, b]) =>
          [
            [a, b],
            [b, a],
          ] as const,
      ),
    ),
    fields: new Map(all.flatMap((names) => Array.from(names, ([field, name]) => [name, field] as const))),
  }
}

/** Returns the fields that a class instance exposes only through getters, with their values. */
function gettersOf({ fields }: Names, value: Properties): (readonly [string, unknown])[] {
  if (!isInstance(value)) return []
  const seen = new Set(Object.keys(value).map((name) => fields.get(name)))
  return [...fields].flatMap(([name, field]) => {
    if (seen.has(field) || !hasGetter(value, name)) return []
    seen.add(field)
    return [[name, value[name]] as const]
  })
}

function hasGetter(value: object | null, name: string): boolean {
  if (value === null) return false
  return (
    Object.getOwnPropertyDescriptor(value, name)?.get !== undefined || hasGetter(Object.getPrototypeOf(value), name)
  )
}

function unknownField(name: string, { type, names }: { type: protobuf.Type; names: Names }): ValueError {
  const meant = nearest(name, [...names.json.values()])
  return new ValueError(`${type.name} has no such field${meant === null ? '' : `: did you mean "${meant}"?`}`, [name])
}

function check(type: protobuf.Type, stored: Properties): void {
  for (const field of type.fieldsArray) {
    if (field.required && !Object.hasOwn(stored, field.name)) throw new ValueError('a value is missing', [field.name])
  }
  for (const { name, oneof } of type.oneofsArray) {
    const given = oneof.filter((one) => Object.hasOwn(stored, one))
    if (given.length > 1) throw new ValueError(`only one of ${given.join(' and ')} may be set (oneof ${name})`)
  }
}

/** Returns the result of `make`, and adds the field's name to the path of its error. */
export function part<T>(name: string | number, make: () => T): T {
  try {
    return make()
  } catch (error) {
    throw errorWithin(name, error)
  }
}

/** Object keys are strings, even if the map's keys are numbers. */
function checkedKey(keyType: string, name: string): string {
  if (keyType === 'string') return part(name, () => utf8Text(name))
  // `007` would be read as `7`, and might replace that entry.
  const form = keyType === 'bool' ? /^(true|false)$/ : /^(0|-?[1-9]\d{0,19})$/
  if (!form.test(name)) throw new ValueError(`expected a key of type ${keyType}`, [name])
  if (keyType !== 'bool') integer(keyType, BigInt(name))
  return name
}

function scalar(type: string, value: unknown): unknown {
  switch (type) {
    case 'string':
      return utf8Text(value)
    case 'bool':
      return checked(typeof value === 'boolean', 'true or false', value)
    case 'bytes':
      return checked(isBytes(value), 'a Buffer', value)
    case 'double':
      return checked(typeof rounded(value) === 'number', 'a number', rounded(value))
    case 'float':
      return float32(rounded(value))
    default:
      return integer(type, value)
  }
}

function checked(fits: boolean, needed: string, value: unknown): unknown {
  if (!fits) throw wrongType(needed, value)
  return value
}

/** An open enum also accepts a number that has no name in the schema, because a newer schema may define it. */
function enumValue(type: protobuf.Enum, value: unknown): unknown {
  const { name, values, valuesById } = type
  const number = typeof value === 'string' && Object.hasOwn(values, value) ? values[value] : value
  const fits = typeof number === 'number' && (number | 0) === number && (number in valuesById || !isClosed(type))
  if (!fits) throw wrongType(`one of ${Object.keys(values).join(', ')} (${name})`, value)
  return number
}

/** protobufjs takes a 64-bit integer as its low and high 32-bit halves. */
function integer(type: string, value: unknown): unknown {
  const bits = type.endsWith('64') ? 64 : 32
  const isUnsigned = /^u|^fixed/.test(type)
  const needed = `${isUnsigned ? 'an unsigned' : 'a'} ${bits}-bit integer`
  if (!Number.isSafeInteger(value) && typeof value !== 'bigint') throw wrongType(needed, value)
  const exact = BigInt(value as number | bigint)
  const stored = isUnsigned ? BigInt.asUintN(bits, exact) : BigInt.asIntN(bits, exact)
  if (stored !== exact) throw wrongType(needed, value)
  if (bits === 32) return Number(exact)
  const [low, high] = [BigInt.asIntN(32, exact), BigInt.asIntN(32, exact >> 32n)]
  return { low: Number(low), high: Number(high), unsigned: isUnsigned }
}

function checkSeconds({ low, high }: Halves = { low: 0, high: 0 }): void {
  const seconds = (BigInt(high) << 32n) + BigInt(low >>> 0)
  if (seconds < SECONDS_MIN || seconds > SECONDS_MAX)
    throw new ValueError(`a Timestamp is within the years 1 to 9999, but ${seconds} seconds are not. Check the unit`)
}

function timestamp(value: unknown): Properties {
  const ms = msOfDate(value)
  if (ms === null && typeof value !== 'string') throw wrongType('a Date', value)
  const nanos = ms === null ? timeFromText(value as string, { of: 'instant', digits: 9 }) : BigInt(ms) * NANOS_PER_MS
  const part = ((nanos % NANOS_PER_SECOND) + NANOS_PER_SECOND) % NANOS_PER_SECOND
  return { seconds: integer('int64', (nanos - part) / NANOS_PER_SECOND), nanos: Number(part) }
}
