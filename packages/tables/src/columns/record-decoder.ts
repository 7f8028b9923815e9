/** Decodes the values of one topic, as `ottla sql` does, and adds the types of values to a shape. */
import { isUtf8 } from 'node:buffer'
import { decodeText, errorMessageOf, markedEncoding } from '@ottla/base'
import type { Timers } from '@ottla/base/time'
import type { ConsumerRecord } from '@ottla/client/consumer'
import { SchemaRegistryError } from '@ottla/client/errors'
import { FormatError, splitSchemaId } from '@ottla/schemas'
import { mayBeConnectJson } from '@ottla/schemas/display'
import {
  addJson,
  type Declare,
  decimalDigits,
  hasSchemaId,
  KIND,
  type RegistrySource,
  SchemaDecoders,
  type Shape,
  VALUE_COLUMN,
  widen,
} from '@ottla/sql/columns'
import { JsonParser } from './json-parser.ts'
import { Decimal, isList, Members, Time, VALUES, type Value } from './values.ts'

/**
 * `auto` is JSON or the registry's wire format. `json` asks no registry. `text` and `bytes` put the whole value into
 * one column.
 */
export type ValueFormat = 'auto' | 'json' | 'text' | 'bytes'

export interface DecoderOptions {
  readonly topic: string
  readonly format: ValueFormat
  readonly registry: RegistrySource
  readonly timers: Pick<Timers, 'sleep'>
}

/** One type of record, such as a version of a schema. */
export interface Declaration {
  readonly declare: Declare
  /** NaN if the type is not from the registry. */
  readonly schemaId: number
}

export interface DecodedValue {
  readonly members: Members
  readonly declaration: Declaration
  /** The text of a value that is JSON, whose types are inferred. Otherwise null. */
  readonly json: Buffer | null
  /** The schema in the registry, as `ids/ID` or `guids/GUID`. */
  readonly schema?: string | undefined
}

/** The decoders are replaced at this size, because binary values that look like schema ids would fill their cache. */
const SCHEMA_IDS_MAX = 1_000
/** How long a replica of the registry may take to learn of a new schema. */
export const REGISTRY_LAG_MS_MAX = 3_000
const NO_MEMBERS = new Members([], [])
const PLAIN_JSON: Declaration = { declare() {}, schemaId: Number.NaN }
const TIMES = KIND.date | KIND.time | KIND.localTimestamp | KIND.timestamp
const WHOLE_VALUES = { text: wholeValue(KIND.text), bytes: wholeValue(KIND.bytes) }

function wholeValue(kind: number): Declaration {
  const declare: Declare = (row) => void Object.assign(row.field(VALUE_COLUMN)!.shape, { kinds: kind, isTyped: true })
  return { declare, schemaId: Number.NaN }
}

export class RecordDecoder {
  readonly #options: DecoderOptions
  readonly #parser = new JsonParser()
  #values: SchemaDecoders<Value>
  /** Set by the decoder of the current value. */
  #declaration = PLAIN_JSON
  /** A decoder serves one commit, whose records are all older than it. So one wait covers all of their schemas. */
  #hasWaited = false

  constructor(options: DecoderOptions) {
    this.#options = options
    this.#values = this.#newValueDecoders()
  }

  get usesRegistry(): boolean {
    return this.#values.size > 0
  }

