/**
 * Writes a topic's records to a JSON Lines spool file, and infers their columns. Each record becomes one line: the fields of its
 * value, then `_key`, `_timestamp`, `_partition`, `_offset` and `_headers`. A line may also have:
 *
 * | member | meaning |
 * | --- | --- |
 * | `_key_bytes` | the key in hexadecimal if `_key` is not the key's text, because keys are compared as bytes |
 * | `_tombstone` | the value is null |
 * | `_error` | why the value was rejected; the line then has none of the value's fields |
 * | `_raw` | the value as text, if it was not decoded |
 */
import { decodeText, markedEncoding } from '@ottla/base'
import type { ConsumerRecord } from '@ottla/client/consumer'
import { readMark, schemaHeader } from '@ottla/schemas'
import { bytesJson, plainText } from '@ottla/schemas/display'
import { JsonCopier } from './json-copier.ts'
import { stringJson } from './json-values.ts'
import { type RegistrySource, SchemaDecoders } from './schema-decoders.ts'
import { type Extremes, Shape, type SqlType } from './shape.ts'
import type { Spool } from './spool.ts'

/** A group of records that were rejected for the same reason, with the position of the first record. */
export interface Rejection {
  readonly reason: string
  readonly partition: number
  readonly offset: number
  count: number
}

export interface Column extends SqlType {
  readonly name: string
  /** The original name of the field in the records. */
  readonly field: string
}

export interface RowWriterOptions {
  readonly topic: string
  /** Whether values are left undecoded. */
  readonly isRaw: boolean
  readonly registry: RegistrySource
}

const REASONS_MAX = 5
/** The size of the magic byte and the schema id. */
const SCHEMA_PREFIX_BYTES = 5
const SCHEMA_HEADERS = { key: schemaHeader('key'), value: schemaHeader('value') }

export class RowWriter {
  /** The number of records that were not rejected, including tombstones. */
  rowCount = 0
  rejectedCount = 0
  keylessCount = 0
  /** The rejected records grouped by reason, limited to the first few distinct reasons. */
  readonly rejections: Rejection[] = []
  /** The records whose key has a schema id but could not be decoded, with the first decoding error. */
  undecodedKeys: Rejection | null = null
  readonly #spool: Spool
  readonly #options: RowWriterOptions
  readonly #row = new Shape()
  readonly #extremes: Extremes = { hasUnsafeInteger: false, hasNanos: false, hasDistantTime: false }
  readonly #copier: JsonCopier
  readonly #values: SchemaDecoders
  readonly #keys: SchemaDecoders
  /** Whether the subject TOPIC-key exists. If not, a key that resembles the registry wire format is probably just a binary integer. */
  #hasKeySchema: boolean | null = null
  /** The reason why the value of the current record was rejected. */
  #reason: string | null = null
  #checkedFieldCount = 0
  #hasRenamedField = false

  constructor(spool: Spool, options: RowWriterOptions) {
    this.#spool = spool
    this.#options = options
    this.#copier = new JsonCopier(spool, this.#row)
    this.#values = new SchemaDecoders(options.registry, { row: this.#row, extremes: this.#extremes })
    this.#keys = new SchemaDecoders(options.registry, { row: null, extremes: { ...this.#extremes } })
  }

  /** The default schema registry's error if most records so far were rejected, otherwise null. */
  get registryFailure(): Error | null {
    return this.rejectedCount > this.rowCount ? this.#values.failure : null
  }

