/** Encodes the JSON keys and values for `ottla produce`, using the schemas specified in its options. */
import { isUtf8 } from 'node:buffer'
import { errorMessageOf } from '@ottla/base'
import { SchemaRegistryError } from '@ottla/client/errors'
import type { ProducerRecord } from '@ottla/client/producer'
import { contextPrefixOf, fetchSchema, type RegistryAddress, SchemaRegistry, schemaOf } from '@ottla/client/registry'
import { InputError } from '@ottla/insight/record-json'
import { protobufJsonConversion, type ValueEncoder, valueEncoder } from '@ottla/insight/records'
import type { RegisteredSchema } from '@ottla/schemas'
import { BYTES_FORMS, type BytesForm, type BytesOf, exportedForm, shownBytes } from '@ottla/schemas/text'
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
  readonly bytes?: BytesForm | undefined
  readonly csv?: boolean
}

/** Encodes the key and value of a record, unless they are null. Rejects with InputError for invalid input. */
export type RecordEncoder = (record: ProducerRecord, lineNumber: number) => Promise<ProducerRecord>

export interface RecordSchemas {
  readonly parts: ReadonlyMap<'key' | 'value', PartSchema>
  readonly topic: string
  readonly encode: RecordEncoder
}

export interface PartSchema extends ValueEncoder {
  /** Fetches the schema's references. */
  readonly schema: () => Promise<RegisteredSchema>
  /** The Protobuf message, or null for the first. */
  readonly message: string | null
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
  const bytesOf = bytesReader(context, options)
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
    const encoder = valueEncoder(formats, { id: Number(isId ? name : id), type, message, bytesOf })
    parts.set(part, { ...own, ...encoder, convert })
  }
  if (options.protobufJson === true && !hasProtobuf) throw new UsageError('--protobuf-json needs a Protobuf schema')
  return { parts, topic, encode: recordEncoder(topic, parts) }
}

/**
 * Without --bytes, a JSON string such as `\\x01\\xFF` is text, because `ottla consume --decode` prints text that way.
 * It more likely comes from `ottla sql`, so it gets a warning.
 */
function bytesReader({ streams }: CommandContext, { bytes }: EncodingOptions): BytesOf {
  if (bytes !== undefined) return BYTES_FORMS[bytes]
  let hasWarned = false
  return (text) => {
    if (!hasWarned && exportedForm(text) !== null) {
      hasWarned = true
      streams.writeError(
        'Warning: A bytes field has escapes such as \\x01, which are stored as text. For an export of ottla sql, add --bytes escaped. For one of PostgreSQL, add --bytes hex\n',
      )
    }
    return shownBytes(text)
  }
}

/** Rethrows an error of parsing or encoding as that of its input line. */
export function throwEncodingError(error: unknown, { part, line }: { part: string; line: number }): never {
  if (error instanceof SchemaRegistryError) throwWithExitCode(error)
  const problem = error instanceof SyntaxError ? 'is not JSON' : 'does not match its schema'
  throw new InputError(line, `the ${part} ${problem}: ${errorMessageOf(error)}`)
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
    for (const [part, { parse, convert = (value: unknown) => value, encode }] of parts) {
      const json = record[part]
      if (json == null) continue
      if (typeof json !== 'string' && !isUtf8(json))
        throw new InputError(lineNumber, `the ${part} is not UTF-8: specify --encoding`)
      try {
        encoded[part] = await encode(convert(parse(json.toString())), { topic, part, headers })
      } catch (error) {
        throwEncodingError(error, { part, line: lineNumber })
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
