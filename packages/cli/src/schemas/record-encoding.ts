/** Encodes the JSON keys and values for `ottla produce`, using the schemas specified in its options. */
import { isUtf8 } from 'node:buffer'
import { SchemaRegistryError } from '@ottla/client/errors'
import type { ProducerRecord } from '@ottla/client/producer'
import { contextPrefixOf, fetchSchema, type RegistryAddress, SchemaRegistry } from '@ottla/client/registry'
import { InputError } from '@ottla/insight/record-json'
import { type JsonEncoder, jsonEncoder } from '@ottla/insight/records'
import { UsageError } from '../arguments.ts'
import type { CommandContext } from '../context.ts'
import { type RegistryOptions, registryOf } from './registry-access.ts'
import { idPath, parseSubjectVersion, throwWithExitCode, versionPath } from './subjects.ts'

export interface EncodingOptions extends RegistryOptions {
  readonly schema?: string
  readonly keySchema?: string
  readonly message?: string
  readonly keyMessage?: string
}

/** Encodes the key and value of a record, unless they are null. Rejects with InputError for invalid input. */
export type RecordEncoder = (record: ProducerRecord, lineNumber: number) => Promise<ProducerRecord>

/** Resolves each schema version once, so that all records of a run use the same version. */
export async function recordEncoder(
  context: CommandContext,
  topic: string,
  options: EncodingOptions,
): Promise<RecordEncoder> {
  const registry = await registryOf(context, options)
  const encoders = new Map<'key' | 'value', JsonEncoder>()
  for (const [part, schema, message] of [
    ['key', options.keySchema, options.keyMessage],
    ['value', options.schema, options.message],
  ] as const) {
    if (schema === undefined) continue
    const isId = /^\d+$/.test(schema)
    const topicSubject = `${topic}-${part}`
    const response = isId
      ? fetchSchema(registry, idPath(schema), topicSubject)
      : registry.requestObject({ path: versionPath(parseSubjectVersion(schema === 'latest' ? topicSubject : schema)) })
    const { id, schemaType: type, subject = '' } = await response.catch(throwWithExitCode)
    if (message !== undefined && type !== 'PROTOBUF')
      throw new UsageError(`The ${part} schema is not Protobuf, so a message type cannot be selected`)
    const formats = new SchemaRegistry({ url: [], address: () => inContextOf(registry.address, String(subject)) })
    encoders.set(part, jsonEncoder(formats, { id: Number(isId ? schema : id), type, message }))
  }
  return async (record, lineNumber) => {
    const headers = [...(record.headers ?? [])]
    const encoded = { ...record, headers }
    for (const [part, encode] of encoders) {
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
