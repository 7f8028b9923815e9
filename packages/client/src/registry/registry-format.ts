/**
 * The format of keys or values whose schemas are in a registry: resolves the writer schema once per subject, and looks
 * up the schema of each record that is read.
 */

import { BoundedMap, errorMessageOf, isBytes } from '@ottla/base'
import { type Clock, dateOf, msOfDate } from '@ottla/base/time'
import {
  type Decode,
  FormatError,
  guidHeader,
  isInstance,
  type KindOptions,
  type RegisteredSchema,
  type SchemaKind,
  type SchemaType,
  type SchemaWriter,
  schemaHeader,
  splitSchemaId,
  tagOf,
  UnusableSchemaError,
  withId,
} from '@ottla/schemas'
import { SchemaRegistryError } from '../errors.ts'
import type { AsyncFormat, NewRecordPart, RecordPart } from '../formats.ts'
import {
  contextPrefixOf,
  fetchFirstMatch,
  fetchSchema,
  referencedSchemas,
  referencedSubject,
  type SchemaReference,
  schemaOf,
} from './registered-schema.ts'
import { type RegistryRequest, subjectSegment } from './registry-connection.ts'
import type { RetryingRegistry } from './retrying-registry.ts'

/** Values nested more deeply are not copied. */
const SNAPSHOT_DEPTH_MAX = 100

/** The size of each cache. A consumer needs one entry for each schema of each topic. */
const CACHE_ENTRIES_MAX = 10_000
/** How long an error is cached, so that a busy consumer does not send a request for each record. */
const ERROR_AGE_MS_MAX = 5_000

/** The inputs of a subject name strategy. A registry checks that the schemas of one subject are compatible. */
export interface SubjectOf {
  readonly topic: string
  readonly part: 'key' | 'value'
  /** The name of the record or message, or null if the schema can only be determined from the subject. */
  readonly recordName: string | null
}

export interface RegistryFormatOptions {
  /**
   * The subject name strategy: `topic-value` or `topic-key`, the record name, or both (`topic-RECORD`). A function may
   * return any name. The subject also selects the schema context for reading. Default: `topic`.
   */
  readonly subject?: 'topic' | 'record' | 'topic-record' | ((of: SubjectOf) => string)
  /**
   * Registers the given schema when the first record is sent. With `false`, the schema must already be registered.
   * Default: true.
   */
  readonly register?: boolean
  /** References to the schemas whose types the given schema uses. */
  readonly references?: readonly SchemaReference[]
  /**
   * Where an outgoing record carries its schema id. With `headers`, the schema's GUID is in `__value_schema_id` or
   * `__key_schema_id`. Both locations are supported when reading. Default: `value`.
   */
  readonly idIn?: 'value' | 'headers'
}

export interface RegistryFormatParts {
  readonly registry: RetryingRegistry
  readonly type: SchemaType
  /** The schema text, a registered schema id, or `latest` for the subject's latest version. */
  readonly schema: string | number | 'latest'
  readonly codec: Omit<KindOptions, 'wanted'>
  readonly options: RegistryFormatOptions
}

interface Writer extends SchemaWriter {
  readonly id: number
  readonly guid: string | null
}

interface OwnSchema {
  readonly kind: SchemaKind
  /** Null to use the latest schema of each subject. */
  readonly schema: RegisteredSchema | null
}

/** Ids are ambiguous only when reading, because a writer's schema is the first match in every lookup. */
type Use = 'read' | 'write'

/** The latest schema of a subject is refreshed after this time. */
const LATEST_AGE_MS_MAX = 60_000

export class RegistryFormat implements AsyncFormat<unknown> {
  readonly isAsync = true
  readonly #parts: RegistryFormatParts
  /** The writers, by topic and record part (key or value). */
  readonly #writers: LoadingCache<Writer>
  /** The decoders, keyed by the record's schema id or GUID, the record part and the topic. */
  readonly #readers: LoadingCache<Decode>
  /** The application's schema and the implementation of its schema type. See `#ownOf` for the keys. */
  readonly #own: LoadingCache<OwnSchema>

