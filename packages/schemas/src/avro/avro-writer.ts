/**
 * Encodes application values in Avro's binary encoding. A schema is compiled once into functions. A value that does not
 * match is an error that names the field. A field that the schema lacks is also an error, because its value would be
 * lost.
 */
import { isBytes, nearest } from '@ottla/base'
import { msOfDate } from '@ottla/base/time'
import { ByteReader } from '../byte-reader.ts'
import { ByteWriter } from '../byte-writer.ts'
import { decimalParts, isDecimalInput } from '../connect-types.ts'
import { bytesOfInteger, decimalFromText, precisionOf } from '../decimal-text.ts'
import { float32, hasProperties, type Properties, tagOf, utf8Text } from '../exact-values.ts'
import { fromJson, type Input, timeFromJson } from '../json-input.ts'
import { unambiguous, wholeDecimalOf } from '../legacy/prefixed-decimal.ts'
import { plainValues } from '../plain-values.ts'
import { isBase64, jsonBytesReader } from '../text/bytes.ts'
import { timeFromText } from '../time-text.ts'
import { errorWithin, ValueError, wrongType } from '../value-error.ts'
import type { StoredTime } from '../value-maker.ts'
import { parseExact, rounded, withoutScale } from '../written-number.ts'
import { defaultBytes } from './avro-defaults.ts'
import { nestedReader } from './avro-reader.ts'
import type {
  AvroField,
  AvroType,
  EnumType,
  FixedType,
  Logical,
  PrimitiveType,
  RecordType,
  UnionType,
} from './avro-schema.ts'

/** Throws ValueError if the value does not match the type. The output written so far is then invalid. */
export type Write = (to: ByteWriter, value: unknown) => void

const INT_MIN = -(2 ** 31)
const INT_MAX = 2 ** 31 - 1
const LONG_BITS = 64
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i

export function avroWriter(type: AvroType, input: Input = 'values', decimalPrefix?: boolean): Write {
  const hasPrefix = wholeDecimalOf(type, decimalPrefix)?.hasPrefix
  if (type.kind !== 'bytes' || hasPrefix === true) return new Compiler(input).write(type)
  // Confluent's serializers omit the length prefix if the top-level type is `bytes`, with or without a logical type.
  const { logical } = type
  if (logical === null) return (to, value) => to.bytes(bytesFrom(fromJson('bytes', value, input)))
  if (hasPrefix === false) return (to, value) => to.bytes(decimalBytes(logical, withoutScale(value)))
  return (to, value) => to.bytes(unambiguous(decimalBytes(logical, withoutScale(value))))
}

class Compiler {
  readonly #input: Input
  /** The writers of record types are cached, because a record may be recursive. */
  readonly #records = new Map<RecordType, { write: Write | null }>()

  constructor(input: Input) {
    this.#input = input
  }

  write(type: AvroType): Write {
    switch (type.kind) {
      case 'record':
        return this.#record(type)
      case 'array':
        return this.#list(type.items)
      case 'map':
        return this.#map(type.values)
      case 'union':
        return this.#union(type)
      case 'enum':
        return symbolWriter(type)
      case 'fixed':
        return this.#converting(type, fixedWriter(type))
      default:
        return this.#converting(type, primitiveWriter(type))
    }
  }

