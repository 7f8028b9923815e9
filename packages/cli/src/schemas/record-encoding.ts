/** Encodes the JSON keys and values for `ottla produce`, using the schemas specified in its options. */
import { isUtf8 } from 'node:buffer'
import { SchemaRegistryError } from '@ottla/client/errors'
import type { ProducerRecord } from '@ottla/client/producer'
import { contextPrefixOf, fetchSchema, type RegistryAddress, SchemaRegistry, schemaOf } from '@ottla/client/registry'
import { InputError } from '@ottla/insight/record-json'
import { type JsonEncoder, jsonEncoder } from '@ottla/insight/records'
import type { RegisteredSchema } from '@ottla/schemas'
import { UsageError } from '../arguments.ts'
import type { CommandContext } from '../context.ts'
import { type RegistryOptions, registryOf } from './registry-access.ts'
import { idPath, parseSubjectVersion, throwWithExitCode, versionPath } from './subjects.ts'

export interface EncodingOptions extends RegistryOptions {
  readonly schema?: string
  readonly keySchema?: string
  readonly message?: string
  readonly keyMessage?: string
  readonly protobufJson?: boolean
  readonly csv?: boolean
}

/** Encodes the key and value of a record, unless they are null. Rejects with InputError for invalid input. */
export type RecordEncoder = (record: ProducerRecord, lineNumber: number) => Promise<ProducerRecord>

export interface RecordSchemas {
  readonly parts: ReadonlyMap<'key' | 'value', PartSchema>
  readonly encode: RecordEncoder
}

interface PartSchema {
  /** Fetches the schema's references. */
  readonly schema: () => Promise<RegisteredSchema>
  /** The Protobuf message, or null for the first. */
  readonly message: string | null
  readonly encode: JsonEncoder
}

/** Resolves each schema version once, so that all records of a run use the same version. */
export async function recordSchemas(
  context: CommandContext,
  topic: string,
  options: EncodingOptions,
): Promise<RecordSchemas> {
  const registry = await registryOf(context, options)
  const parts = new Map<'key' | 'value', PartSchema>()
  let hasProtobuf = false
  for (const [part, name, message] of [
    ['key', options.keySchema, options.keyMessage],
    ['value', options.schema, options.message],
  ] as const) {
    if (name === undefined) continue
    const isId = /^\d+$/.test(name)
    const topicSubject = `${topic}-${part}`
    const request = isId
      ? fetchSchema(registry, idPath(name), topicSubject)
      : registry.requestObject({ path: versionPath(parseSubjectVersion(name === 'latest' ? topicSubject : name)) })
    const response = await request.catch(throwWithExitCode)
    const { id, schemaType: type, subject = '' } = response
    if (message !== undefined && type !== 'PROTOBUF')
      throw new UsageError(`The ${part} schema is not Protobuf, so a message type cannot be selected`)
    const formats = new SchemaRegistry({ url: [], address: () => inContextOf(registry.address, String(subject)) })
    const encoderWith = (convert?: (value: unknown) => unknown): JsonEncoder =>
      jsonEncoder(formats, { id: Number(isId ? name : id), type, message, convert })
    const own = { schema: () => schemaOf(registry, response).catch(throwWithExitCode), message: message ?? null }
    hasProtobuf ||= type === 'PROTOBUF'
    const encode = type === 'PROTOBUF' ? await protobufEncoder(encoderWith, { ...options, ...own }) : encoderWith()
    parts.set(part, { ...own, encode })
  }
  if (options.protobufJson === true && !hasProtobuf) throw new UsageError('--protobuf-json needs a Protobuf schema')
  return { parts, encode: recordEncoder(topic, parts) }
}

/**
 * Two kinds of JSON describe a message: what `consume --decode` prints, and what Protobuf's libraries write. Without
 * --protobuf-json, the second is tried if a text is not of the first. A string in a bytes field is then rejected,
 * because it is text in one kind and base64 in the other.
 */
async function protobufEncoder(
  encoderWith: (convert?: (value: unknown) => unknown) => JsonEncoder,
  options: Pick<PartSchema, 'schema' | 'message'> & Pick<EncodingOptions, 'protobufJson' | 'csv'>,
): Promise<JsonEncoder> {
  const { base64Bytes, protobufJsonReader } = await import('@ottla/schemas/protobuf-json')
  const encoderOf = async (bytesOf: (text: string) => unknown): Promise<JsonEncoder> =>
    encoderWith(protobufJsonReader(await options.schema(), { message: options.message, bytesOf }))
  if (options.protobufJson === true) return await encoderOf(base64Bytes)
  if (options.csv === true) return await encoderOf((text) => text)
  const decoded = encoderWith()
  let other: JsonEncoder | undefined
  let hasBytes = false
  return async (json, part) => {
    try {
      return await decoded(json, part)
    } catch (error) {
      if (error instanceof SchemaRegistryError || error instanceof SyntaxError) throw error
      other ??= await encoderOf((text) => {
        hasBytes ||= text !== ''
        return text
      })
      const bytes = await other(json, part)
      if (hasBytes)
        throw new Error("a bytes field has a string. If it is base64, as in Protobuf's JSON, add --protobuf-json")
      return bytes
    }
  }
}

function recordEncoder(topic: string, parts: RecordSchemas['parts']): RecordEncoder {
  return async (record, lineNumber) => {
    const headers = [...(record.headers ?? [])]
    const encoded = { ...record, headers }
    for (const [part, { encode }] of parts) {
      const json = record[part]
      if (json == null) continue
      if (typeof json !== 'string' && !isUtf8(json))
        throw new InputError(lineNumber, `the ${part} is not UTF-8: specify --encoding`)
      encoded[part] = await encode(json.toString(), { topic, part, headers }).catch((error: Error) => {
        if (error instanceof SchemaRegistryError) throwWithExitCode(error)
        const problem = error instanceof SyntaxError ? 'is not JSON' : 'does not match its schema'
        throw new InputError(lineNumber, `the ${part} ${problem}: ${error.message}`)
      })
    }
    return encoded
  }
}

/** Returns the registry address for the subject's context, because schema ids are only valid within their context. */
function inContextOf(address: RegistryAddress, subject: string): RegistryAddress {
  const context = contextPrefixOf(subject).slice(1, -1)
  if (context === '') return address
  const path = `/contexts/${encodeURIComponent(context)}`
  return { ...address, urls: address.urls.map((url) => url.replace(/(\/contexts\/[^/]+)?\/*$/, path)) }
}
