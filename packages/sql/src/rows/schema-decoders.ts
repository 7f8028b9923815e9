/** Caches the schemas of a scan. Each schema is fetched once, its fields are added as columns, and it is compiled to a JSON decoder. */
import { getOrInsert } from '@ottla/base'
import { SchemaRegistryError } from '@ottla/client/errors'
import { fetchSchema, type RegistryConnection, schemaOf } from '@ottla/client/registry'
import { type ByteReader, FormatError, type RegisteredSchema, type ValueMaker } from '@ottla/schemas'
import { jsonValues } from './json-values.ts'
import { declareAvro, declareJson, declareProtobuf, PROTOBUF_TIMESTAMP } from './schema-shapes.ts'
import { COLUMNS_MAX, type Extremes, type Shape } from './shape.ts'

export interface RegistrySource extends Pick<RegistryConnection, 'requestObject'> {
  /** Whether the registry is a default that the user did not configure. If so, a missing registry is not an error. */
  readonly isAssumed: boolean
  /** The advice to include in the error message if a request fails. */
  readonly advice: string
}

/** Decodes a value to JSON. Returns a string for Avro and Protobuf, whose columns are already declared, and raw bytes for JSON Schema. */
export type Decoder = (head: ByteReader, body: ByteReader) => string | Buffer

/** The name of the column that holds a value that is not a record. */
export const VALUE_COLUMN = '_value'
/** Limits the schema lookups of a scan. Otherwise, each binary value that happens to start with a zero byte would cause a request. */
const SCHEMAS_MAX = 2_000

export class SchemaDecoders {
  /** The reason why the default registry could not be used. */
  failure: Error | null = null
  readonly #registry: RegistrySource
  /** The row's column types. Null when decoding keys, which add no columns. */
  readonly #row: Shape | null
  readonly #make: ValueMaker<string>
  readonly #decoders = new Map<string, Decoder>()

  constructor(registry: RegistrySource, { row, extremes }: { row: Shape | null; extremes: Extremes }) {
    this.#registry = registry
    this.#row = row
    this.#make = jsonValues(extremes)
  }

  /** Returns the decoder for a schema id as parsed by `readMark`, or undefined if `load` must be called first. */
  get(schema: string): Decoder | undefined {
    const decoder = this.#decoders.get(schema)
    if (decoder !== undefined) return decoder
    if (this.failure !== null) return rejecting(this.failure.message)
    return this.#decoders.size < SCHEMAS_MAX
      ? undefined
      : rejecting(`the topic has more than ${SCHEMAS_MAX} schema ids`)
  }

  /** Fetches and compiles a schema. If an explicitly configured registry is unavailable, throws instead of marking records as invalid. */
  async load(schema: string, subject: string): Promise<void> {
    try {
      const registered = await schemaOf(this.#registry, await fetchSchema(this.#registry, schema, subject))
      this.#decoders.set(schema, await this.#compile(registered))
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
  async loadSubject(subject: string): Promise<boolean> {
    let exists = false
    try {
      const response = await this.#registry.requestObject({
        path: `/subjects/${encodeURIComponent(subject)}/versions/latest`,
      })
      exists = true
      await this.#compile(await schemaOf(this.#registry, response), { declaresFirstMessage: true })
    } catch (cause) {
      if (cause instanceof SchemaRegistryError && cause.code !== 'unknown' && !this.#registry.isAssumed)
        throw new Error(`Cannot get the subject ${subject}: ${cause.message}. ${this.#registry.advice}`, { cause })
    }
    return exists
  }

  async #compile(schema: RegisteredSchema, { declaresFirstMessage = false } = {}): Promise<Decoder> {
    if (schema.type === 'AVRO') return await this.#avro(schema)
    if (schema.type === 'PROTOBUF') return await this.#protobuf(schema, declaresFirstMessage)
    if (schema.type !== 'JSON') throw new FormatError(`its type ${schema.type} is not supported`)
    declareJson(this.#row, JSON.parse(schema.text))
    return (_head, body) => body.take(body.left)
  }

  async #avro({ text, references }: RegisteredSchema): Promise<Decoder> {
    const { avroReader, parseAvro } = await import('@ottla/schemas/avro')
    const type = parseAvro(
      text,
      references.map((reference) => reference.text),
    )
    const make = this.#make
    const map: typeof make.map = (names, values) => {
      if (names.length > 1 && new Set(names).size < names.length) throw new FormatError('a map has a duplicate key')
      return make.map(names, values)
    }
    const read = avroReader({ ...make, map }, type)
    const asRow = this.#declare(type.kind === 'record' ? type.fields : null, (shape) => declareAvro(shape, type))
    return (_head, body) => {
      const json = read(body)
      body.end()
      return asRow(json)
    }
  }

  async #protobuf({ text, references }: RegisteredSchema, declaresFirstMessage: boolean): Promise<Decoder> {
    const { MessageReader, messageAt, parseProtobuf, readMessageType } = await import('@ottla/schemas/protobuf')
    const schema = parseProtobuf(text, references)
    const reader = new MessageReader(this.#make, { names: 'proto', showsEmpty: true })
    type Message = ReturnType<typeof messageAt>
    const declared = new Map<Message, (json: string) => string>()
    const declare = (type: Message) =>
      this.#declare(type.fullName === PROTOBUF_TIMESTAMP ? null : type.fieldsArray, (shape) =>
        declareProtobuf(shape, type),
      )
    if (declaresFirstMessage) declare(messageAt(schema, [0]))
    return (head, body) => {
      const type = readMessageType(schema, head, body)
      const json = reader.read(type, body.take(body.left))
      return getOrInsert(declared, type, () => declare(type))(json)
    }
  }

  /**
   * Declares the columns of a type. `fields` is null unless the type is a record. Returns a function that converts a value of the type to a
   * row.
   */
  #declare(fields: readonly { name: string }[] | null, declare: (shape: Shape) => void): (json: string) => string {
    const row = this.#row
    if (row === null) return (json) => json
    const columns = (fields ?? [{ name: VALUE_COLUMN }]).map(({ name }) => row.field(name))
    if (columns.includes(null)) return rejecting(`the table would have more than ${COLUMNS_MAX} columns`)
    declare(fields === null ? columns[0]!.shape : row)
    return fields === null ? (json) => `{"${VALUE_COLUMN}":${json}}` : (json) => json
  }
}

function rejecting(reason: string): () => never {
  return () => {
    throw new FormatError(reason)
  }
}
