/**
 * Caches the schemas of a topic. Each schema is fetched once, and compiled to a decoder that also declares its columns.
 */
import { getOrInsert } from '@ottla/base'
import type { ConsumerRecord } from '@ottla/client/consumer'
import { SchemaRegistryError } from '@ottla/client/errors'
import { contextPrefixOf, fetchSchema, type RegistryConnection, schemaOf } from '@ottla/client/registry'
import { type ByteReader, FormatError, type RegisteredSchema, schemaHeader, type ValueMaker } from '@ottla/schemas'
import { type AvroType, avroReader, parseAvro } from '@ottla/schemas/avro'
import { logicalTypeOf } from '@ottla/schemas/connect-schema'
import { ConnectJson } from '@ottla/schemas/display'
import { evolved, namesOf, withRenamedFields } from './avro-evolution.ts'
import { TOO_MANY_COLUMNS } from './json-copier.ts'
import { declareAvro, declareJson } from './schema-shapes.ts'
import type { Shape } from './shape.ts'

export interface RegistrySource extends Pick<RegistryConnection, 'requestObject'> {
  /** Whether the registry is a default that the user did not configure. If so, a missing registry is not an error. */
  readonly isAssumed: boolean
  /** The advice to include in the error message if a request fails. */
  readonly advice: string
}

/**
 * Decodes a value, and declares its columns. Returns raw bytes for JSON Schema without logical types. Otherwise, the
 * result has the columns as its members.
 */
export type Decoder<T> = (head: ByteReader, body: ByteReader) => T | Buffer

/** Adds the columns of a schema to a row. Throws FormatError if the row has no room for them. */
export type Declare = (row: Shape) => void

type Schema = RegisteredSchema & { readonly id: number }

type RegistryResponse = Awaited<ReturnType<RegistrySource['requestObject']>>

export interface DecoderOptions<T> {
  readonly subject: string
  readonly make: ValueMaker<T>
  readonly keepsNanos: boolean
  /** Null when decoding keys, which add no columns. */
  readonly columns: DecodedColumns | null
}

interface DecodedColumns {
  /** Whether Avro records get the aliases and defaults of the subject's latest schema. */
  readonly followsLatest: boolean
  /** Whether to note the maps of a JSON Schema, for a reader that must choose a type before it has seen all keys. */
  readonly declaresMaps?: boolean
  /** Whether the top-level field is decoded. */
  reads(field: string): boolean
  /**
   * Called once for each type of record. Its result is called for each record of that type. `schemaId` is NaN if it is
   * unknown.
   */
  declarer(declare: Declare, schemaId: number): () => void
}

/** The name of the column that holds a value that is not a record. */
export const VALUE_COLUMN = '_value'
export const PAYLOAD_COLUMN = 'payload'
/**
 * Limits the schema lookups. Otherwise, each binary value that happens to start with a zero byte would cause a request.
 */
const SCHEMAS_MAX = 2_000
const UTF8 = new TextDecoder('utf-8', { fatal: true })
/** The size of the magic byte and the schema id. */
const SCHEMA_PREFIX_BYTES = 5
const SCHEMA_HEADERS = { key: schemaHeader('key'), value: schemaHeader('value') }

/** Whether the key or the value, which must not be null, looks like the registry's wire format. */
export function hasSchemaId(record: ConsumerRecord, part: 'key' | 'value'): boolean {
  const bytes = part === 'key' ? record.key! : record.value!
  if (bytes.length >= SCHEMA_PREFIX_BYTES && bytes[0]! <= 1) return true
  return record.headers.length > 0 && record.headers.some(({ key }) => key === SCHEMA_HEADERS[part])
}

export class SchemaDecoders<T> {
  /** The reason why the default registry could not be used. */
  failure: Error | null = null
  readonly #registry: RegistrySource
  readonly #options: DecoderOptions<T>
  readonly #make: ValueMaker<T>
  readonly #decoders = new Map<string, Decoder<T>>()
  readonly #unknown = new Set<string>()
  readonly #envelopes: ConnectJson<T>
  readonly #payloadRowMakers = new WeakMap<AvroType, (value: T) => T>()
  /**
   * The latest schema of the subject in each context, or null if it is not an Avro schema. The keys are those of
   * `contextIn`.
   */
  readonly #latestAvro = new Map<string | null, AvroType | null>()

  constructor(registry: RegistrySource, options: DecoderOptions<T>) {
    this.#registry = registry
    this.#options = options
    this.#make = options.make
    this.#envelopes = new ConnectJson(this.#make)
  }

  /** The number of schema ids that were looked up. */
  get size(): number {
    return this.#decoders.size
  }

