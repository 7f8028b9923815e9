/**
 * Distinguishes a wrong `--registry` or `--format` from bad records, so that the table stops and rejects no valid ones.
 * The table remembers one schema that it has used. A registry that has the same schema under that id is the right one,
 * whatever records it cannot decode.
 */
import { hash } from 'node:crypto'
import { SchemaRegistryError } from '@ottla/client/errors'
import { fetchSchema } from '@ottla/client/registry'
import { VALUE_COLUMN } from '@ottla/sql/columns'
import { TableError } from '../format/table-error.ts'
import { jsonProperty } from '../table/progress.ts'
import type { TableState } from '../table/topic-table.ts'
import type { DecoderOptions } from './record-decoder.ts'
import { fieldNamesOf, tableColumnsOf, valueColumnsIn } from './table-columns.ts'

const SCHEMA_PROPERTY = 'ottla.schema'
/** A stray binary value can look like a schema id. This many failures with one id are no accident. */
const REPEATS_MIN = 10
const DIGEST_LENGTH = 16

interface UsedSchema {
  readonly schema: string
  /** Missing for a table of 0.5.0, whose columns name only the id. */
  readonly digest?: string
}

/** `registry` is what the registry says of the schema that the table has used. The counts are those of one commit. */
export interface DecodingFacts {
  readonly registry: 'same' | 'different' | 'unknown' | null
  /** Whether the table has no columns but stated ones. */
  readonly isEmpty: boolean
  /** The formats that fill the table's columns. `json` stands for `auto` too. */
  readonly formats: readonly DecoderOptions['format'][]
  readonly format: DecoderOptions['format']
  readonly decodedWithSchema: number
  readonly decoded: number
  readonly failed: number
  /** The failures for want of a schema, and the most failures of any kind with one schema id. */
  readonly unknown: number
  readonly repeats: number
}

export function wrongSetting(facts: DecodingFacts): 'other schema' | 'no schema' | 'format' | null {
  const { registry, formats, format, decoded, unknown } = facts
  const isOther = formats.length > 0 && !formats.includes(format === 'auto' ? 'json' : format)
  // A schema that is no record fills `_value` too, so a stated type of it does not show the format.
  if (isOther && decoded + facts.failed > 0 && !(facts.isEmpty && facts.decodedWithSchema > 0)) return 'format'
  if (registry === 'different') return 'other schema'
  if (registry === 'unknown' && unknown > 0) return 'no schema'
  if (registry === 'same' || facts.decodedWithSchema > 0) return null
  const isNew = facts.isEmpty && decoded === 0
  if (format === 'text' || format === 'bytes') return null
  return (isNew && unknown > 0) || (format === 'auto' && facts.repeats >= REPEATS_MIN) ? 'no schema' : null
}

export interface DecodingCheckOptions extends Omit<DecoderOptions, 'timers'> {
  readonly base: TableState
  /**
   * The findings that stop the table. Records that are read again lose nothing by a second rejection, but would by a
   * wrong row.
   */
  readonly stopsFor: 'any' | 'wrong rows' | 'nothing'
}

/** The outcome for consecutive records. Tombstones count as neither decoded nor failed. */
export interface Decoded {
  decoded: number
  decodedWithSchema: number
  lastSchema: string | null
  readonly failures: { readonly reason: string; readonly schema?: string; readonly isUnknown?: boolean }[]
}

/** Serves one commit. */
export class DecodingCheck {
  readonly #options: DecodingCheckOptions
  readonly #used: UsedSchema | null
  readonly #table: Pick<DecodingFacts, 'isEmpty' | 'formats'>
  readonly #counts = { decoded: 0, decodedWithSchema: 0 }
  #registry: DecodingFacts['registry'] | undefined
  #lastSchema: string | null = null

