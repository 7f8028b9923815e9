/**
 * Converts between JSON and record bytes, using only the schemas that the caller may read. Every record that leaves the
 * gateway passes through `jsonOf`, which applies the console's field masking.
 */
import { systemRandom } from '@ottla/base'
import type { HttpClient } from '@ottla/base/http'
import { systemClock, systemTimers } from '@ottla/base/time'
import type { ConsumerRecord } from '@ottla/client/consumer'
import { SchemaRegistryError } from '@ottla/client/errors'
import { RegistryConnection, SchemaRegistry, schemaOf } from '@ottla/client/registry'
import { jsonBytes } from '@ottla/insight/record-json'
import {
  type JsonEncoder,
  jsonEncoder,
  type Masks,
  protobufJsonConversion,
  RecordReader,
  Schemas,
} from '@ottla/insight/records'
import type { Content, ReasonCode } from '@ottla/insight/views'
import { HttpError } from '@ottla/service'
import { RecentResults } from './recent-results.ts'

export interface RegistryAccess {
  readonly urls: readonly string[]
  /** Sends a request to the registry, with its credentials. */
  readonly request: HttpClient
}

export type Part = 'key' | 'value'

export interface EncodingOptions {
  readonly part: Part
  /** Whether the bytes fields of a Protobuf schema are base64. */
  readonly protobufJson: boolean
}

/** Encodes JSON text with a schema. Rejects if the text is not JSON, or does not match the schema. */
export type Encode = (json: string) => Promise<Buffer>

/** The maximum time until a newly registered schema version is used for encoding. */
const LATEST_AGE_MS_MAX = 5_000
const REGISTRY_TIMEOUT_MS = 5_000
/** Transient decoding failures, for which a retry may succeed. */
const TEMPORARY: readonly (ReasonCode | undefined)[] = ['registry-slow', 'registry-away', 'registry-refuses']
const STATUS: Readonly<Record<SchemaRegistryError['code'], number>> = {
  away: 503,
  failing: 503,
  refused: 403,
  unknown: 404,
  incompatible: 502,
  invalid: 502,
}

export interface JsonOptions {
  readonly decode: boolean
  /**
   * A job whose schema the caller may not read is returned undecoded, because it would otherwise block the jobs after
   * it permanently.
   */
  readonly isJob?: boolean
}

export class CallerSchemas {
  readonly #registry: { readonly connection: RegistryConnection; readonly formats: SchemaRegistry } | null
  readonly #isMasked: boolean
  readonly #schemas: Schemas
  readonly #reader: RecordReader
  readonly #latest = new RecentResults<Encode>(systemClock, LATEST_AGE_MS_MAX)
  /**
   * Compiled encoders by schema id and subject. They are cached because compiling is expensive and a schema never
   * changes.
   */
  readonly #formats = new RecentResults<JsonEncoder>(systemClock, Number.POSITIVE_INFINITY)