  #converting(type: PrimitiveType | FixedType, write: Write): Write {
    const input = this.#input
    return input === 'values' ? write : (to, value) => write(to, jsonValue(type, value, input))
  }

  #record(type: RecordType): Write {
    const known = this.#records.get(type)
    if (known !== undefined) return (to, value) => known.write!(to, value)
    const entry: { write: Write | null } = { write: null }
    this.#records.set(type, entry)
    const fields = type.fields.map((field) => ({ name: field.name, write: ignoringMethod(field, this.#field(field)) }))
    const names = new Set(fields.map(({ name }) => name))
    entry.write = (to, given) => {
      const value = type.isDecimal && isDecimalInput(given) ? decimalRecord(given) : given
      if (!isRecord(type, value)) throw wrongType(`an object (${type.name})`, value)
      for (const name in value) if (!names.has(name) && value[name] !== undefined) throw unknownField(name, type)
      for (const { name, write } of fields) {
        try {
          write(to, value[name])
        } catch (error) {
          throw errorWithin(name, error)
        }
      }
    }
    return entry.write
  }

  /**
   * A missing field is written as its default or, without a default, as null if the schema allows that. A default that
   * does not match its type is an error only when it is used.
   */
  #field(field: AvroField): Write {
    const write = this.write(field.type)
    if (field.default === undefined) return write
    let bytes: Buffer | undefined
    return (to, value) => {
      if (value !== undefined) return write(to, value)
      bytes ??= defaultBytes(field)
      to.bytes(bytes)
    }
  }

  #list(items: AvroType): Write {
    const write = this.write(items)
    return (to, value) => {
      if (!Array.isArray(value)) throw wrongType('a list', value)
      if (value.length > 0) to.zigzag(value.length)
      for (let i = 0; i < value.length; i++) {
        try {
          write(to, value[i])
        } catch (error) {
          throw errorWithin(i, error)
        }
      }
      to.zigzag(0)
    }
  }

  #map(values: AvroType): Write {
    const write = this.write(values)
    return (to, value) => {
      if (!hasProperties(value)) throw wrongType('an object', value)
      const entries = Object.entries(value).filter(([, item]) => item !== undefined)
      if (entries.length > 0) to.zigzag(entries.length)
      for (const [name, item] of entries) {
        try {
          to.text(utf8Text(name))
          write(to, item)
        } catch (error) {
          throw errorWithin(name, error)
        }
      }
      to.zigzag(0)
    }
  }

  #union(type: UnionType): Write {
    const writers = type.branches.map((branch) => this.write(branch))
    const branchOf = branchChooser(type, this.#input)
    const nameOf = nameFinder(type, this.#input)
    const hasNames = type.names.some((name) => name !== null)
    const only = onlyBranch(type)
    return (to, given) => {
      const named = nameOf(given)
      const value = named === null ? given : named.value
      if (named === null && hasNames && hasProperties(value)) throw wrongType(`one of ${choices(type)}`, value)
      // An optional value has only one possible branch, so it needs no test unless it turns out not to match.
      const index = named?.index ?? (only >= 0 && value !== null && value !== undefined ? only : branchOf(value))
      if (index < 0) throw wrongType(unionText(type), value)
      try {
        to.zigzag(index)
        writers[index]!(to, value)
      } catch (error) {
        throw named === null && index === only && branchOf(value) < 0 ? wrongType(unionText(type), value) : error
      }
    }
  }
}

/**
 * For `AvroMaker.forBranch`: wraps a value's JSON in the name of its branch, as Avro's own JSON does, if the encoder
 * would otherwise choose another branch.
 */
export function jsonInBranch(union: UnionType, index: number): ((json: string) => string) | null {
  const branch = union.branches[index]!
  if (onlyBranch(union) >= 0 || branch.kind === 'null' || branch.kind === 'array') return null
  const input = { bytesOf: jsonBytesReader(undefined) }
  const [branchOf, nameOf] = [branchChooser(union, input), nameFinder(union, input)]
  const isChosen = (value: unknown): boolean => {
    try {
      return nameOf(value) === null && branchOf(value) === index
    } catch {
      return false
    }
  }
  return (json) => (isChosen(parseExact(json)) ? json : `{"${typeName(branch)}":${json}}`)
}

/** The index of the only branch besides null, or −1. */
function onlyBranch({ branches }: UnionType): number {
  const [only = -1, other] = branches.flatMap(({ kind }, index) => (kind === 'null' ? [] : [index]))
  return other === undefined ? only : -1
}

/**
 * Returns a function that unwraps a value from the name of its branch, and returns null for any other value. In JSON,
 * each branch has a name, and `base64` stands for that of bytes.
 */