  constructor(parts: RegistryFormatParts) {
    this.#parts = parts
    const { clock } = parts.registry
    const isTemporary = (error: unknown): boolean => error instanceof SchemaRegistryError && error.isTemporary
    const forEver = { clock, isTemporary, ageMsMax: Number.POSITIVE_INFINITY }
    this.#own = new LoadingCache({ ...forEver, load: async (key) => await this.#findOwn(key) })
    this.#readers = new LoadingCache({ ...forEver, load: async (key) => await this.#findReader(key) })
    const ageMsMax = parts.schema === 'latest' ? LATEST_AGE_MS_MAX : Number.POSITIVE_INFINITY
    this.#writers = new LoadingCache({ clock, isTemporary, ageMsMax, load: async (key) => await this.#findWriter(key) })
  }

  encode(value: unknown, part: NewRecordPart): Buffer | Promise<Buffer> {
    const key = `${part.part} ${part.topic}`
    const writer = this.#writers.known(key)
    if (writer !== undefined) return this.#written(writer, value, part)
    const copy = snapshot(value)
    return this.#writers.find(key).then((found) => this.#written(found, copy, part))
  }

  async decode(bytes: Buffer, part: RecordPart): Promise<unknown> {
    const { schema, head, body } = splitSchemaId(bytes, part)
    const key = `${schema} ${part.part} ${part.topic}`
    const decode = this.#readers.known(key) ?? (await this.#readers.find(key))
    return decode(head, body)
  }

  #written({ id, guid, messageIndexes, encode }: Writer, value: unknown, { part, headers }: NewRecordPart): Buffer {
    const bytes = encode(value)
    // A forwarded record may still have its old schema id header, which is removed here.
    const name = schemaHeader(part)
    for (let i = headers.length - 1; i >= 0; i--) if (headers[i]!.key === name) headers.splice(i, 1)
    if (this.#parts.options.idIn !== 'headers') return withId(id, messageIndexes, bytes)
    if (guid === null)
      throw new SchemaRegistryError("The registry does not assign GUIDs to schemas: use idIn: 'value'", 'refused')
    headers.push({ key: name, value: guidHeader(guid, messageIndexes) })
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  }

  /**
   * Returns the application's schema. A schema given by id is resolved per subject. A schema given as text is shared by
   * all subjects of a context, which determines the schemas that it references.
   */
  #ownOf(lookup: Omit<SubjectOf, 'recordName'>, use: Use): Promise<OwnSchema> {
    const { schema, options } = this.#parts
    if (typeof schema === 'number') return this.#own.find(`${use} ${this.#lookupSubject(lookup, null)}`)
    const context = options.references?.length ? contextPrefixOf(this.#lookupSubject(lookup, null)) : ''
    return this.#own.find(`text ${context}`)
  }

