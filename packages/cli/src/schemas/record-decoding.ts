/**
 * Decodes the keys and values to JSON text for `ottla consume --decode`. Bytes without a usable schema are left
 * unchanged.
 */
import { printable } from '@ottla/base'
import { fetchSchema, ifFound, schemaOf } from '@ottla/client/registry'
import { decoderOf, envelopeDecoder, type SchemaDecoder } from '@ottla/insight/records'
import { FormatError, schemaHeader, splitSchemaId } from '@ottla/schemas'
import type { CommandContext } from '../context.ts'
import type { PrintableRecord } from '../output/format.ts'
import { type RegistryAccess, type RegistryOptions, registryOf } from './registry-access.ts'
import { throwWithExitCode } from './subjects.ts'

const SCHEMAS_MAX = 10_000
const WARNINGS_MAX = 10
const QUOTE = 0x22

export class RecordDecoder {
  readonly #registry: RegistryAccess
  readonly #warn: (text: string) => void
  /** Caches the decoder of each schema, or the reason why it is unavailable. See `keyOf`. */
  readonly #decoders = new Map<string, SchemaDecoder | string>()
  readonly #envelopeJson = envelopeDecoder()
  #warnings = 0

  static async open(context: CommandContext, options: RegistryOptions): Promise<RecordDecoder> {
    return new RecordDecoder(await registryOf(context, options), (text) => context.streams.writeError(text))
  }

  private constructor(registry: RegistryAccess, warn: (text: string) => void) {
    this.#registry = registry
    this.#warn = warn
  }

  /**
   * Decodes the key and value. Rejects if the registry is unavailable or denies access, rather than treating the record
   * as invalid.
   */
  async decode(record: PrintableRecord): Promise<PrintableRecord> {
    const [key, value] = [await this.#json(record, 'key'), await this.#json(record, 'value')]
    const isJson = { key: key !== null, value: value !== null }
    const { topic, partition, offset, timestampMs, transaction } = record
    // Beside the header with its schema id, `ottla produce` would take a decoded string for the encoded bytes.
    const isStale = (name: string): boolean =>
      (name === schemaHeader('key') && key?.[0] === QUOTE) || (name === schemaHeader('value') && value?.[0] === QUOTE)
    const headers = record.headers.filter((header) => !isStale(header.key))
    const parts = { key: key ?? record.key, value: value ?? record.value, stored: record }
    return { topic, partition, offset, timestampMs, headers, ...parts, isJson, ...(transaction && { transaction }) }
  }

  async #json(record: PrintableRecord, part: 'key' | 'value'): Promise<Buffer | null> {
    const framed = framingOf(record, part)
    if (framed === null) {
      const json = record[part] && this.#envelopeJson(record[part])
      return json === null ? null : oneLine(json)
    }
    const subject = `${record.topic}-${part}`
    const decoder = this.#decoders.get(keyOf(framed.schema, subject)) ?? (await this.#load(framed.schema, subject))
    if (typeof decoder === 'string') return this.#undecoded(record, part, decoder)
    const { head, body } = framed
    try {
      const json = decoder.read(body.take(body.left), head === body ? undefined : head.take(head.left), 'all')
      return oneLine(json)
    } catch (error) {
      return this.#undecoded(record, part, `it does not match the schema ${framed.schema}: ${(error as Error).message}`)
    }
  }

  async #load(path: string, subject: string): Promise<SchemaDecoder | string> {
    const registry = this.#registry
    const stored = await ifFound(fetchSchema(registry, path, subject)).catch(throwWithExitCode)
    const found = stored && (await decoderOf(await schemaOf(registry, stored).catch(throwWithExitCode)))
    const decoder = found === null ? `the registry has no schema ${path}` : 'read' in found ? found : found.reason
    if (this.#decoders.size >= SCHEMAS_MAX) this.#decoders.clear()
    this.#decoders.set(keyOf(path, subject), decoder)
    return decoder
  }

  #undecoded({ topic, partition, offset }: PrintableRecord, part: string, reason: string): null {
    this.#warnings++
    const text = `The ${part} at offset ${offset} of ${topic}:${partition} could not be decoded and is printed as is: ${reason}`
    if (this.#warnings <= WARNINGS_MAX) this.#warn(`${printable(text)}\n`)
    if (this.#warnings === WARNINGS_MAX) this.#warn('Further decoding failures will not be reported.\n')
    return null
  }
}

/** In valid JSON, line breaks can only be whitespace. */
function oneLine(json: string): Buffer {
  return Buffer.from(json.replaceAll(/[\r\n]/g, ' '))
}

/** The subject is part of the cache key, because different schema contexts use the same ids for different schemas. */
function keyOf(path: string, subject: string): string {
  return `${path} ${subject}`
}

/** Returns the schema reference of the key or value, or null if it has no schema id. */
function framingOf(record: PrintableRecord, part: 'key' | 'value'): ReturnType<typeof splitSchemaId> | null {
  const bytes = record[part]
  // This check avoids the cost of an exception for each record that has no schema.
  if (bytes === null || (bytes[0]! > 1 && record.headers.length === 0)) return null
  try {
    return splitSchemaId(bytes, { part, headers: record.headers })
  } catch (error) {
    if (error instanceof FormatError) return null
    throw error
  }
}
