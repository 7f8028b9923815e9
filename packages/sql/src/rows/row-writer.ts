/**
 * Writes a topic's records to a JSON Lines spool file, and infers their columns. Each record becomes one line, which
 * has only the columns that the statement reads: the fields of its value under their indexes, and the members of
 * `MEMBER`.
 */
import { decodeText, markedEncoding } from '@ottla/base'
import type { ConsumerRecord } from '@ottla/client/consumer'
import { splitSchemaId } from '@ottla/schemas'
import { bytesJson, mayBeConnectJson, plainText } from '@ottla/schemas/display'
import { EMPTY_VALUE, JsonCopier } from '../columns/json-copier.ts'
import { type KeyField, KeyForms } from '../columns/key-forms.ts'
import {
  type Declare,
  type Decoder,
  hasSchemaId,
  PAYLOAD_COLUMN,
  type RegistrySource,
  SchemaDecoders,
} from '../columns/schema-decoders.ts'
import { Shape } from '../columns/shape.ts'
import type { Projection } from '../query/projection.ts'
import { type Decoded, decodedJson, decodedValues, jsonOf, type Members, stringJson } from './decoded-values.ts'
import type { Spool } from './spool.ts'
import { type Column, columnsOf, fieldsOfColumns } from './sql-type.ts'

/** The names of the members of a line, apart from the fields. They are short, because each line repeats them. */
export const MEMBER = {
  key: 'k',
  /** The key in hexadecimal if `key` is not the key's text. */
  keyBytes: 'b',
  /** The value of a key that has a schema, in one spelling. Other keys are compared as bytes. */
  keyValue: 'v',
  timestampMs: 't',
  partition: 'p',
  offset: 'o',
  headers: 'h',
  isTombstone: 'd',
  /** Why the value was rejected. The line then has none of the value's fields. */
  error: 'e',
  /** The value as text, if it was not decoded. */
  raw: 'r',
} as const
const LABEL = Object.fromEntries(Object.entries(MEMBER).map(([member, name]) => [member, `"${name}":`])) as Readonly<
  Record<keyof typeof MEMBER, string>
>

/** A group of records that were rejected for the same reason, with the position of the first record. */
export interface Rejection {
  readonly reason: string
  readonly partition: number
  readonly offset: number
  count: number
}

export interface RowWriterOptions {
  readonly topic: string
  /** Whether values are left undecoded. */
  readonly isRaw: boolean
  readonly registry: RegistrySource
  readonly projection: Projection
  /** Whether times keep their nanoseconds. */
  readonly keepsNanos: boolean
}

const REASONS_MAX = 5

export class RowWriter {
  /** The number of records that were not rejected, including tombstones. */
  rowCount = 0
  rejectedCount = 0
  /** The number of rejected records whose value is empty, such as the empty lines of a file. */
  emptyCount = 0
  keylessCount = 0
  /** The rejected records grouped by reason, limited to the first few distinct reasons. */
  readonly rejections: Rejection[] = []
  /** The records whose key has a schema id but could not be decoded, with the first decoding error. */
  undecodedKeys: Rejection | null = null
  readonly keyForms = new KeyForms()
  readonly #spool: Spool
  readonly #options: RowWriterOptions
  readonly #row: Shape
  /** Whether the statement reads each of the columns that all tables have. */
  readonly #reads: Readonly<Record<'key' | 'timestamp' | 'partition' | 'offset' | 'headers' | 'value', boolean>>
  readonly #copier: JsonCopier
  readonly #values: SchemaDecoders<Decoded>
  readonly #keys: SchemaDecoders<Decoded>
  /**
   * Whether the subject TOPIC-key exists. If not, a key that resembles the registry wire format is probably just a
   * binary integer.
   */
  #hasKeySchema: boolean | null = null
  /** The reason why the value of the current record was rejected. */
  #reason: string | null = null

