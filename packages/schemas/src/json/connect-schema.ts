/**
 * Recovers Kafka Connect's schema from a JSON Schema that Confluent's JsonSchemaConverter wrote, which names each
 * logical type in `title`. Also converts readable values back to the form in which that converter stores them.
 */
import { isBytes } from '@ottla/base'
import { avroReader } from '../avro/avro-reader.ts'
import type { AvroType } from '../avro/avro-schema.ts'
import { avroWriter } from '../avro/avro-writer.ts'
import { ByteReader } from '../byte-reader.ts'
import { ByteWriter } from '../byte-writer.ts'
import { connectType, DECIMAL, decimalParts, isDecimalInput, VARIABLE_DECIMAL } from '../connect-types.ts'
import { bytesOfInteger, decimalFromText, decimalText } from '../decimal-text.ts'
import { avroTypeOf, type ConnectSchema } from '../display/connect-json.ts'
import { HEX_BYTES } from '../display/json-values.ts'
import { tagOf } from '../exact-values.ts'
import { type Input, timeFromJson } from '../json-input.ts'
import { plainValues } from '../plain-values.ts'
import { base64Bytes, isBase64 } from '../text/bytes.ts'
import { errorWithin, ValueError, wrongType } from '../value-error.ts'
import { WrittenNumber } from '../written-number.ts'

/** The keywords that the converter writes. */
interface Subschema {
  readonly type?: unknown
  readonly title?: string
  readonly oneOf?: readonly Subschema[]
  readonly properties?: Readonly<Record<string, Subschema>>
  readonly additionalProperties?: Subschema
  readonly items?: Subschema
  readonly 'connect.type'?: string
  readonly 'connect.index'?: number
  readonly 'connect.parameters'?: Readonly<Record<string, string>>
}

const { rawJSON, isRawJSON } = JSON as unknown as {
  rawJSON(text: string): unknown
  isRawJSON(value: unknown): value is { readonly rawJSON: string }
}
const PRIMITIVES = new Map<unknown, string>(
  Object.entries({ float32: 'float', float64: 'double', boolean: 'boolean', string: 'string', bytes: 'bytes' }).concat(
    ['int8', 'int16', 'int32', 'int64'].map((type) => [type, type]),
  ),
)

/** Returns null if the converter did not write the schema, or if it has a union or a reference. */
export function connectSchemaOf(text: string): ConnectSchema | null {
  if (!text.includes('"connect.index"')) return null
  try {
    return translated(JSON.parse(text))
  } catch {
    return null
  }
}

/**
 * Returns the type with which `ConnectJson` converts the values of a schema, or null if the schema has no logical
 * types.
 */
export function logicalTypeOf(text: string): AvroType | null {
  const schema = connectSchemaOf(text)
  return schema !== null && hasLogicalTypes(schema) ? avroTypeOf(schema) : null
}

function hasLogicalTypes({ type, name, fields = [], items, values }: ConnectSchema): boolean {
  const isLogical = name === DECIMAL || name === VARIABLE_DECIMAL || connectType(name, storedType(type)) !== null
  return isLogical || [...fields, items, values].some((part) => part !== undefined && hasLogicalTypes(part))
}

function translated(schema: Subschema): ConnectSchema {
  const { oneOf, type, title, properties, items, additionalProperties: values } = schema
  const present = oneOf?.filter((branch) => branch.type !== 'null')
  if (present?.length === 1) return { ...translated(present[0]!), optional: true }
  const own = { optional: false, ...(title !== undefined && { name: title }) }
  if (type === 'array') return { ...own, type, items: translated(items!) }
  if (type === 'object' && schema['connect.type'] === 'map')
    return { ...own, type: 'map', keys: { type: 'string', optional: false }, values: translated(values!) }
  if (type === 'object') {
    const members = Object.entries(properties ?? {}).sort(([, a], [, b]) => indexOf(a) - indexOf(b))
    return { ...own, type: 'struct', fields: members.map(([field, member]) => ({ ...translated(member), field })) }
  }
  const primitive = PRIMITIVES.get(schema['connect.type'] ?? type)
  if (primitive === undefined) throw new Error('Kafka Connect has no such type')
  return { ...own, type: primitive, parameters: schema['connect.parameters'] ?? {}, isNumeric: type === 'number' }
}