function nameFinder(union: UnionType, input: Input): (value: unknown) => { index: number; value: unknown } | null {
  const { branches, names } = union
  const indexes = new Map<string, number>()
  const hasNames = names.some((name) => name !== null)
  for (const [index, branch] of [...branches.entries()].reverse()) {
    if (input !== 'values' && branch.kind !== 'null') indexes.set(typeName(branch), index)
    if (names[index] !== null) indexes.set(typeName(branch), index).set(names[index]!, index)
  }
  const bare = hasNames ? undefined : branches.find(({ kind }) => kind === 'map' || kind === 'record')
  const isField = (key: string): boolean =>
    bare?.kind === 'record' ? bare.fields.some(({ name }) => name === key) : bare !== undefined
  const isOptional = onlyBranch(union) >= 0
  const hasBytes = branches.some((one) => (one.kind === 'bytes' || one.kind === 'fixed') && one.logical === null)
  const branchOf = input !== 'values' && hasBytes && !isField('base64') ? branchChooser(union, 'values') : null
  return (value) => {
    if (indexes.size === 0 || !hasProperties(value)) return null
    if (branchOf !== null && isBase64(value)) {
      const bytes = fromJson('bytes', value, input)
      return branchOf(bytes) < 0 ? null : { index: branchOf(bytes), value: bytes }
    }
    const key = onlyKey(value, { ignoresNulls: hasNames && input !== 'values' })
    const index = key === null || (isOptional && isField(key)) ? undefined : indexes.get(key)
    return index === undefined ? null : { index, value: value[key!] }
  }
}

/**
 * Returns the index of the branch for a value, or −1. A branch that round-trips the value unchanged is preferred to one
 * that converts it.
 */
function branchChooser({ branches }: UnionType, input: Input): (value: unknown) => number {
  const tests = branches.map((branch, index) => ({ branch, index, fits: testOf(branch) }))
  const hasChoice = branches.filter(({ kind }) => kind !== 'null').length > 1
  const unchanged = tests.map(({ branch, index, fits }) => {
    const comesBack = hasChoice ? roundTripTest(branch) : null
    return { branch, index, fits: comesBack === null ? fits : (value: unknown) => fits(value) && comesBack(value) }
  })
  // A double or decimal branch is preferred to a float, because it preserves the full precision of a number.
  const order = [unchanged, tests].flatMap((some) => {
    return some.toSorted((a, b) => Number(a.branch.kind === 'float') - Number(b.branch.kind === 'float'))
  })
  const asItIs = (value: unknown): number | undefined => order.find(({ fits }) => fits(value))?.index
  if (input === 'values') return (value) => asItIs(value) ?? -1
  // A JSON form, such as a string for bytes, selects a branch only if no branch takes the value as it is.
  const forms = order.slice(tests.length)
  return (value) =>
    asItIs(withoutScale(value)) ?? forms.find(({ branch, fits }) => fits(jsonValue(branch, value, input)))?.index ?? -1
}

function jsonValue(type: AvroType, given: unknown, input: Input): unknown {
  const logical = 'logical' in type ? type.logical : null
  if (logical === null) return fromJson(type.kind, given, input)
  const value = withoutScale(given)
  return logical.as === 'time' ? timeFromJson(logical.time, value, input) : value
}

/**
 * Returns a test of whether a matching value round-trips unchanged, or null if the type never converts values. The
 * values of logical types are strings or Dates.
 */
function roundTripTest(type: AvroType): ((value: unknown) => boolean) | null {
  if (type.kind === 'float') return (value) => Math.fround(value as number) === value
  if (!('logical' in type) || type.logical === null) return null
  const write = type.kind === 'fixed' ? fixedWriter(type) : primitiveWriter(type)
  const read = nestedReader(plainValues('bigint'), type)
  const to = new ByteWriter()
  return (value) => {
    if (typeof value !== 'string') return msOfDate(value) !== null
    write(to, value)
    const bytes = to.take()
    try {
      return read(new ByteReader(bytes)) === value
    } catch {
      return false
    }
  }
}

/** Every object inherits methods such as `constructor`, which are not the value of a field of that name. */
function ignoringMethod({ name }: AvroField, write: Write): Write {
  if (!(name in Object.prototype)) return write
  return (to, value) => write(to, typeof value === 'function' ? undefined : value)
}

