/** Encodes the JSON keys and values for `ottla produce`, with the schemas that its options or the topic choose. */
import { isUtf8 } from 'node:buffer'
import { errorMessageOf } from '@ottla/base'
import { SchemaRegistryError } from '@ottla/client/errors'
import type { ProducerRecord } from '@ottla/client/producer'
import { contextPrefixOf, fetchSchema, type RegistryAddress, SchemaRegistry, schemaOf } from '@ottla/client/registry'
import { InputError } from '@ottla/insight/record-json'
import { protobufJsonConversion, type ValueEncoder, valueEncoder } from '@ottla/insight/records'
import { FormatError, type RegisteredSchema, splitSchemaId } from '@ottla/schemas'
import {
  BYTES_FORMS,
  type BytesForm,
  type BytesOf,
  type DateFormat,
  numberTimes,
  strictBytes,
} from '@ottla/schemas/text'
import { UsageError } from '../arguments/arguments.ts'
import type { CommandContext } from '../context.ts'
import { type RegistryOptions, registryOf } from './registry-access.ts'
import { idPath, parseSubjectVersion, throwWithExitCode, versionPath } from './subjects.ts'
import type { Part } from './topic-schemas.ts'

export interface EncodingOptions extends RegistryOptions {
  readonly schema?: string | undefined
  readonly keySchema?: string | undefined
  readonly message?: string
  readonly keyMessage?: string
  readonly protobufJson?: boolean
  readonly bytes?: BytesForm | undefined
  readonly dateFormat?: DateFormat | undefined
  readonly csv?: boolean
  /** The parts whose schema was found for the topic, and not named by the user. */
  readonly found?: readonly Part[]
}

/** Encodes the key and value of a record, unless they are null. Rejects with InputError for invalid input. */
export type RecordEncoder = (record: ProducerRecord, lineNumber: number) => Promise<ProducerRecord>

export interface RecordSchemas {
  readonly parts: ReadonlyMap<'key' | 'value', PartSchema>
  readonly topic: string
  readonly encode: RecordEncoder
  readonly isEncoded: typeof isEncoded
}

export interface PartSchema extends ValueEncoder {
  /** Fetches the schema's references. */
  readonly schema: () => Promise<RegisteredSchema>
  /** The Protobuf message, or null for the first. */
  readonly message: string | null
  /** Whether the user has not asked for the schema. Data that has a schema id is then a copy, and stays as it is. */
  readonly isFound: boolean
  /** Converts a parsed value from ProtoJSON. */
  readonly convert: ((value: unknown) => unknown) | undefined
}

/** Resolves each schema version once, so that all records of a run use the same version. */
export async function recordSchemas(
  context: CommandContext,
  topic: string,
  options: EncodingOptions,
): Promise<RecordSchemas> {
  const registry = await registryOf(context, options)
  const parts = new Map<'key' | 'value', PartSchema>()
  const timeOf = numberTimes(options.dateFormat)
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
    const own = { schema: () => schemaOf(registry, response).catch(throwWithExitCode), message: message ?? null }
    hasProtobuf ||= type === 'PROTOBUF'
    const convert = type === 'PROTOBUF' ? await protobufConversion(own, options) : undefined
    const bytesOf = bytesReader(options.bytes, type)
    const encoder = valueEncoder(formats, { id: Number(isId ? name : id), type, message, bytesOf, timeOf })
    parts.set(part, { ...own, ...encoder, convert, isFound: options.found?.includes(part) === true })
  }
  if (options.protobufJson === true && !hasProtobuf) throw new UsageError('--protobuf-json needs a Protobuf schema')
  return { parts, topic, encode: recordEncoder(topic, parts), isEncoded }
}

function bytesReader(form: BytesForm | undefined, schemaType: unknown): BytesOf {
  if (form !== undefined) return BYTES_FORMS[form]
  return (text) => strictBytes(text, schemaType === 'PROTOBUF' ? '--protobuf-json' : '--bytes base64')
}

/** Whether the bytes begin with a schema id, or the record has one for them in a header. */
function isEncoded(bytes: Buffer, { part, record }: { part: Part; record: ProducerRecord }): boolean {
  const headers = (record.headers ?? []).map(({ key, value }) => ({
    key,
    value: value === null ? null : Buffer.from(value),
  }))
  // This check avoids the cost of an exception for each line of JSON.
  if (bytes[0]! > 1 && headers.length === 0) return false
  try {
    splitSchemaId(bytes, { part, headers })
    return true
  } catch (error) {
    if (error instanceof FormatError) return false
    throw error
  }
}

/** Rethrows an error of parsing or encoding as that of its input line. */
export function throwEncodingError(
  error: unknown,
  { part, line, isFound }: { part: Part; line: number; isFound: boolean },
): never {
  if (error instanceof SchemaRegistryError) throwWithExitCode(error)
  const problem = error instanceof SyntaxError ? 'is not JSON' : 'does not match its schema'
  const option = part === 'key' ? '--key-schema' : '--schema'
  const advice = isFound ? `\nThe topic has a schema for its ${part}s. To send them without it, add ${option} none` : ''
  throw new InputError(line, `the ${part} ${problem}: ${errorMessageOf(error)}${advice}`)
}

/** Returns undefined if the options do not say which kind of JSON it is. The encoder then tries both. */
async function protobufConversion(
  { schema, message }: Pick<PartSchema, 'schema' | 'message'>,
  { protobufJson = false, csv = false }: EncodingOptions,
): Promise<((value: unknown) => unknown) | undefined> {
  if (protobufJson) return await protobufJsonConversion(await schema(), message)
  if (!csv) return undefined
  const { protobufJsonReader } = await import('@ottla/schemas/protobuf-json')
  return protobufJsonReader(await schema(), { message, bytesOf: (text) => text })
}

function recordEncoder(topic: string, parts: RecordSchemas['parts']): RecordEncoder {
  return async (record, lineNumber) => {
    const headers = [...(record.headers ?? [])]
    const encoded = { ...record, headers }
    for (const [part, { parse, convert = (value: unknown) => value, encode, isFound }] of parts) {
      const json = record[part]
      if (json == null || (isFound && Buffer.isBuffer(json) && isEncoded(json, { part, record }))) continue
      if (typeof json !== 'string' && (!isUtf8(json) || json.includes(0)))
        throw new InputError(lineNumber, `the ${part} is not UTF-8: specify --encoding`)
      try {
        encoded[part] = await encode(convert(parse(json.toString())), { topic, part, headers })
      } catch (error) {
        throwEncodingError(error, { part, line: lineNumber, isFound })
      }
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
