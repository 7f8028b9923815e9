/**
 * Reads the envelopes of Kafka Connect's JsonConverter, `{"schema":…,"payload":…}`, in which each record has its own
 * schema. The schema is translated to Avro's, so that the payload gets the same types as with Confluent's
 * AvroConverter.
 */
import { isUtf8 } from 'node:buffer'
import { type AvroType, type PrimitiveType, parseAvro, type RecordType } from '../avro/avro-schema.ts'
import { FormatError } from '../byte-reader.ts'
import { DECIMAL, VARIABLE_DECIMAL, variableDecimal } from '../connect-types.ts'
import { decimalFromText } from '../decimal-text.ts'
import type { ValueMaker } from '../value-maker.ts'
import { WrittenNumber } from '../written-number.ts'

/** A schema of Connect, as JsonConverter writes it. */
export interface ConnectSchema {
  readonly type: string
  readonly optional: boolean
  readonly name?: string
  readonly field?: string
  readonly parameters?: Readonly<Record<string, string>>
  readonly fields?: readonly ConnectSchema[]
  readonly items?: ConnectSchema
  readonly keys?: ConnectSchema
  readonly values?: ConnectSchema
  /** Whether the schema is known to store a decimal as a number. */
  readonly isNumeric?: boolean
}

export interface Envelope<T> {
  /** The JSON text of the schema. */
  readonly schema: string
  /** The same object for each envelope that has this schema, while it is cached. */
  readonly type: AvroType
  readonly payload: T
}

const START = Buffer.from('{"schema":{"type":')
const SCHEMA_AT = '{"schema":'.length
const SEPARATOR = '},"payload":'
const SCHEMAS_MAX = 100
const PRIMITIVES = new Map(
  Object.entries({ int8: 'int', int16: 'int', int32: 'int', int64: 'long', float: 'float', double: 'double' }),
)

export function mayBeConnectJson(bytes: Buffer, at = 0): boolean {
  for (let i = 0; i < START.length; i++) if (bytes[at + i] !== START[i]) return false
  return true
}

export class ConnectJson<T> {
  readonly #make: ValueMaker<T>
  readonly #types = new Map<string, AvroType>()

  constructor(make: ValueMaker<T>) {
    this.#make = make
  }