  /**
   * Decodes an envelope of Kafka Connect's JsonConverter, or returns null for other bytes. `schema` is a JSON object
   * with only that member, and `payload` declares the column of that name and returns the row.
   */
  envelope(bytes: Buffer): { schema: () => Buffer; payload: () => T } | null {
    const envelope = this.#envelopes.read(bytes)
    if (envelope === null) return null
    const { schema, type, payload } = envelope
    const { keepsNanos } = this.#options
    const asRow =
      this.#payloadRowMakers.get(type) ??
      this.#rowMaker(PAYLOAD_COLUMN, (shape) => declareAvro(shape, type, { keepsNanos, outer: [] }), Number.NaN)
    this.#payloadRowMakers.set(type, asRow)
    return { schema: () => Buffer.from(`{"schema":${schema}}`), payload: () => asRow(payload) }
  }

  /** Returns the decoder for a schema id as parsed by `splitSchemaId`, or undefined if `load` must be called first. */
  get(schema: string): Decoder<T> | undefined {
    const decoder = this.#decoders.get(schema)
    if (decoder !== undefined) return decoder
    if (this.failure !== null) return rejecting(this.failure.message)
    return this.#decoders.size < SCHEMAS_MAX
      ? undefined
      : rejecting(`the topic has more than ${SCHEMAS_MAX} schema ids`)
  }