  constructor(spool: Spool, options: RowWriterOptions) {
    const { topic, registry, projection, keepsNanos } = options
    const reads = (column: string): boolean => projection === 'all' || projection.has(column)
    this.#spool = spool
    this.#options = options
    this.#row = projection === 'all' ? Shape.row() : Shape.row(fieldsOfColumns(projection))
    this.#reads = {
      key: reads('_key'),
      timestamp: reads('_timestamp'),
      partition: reads('_partition'),
      offset: reads('_offset'),
      headers: reads('_headers'),
      value: reads('_value'),
    }
    this.#copier = new JsonCopier(spool, this.#row)
    this.#values = new SchemaDecoders(registry, {
      subject: `${topic}-value`,
      make: decodedValues({ keepsNanos }),
      keepsNanos,
      columns: {
        followsLatest: true,
        reads: (field) => this.#row.reads(field),
        declarer: (declare) => oncePerPartition(this.#row, declare),
      },
    })
    this.#keys = new SchemaDecoders(registry, {
      subject: `${topic}-key`,
      make: decodedValues({ keepsNanos: true }),
      keepsNanos: true,
      columns: null,
    })
  }

  /** The default schema registry's error if most records so far were rejected, otherwise null. */
  get registryFailure(): Error | null {
    return this.rejectedCount > this.rowCount ? this.#values.failure : null
  }

  columns(): Column[] {
    return columnsOf(this.#row)
  }

  /** Declares the columns of an empty topic from the subject TOPIC-value. */
  async declareLatestSchema(): Promise<void> {
    await this.#values.loadSubject()
  }

  /** Adds the types of a record to the columns, without making it a row. Returns the same as `write`. */
  inspect(record: ConsumerRecord): Promise<unknown> | null {
    return this.#writeValue(record)
  }

  /**
   * Writes a record and returns null. If its schema must be loaded first, returns a promise that the caller awaits
   * before retrying.
   */
  write(record: ConsumerRecord): Promise<unknown> | null {
    const reads = this.#reads
    const loading = this.#writeValue(record) ?? (reads.key ? this.#writeKey(record) : null)
    if (loading !== null) return loading
    if (reads.timestamp) this.#writeInteger(LABEL.timestampMs, record.timestampMs)
    if (reads.partition) this.#writeInteger(LABEL.partition, record.partition)
    if (reads.offset) this.#writeInteger(LABEL.offset, record.offset)
    if (reads.headers && record.headers.length > 0)
      this.#spool.text(`${LABEL.headers}[${record.headers.map(headerJson).join(',')}],`)
    this.#spool.endLine()
    this.#count(record)
    return null
  }

  #writeInteger(label: string, value: number): void {
    this.#spool.ascii(label)
    this.#spool.integer(value)
    this.#spool.ascii(',')
  }

  #writeValue(record: ConsumerRecord): Promise<void> | null {
    const { value } = record
    const spool = this.#spool
    this.#reason = null
    spool.startLine()
    if (value === null) spool.ascii(`${LABEL.isTombstone}true,`)
    else if (!this.#options.isRaw) {
      try {
        return this.#decode(value, record)
      } catch (error) {
        this.#reason = (error as Error).message
        spool.startLine()
        spool.text(`${LABEL.error}${stringJson(this.#reason)},`)
      }
    }
    if (value !== null && this.#reads.value) spool.text(`${LABEL.raw}${bytesJson(value)},`)
    return null
  }

  #decode(value: Buffer, record: ConsumerRecord): Promise<void> | null {
    this.#row.partition = record.partition
    let decoded: ReturnType<Decoder<Decoded>> = value
    if (hasSchemaId(record, 'value')) {
      const { schema, head, body } = splitSchemaId(value, { part: 'value', headers: record.headers })
      const decode = this.#values.get(schema)
      if (decode === undefined) return this.#values.load(schema)
      decoded = decode(head, body)
    } else if (mayBeConnectJson(value) && this.#row.reads(PAYLOAD_COLUMN)) decoded = this.#openEnvelope(value)
    if (!Buffer.isBuffer(decoded)) this.#writeFields(decoded as Members)
    else this.#copier.copy(markedEncoding(decoded) === null ? decoded : Buffer.from(decodeText(decoded, 'the value')))
    return null
  }

  /**
   * Copies the `schema` member of an envelope of Kafka Connect, and returns its payload as a row. Returns other JSON
   * unchanged.
   */
  #openEnvelope(value: Buffer): ReturnType<Decoder<Decoded>> {
    const envelope = this.#values.envelope(value)
    if (envelope === null) return value
    if (this.#row.reads('schema')) this.#copier.copy(envelope.schema())
    return envelope.payload()
  }

  #writeFields({ names, values }: Members): void {
    let text = ''
    for (let i = 0; i < names.length; i++) {
      const field = this.#row.fields.get(names[i]!)
      if (field?.isRead === true) text += `${field.label}${jsonOf(values[i]!, field.shape)},`
    }
    this.#spool.text(text)
  }

  #writeKey(record: ConsumerRecord): Promise<unknown> | null {
    const { key } = record
    if (key === null) return null
    const spool = this.#spool
    const mayHaveSchema = !this.#options.isRaw && this.#hasKeySchema !== false && hasSchemaId(record, 'key')
    if (!mayHaveSchema && isPlainAscii(key)) {
      spool.ascii(LABEL.key)
      spool.ascii('"')
      spool.json(key, 0, key.length)
      spool.ascii('",')
      return null
    }
    const decoded = mayHaveSchema ? this.#decodeKey(key, record) : null
    if (decoded instanceof Promise) return decoded
    const text = decoded === null ? plainText(key) : null
    const envelope = text === null || this.#options.isRaw ? null : this.#keys.envelope(key)
    if (envelope !== null) this.#writeKeyValue(envelope.payload())
    if (text === null) spool.ascii(`${LABEL.keyBytes}"${key.toString('hex')}",`)
    spool.text(`${LABEL.key}${stringJson(text ?? decoded ?? `0x${key.toString('hex')}`)},`)
    return null
  }

  /**
   * Returns a string key as its text, and any other key as JSON. Returns null if the key cannot be decoded, so that it
   * is shown as bytes.
   */
  #decodeKey(key: Buffer, { partition, offset, headers }: ConsumerRecord): string | null | Promise<unknown> {
    if (this.#hasKeySchema === null) return this.#findKeySchema()
    try {
      const { schema, head, body } = splitSchemaId(key, { part: 'key', headers })
      const decode = this.#keys.get(schema)
      if (decode === undefined) return this.#keys.load(schema)
      const decoded = decode(head, body)
      const json = Buffer.isBuffer(decoded) ? decoded.toString() : jsonOf(decoded, null)
      const text = json.startsWith('"') ? JSON.parse(json) : json
      this.#writeKeyValue(Buffer.isBuffer(decoded) ? decodedJson(json) : decoded)
      return text
    } catch (error) {
      this.undecodedKeys ??= { reason: (error as Error).message, partition, offset, count: 0 }
      this.undecodedKeys.count++
      return null
    }
  }

  #writeKeyValue(key: Decoded): void {
    const text =
      typeof key === 'object' && 'names' in key
        ? this.keyForms.addRespelled(key.values.map((value, i) => ({ name: key.names[i]!, ...described(value) })))
        : this.keyForms.addSingle(described(key))
    this.#spool.text(`${LABEL.keyValue}${stringJson(text)},`)
  }

  async #findKeySchema(): Promise<void> {
    this.#hasKeySchema = await this.#keys.loadSubject()
  }

  #count({ key, partition, offset }: ConsumerRecord): void {
    const reason = this.#reason
    if (key === null) this.keylessCount++
    if (reason === null) {
      this.rowCount++
      return
    }
    this.rejectedCount++
    if (reason === EMPTY_VALUE) this.emptyCount++
    const known = this.rejections.find((rejection) => rejection.reason === reason)
    if (known !== undefined) known.count++
    else if (this.rejections.length < REASONS_MAX) this.rejections.push({ reason, partition, offset, count: 1 })
  }
}

/**
 * The order of the columns depends on the lowest partition that has them, so a schema is declared again for each lower
 * partition.
 */
function oncePerPartition(row: Shape, declare: Declare): () => void {
  let lowest = Infinity
  return () => {
    if (row.partition >= lowest) return
    declare(row)
    lowest = row.partition
  }
}

function described(value: Decoded): Omit<KeyField, 'name'> {
  return { json: jsonOf(value, null), is: typeof value === 'object' && 'digits' in value ? 'decimal' : undefined }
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