  async #findOwn(key: string): Promise<OwnSchema> {
    try {
      const schema = await this.#ownSchema(key.slice(key.indexOf(' ') + 1), key.startsWith('read ') ? 'read' : 'write')
      const { type, codec } = this.#parts
      return { kind: await loadKind(type, { ...codec, wanted: schema }), schema }
    } catch (cause) {
      // If the application's schema is invalid, no record can be decoded, and each would wrongly appear invalid.
      if (cause instanceof SchemaRegistryError) throw cause
      throw new SchemaRegistryError(`The application's schema cannot be used: ${errorMessageOf(cause)}`, 'invalid', {
        cause,
      })
    }
  }

  async #ownSchema(subject: string, use: Use): Promise<RegisteredSchema | null> {
    const { registry, type, schema, options } = this.#parts
    if (schema === 'latest') return null
    if (typeof schema === 'number') return await this.#schemaOf(await this.#responseById(`ids/${schema}`, subject, use))
    return { type, text: schema, references: await referencedSchemas(registry, options.references ?? [], subject) }
  }

  async #findReader(key: string): Promise<Decode> {
    const [path, part, topic] = key.split(' ') as [string, 'key' | 'value', string]
    const own = await this.#ownOf({ topic, part }, 'read')
    const { kind } = own
    // JSON can be decoded without the writer schema, so no registry request is needed.
    if (kind.type === 'JSON' && this.#parts.codec.connectTypes !== true) return kind.reader(NO_SCHEMA)
    const response = await this.#responseById(path, this.#lookupSubject({ topic, part }, own), 'read').catch(
      (error: unknown) => {
        if (!(error instanceof SchemaRegistryError) || error.code !== 'unknown') throw error
        // The error is attributed to the record. If it were classified as a registry error, the record would never be
        // sent to the dead-letter topic.
        const unknown = new FormatError(`the registry has no schema ${nameOf(path)}`, { cause: error })
        throw Object.assign(unknown, { blame: 'record' })
      },
    )
    try {
      return kind.reader(await this.#schemaOf(response))
    } catch (error) {
      if (error instanceof UnusableSchemaError) {
        throw new SchemaRegistryError(`Cannot compile schema ${nameOf(path)}: ${error.message}`, 'invalid', {
          cause: error,
        })
      }
      throw error instanceof SchemaRegistryError
        ? error
        : new FormatError(`${nameOf(path)}: ${errorMessageOf(error)}`, { cause: error })
    }
  }

  async #findWriter(key: string): Promise<Writer> {
    const { schema: given } = this.#parts
    const [part, topic] = key.split(' ') as ['key' | 'value', string]
    const { kind, schema } = await this.#ownOf({ topic, part }, 'write')
    if (schema === null) {
      const subject = this.#subject({ topic, part, recordName: null })
      const path = `/subjects/${subjectSegment(subject)}/versions/latest`
      const latest = await this.#fetched(path, `the latest schema of "${subject}"`)
      return { ...kind.writer(latest), id: latest.id, guid: latest.guid }
    }
    const writer = kind.writer(schema)
    if (typeof given === 'number') return { ...writer, id: given, guid: (schema as { guid?: string }).guid ?? null }
    const named = this.#subject({ topic, part, recordName: writer.recordName })
    const text = kind.textForNewSubject?.(schema) ?? null
    if (text !== null && (await this.#lacks(named, schema.text))) {
      const { id, guid } = await this.#registered(named, text)
      return { ...kind.writer({ ...schema, text }), id, guid }
    }
    const { subject, ...ids } = await this.#registered(named, schema.text)
    if (writer.indexesDependOnText) return { ...kind.writer(await this.#fetchedById(`ids/${ids.id}`, subject)), ...ids }
    if (schema.references.length === 0) return { ...writer, ...ids }
    const stored = await this.#stored(ids.id, subject)
    return { ...(stored === null ? writer : kind.writer(stored)), ...ids }
  }

  /**
   * Fetches the registered schema, which consumers decode with. Returns null on status 403 or 404, which other
   * registries return if the producer may only register schemas, or if a replica lags. Throws instead if the
   * application's references resolve to different subjects in the context of `subject`.
   */
  async #stored(id: number, subject: string): Promise<RegisteredSchema | null> {
    try {
      return await this.#fetchedById(`ids/${id}`, subject)
    } catch (error) {
      const { references = [] } = this.#parts.options
      const dependsOnContext = references.some((one) => referencedSubject(one.subject, subject) !== one.subject)
      const isWithheld = error instanceof SchemaRegistryError && (error.status === 403 || error.status === 404)
      if (dependsOnContext || !isWithheld) throw error
      return null
    }
  }

  /**
   * Registering an existing schema returns its id, so the request can be retried after a lost response. A lookup may
   * find the subject in another context.
   */
  async #registered(
    subject: string,
    schema: string,
    register = this.#parts.options.register ?? true,
  ): Promise<{ id: number; guid: string | null; subject: string }> {
    const { registry, type, options } = this.#parts
    const { references = [] } = options
    const path = `/subjects/${subjectSegment(subject)}${register ? '/versions' : ''}`
    // Old registries support only Avro and recognize neither of these fields, so the fields are omitted when they have
    // their defaults.
    const kind = type === 'AVRO' ? {} : { schemaType: type }
    const body = { schema, ...kind, ...(references.length === 0 ? {} : { references }) }
    const what = register ? `Cannot register the schema for "${subject}"` : `Cannot find the schema in "${subject}"`
    const { id, guid = null, subject: found } = await registry.requestObject({ path, body }, what)
    if (!Number.isInteger(id)) throw new SchemaRegistryError(`${what}: the response contains no id`, 'refused')
    return { id: id as number, guid: guid as string | null, subject: referencedSubject(subject, `${found ?? ''}`) }
  }

  /**
   * Whether the subject is known not to have the schema. A producer may be allowed to register schemas, but not to look
   * them up.
   */
  async #lacks(subject: string, schema: string): Promise<boolean> {
    try {
      await this.#registered(subject, schema, false)
      return false
    } catch (error) {
      if (!(error instanceof SchemaRegistryError) || (error.status !== 403 && error.status !== 404)) throw error
      return error.status === 404
    }
  }

  async #fetched(path: string, what: string): ReturnType<typeof schemaOf> {
    return await this.#schemaOf(await this.#parts.registry.requestObject({ path }, `Cannot get ${what}`))
  }

  async #fetchedById(path: string, subject: string): ReturnType<typeof schemaOf> {
    return await this.#schemaOf(await this.#responseById(path, subject, 'write'))
  }

  #responseById(path: string, subject: string, use: Use): ReturnType<typeof fetchSchema> {
    const sendRequest = (request: RegistryRequest) =>
      this.#parts.registry.requestObject(request, `Cannot get schema ${nameOf(path)}`)
    return (use === 'read' ? fetchSchema : fetchFirstMatch)({ requestObject: sendRequest }, path, subject)
  }

  async #schemaOf(response: Readonly<Record<string, unknown>>): ReturnType<typeof schemaOf> {
    const { registry, type } = this.#parts
    const schema = await schemaOf(registry, response)
    if (schema.type !== type) throw new FormatError(`the schema type is ${schema.type}, not ${type}`)
    return schema
  }

  /**
   * Returns the subject that selects the context of an id. It is that of the topic if the strategy needs an unknown
   * record name.
   */
  #lookupSubject({ topic, part }: Omit<SubjectOf, 'recordName'>, own: OwnSchema | null): string {
    if ((this.#parts.options.subject ?? 'topic') === 'topic') return `${topic}-${part}`
    try {
      return this.#subject({ topic, part, recordName: own?.schema ? own.kind.writer(own.schema).recordName : null })
    } catch {
      return `${topic}-${part}`
    }
  }

  #subject(of: SubjectOf): string {
    const { subject = 'topic' } = this.#parts.options
    if (typeof subject === 'function') return subject(of)
    if (subject === 'topic') return `${of.topic}-${of.part}`
    if (of.recordName !== null) return subject === 'record' ? of.recordName : `${of.topic}-${of.recordName}`
    throw new FormatError(
      `the subject name strategy "${subject}" requires a named schema: pass the schema, or set "subject" to a function`,
    )
  }
}

