/**
 * Encodes JSON text with a registered schema. It accepts all that the schema decoders print. Numbers keep as much
 * precision as the format allows. A bytes field takes text, `"0x01ff"` or `{"base64": "…"}`.
 */
import type { AsyncFormat } from '@ottla/client'
import { SchemaRegistryError } from '@ottla/client/errors'
import type { SchemaRegistry } from '@ottla/client/registry'
import { WrittenNumber } from '@ottla/schemas'
import { isBase64, isValidBase64 } from '../record-json.ts'

/**
 * Encodes a JSON text, and removes any stale schema id from the headers. Rejects if the text is not JSON, or does not
 * match the schema.
 */
export type JsonEncoder = (json: string, part: Parameters<AsyncFormat<unknown>['encode']>[1]) => Promise<Buffer>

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
}

export function jsonEncoder(registry: SchemaRegistry, options: JsonEncoderOptions): JsonEncoder {
  const { id, type, message, subject, convert = (value) => value } = options
  const shared = { input: 'json', ...(subject !== undefined && { subject: () => subject }) } as const
  const protobuf = () => registry.protobuf(id, { ...shared, ...(message === undefined ? {} : { message }) })
  const format =
    type === 'JSON' ? registry.json(id, shared) : type === 'PROTOBUF' ? protobuf() : registry.avro(id, shared)
  const parse = type === 'JSON' ? parseVerbatim : parseExact
  return async (json, part) => {
    const value = convert(parse(json))
    try {
      return Buffer.from(await format.encode(value, part))
    } catch (error) {
      // Base64 decoding is only a fallback, because a record or a map may have an ordinary field named "base64".
      if (type === 'JSON' || error instanceof SchemaRegistryError || !json.includes('"base64"')) throw error
      return Buffer.from(await format.encode(withBytes(value), part))
    }
  }
}

function withBytes(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || value instanceof WrittenNumber) return value
  if (Array.isArray(value)) return value.map(withBytes)
  if (isBase64(value) && isValidBase64(value.base64)) return Buffer.from(value.base64, 'base64')
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, withBytes(member)]))
}

function parseNumbers(json: string, numberOf: (value: number, source: string) => unknown): unknown {
  return JSON.parse(json, (_name, value: unknown, { source = '' }: { source?: string } = {}) =>
    typeof value === 'number' ? numberOf(value, source) : value,
  )
}

/** Parses JSON so that each number is later serialized exactly as it was written. */
function parseVerbatim(json: string): unknown {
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