  columns(): Column[] {
    return Array.from(this.#row.fields, ([field, { column, shape }]) => ({
      name: column,
      field,
      ...shape.sqlType(this.#extremes),
    }))
  }

  /** Declares the columns of an empty topic from the subject TOPIC-value. */
  async declareLatestSchema(): Promise<void> {
    await this.#values.loadSubject(`${this.#options.topic}-value`)
  }

  /** Writes a record and returns null. If its schema must be loaded first, returns a promise that the caller awaits before retrying. */
  write(record: ConsumerRecord): Promise<unknown> | null {
    const loading = this.#writeValue(record) ?? this.#writeKey(record)
    const spool = this.#spool
    if (loading !== null) {
      spool.discardLine()
      return loading
    }
    spool.ascii('"_timestamp":')
    spool.integer(record.timestampMs)
    spool.ascii(',"_partition":')
    spool.integer(record.partition)
    spool.ascii(',"_offset":')
    spool.integer(record.offset)
    if (record.headers.length > 0) spool.text(`,"_headers":[${record.headers.map(headerJson).join(',')}]`)
    spool.endLine()
    this.#count(record)
    return null
  }

  #writeValue(record: ConsumerRecord): Promise<void> | null {
    const { value } = record
    const spool = this.#spool
    this.#reason = null
    if (value === null) spool.ascii('{"_tombstone":true,')
    else if (this.#options.isRaw) spool.text(`{"_raw":${bytesJson(value)},`)
    else {
      try {
        return this.#decode(value, record)
      } catch (error) {
        this.#reason = (error as Error).message
        spool.discardLine()
        spool.text(`{"_error":${stringJson(this.#reason)},"_raw":${bytesJson(value)},`)
      }
    }
    return null
  }

  #decode(value: Buffer, record: ConsumerRecord): Promise<void> | null {
    let json: Buffer | string = value
    if (hasSchemaId(record, 'value')) {
      const { schema, head, body } = readMark(value, { part: 'value', headers: record.headers })
      const decode = this.#values.get(schema)
      if (decode === undefined) return this.#values.load(schema, `${record.topic}-value`)
      json = decode(head, body)
    }
    if (typeof json !== 'string') {
      this.#copier.copy(markedEncoding(json) === null ? json : Buffer.from(decodeText(json).text), true)
    } else if (this.#needsRenaming()) this.#copier.copy(Buffer.from(json), false)
    else this.#spool.text(json)
    this.#spool.reopenObject()
    return null
  }

  #needsRenaming(): boolean {
    const { fields } = this.#row
    if (fields.size > this.#checkedFieldCount) this.#hasRenamedField = fields.values().some((field) => field.isRenamed)
    this.#checkedFieldCount = fields.size
    return this.#hasRenamedField
  }

  #writeKey(record: ConsumerRecord): Promise<unknown> | null {
    const { key } = record
    if (key === null) return null
    const spool = this.#spool
    const mayHaveSchema = !this.#options.isRaw && this.#hasKeySchema !== false && hasSchemaId(record, 'key')
    if (!mayHaveSchema && isPlainAscii(key)) {
      spool.ascii('"_key":"')
      spool.bytes(key, 0, key.length)
      spool.ascii('",')
      return null
    }
    const decoded = mayHaveSchema ? this.#decodeKey(key, record) : null
    if (decoded instanceof Promise) return decoded
    const text = decoded === null ? plainText(key) : null
    if (text === null) spool.ascii(`"_key_bytes":"${key.toString('hex')}",`)
    spool.text(`"_key":${stringJson(text ?? decoded ?? `0x${key.toString('hex')}`)},`)
    return null
  }

  /**
   * Returns a string key as its text, and any other key as JSON. Returns null if the key cannot be decoded, so that it is shown as bytes.
   */
  #decodeKey(key: Buffer, { topic, partition, offset, headers }: ConsumerRecord): string | null | Promise<unknown> {
    if (this.#hasKeySchema === null) return this.#findKeySchema(topic)
    try {
      const { schema, head, body } = readMark(key, { part: 'key', headers })
      const decode = this.#keys.get(schema)
      if (decode === undefined) return this.#keys.load(schema, `${topic}-key`)
      const json = String(decode(head, body))
      return json.startsWith('"') ? JSON.parse(json) : json
    } catch (error) {
      this.undecodedKeys ??= { reason: (error as Error).message, partition, offset, count: 0 }
      this.undecodedKeys.count++
      return null
    }
  }

  async #findKeySchema(topic: string): Promise<void> {
    this.#hasKeySchema = await this.#keys.loadSubject(`${topic}-key`)
  }

  #count({ key, partition, offset }: ConsumerRecord): void {
    const reason = this.#reason
    if (key === null) this.keylessCount++
    if (reason === null) {
      this.rowCount++
      return
    }
    this.rejectedCount++
    const known = this.rejections.find((rejection) => rejection.reason === reason)
    if (known !== undefined) known.count++
    else if (this.rejections.length < REASONS_MAX) this.rejections.push({ reason, partition, offset, count: 1 })
  }
}

function hasSchemaId(record: ConsumerRecord, part: 'key' | 'value'): boolean {
  const bytes = part === 'key' ? record.key! : record.value!
  if (bytes.length >= SCHEMA_PREFIX_BYTES && bytes[0]! <= 1) return true
  return record.headers.length > 0 && record.headers.some(({ key }) => key === SCHEMA_HEADERS[part])
}

/** Whether the bytes are valid in a JSON string without escaping. */
function isPlainAscii(bytes: Buffer): boolean {
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i]!
    if (byte < 0x20 || byte > 0x7e || byte === 0x22 || byte === 0x5c) return false
  }
  return true
}

function headerJson({ key, value }: ConsumerRecord['headers'][number]): string {
  return `{"key":${stringJson(key)},"value":${value === null ? 'null' : bytesJson(value)}}`
}
