/** Encodes JSON text with a registered schema. Integers keep all their digits, and `{"base64": "…"}` is a value for a field of bytes. */
import type { AsyncFormat } from '@ottla/client'
import { SchemaRegistryError } from '@ottla/client/errors'
import type { SchemaRegistry } from '@ottla/client/registry'
import { BASE64, isBase64 } from '../record-json.ts'

/** Rejects if the text is not JSON, or does not match the schema. It removes a stale schema id from the headers. */
export type JsonEncoder = (json: string, part: Parameters<AsyncFormat<unknown>['encode']>[1]) => Promise<Buffer>

const { rawJSON } = JSON as unknown as { rawJSON: (text: string) => unknown }

/** `type` is the `schemaType` of the registry's response, which Avro schemas may lack. `message` selects a Protobuf message. */
export function jsonEncoder(
  registry: SchemaRegistry,
  { id, type, message }: { readonly id: number; readonly type: unknown; readonly message?: string | undefined },
): JsonEncoder {
  const protobuf = () => registry.protobuf(id, message === undefined ? {} : { message })
  const format = type === 'JSON' ? registry.json(id) : type === 'PROTOBUF' ? protobuf() : registry.avro(id)
  const integerOf = type === 'JSON' ? rawJSON : BigInt
  return async (json, part) => {
    const value = parseExactly(json, integerOf)
    try {
      return Buffer.from(await format.encode(value, part))
    } catch (error) {
      // The plain value comes first, because a record or a map may have a field named base64.
      if (type === 'JSON' || error instanceof SchemaRegistryError || !json.includes('"base64"')) throw error
      return Buffer.from(await format.encode(withBytes(value), part))
    }
  }
}

function withBytes(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(withBytes)
  if (isBase64(value) && BASE64.test(value.base64)) return Buffer.from(value.base64, 'base64')
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, withBytes(member)]))
}

/** `integerOf` represents an integer beyond 2^53 for the format. */
function parseExactly(json: string, integerOf: (digits: string) => unknown): unknown {
  if (!/\d{16}/.test(json)) return JSON.parse(json)
  return JSON.parse(json, (_name, value: unknown, { source = '' }: { source?: string } = {}) =>
    typeof value === 'number' && !Number.isSafeInteger(value) && /^-?\d+$/.test(source) ? integerOf(source) : value,
  )
}