function indexOf(schema: Subschema): number {
  return schema['connect.index'] ?? 0
}

function storedType(type: string): string {
  return type === 'int32' ? 'int' : type === 'int64' ? 'long' : type
}

/** Values that are already in the stored form, or that do not match the schema, are left for the validator. */
export function storedValue(schema: ConnectSchema, value: unknown, input: Input): unknown {
  if (value === null || value === undefined) return value
  const { name, type, fields, items, values } = schema
  if (name === DECIMAL || name === VARIABLE_DECIMAL) return storedDecimal(schema, value, input)
  const logical = connectType(name, storedType(type))
  const time =
    logical?.time && timeFromJson(logical.time, isRawJSON(value) ? new WrittenNumber(value.rawJSON) : value, input)
  if (logical?.time !== undefined && (typeof time === 'string' || tagOf(time) === 'Date')) {
    const [kind, to] = [logical.stored, new ByteWriter()]
    avroWriter({ kind, logical: { as: 'time', time: logical.time } })(to, time)
    return rawJSON(String(avroReader(plainValues('bigint'), { kind, logical: null })(new ByteReader(to.take()))))
  }
  if (typeof value === 'bigint') return rawJSON(String(value))
  if (isBytes(value) && type === 'bytes') return Buffer.from(value).toString('base64')
  if (input !== 'values' && type === 'bytes') return storedBytes(value)
  if (items !== undefined && Array.isArray(value)) return value.map((item) => storedValue(items, item, input))
  if ((fields ?? values) === undefined || typeof value !== 'object' || Array.isArray(value) || isRawJSON(value))
    return value
  const members = Object.entries(value).map(([key, member]) => {
    const own = values ?? fields!.find(({ field }) => field === key)
    try {
      return [key, own === undefined ? member : storedValue(own, member, input)]
    } catch (error) {
      throw errorWithin(key, error)
    }
  })
  return Object.fromEntries(members)
}

/** The converter stores bytes as base64, and so the decoders print them. */
function storedBytes(value: unknown): unknown {
  if (isBase64(value)) return base64Bytes(value.base64).toString('base64')
  if (typeof value !== 'string' || (isPaddedBase64(value) && !HEX_BYTES.test(value))) return value
  throw wrongType('bytes in base64 that does not look like hex, or as {"base64": "…"}', value)
}

function isPaddedBase64(text: string): boolean {
  return Buffer.from(text, 'base64').toString('base64') === text
}

function storedDecimal({ name, parameters, isNumeric }: ConnectSchema, given: unknown, input: Input): unknown {
  // In JSON, a string may be the stored form.
  if (
    input !== 'values' &&
    typeof given === 'string' &&
    name === DECIMAL &&
    isNumeric !== true &&
    isPaddedBase64(given)
  ) {
    if (/^\d*$/.test(given)) throw new ValueError(`"${given}" may be a number or base64. Write the decimal as a number`)
    return given
  }
  const value = isRawJSON(given) ? given.rawJSON : given
  if (!isDecimalInput(value) || (isNumeric === true && typeof given !== 'string' && typeof given !== 'bigint'))
    return given
  if (name === VARIABLE_DECIMAL) {
    const { unscaled, scale } = decimalParts(value)
    return { scale, value: bytesOfInteger(unscaled).toString('base64') }
  }
  const scale = Number(parameters?.['scale'] ?? 0)
  const unscaled = decimalFromText(String(value), scale)
  return isNumeric === true ? rawJSON(decimalText(unscaled, scale)) : bytesOfInteger(unscaled).toString('base64')
}