/** Fields are read by name, so an Error can be encoded without loss as a record that has a `message` field. */
function isRecord({ fields }: RecordType, value: unknown): value is Properties {
  return hasProperties(value) || (tagOf(value) === 'Error' && fields.some(({ name }) => name === 'message'))
}

function decimalRecord(value: unknown): Properties {
  const { unscaled, scale } = decimalParts(value)
  return { scale, value: bytesOfInteger(unscaled) }
}

function typeName(type: AvroType): string {
  return 'name' in type ? type.name : type.kind
}

/** In the JSON of `ottla sql`, the other branches of a union are present, and null. */
function onlyKey(value: Properties, { ignoresNulls }: { ignoresNulls: boolean }): string | null {
  const keys = Object.keys(value)
  const [key, ...others] = !ignoresNulls || keys.length === 1 ? keys : keys.filter((one) => value[one] !== null)
  return key === undefined || others.length > 0 ? null : key
}

function choices({ names }: UnionType): string {
  return names.flatMap((name) => (name === null ? [] : [`{ ${name}: … }`])).join(', ')
}

function unionText({ branches }: UnionType): string {
  return branches.map(typeName).join(' or ')
}

/** A shallow check of whether a value may be of this type. */
function testOf(type: AvroType): (value: unknown) => boolean {
  switch (type.kind) {
    case 'null':
      return (value) => value === null || value === undefined
    case 'array':
      return Array.isArray
    case 'record':
      return (value) => isRecord(type, value) || (type.isDecimal === true && isDecimalInput(value))
    case 'map':
      return hasProperties
    case 'enum':
      return (value) => type.symbols.includes(value as string)
    case 'union':
      // Avro has no unions within unions.
      return () => false
    case 'fixed':
      return partlessTest(fixedWriter(type), type)
    default:
      return partlessTest(primitiveWriter(type), type)
  }
}

const TYPES: Readonly<Partial<Record<AvroType['kind'], string>>> = {
  boolean: 'boolean',
  string: 'string',
  float: 'number',
  double: 'number',
}

/**
 * Tests a scalar type by running its writer and discarding the output. This is slower than a shallow check, because a
 * mismatch throws.
 */
function partlessTest(write: Write, { kind, logical }: PrimitiveType | FixedType): (value: unknown) => boolean {
  const needed = logical === null ? TYPES[kind] : undefined
  if (needed !== undefined) return (value) => typeof rounded(value) === needed
  return (value) => value !== null && value !== undefined && fits(write, value)
}

const NOWHERE = { byte() {}, zigzag() {}, float() {}, double() {}, bytes() {}, text() {} } as unknown as ByteWriter

function fits(write: Write, value: unknown): boolean {
  try {
    write(NOWHERE, value)
    return true
  } catch {
    return false
  }
}

function symbolWriter({ name, symbols }: EnumType): Write {
  const positions = new Map(symbols.map((symbol, index) => [symbol, index]))
  return (to, value) => {
    const position = positions.get(value as string)
    if (position === undefined) throw wrongType(`one of ${symbols.join(', ')} (${name})`, value)
    to.zigzag(position)
  }
}

function fixedWriter({ name, size, logical }: FixedType): Write {
  return (to, value) => {
    const bytes = logical === null ? bytesFrom(value) : fixedBytes(logical, size, value)
    if (bytes.length !== size) throw new ValueError(`expected ${size} bytes for ${name}, got ${bytes.length}`)
    to.bytes(bytes)
  }
}

function fixedBytes(logical: Logical, size: number, value: unknown): Uint8Array {
  if (logical.as === 'uuid') return Buffer.from(uuidFrom(value).replaceAll('-', ''), 'hex')
  const bytes = decimalBytes(logical, value)
  // Sign-extends the value.
  return Buffer.concat([Buffer.alloc(Math.max(0, size - bytes.length), bytes[0]! > 127 ? 255 : 0), bytes])
}

