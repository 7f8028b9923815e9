/**
 * Encodes JSON text with a registered schema. It accepts all that the schema decoders print. Numbers keep as much
 * precision as the format allows. A bytes field takes text, `"0x01ff"` or `{"base64": "…"}`.
 */
import { isBytes } from '@ottla/base'
import type { AsyncFormat } from '@ottla/client'
import { SchemaRegistryError } from '@ottla/client/errors'
import type { SchemaRegistry } from '@ottla/client/registry'
import { WrittenNumber } from '@ottla/schemas'
import type { BytesOf, TimeOf } from '@ottla/schemas/text'
import { isBase64, isValidBase64 } from '../record-json.ts'

/**
 * Encodes a JSON text, and removes any stale schema id from the headers. Rejects if the text is not JSON, or does not
 * match the schema.
 */
export type JsonEncoder = (json: string, part: Parameters<AsyncFormat<unknown>['encode']>[1]) => Promise<Buffer>

/** Limits the search for base64, so that it cannot overflow the stack. */
const DEPTH_MAX = 1_000
const { rawJSON } = JSON as unknown as { rawJSON: (text: string) => unknown }

interface JsonEncoderOptions {
  readonly id: number
  /** The `schemaType` of the registry's response, which Avro schemas may lack. */
  readonly type: unknown
  /** Selects a Protobuf message. */
  readonly message?: string | undefined
  /** The subject that selects the schema context of the id. Default: that of the record's topic. */
  readonly subject?: string | undefined
  /** Converts each parsed value before it is encoded. */
  readonly convert?: ((value: unknown) => unknown) | undefined
  /** Replaces the default meaning of a string in a bytes field. */
  readonly bytesOf?: BytesOf | undefined
  /** With `bytesOf`: reads a number in a field of dates or timestamps. */
  readonly timeOf?: TimeOf | undefined
}

/** The two steps of a JsonEncoder, for a caller that builds values without JSON text. */
export interface ValueEncoder {
  /** Parses JSON without losing digits that the schema type can store. */
  parse(json: string): unknown
  /** Returns a promise only while it fetches the schema, so that a bulk load does not wait for each record. */
  encode(value: unknown, part: Parameters<JsonEncoder>[1]): Buffer | Promise<Buffer>
}

export function jsonEncoder(registry: SchemaRegistry, options: JsonEncoderOptions): JsonEncoder {
  const { convert = (value) => value } = options
  const { parse, encode } = valueEncoder(registry, options)
  return async (json, part) => await encode(convert(parse(json)), part)
}

export function valueEncoder(registry: SchemaRegistry, options: Omit<JsonEncoderOptions, 'convert'>): ValueEncoder {
  const { id, type, message, subject, bytesOf, timeOf } = options
  const input = bytesOf === undefined || type === 'JSON' ? 'json' : { bytesOf, timeOf }
  const shared = { input, ...(subject !== undefined && { subject: () => subject }) } as const
  const protobuf = () => registry.protobuf(id, { ...shared, ...(message === undefined ? {} : { message }) })
  const format =
    type === 'JSON' ? registry.json(id, shared) : type === 'PROTOBUF' ? protobuf() : registry.avro(id, shared)
  const encode = format.encode.bind(format) as ValueEncoder['encode']
  // Base64 decoding is only a fallback, because a record or a map may have an ordinary field named "base64".
  const retry = (error: unknown, ...[value, part]: Parameters<typeof encode>): ReturnType<typeof encode> => {
    if (type === 'JSON' || error instanceof SchemaRegistryError) throw error
    return encode(withBytes(value, 0), part)
  }
  return {
    parse: type === 'JSON' ? parseVerbatim : parseExact,
    encode(value, part) {
      try {
        const bytes = encode(value, part)
        return 'then' in bytes ? bytes.catch((error) => retry(error, value, part)) : bytes
      } catch (error) {
        return retry(error, value, part)
      }
    },
  }
}

function withBytes(value: unknown, depth: number): unknown {
  if (typeof value !== 'object' || value === null || value instanceof WrittenNumber) return value
  if (isBytes(value) || depth > DEPTH_MAX) return value
  if (Array.isArray(value)) return value.map((item) => withBytes(item, depth + 1))
  if (isBase64(value) && isValidBase64(value.base64)) return Buffer.from(value.base64, 'base64')
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, withBytes(member, depth + 1)]))
}

function parseNumbers(json: string, numberOf: (value: number, source: string) => unknown): unknown {
  return JSON.parse(json, (_name, value: unknown, { source = '' }: { source?: string } = {}) =>
    typeof value === 'number' ? numberOf(value, source) : value,
  )
}

/** Parses JSON so that each number is later serialized exactly as it was written. */
function parseVerbatim(json: string): unknown {
  if (Number.isFinite(Number(json)) && String(Number(json)) === json) return Number(json)
  return parseNumbers(json, (value, source) => (String(value) === source ? value : rawJSON(source)))
}

/** Large integers become bigints. Other numbers keep their source text if they do not round-trip through a double. */
function parseExact(json: string): unknown {
  if (!/[\d.]{16}|\.0{6}|\de[+-]?\d{3}/i.test(json)) return JSON.parse(json)
  return parseNumbers(json, (value, source) => {
    if (!Number.isSafeInteger(value) && /^-?\d+$/.test(source)) return BigInt(source)
    if (!Number.isFinite(value)) throw new RangeError(`${source} is too large for a 64-bit float`)
    const printed = String(value)
    const isChanged = printed.includes('e') || significantDigits(printed) !== significantDigits(source)
    return isChanged ? new WrittenNumber(source) : value
  })
}

function significantDigits(number: string): string {
  const digits = number.replace(/e.*|[-.]/gi, '')
  return /[1-9](?:\d*[1-9])?/.exec(digits)?.[0] ?? ''
}
