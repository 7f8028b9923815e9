/** Caches the schemas of a scan. Each schema is fetched once, its fields are added as columns, and it is compiled to a decoder. */
import { getOrInsert } from '@ottla/base'
import { SchemaRegistryError } from '@ottla/client/errors'
import { contextPrefixOf, fetchSchema, type RegistryConnection, schemaOf } from '@ottla/client/registry'
import { type ByteReader, FormatError, type RegisteredSchema, type ValueMaker } from '@ottla/schemas'
import { type AvroType, avroReader, parseAvro } from '@ottla/schemas/avro'
import { logicalTypeOf } from '@ottla/schemas/connect-schema'
import { ConnectJson } from '@ottla/schemas/display'
import { evolved, namesOf, withRenamedFields } from './avro-evolution.ts'
import { type Decoded, decodedValues } from './decoded-values.ts'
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
 * Decodes a value. Returns raw bytes for JSON Schema without logical types. Otherwise, the columns are declared, and the result has them as its
 * members.
 */
export type Decoder = (head: ByteReader, body: ByteReader) => Decoded | Buffer

type RegistryResponse = Awaited<ReturnType<RegistrySource['requestObject']>>

export interface DecoderOptions {
  readonly subject: string
  /** The row's column types. Null when decoding keys, which add no columns. */
  readonly row: Shape | null
  readonly keepsNanos: boolean
}

/** The name of the column that holds a value that is not a record. */
const VALUE_COLUMN = '_value'
export const PAYLOAD_COLUMN = 'payload'
/** Limits the schema lookups of a scan. Otherwise, each binary value that happens to start with a zero byte would cause a request. */
const SCHEMAS_MAX = 2_000
const UTF8 = new TextDecoder('utf-8', { fatal: true })

export class SchemaDecoders {
  /** The reason why the default registry could not be used. */
  failure: Error | null = null
  readonly #registry: RegistrySource
  readonly #options: DecoderOptions
  readonly #make: ValueMaker<Decoded>
  readonly #decoders = new Map<string, Decoder>()
  readonly #envelopes: ConnectJson<Decoded>
  readonly #payloadRowMakers = new WeakMap<AvroType, (value: Decoded) => Decoded>()
  /** The latest schema of the subject in each context, or null if it is not an Avro schema. The keys are those of `contextIn`. */
  readonly #latestAvro = new Map<string | null, AvroType | null>()

  constructor(registry: RegistrySource, options: DecoderOptions) {
    this.#registry = registry
    this.#options = options
    this.#make = decodedValues(options)
    this.#envelopes = new ConnectJson(this.#make)
  }

  /**
   * Decodes an envelope of Kafka Connect's JsonConverter, or returns null for other bytes. `schema` is a JSON object with only that member,
   * and `payload` declares the column of that name and returns the row.
   */
  envelope(bytes: Buffer): { schema: () => Buffer; payload: () => Decoded } | null {
    const envelope = this.#envelopes.read(bytes)
    if (envelope === null) return null
    const { schema, type, payload } = envelope
    const { keepsNanos } = this.#options
    const asRow =
      this.#payloadRowMakers.get(type) ??
      this.#rowMaker(PAYLOAD_COLUMN, (shape) => declareAvro(shape, type, { keepsNanos, outer: [] }))
    this.#payloadRowMakers.set(type, asRow)
    return { schema: () => Buffer.from(`{"schema":${schema}}`), payload: () => asRow(payload) }
  }

  /** Returns the decoder for a schema id as parsed by `splitSchemaId`, or undefined if `load` must be called first. */
  get(schema: string): Decoder | undefined {
    const decoder = this.#decoders.get(schema)
    if (decoder !== undefined) return decoder
    if (this.failure !== null) return rejecting(this.failure.message)
    return this.#decoders.size < SCHEMAS_MAX
      ? undefined
      : rejecting(`the topic has more than ${SCHEMAS_MAX} schema ids`)
  }