function primitiveWriter({ kind, logical }: PrimitiveType): Write {
  switch (kind) {
    case 'null':
      return (_, value) => {
        if (value !== null && value !== undefined) throw wrongType('null', value)
      }
    case 'boolean':
      return (to, value) => {
        if (typeof value !== 'boolean') throw wrongType('true or false', value)
        to.byte(value ? 1 : 0)
      }
    case 'int':
    case 'long':
      return integerWriter(kind, logical)
    case 'float':
    case 'double':
      return numberWriter(kind)
    case 'bytes':
      return (to, value) => {
        const bytes = logical === null ? bytesFrom(value) : decimalBytes(logical, value)
        to.zigzag(bytes.length)
        to.bytes(bytes)
      }
    default:
      return logical === null ? (to, value) => to.text(utf8Text(value)) : (to, value) => to.text(uuidFrom(value))
  }
}

function integerWriter(kind: 'int' | 'long', logical: Logical | null): Write {
  if (logical?.as === 'time') return (to, value) => to.zigzag(storedTime(logical.time, kind, value))
  return (to, value) => to.zigzag(integerFrom(value, kind))
}

function integerFrom(value: unknown, kind: 'int' | 'long'): number | bigint {
  if (kind === 'int') {
    if (Number.isInteger(value) && Number(value) >= INT_MIN && Number(value) <= INT_MAX) return value as number
    throw wrongType('a 32-bit integer', value)
  }
  if (Number.isSafeInteger(value)) return value as number
  if (typeof value === 'bigint' && BigInt.asIntN(LONG_BITS, value) === value) return value
  throw wrongType('a 64-bit integer', value)
}

/** Accepts the form that plain-values.ts returns, or the stored integer itself. */
function storedTime(time: StoredTime, kind: 'int' | 'long', value: unknown): number | bigint {
  const ms = time.of === 'instant' ? msOfDate(value) : null
  if (ms !== null || typeof value === 'string') {
    const stored = ms === null ? timeOfText(value as string, time) : BigInt(ms) * 10n ** BigInt(time.digits - 3)
    if (BigInt.asIntN(LONG_BITS, stored) !== stored) throw new ValueError('the time is out of range for its type')
    // A number is written much faster than a bigint.
    return Number.isSafeInteger(Number(stored)) ? Number(stored) : stored
  }
  if (typeof value === 'number' || typeof value === 'bigint') return integerFrom(value, kind)
  throw wrongType(time.of === 'instant' ? 'a Date' : `a ${time.of === 'date' ? 'date' : 'time'} as text`, value)
}

/**
 * A string of digits is accepted as the stored integer of a timestamp, but not of a date, where `20260501` would be
 * ambiguous.
 */
function timeOfText(text: string, time: StoredTime): bigint {
  const isTimestamp = time.of === 'instant' || time.of === 'local'
  return isTimestamp && /^-?\d{1,19}$/.test(text) ? BigInt(text) : timeFromText(text, time)
}

function numberWriter(kind: 'float' | 'double'): Write {
  if (kind === 'float') return (to, value) => to.float(float32(rounded(value)))
  return (to, given) => {
    const value = rounded(given)
    if (typeof value !== 'number') throw wrongType('a number', value)
    to.double(value)
  }
}

function bytesFrom(value: unknown): Uint8Array {
  if (isBytes(value)) return value
  throw wrongType('a Buffer', value)
}

function uuidFrom(value: unknown): string {
  if (typeof value === 'string' && UUID.test(value)) return value
  throw wrongType('a UUID', value)
}

function decimalBytes(logical: Logical, value: unknown): Buffer {
  if (logical.as !== 'decimal' || !isDecimalInput(value)) {
    throw wrongType('a decimal number as a string', value)
  }
  const { scale, precision } = logical
  const unscaled = decimalFromText(String(value), scale)
  if (precisionOf(unscaled) > precision) throw wrongType(`a number of ${precision} digits`, value)
  return bytesOfInteger(unscaled)
}

function unknownField(name: string, type: RecordType): ValueError {
  const names = type.fields.map((field) => field.name)
  const meant = nearest(name, names)
  return new ValueError(`${type.name} has no such field${meant === null ? '' : `: did you mean "${meant}"?`}`, [name])
}