  constructor(access: RegistryAccess | null, masks: Masks | null) {
    this.#registry = access && {
      connection: new RegistryConnection({ urls: access.urls, login: null }, access.request),
      formats: new SchemaRegistry({
        url: access.urls,
        timeoutMs: REGISTRY_TIMEOUT_MS,
        ports: { clock: systemClock, timers: systemTimers, random: systemRandom, request: access.request },
      }),
    }
    this.#isMasked = masks !== null
    // Every id is looked up, because a caller cannot reload a page to get a value that was skipped.
    const options = { clock: systemClock, timers: systemTimers, unknownMax: Number.POSITIVE_INFINITY }
    this.#schemas = new Schemas(this.#registry?.connection ?? null, options)
    this.#reader = new RecordReader(this.#schemas, masks)
  }

  /**
   * Serializes a record as a JSON line. If decoding or masking is enabled, rejects with HttpError while the registry is
   * unavailable.
   */
  jsonOf(record: ConsumerRecord, options: JsonOptions): string | Promise<string> {
    if (options.decode || this.#isMasked) return this.#displayed(record, options)
    const { topic, partition, offset, timestampMs: timestamp } = record
    const headers = record.headers.map(({ key, value }) => ({ key, value: jsonBytes(value) }))
    const [key, value] = [jsonBytes(record.key), jsonBytes(record.value)]
    return JSON.stringify({ topic, partition, offset, timestamp, key, value, headers })
  }

  /** Returns an encoder for the latest schema of the topic's subject. Rejects with HttpError. */
  encoderOf(topic: string, { part, protobufJson }: EncodingOptions): Promise<Encode> {
    const subject = `${topic}-${part}`
    return this.#latest.get(`${protobufJson} ${subject}`, async () => {
      const encode = await this.#latestFormat(subject, protobufJson).catch((error) => {
        throw registryFailure(error, subject)
      })
      return async (json) => {
        try {
          return await encode(json, { topic, part, headers: [] })
        } catch (error) {
          throw registryFailure(error, subject)
        }
      }
    })
  }

  async #latestFormat(subject: string, protobufJson: boolean): Promise<JsonEncoder> {
    if (this.#registry === null)
      throw new HttpError(400, 'No schema registry is configured: set gateway.schema.registry.url')
    const { connection, formats } = this.#registry
    const latest = await connection.requestObject({ path: `/subjects/${encodeURIComponent(subject)}/versions/latest` })
    const [id, type] = [Number(latest['id']), latest['schemaType']]
    return await this.#formats.get(`${id} ${protobufJson} ${subject}`, async () => {
      const isBase64 = protobufJson && type === 'PROTOBUF'
      const convert = isBase64 ? await protobufJsonConversion(await schemaOf(connection, latest), null) : undefined
      return jsonEncoder(formats, { id, type, convert })
    })
  }

  async #displayed(record: ConsumerRecord, { decode, isJob = false }: JsonOptions): Promise<string> {
    const row = await this.#reader.rowOf(record, { isWhole: true })
    const undecoded = [row.key, row.value].find(({ reasonCode }) => reasonCode !== undefined)
    // Fail the read on a transient decoding error. Otherwise the whole value would be masked, and the caller would
    // never receive its content.
    const delayed = [row.key, row.value].find(({ reasonCode }) => TEMPORARY.includes(reasonCode))
    if (delayed !== undefined && (!isJob || this.#schemas.isRegistryFailing))
      throw new HttpError(
        503,
        `Cannot decode offset ${record.offset} of partition ${record.partition}: ${delayed.reason}`,
      )
    const jsonOf = (content: Content, bytes: Buffer | null, isDecoded: boolean): string => {
      // Line breaks in valid JSON occur only as whitespace, so they can be replaced safely.
      if (isDecoded && isJson(content)) return content.text.replace(/[\r\n]/g, ' ')
      // With masking, return the text instead of the raw bytes, which may contain unmasked data that the decoded text
      // omits.
      const isText = bytes !== null && (this.#isMasked || content.scalar !== undefined)
      return JSON.stringify(isText ? content.text : jsonBytes(bytes))
    }
    const headers = row.headers.map(
      ({ name, value }, i) =>
        `{"key":${JSON.stringify(name)},"value":${jsonOf(value, record.headers[i]!.value, false)}}`,
    )
    const { topic, partition, offset, timestampMs: timestamp } = record
    const isMasked = [row.key, row.value, ...row.headers.map(({ value }) => value)].some(({ masked }) => masked)
    const members = [
      JSON.stringify({ topic, partition, offset, timestamp }).slice(1, -1),
      `"key":${jsonOf(row.key, record.key, decode)}`,
      `"value":${jsonOf(row.value, record.value, decode)}`,
      `"headers":[${headers.join(',')}]`,
      ...(row.moreHeaders === undefined ? [] : [`"omittedHeaders":${row.moreHeaders}`]),
      ...(isMasked ? ['"masked":true'] : []),
      ...((decode || delayed !== undefined) && undecoded !== undefined
        ? [`"undecoded":${JSON.stringify(undecoded.reason)}`]
        : []),
    ]
    return `{${members.join(',')}}`
  }
}

/**
 * Whether the text can be embedded as JSON. The text is parsed because masking may have changed it, and because large
 * values have not been validated yet.
 */
function isJson({ as, text, scalar }: Content): boolean {
  if (as === 'null' || as === 'text' || as === 'hex' || scalar === 'string') return false
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

function registryFailure(error: unknown, subject: string): unknown {
  if (!(error instanceof SchemaRegistryError)) return error
  return new HttpError(STATUS[error.code], `Cannot use the schema of the subject "${subject}": ${error.message}`, {
    cause: error,
  })
}