  /** Fetches and compiles a schema. If an explicitly configured registry is unavailable, throws instead of marking records as invalid. */
  async load(schema: string): Promise<void> {
    const { subject } = this.#options
    try {
      this.#decoders.set(schema, await this.#compile(await fetchSchema(this.#registry, schema, subject)))
    } catch (cause) {
      const { message } = cause as Error
      if (!(cause instanceof SchemaRegistryError) || cause.code === 'unknown') {
        this.#decoders.set(schema, rejecting(`the schema ${schema} is unusable: ${message}`))
        return
      }
      this.failure = new Error(`Cannot get the schema ${schema}: ${message}. ${this.#registry.advice}`, { cause })
      if (!this.#registry.isAssumed) throw this.failure
    }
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

  async #compile(response: RegistryResponse, { declaresNow = false } = {}): Promise<Decoder> {
    const schema = await schemaOf(this.#registry, response)
    if (schema.type === 'AVRO') return await this.#avro(schema, contextIn(response), declaresNow)
    if (schema.type === 'PROTOBUF') return await this.#protobuf(schema, declaresNow)
    if (schema.type !== 'JSON') throw new FormatError(`its type ${schema.type} is not supported`)
    const logical = logicalTypeOf(schema.text)
    if (logical !== null) return this.#connectJson(logical, declaresNow)
    const declare = this.#oncePerPartition((row) => declareJson(row, schema))
    if (declaresNow) declare()
    return (_head, body) => {
      declare()
      return body.take(body.left)
    }
  }

  /** Decodes the values of Confluent's JsonSchemaConverter, if their schema has logical types. */
  #connectJson(type: AvroType, declaresNow: boolean): Decoder {
    const { keepsNanos } = this.#options
    const record = type.kind === 'union' ? type.branches[1]! : type
    const names = record.kind === 'record' && !record.isDecimal ? record.fields.map(({ name }) => name) : VALUE_COLUMN
    const asRow = this.#rowMaker(names, (shape) => declareAvro(shape, record, { keepsNanos, outer: [] }))
    if (declaresNow) asRow('null')
    return (_head, body) => asRow(this.#envelopes.convert(record, UTF8.decode(body.take(body.left))))
  }

  async #avro(schema: RegisteredSchema, context: string | null, declaresNow: boolean): Promise<Decoder> {
    const { row, keepsNanos } = this.#options
    const written = avroTypeOf(schema)
    const latest = row === null ? null : await this.#loadLatestAvro(context)
    const type = latest === null ? written : evolved(written, latest)
    const make = withRenamedFields(this.#make)
    const map: typeof make.map = (names, values) => {
      if (names.length > 1 && new Set(names).size < names.length) throw new FormatError('a map has a duplicate key')
      return make.map(names, values)
    }
    const isRead = ({ name }: { name: string }): boolean => row === null || namesOf(name).some((one) => row.reads(one))
    const record = type.kind === 'record' && !type.isDecimal ? type : null
    const wanted = record === null ? type : { ...record, fields: record.fields.filter(isRead) }
    const read = avroReader({ ...make, map }, written, wanted)
    const names = record?.fields.flatMap(({ name }) => namesOf(name)) ?? VALUE_COLUMN
    const asRow = this.#rowMaker(names, (shape) => declareAvro(shape, type, { keepsNanos, outer: [] }))
    if (declaresNow) asRow('null')
    return (_head, body) => {
      const value = read(body)
      body.end()
      return asRow(value)
    }
  }

  /** Throws if the registry cannot tell whether the subject exists, because the aliases and defaults affect the result. */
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

  async #protobuf({ text, references }: RegisteredSchema, declaresNow: boolean): Promise<Decoder> {
    const { MessageReader, messageAt, parseProtobuf, readMessageType } = await import('@ottla/schemas/protobuf')
    const { declareProtobuf, isScalarMessage } = await import('./protobuf-shapes.ts')
    const { row, keepsNanos } = this.#options
    const schema = parseProtobuf(text, references)
    const reader = new MessageReader(this.#make, { names: 'proto', showsEmpty: true })
    type Message = ReturnType<typeof messageAt>
    const rowReaders = new Map<Message, (body: Buffer) => Decoded>()
    const rowMaker = (type: Message) =>
      this.#rowMaker(isScalarMessage(type) ? VALUE_COLUMN : type.fieldsArray.map(({ name }) => name), (shape) =>
        declareProtobuf(shape, type, { keepsNanos, outer: [] }),
      )
    const rowReader = (type: Message) => {
      const [read, asRow] = [reader.partialReader(type, ({ name }) => row?.reads(name) ?? true), rowMaker(type)]
      return (body: Buffer) => asRow(read(body))
    }
    if (declaresNow) rowMaker(messageAt(schema, [0]))('null')
    return (head, body) => {
      const type = readMessageType(schema, head, body)
      return getOrInsert(rowReaders, type, () => rowReader(type))(body.take(body.left))
    }
  }

  /**
   * Returns a function that declares the columns of a type, and converts a value to a row. `columns` are the fields of a record, or the one
   * column that holds the whole value.
   */
  #rowMaker(columns: readonly string[] | string, declare: (shape: Shape | null) => void): (value: Decoded) => Decoded {
    const names = [columns].flat()
    const declareColumns = this.#oncePerPartition((row) => {
      const own = row.emptyRow()
      if (names.some((name) => own.field(name) === null && own.reads(name)) || !row.hasRoomFor(own))
        throw new FormatError(TOO_MANY_COLUMNS)
      declare(typeof columns === 'string' ? (row.field(columns)?.shape ?? null) : row)
    })
    const isWrapped = typeof columns === 'string' && this.#options.row !== null
    return (value) => {
      declareColumns()
      return isWrapped ? { is: 'members', names, values: [value] } : value
    }
  }

  /** The order of the columns depends on the lowest partition that has them, so a schema is declared again for each lower partition. */
  #oncePerPartition(declare: (row: Shape) => void): () => void {
    const { row } = this.#options
    let lowest = Infinity
    return () => {
      if (row === null || row.partition >= lowest) return
      declare(row)
      lowest = row.partition
    }
  }
}

/** Returns the prefix of the context that a schema belongs to, which is empty for the default context, or null if the registry does not tell. */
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
