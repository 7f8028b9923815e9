/**
 * The format of keys or values whose schemas are in a registry: finds the schema to write with, once for each subject, and the schema of
 * each record that is read.
 */
import { SchemaRegistryError } from '../errors.ts'
import type { LateFormat, NewRecordPart, RecordPart } from '../formats.ts'
import { FormatError } from './byte-reader.ts'
import { KeptAnswers } from './kept-answers.ts'
import { loadKind } from './load-kind.ts'
import type { PatientRegistry } from './patient-registry.ts'
import type { Longs } from './plain-values.ts'
import {
  type RegisteredSchema,
  referencedSchemas,
  type SchemaReference,
  type SchemaType,
  schemaOf,
} from './registered-schema.ts'
import { type Decode, InvalidSchemaError, type SchemaKind, type SchemaWriter } from './schema-kind.ts'
import { snapshot } from './snapshot.ts'
import { guidHeader, readMark, schemaHeader, withId } from './wire-format.ts'

/** What a schema belongs to. A registry checks that the schemas of one subject fit each other. */
export interface SubjectOf {
  readonly topic: string
  readonly part: 'key' | 'value'
  /** The name of the record or message; null if the schema is not known before the subject is. */
  readonly recordName: string | null
}

export interface RegistryFormatOptions {
  /** `topic-value` or `topic-key`, the name of the record, or both: `topic-RECORD`. A function may return any name. Default: `topic`. */
  readonly subject?: 'topic' | 'record' | 'topic-record' | ((of: SubjectOf) => string)
  /** Registers the given schema when the first record is sent. With `false` it must have been registered. Default: true. */
  readonly register?: boolean
  /** Schemas whose types the given one uses. */
  readonly references?: readonly SchemaReference[]
  /** Where a record that is sent tells its schema. Both are read. Default: `value`. */
  readonly idIn?: 'value' | 'headers'
}

export interface RegistryFormatParts {
  readonly registry: PatientRegistry
  readonly type: SchemaType
  /** The text of a schema, the id of one in the registry, or the newest one of the subject. */
  readonly schema: string | number | 'latest'
  readonly longs: Longs
  readonly message: string | null
  readonly options: RegistryFormatOptions
}

interface Writer extends SchemaWriter {
  readonly id: number
  readonly guid: string | null
}

interface OwnSchema {
  readonly kind: SchemaKind
  /** Null for the newest one of each subject. */
  readonly schema: RegisteredSchema | null
}

/** The newest schema of a subject is asked for again after this time. */
const LATEST_AGE_MS_MAX = 60_000

export class RegistryFormat implements LateFormat<unknown> {
  readonly isLate = true
  readonly #parts: RegistryFormatParts
  /** By topic and part. */
  readonly #writers: KeptAnswers<Writer>
  /** By what the record tells. */
  readonly #readers: KeptAnswers<Decode>
  /** The given schema and the code for its kind, which are the same for all topics. */
  readonly #own: KeptAnswers<OwnSchema>

  constructor(parts: RegistryFormatParts) {
    this.#parts = parts
    const { clock } = parts.registry
    const isTemporary = (error: unknown): boolean => error instanceof SchemaRegistryError && error.isTemporary
    const forEver = { clock, isTemporary, ageMsMax: Number.POSITIVE_INFINITY }
    this.#own = new KeptAnswers({ ...forEver, ask: async () => await this.#findOwn() })
    this.#readers = new KeptAnswers({ ...forEver, ask: async (schema) => await this.#findReader(schema) })
    const ageMsMax = parts.schema === 'latest' ? LATEST_AGE_MS_MAX : Number.POSITIVE_INFINITY
    this.#writers = new KeptAnswers({ clock, isTemporary, ageMsMax, ask: async (key) => await this.#findWriter(key) })
  }

  encode(value: unknown, part: NewRecordPart): Buffer | Promise<Buffer> {
    const key = `${part.part} ${part.topic}`
    const writer = this.#writers.known(key)
    if (writer !== undefined) return this.#written(writer, value, part)
    const copy = snapshot(value)
    return this.#writers.find(key).then((found) => this.#written(found, copy, part))
  }

  async decode(bytes: Buffer, part: RecordPart): Promise<unknown> {
    const { schema, head, body } = readMark(bytes, part)
    const decode = this.#readers.known(schema) ?? (await this.#readers.find(schema))
    return decode(head, body)
  }

  #written({ id, guid, place, encode }: Writer, value: unknown, { part, headers }: NewRecordPart): Buffer {
    const bytes = encode(value)
    // A record that is passed on has the header of its old schema.
    const name = schemaHeader(part)
    for (let i = headers.length - 1; i >= 0; i--) if (headers[i]!.key === name) headers.splice(i, 1)
    if (this.#parts.options.idIn !== 'headers') return withId(id, place, bytes)
    if (guid === null)
      throw new SchemaRegistryError("The registry gives schemas no GUID: take idIn: 'value'", 'refused')
    headers.push({ key: name, value: guidHeader(guid, place) })
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  }