const NO_SCHEMA: RegisteredSchema = { type: 'JSON', text: '{}', references: [] }

function nameOf(path: string): string {
  return path.replace(/^ids\//, '').replace(/^guids\//, 'with the GUID ')
}

/** Loads the implementation of a schema type on first use, because their parsers are large. */
async function loadKind(type: SchemaType, options: KindOptions): Promise<SchemaKind> {
  if (type === 'AVRO') return new (await import('@ottla/schemas/avro')).AvroKind(options)
  if (type === 'JSON') return new (await import('@ottla/schemas/json')).JsonKind(options)
  return new (await import('@ottla/schemas/protobuf')).ProtobufKind(options)
}

/** Values of `JSON.rawJSON` are not copied, because they are immutable and a copy would be an ordinary object. */
const { isRawJSON } = JSON as { isRawJSON?: (value: unknown) => boolean }

/** Copies a value that will be encoded later, because the application may change it meanwhile. */
export function snapshot(value: unknown): unknown {
  return copyOf(value, new Map(), 0)
}

/** Copies each object only once, because the number of paths grows exponentially with circular references. */
function copyOf(value: unknown, copies: Map<object, object>, depth: number): unknown {
  if (typeof value !== 'object' || value === null || depth > SNAPSHOT_DEPTH_MAX) return value
  if (isBytes(value)) return Uint8Array.prototype.slice.call(value)
  const timeMs = msOfDate(value)
  if (timeMs !== null) return copyOfDate(value, timeMs)
  if (hasHiddenToJson(value)) return value
  const known = copies.get(value)
  if (known !== undefined) return known
  if (Array.isArray(value)) {
    const items: unknown[] = []
    copies.set(value, items)
    for (const item of value) items.push(copyOf(item, copies, depth + 1))
    return items
  }
  if (isRawJSON?.(value) || (isInstance(value) && mayHideContent(value))) return value
  const copy: object = isInstance(value) ? Object.create(Object.getPrototypeOf(value)) : {}
  copies.set(value, copy)
  for (const [name, part] of Object.entries(value))
    Object.defineProperty(copy, name, { value: copyOf(part, copies, depth + 1), enumerable: true })
  return copy
}

/**
 * Copies a Date. An instance of a subclass, or a Date with its own `toJSON`, may be encoded differently from a plain
 * Date.
 */
function copyOfDate(date: object, timeMs: number): object {
  const copy = dateOf(timeMs)
  return Object.getPrototypeOf(date) === Object.getPrototypeOf(copy) && !Object.hasOwn(date, 'toJSON') ? copy : date
}

/**
 * Whether the value has a `toJSON` that a copy would lose. A copy has only the items of an array, or the enumerable
 * properties of another object.
 */
function hasHiddenToJson(value: object): boolean {
  return 'toJSON' in value && (Array.isArray(value) || !Object.keys(value).includes('toJSON'))
}

/**
 * Whether the instance may depend on private state that a copy would lack, as built-in classes, getters, `toJSON` and
 * `then` can.
 */
function mayHideContent(instance: object): boolean {
  if (tagOf(instance) !== 'Object' || 'toJSON' in instance || 'then' in instance) return true
  if (Object.getOwnPropertyNames(instance).length !== Object.keys(instance).length) return true
  for (let one = Object.getPrototypeOf(instance); Object.getPrototypeOf(one) !== null; one = Object.getPrototypeOf(one))
    if (Object.values(Object.getOwnPropertyDescriptors(one)).some(({ get }) => get !== undefined)) return true
  return false
}

/** Whether the error means that the registry could not be read. Such an error does not invalidate a cached schema. */
function isInconclusive(error: unknown): boolean {
  return error instanceof SchemaRegistryError && (error.isTemporary || error.code === 'refused')
}

type Entry<T> = { readonly value: T } | { readonly error: unknown }

interface LoadingCacheOptions<T> {
  readonly clock: Clock
  readonly load: (key: string) => Promise<T>
  /** How long a cached value is fresh, in ms. */
  readonly ageMsMax: number
  /** Whether a retry may soon succeed. Such errors are not cached. */
  readonly isTemporary: (error: unknown) => boolean
}

/**
 * A bounded cache. Concurrent lookups of one key share a request. A stale value is still served while it is refreshed,
 * so callers do not wait for an unavailable registry.
 */
class LoadingCache<T> {
  readonly #options: LoadingCacheOptions<T>
  readonly #entries = new BoundedMap<string, { entry: Entry<T>; untilMs: number }>(CACHE_ENTRIES_MAX)
  readonly #loading = new Map<string, Promise<T>>()

  constructor(options: LoadingCacheOptions<T>) {
    this.#options = options
  }

  /** Returns undefined on a cache miss: use `find`. Throws a cached error. */
  known(key: string): T | undefined {
    const cached = this.#entries.get(key)
    if (cached === undefined) return undefined
    const isOld = this.#options.clock.monotonicMs() >= cached.untilMs
    if ('value' in cached.entry) {
      if (isOld && !this.#loading.has(key)) this.#load(key).catch(() => {})
      return cached.entry.value
    }
    if (!isOld) throw cached.entry.error
    this.#entries.delete(key)
    return undefined
  }

  /** Rejects with the error of `load`. */
  async find(key: string): Promise<T> {
    return this.known(key) ?? (await (this.#loading.get(key) ?? this.#load(key)))
  }

  #load(key: string): Promise<T> {
    const loading = this.#options.load(key).then(
      (value) => {
        this.#keep(key, { value }, this.#options.ageMsMax)
        return value
      },
      (error: unknown) => {
        this.#failed(key, error)
        throw error
      },
    )
    this.#loading.set(key, loading)
    return loading
  }

  #failed(key: string, error: unknown): void {
    const before = this.#entries.get(key)?.entry
    if (before !== undefined && 'value' in before && isInconclusive(error)) this.#keep(key, before, ERROR_AGE_MS_MAX)
    else if (this.#options.isTemporary(error)) this.#loading.delete(key)
    else this.#keep(key, { error }, ERROR_AGE_MS_MAX)
  }

  #keep(key: string, entry: Entry<T>, forMs: number): void {
    this.#loading.delete(key)
    this.#entries.set(key, { entry, untilMs: this.#options.clock.monotonicMs() + forMs })
  }
}