  /**
   * Fetches and compiles a schema. If an explicitly configured registry is unavailable, throws instead of marking
   * records as invalid.
   */
  async load(schema: string): Promise<void> {
    const { subject } = this.#options
    this.#unknown.delete(schema)
    try {
      this.#decoders.set(schema, await this.#compile(await fetchSchema(this.#registry, schema, subject)))
    } catch (cause) {
      const { message } = cause as Error
      if (!(cause instanceof SchemaRegistryError) || cause.code === 'unknown') {
        if (cause instanceof SchemaRegistryError) this.#unknown.add(schema)
        this.#decoders.set(schema, rejecting(`the schema ${schema} is unusable: ${message}`))
        return
      }
      this.failure = new Error(`Cannot get the schema ${schema}: ${message}. ${this.#registry.advice}`, { cause })
      if (!this.#registry.isAssumed) throw this.failure
    }
  }

  /** Whether the last `load` of this id found that the registry lacks the schema, or one that it refers to. */
  isUnknown(schema: string): boolean {
    return this.#unknown.has(schema)
  }

  /** Returns whether the subject exists, and declares the columns of its latest schema if that schema is usable. */
  async loadSubject(): Promise<boolean> {
    const { subject } = this.#options
    let exists = false
    try {
      const response = await this.#requestLatest()
      exists = true
      await this.#compile(response, { declaresNow: true })
    } catch (cause) {
      if (cause instanceof SchemaRegistryError && cause.code !== 'unknown' && !this.#registry.isAssumed)
        throw new Error(`Cannot get the subject ${subject}: ${cause.message}. ${this.#registry.advice}`, { cause })
    }
    return exists
  }

  async #requestLatest(contextPrefix = ''): Promise<RegistryResponse> {
    const path = `/subjects/${encodeURIComponent(contextPrefix + this.#options.subject)}/versions/latest`
    return await this.#registry.requestObject({ path })
  }

  async #compile(response: RegistryResponse, { declaresNow = false } = {}): Promise<Decoder<T>> {
    const schema = await schemaOf(this.#registry, response)
    if (schema.type === 'AVRO') return await this.#avro(schema, contextIn(response), declaresNow)
    if (schema.type === 'PROTOBUF') return await this.#protobuf(schema, declaresNow)
    if (schema.type !== 'JSON') throw new FormatError(`its type ${schema.type} is not supported`)
    const logical = logicalTypeOf(schema.text)
    if (logical !== null) return this.#connectJson(logical, schema.id, declaresNow)
    const declaresMaps = this.#options.columns?.declaresMaps === true
    const declare = this.#declarer((row) => declareJson(row, schema, { declaresMaps }), schema.id)
    if (declaresNow) declare()
    return (_head, body) => {
      declare()
      return body.take(body.left)
    }
  }

  /** Decodes the values of Confluent's JsonSchemaConverter, if their schema has logical types. */
  #connectJson(type: AvroType, schemaId: number, declaresNow: boolean): Decoder<T> {
    const { keepsNanos } = this.#options
    const record = type.kind === 'union' ? type.branches[1]! : type
    const names = record.kind === 'record' && !record.isDecimal ? record.fields.map(({ name }) => name) : VALUE_COLUMN
    const asRow = this.#rowMaker(names, (shape) => declareAvro(shape, record, { keepsNanos, outer: [] }), schemaId)
    if (declaresNow) asRow(this.#make.null)
    return (_head, body) => asRow(this.#envelopes.convert(record, UTF8.decode(body.take(body.left))))
  }

  async #avro(schema: Schema, context: string | null, declaresNow: boolean): Promise<Decoder<T>> {
    const { columns, keepsNanos } = this.#options
    const written = avroTypeOf(schema)
    const latest = columns?.followsLatest === true ? await this.#loadLatestAvro(context) : null
    const type = latest === null ? written : evolved(written, latest, { make: this.#make, known: new Map() })
    const make = withRenamedFields(this.#make)
    const map: typeof make.map = (names, values) => {
      if (names.length > 1 && new Set(names).size < names.length) throw new FormatError('a map has a duplicate key')
      return make.map(names, values)
    }
    const isRead = ({ name }: { name: string }): boolean =>
      columns === null || namesOf(name).some((one) => columns.reads(one))
    const record = type.kind === 'record' && !type.isDecimal ? type : null
    const wanted = record === null ? type : { ...record, fields: record.fields.filter(isRead) }
    const read = avroReader({ ...make, map }, written, wanted)
    const names = record?.fields.flatMap(({ name }) => namesOf(name)) ?? VALUE_COLUMN
    const asRow = this.#rowMaker(names, (shape) => declareAvro(shape, type, { keepsNanos, outer: [] }), schema.id)
    if (declaresNow) asRow(this.#make.null)
    return (_head, body) => {
      const value = read(body)
      body.end()
      return asRow(value)
    }
  }

  /**
   * Throws if the registry cannot tell whether the subject exists, because the aliases and defaults affect the result.
   */
  async #loadLatestAvro(context: string | null): Promise<AvroType | null> {
    const known = this.#latestAvro.get(context)
    if (known !== undefined) return known
    let latest: AvroType | null = null
    try {
      const response = await this.#requestLatest(context ?? '')
      // If the default context lacks the subject, the registry responds with that of another context.
      const schema = context === '' && contextIn(response) ? null : await schemaOf(this.#registry, response)
      if (schema?.type === 'AVRO') latest = avroTypeOf(schema)
    } catch (error) {
      if (error instanceof SchemaRegistryError && error.code !== 'unknown') throw error
    }
    this.#latestAvro.set(context, latest)
    return latest
  }

  async #protobuf({ text, references, id }: Schema, declaresNow: boolean): Promise<Decoder<T>> {
    const { MessageReader, messageAt, parseProtobuf, readMessageType } = await import('@ottla/schemas/protobuf')
    const { declareProtobuf, isScalarMessage } = await import('./protobuf-shapes.ts')
    const { columns, keepsNanos } = this.#options
    const schema = parseProtobuf(text, references)
    const reader = new MessageReader(this.#make, { names: 'proto', showsEmpty: true })
    type Message = ReturnType<typeof messageAt>
    const rowReaders = new Map<Message, (body: Buffer) => T>()
    const rowMaker = (type: Message) =>
      this.#rowMaker(
        isScalarMessage(type) ? VALUE_COLUMN : type.fieldsArray.map(({ name }) => name),
        (shape) => declareProtobuf(shape, type, { keepsNanos, outer: [] }),
        id,
      )
    const rowReader = (type: Message) => {
      const read = reader.partialReader(type, ({ name }) => columns?.reads(name) ?? true)
      const asRow = rowMaker(type)
      return (body: Buffer) => asRow(read(body))
    }
    if (declaresNow) rowMaker(messageAt(schema, [0]))(this.#make.null)
    return (head, body) => {
      const type = readMessageType(schema, head, body)
      return getOrInsert(rowReaders, type, () => rowReader(type))(body.take(body.left))
    }
  }

  /**
   * Returns a function that declares the columns of a type, and converts a value to a row. `columns` are the fields of
   * a record, or the one column that holds the whole value.
   */
  #rowMaker(
    columns: readonly string[] | string,
    declare: (shape: Shape | null) => void,
    schemaId: number,
  ): (value: T) => T {
    const names = [columns].flat()
    const declareColumns = this.#declarer((row) => {
      const own = row.emptyRow()
      if (names.some((name) => own.field(name) === null && own.reads(name)) || !row.hasRoomFor(own))
        throw new FormatError(TOO_MANY_COLUMNS)
      declare(typeof columns === 'string' ? (row.field(columns)?.shape ?? null) : row)
    }, schemaId)
    const isWrapped = typeof columns === 'string' && this.#options.columns !== null
    return (value) => {
      declareColumns()
      return isWrapped ? this.#make.map(names, [value]) : value
    }
  }

  #declarer(declare: Declare, schemaId: number): () => void {
    return this.#options.columns?.declarer(declare, schemaId) ?? (() => {})
  }
}

/**
 * Returns the prefix of the context that a schema belongs to, which is empty for the default context, or null if the
 * registry does not tell.
 */
function contextIn({ subject, context }: RegistryResponse): string | null {
  if (typeof subject === 'string') return contextPrefixOf(subject)
  return typeof context === 'string' ? `:${context}:` : null
}

function avroTypeOf({ text, references }: RegisteredSchema): AvroType {
  return parseAvro(
    text,
    references.map((reference) => reference.text),
  )
}

function rejecting(reason: string): () => never {
  return () => {
    throw new FormatError(reason)
  }
}