  async #findOwn(): Promise<OwnSchema> {
    try {
      const schema = await this.#ownSchema()
      const { type, longs, message } = this.#parts
      return { kind: await loadKind(type, { wanted: schema, longs, message }), schema }
    } catch (cause) {
      // With a wrong schema of the program no record could be decoded, and each one would look bad.
      if (cause instanceof SchemaRegistryError) throw cause
      throw new SchemaRegistryError(`The schema that the program gives cannot be used: ${textOf(cause)}`, 'invalid', {
        cause,
      })
    }
  }

  async #ownSchema(): Promise<RegisteredSchema | null> {
    const { registry, type, schema, options } = this.#parts
    if (schema === 'latest') return null
    if (typeof schema === 'number') return await this.#fetched(`/schemas/ids/${schema}`, `schema ${schema}`)
    return { type, text: schema, references: await referencedSchemas(registry, options.references ?? []) }
  }

  async #findReader(path: string): Promise<Decode> {
    const { kind } = await this.#own.find('')
    // JSON is read without its schema, and so without the registry.
    if (kind.type === 'JSON') return kind.reader(NO_SCHEMA)
    try {
      return kind.reader(await this.#fetched(`/schemas/${path}`, `schema ${nameOf(path)}`))
    } catch (error) {
      if (error instanceof InvalidSchemaError) {
        throw new SchemaRegistryError(`Cannot compile schema ${nameOf(path)}: ${error.message}`, 'invalid', {
          cause: error,
        })
      }
      const isUnknown = error instanceof SchemaRegistryError && error.code === 'unknown'
      if (isUnknown) throw new FormatError(`the registry has no schema ${nameOf(path)}`, { cause: error })
      throw error instanceof SchemaRegistryError
        ? error
        : new FormatError(`${nameOf(path)}: ${textOf(error)}`, { cause: error })
    }
  }

  async #findWriter(key: string): Promise<Writer> {
    const { schema: given } = this.#parts
    const [part, topic] = key.split(' ') as ['key' | 'value', string]
    const { kind, schema } = await this.#own.find('')
    if (schema === null) {
      const subject = this.#subject({ topic, part, recordName: null })
      const path = `/subjects/${encodeURIComponent(subject)}/versions/latest`
      const latest = await this.#fetched(path, `the latest schema of "${subject}"`)
      return { ...kind.writer(latest), id: latest.id, guid: latest.guid }
    }
    const writer = kind.writer(schema)
    if (typeof given === 'number') return { ...writer, id: given, guid: (schema as { guid?: string }).guid ?? null }
    return { ...writer, ...(await this.#registered(this.#subject({ topic, part, recordName: writer.recordName }))) }
  }

  /** Registering a schema that is there returns its id, so it may be repeated after a lost answer. */
  async #registered(subject: string): Promise<{ id: number; guid: string | null }> {
    const { registry, type, schema, options } = this.#parts
    const { references = [], register = true } = options
    const path = `/subjects/${encodeURIComponent(subject)}${register ? '/versions' : ''}`
    // Old registries know Avro only, and neither of these fields.
    const kind = type === 'AVRO' ? {} : { schemaType: type }
    const body = { schema, ...kind, ...(references.length === 0 ? {} : { references }) }
    const what = register ? `Cannot register the schema for "${subject}"` : `Cannot find the schema in "${subject}"`
    const { id, guid = null } = await registry.ask({ path, body }, what)
    if (!Number.isInteger(id)) throw new SchemaRegistryError(`${what}: the answer has no id`, 'refused')
    return { id: id as number, guid: guid as string | null }
  }

  async #fetched(path: string, what: string): ReturnType<typeof schemaOf> {
    const { registry, type } = this.#parts
    const schema = await schemaOf(registry, await registry.ask({ path }, `Cannot get ${what}`))
    if (schema.type !== type) throw new FormatError(`the schema is of the type ${schema.type}, not ${type}`)
    return schema
  }

  #subject(of: SubjectOf): string {
    const { subject = 'topic' } = this.#parts.options
    if (typeof subject === 'function') return subject(of)
    if (subject === 'topic') return `${of.topic}-${of.part}`
    if (of.recordName !== null) return subject === 'record' ? of.recordName : `${of.topic}-${of.recordName}`
    throw new FormatError(
      `the subject "${subject}" needs a schema with a name: give the schema, or a function as subject`,
    )
  }
}

const NO_SCHEMA: RegisteredSchema = { type: 'JSON', text: '{}', references: [] }

function nameOf(path: string): string {
  return path.replace(/^ids\//, '').replace(/^guids\//, 'with the GUID ')
}

function textOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