  /**
   * Returns null unless the bytes are an envelope whose payload matches its schema. They can still be read as ordinary
   * JSON.
   */
  read(bytes: Buffer): Envelope<T> | null {
    if (!mayBeConnectJson(bytes) || !isUtf8(bytes)) return null
    const text = bytes.toString().trimEnd()
    const end = text.indexOf(SEPARATOR)
    if (end < 0 || !text.endsWith('}')) return null
    try {
      const schema = text.slice(SCHEMA_AT, end + 1)
      const type = this.#types.get(schema) ?? this.#compile(schema)
      return { schema, type, payload: this.#value(type, parseExact(text.slice(end + SEPARATOR.length, -1))) }
    } catch {
      return null
    }
  }

  #compile(schema: string): AvroType {
    const type = avroTypeOf(JSON.parse(schema))
    if (this.#types.size >= SCHEMAS_MAX) this.#types.clear()
    this.#types.set(schema, type)
    return type
  }

  /** Converts JSON text whose schema is known. Throws if the two do not match. */
  convert(type: AvroType, json: string): T {
    return this.#value(type, parseExact(json))
  }

  #value(type: AvroType, value: unknown): T {
    const make = this.#make
    if (value === null || value === undefined) return make.null
    if (type.kind === 'union') return this.#value(type.branches[1]!, value)
    if (type.kind === 'record') return this.#record(type, value)
    if (type.kind === 'array') {
      check(Array.isArray(value))
      return make.list(value.map((item) => this.#value(type.items, item)))
    }
    if (type.kind !== 'map') return this.#primitive(type as PrimitiveType, value)
    check(isObject(value))
    return make.map(
      Object.keys(value),
      Object.values(value).map((item) => this.#value(type.values, item)),
    )
  }

  #record({ fields, isDecimal }: RecordType, given: unknown): T {
    // An entry of a map whose keys are not strings is a pair.
    const value = Array.isArray(given) && given.length === 2 ? { key: given[0], value: given[1] } : given
    check(isObject(value))
    if (isDecimal) return variableDecimal(this.#make, bytesOf(value['value']), Number(integerOf(value['scale'])))
    const present = fields.filter(({ name }) => Object.hasOwn(value, name))
    check(present.length === Object.keys(value).length)
    return this.#make.map(
      present.map(({ name }) => name),
      present.map(({ name, type }) => this.#forField(name).#value(type, value[name])),
    )
  }

  #forField(name: string): ConnectJson<T> {
    const make = this.#make.forField?.(name) ?? null
    return make === null ? this : new ConnectJson(make)
  }

  #primitive({ kind, logical, temporal }: PrimitiveType, value: unknown): T {
    const make = this.#make
    if (logical?.as === 'time') return make.time(integerOf(value), logical.time)
    if (logical?.as === 'decimal') {
      // With `decimal.format=NUMERIC`, a decimal is a number.
      if (typeof value === 'string') return variableDecimal(make, bytesOf(value), logical.scale)
      return make.decimal(decimalFromText(String(value), logical.scale), logical.scale)
    }
    if (temporal !== undefined && make.temporal !== undefined) return make.temporal(String(value), temporal)
    if (kind === 'bytes') return make.bytes(bytesOf(value))
    if (kind === 'int' || kind === 'long') return make.integer(integerOf(value), kind === 'int' ? 32 : 64)
    if (kind === 'float' || kind === 'double') {
      check(value === 'NaN' || !Number.isNaN(Number(value)))
      return kind === 'float' ? make.float(Math.fround(Number(value))) : make.double(Number(value))
    }
    check(typeof value === kind)
    return typeof value === 'string' ? make.string(value) : make.boolean(value === true)
  }
}

export function avroTypeOf(schema: ConnectSchema): AvroType {
  return parseAvro(JSON.stringify(avroSchemaOf(schema, 'Value')))
}

/** `path` makes the name of each record unique. */
function avroSchemaOf(schema: ConnectSchema, path: string): unknown {
  check(typeof schema.optional === 'boolean')
  const type = requiredSchemaOf(schema, path)
  return schema.optional ? ['null', type] : type
}

function requiredSchemaOf(
  { type, name, parameters, fields, items, keys, values }: ConnectSchema,
  path: string,
): unknown {
  const record = (members: readonly ConnectSchema[]) => ({
    type: 'record',
    name: name === VARIABLE_DECIMAL ? name : path,
    fields: members.map((member, i) => ({ name: member.field, type: avroSchemaOf(member, `${path}_${i}`) })),
  })
  if (type === 'struct') return record(fields!)
  if (type === 'array') return { type, items: avroSchemaOf(items!, path) }
  if (type === 'map' && keys!.type === 'string') return { type, values: avroSchemaOf(values!, path) }
  if (type === 'map') {
    return {
      type: 'array',
      items: record([
        { ...keys!, field: 'key' },
        { ...values!, field: 'value' },
      ]),
    }
  }
  const decimal = { scale: parameters?.['scale'], precision: parameters?.['connect.decimal.precision'] }
  return {
    type: PRIMITIVES.get(type) ?? type,
    'connect.name': name,
    ...(name === DECIMAL && { logicalType: 'decimal', ...decimal }),
  }
}

/** Keeps the digits of the numbers that a double would change. */
function parseExact(json: string): unknown {
  return JSON.parse(json, (_name, value: unknown, { source = '' }: { source?: string } = {}) =>
    typeof value === 'number' && String(value) !== source ? new WrittenNumber(source) : value,
  )
}

function integerOf(value: unknown): number | bigint {
  if (Number.isSafeInteger(value)) return value as number
  check(typeof value === 'number' || value instanceof WrittenNumber)
  return BigInt(String(value))
}

function bytesOf(value: unknown): Buffer {
  check(typeof value === 'string')
  const bytes = Buffer.from(value, 'base64')
  check(bytes.toString('base64') === value)
  return bytes
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}

function check(condition: boolean): asserts condition {
  if (!condition) throw new FormatError('the payload does not match its schema')
}