  /**
   * Throws if the value is invalid. If its schema must be loaded first, returns a promise that the caller awaits before
   * retrying. That promise rejects if the registry cannot be asked.
   */
  value(record: ConsumerRecord): DecodedValue | Promise<void> {
    const { value, headers } = record
    const { format } = this.#options
    if (value === null) return { members: NO_MEMBERS, declaration: PLAIN_JSON, json: null }
    if (format === 'text' && !isUtf8(value)) throw new FormatError('the value is not valid UTF-8')
    if (format === 'text' || format === 'bytes') {
      const members = new Members([VALUE_COLUMN], [format === 'text' ? value.toString() : value])
      return { members, declaration: WHOLE_VALUES[format], json: null }
    }
    this.#declaration = PLAIN_JSON
    let decoded: Value = value
    let schema: string | undefined
    if (format === 'auto' && hasSchemaId(record, 'value')) {
      const split = splitSchemaId(value, { part: 'value', headers })
      schema = split.schema
      const decode = this.#values.get(schema)
      if (decode === undefined) return this.#load(schema)
      decoded = decode(split.head, split.body)
    } else if (mayBeConnectJson(value)) decoded = this.#values.envelope(value)?.payload() ?? value
    const declaration = this.#declaration
    if (!Buffer.isBuffer(decoded))
      return { members: (decoded as Members | null) ?? NO_MEMBERS, declaration, json: null, schema }
    const json = markedEncoding(decoded) === null ? decoded : Buffer.from(decodeText(decoded, 'the value'))
    return { members: this.#parser.parse(json) ?? NO_MEMBERS, declaration, json, schema }
  }

  /**
   * For a value that could not be decoded: the schema that it names, if any, and whether the registry has failed to
   * supply that.
   */
  schemaNamedBy(record: ConsumerRecord): { readonly schema: string; readonly isUnknown: boolean } | null {
    if (record.value === null || !hasSchemaId(record, 'value')) return null
    try {
      const { schema } = splitSchemaId(record.value, { part: 'value', headers: record.headers })
      return { schema, isUnknown: this.#options.format !== 'auto' || this.#values.isUnknown(schema) }
    } catch {
      return null
    }
  }

  async #load(schema: string): Promise<void> {
    if (this.#values.size >= SCHEMA_IDS_MAX) this.#values = this.#newValueDecoders()
    await this.#values.load(schema)
    if (this.#hasWaited || !this.#values.isUnknown(schema)) return
    this.#hasWaited = true
    await this.#options.timers.sleep(REGISTRY_LAG_MS_MAX)
    await this.#values.load(schema)
  }

  #newValueDecoders(): SchemaDecoders<Value> {
    const declarer = (declare: Declare, schemaId: number) => {
      const declaration = { declare, schemaId }
      return (): void => {
        this.#declaration = declaration
      }
    }
    const columns = { followsLatest: false, declaresMaps: true, reads: () => true, declarer }
    const subject = `${this.#options.topic}-value`
    return new SchemaDecoders(requiredRegistry(this.#options.registry), {
      subject,
      make: VALUES,
      keepsNanos: false,
      columns,
    })
  }
}

/**
 * Only an answer of the registry may reject a record, so every other failure, such as that of a token provider, counts
 * as an outage.
 */
export function requiredRegistry(registry: RegistrySource): RegistrySource {
  const requestObject: RegistrySource['requestObject'] = (request) =>
    registry.requestObject(request).catch((cause: unknown) => {
      throw cause instanceof SchemaRegistryError
        ? cause
        : new SchemaRegistryError(errorMessageOf(cause), 'away', { cause })
    })
  return { requestObject, isAssumed: false, advice: registry.advice }
}

/**
 * Adds to a row, whose columns are declared, what depends on the value. Throws FormatError if a JSON value cannot be a
 * row.
 */
export function addTypes(row: Shape, { members, json }: DecodedValue): void {
  if (json === null) addLimits(row, members)
  else addJson(row, json)
}

function addLimits(shape: Shape | null, value: Value): void {
  if (shape === null) return
  if (value instanceof Members) {
    const entries = shape.kinds & KIND.map ? shape.items() : null
    for (const [i, name] of value.names.entries()) addLimits(shape.fields.get(name)?.shape ?? entries, value.values[i]!)
  } else if (isList(value)) for (const item of value) addLimits(shape.items(), item)
  else if (value instanceof Decimal) {
    const { digits, needed } = decimalDigits(String(value))
    widen(shape.digits, digits)
    widen(shape.needed, needed)
  } else if (value instanceof Time ? !value.isExact : typeof value === 'string' && shape.kinds & TIMES)
    shape.hasLostNanos = true
}