  constructor(options: DecodingCheckOptions) {
    const { schema, sources } = tableColumnsOf(options.base)
    const id = sources.values().reduce((highest, { namedBy = 0 }) => Math.max(highest, namedBy), 0)
    const used =
      jsonProperty<UsedSchema>(options.base.properties, SCHEMA_PROPERTY) ?? (id > 0 ? { schema: `ids/${id}` } : null)
    const formats = valueColumnsIn(schema).flatMap((column): DecodingFacts['formats'] => {
      const [name] = sources.has(column.id) ? fieldNamesOf(column, sources) : []
      if (name === undefined) return []
      if (name !== VALUE_COLUMN || sources.get(column.id)!.namedBy !== undefined) return ['json']
      const whole = column.type === 'binary' ? (['bytes'] as const) : (['text', 'bytes'] as const)
      return used === null ? whole : [...whole, 'json']
    })
    this.#options = options
    this.#used = used
    this.#table = { formats, isEmpty: sources.values().every(({ isStated }) => isStated) }
  }

  /** Rejects with TableError if the records must not be committed. */
  async check({ decoded, decodedWithSchema, lastSchema, failures }: Decoded): Promise<void> {
    const { topic, format, registry, stopsFor } = this.#options
    this.#counts.decoded += decoded
    this.#counts.decodedWithSchema += decodedWithSchema
    this.#lastSchema = lastSchema ?? this.#lastSchema
    const named = failures.filter(({ schema }) => schema !== undefined)
    if (this.#registry === undefined && decodedWithSchema + named.length > 0) this.#registry = await this.#askRegistry()
    const wrong = wrongSetting({
      ...this.#counts,
      registry: this.#registry ?? null,
      ...this.#table,
      format,
      failed: failures.length,
      unknown: named.filter(({ isUnknown }) => isUnknown).length,
      repeats: Map.groupBy(named, ({ schema }) => schema)
        .values()
        .reduce((most, { length }) => Math.max(most, length), 0),
    })
    if (wrong === null || stopsFor === 'nothing' || (stopsFor === 'wrong rows' && wrong === 'no schema')) return
    const reason = (named[0] ?? failures[0])?.reason
    const [own] = this.#table.formats
    const problem = {
      'other schema': `The registry has another schema ${this.#used?.schema} than the one that "${topic}" was read with. ${registry.advice}`,
      'no schema':
        format === 'auto'
          ? `The registry cannot decode the records of "${topic}": ${reason}. ${registry.advice}`
          : `The records of "${topic}" have schema ids, which --format ${format} cannot decode. Omit --format`,
      format: `The table has the values of "${topic}" as ${own === 'json' ? `fields, which --format ${format} would leave NULL. Omit --format` : `${own}. Pass --format ${own} as before`}`,
    }[wrong]
    throw new TableError(
      `${problem}. Nothing was rejected. If the settings are right, run once with --skip-decoding-check`,
      'unusable',
    )
  }

  /** The table properties to commit with the records. */
  async properties(): Promise<Record<string, string>> {
    const schema = this.#lastSchema
    if (schema === null || (schema === this.#used?.schema && this.#registry === 'same')) return {}
    const digest = await this.#digestOf(schema)
    return digest === null ? {} : { [SCHEMA_PROPERTY]: JSON.stringify({ schema, digest }) }
  }

  async #askRegistry(): Promise<DecodingFacts['registry']> {
    if (this.#used === null) return null
    const digest = this.#options.format === 'auto' ? await this.#digestOf(this.#used.schema) : null
    if (digest === null) return 'unknown'
    return this.#used.digest === undefined ? null : digest === this.#used.digest ? 'same' : 'different'
  }

  /** Registries differ in the white space of a schema. Returns null if the registry lacks it. */
  async #digestOf(schema: string): Promise<string | null> {
    try {
      const response = await fetchSchema(this.#options.registry, schema, `${this.#options.topic}-value`)
      return hash('sha256', String(response['schema']).replace(/\s/g, '')).slice(0, DIGEST_LENGTH)
    } catch (error) {
      if (error instanceof SchemaRegistryError && error.code === 'unknown') return null
      throw error
    }
  }
}
