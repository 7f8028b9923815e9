/**
 * Decides which records match a search. A filter is data, never code: strings that a record must contain, and values of
 * JSON fields.
 *
 * Before the records of a batch are examined individually, the whole batch is scanned for each string. For a rare
 * search term, this prefilter eliminates most batches.
 */
import type { ConsumerRecord } from '@ottla/client/consumer'
import type { RecordCursor } from '@ottla/protocol/records'
import { type Comparison, comparisonOf, satisfies } from './field-condition.ts'
import { SearchTerm } from './search-term.ts'

/** The JSON escape character. JSON that does not contain it can be searched without unescaping. */
const ESCAPED = '\\'

/** The parts of a record that a filter examines. A cursor materializes the headers only when they are needed. */
export type FilteredRecord = Pick<RecordCursor, 'key' | 'value' | 'headerCount' | 'headers'>

export interface FilterTexts {
  /** The text to find in the key, the value or a header. */
  readonly search?: string | undefined
  readonly key?: string | undefined
  readonly value?: string | undefined
  readonly header?: string | undefined
  /** The text that must equal the whole key. */
  readonly exactKey?: string | undefined
  /** Filters on JSON fields, for example `customer.id=17` or `amount>=100`. */
  readonly fields?: readonly string[]
}

const PATH_NAMES_MAX = 50

/**
 * A record matches if either part does. Both exist for a text such as `formula==A1`, which compares the field with `A1`,
 * and also finds the value `=A1`.
 */
interface Field {
  readonly equality: { readonly path: readonly string[]; readonly wanted: string } | null
  readonly comparison: { readonly path: readonly string[]; readonly test: Comparison } | null
}

export class RecordFilter {
  readonly #search: SearchTerm | null
  readonly #key: SearchTerm | null
  readonly #value: SearchTerm | null
  readonly #header: SearchTerm | null
  readonly #exactKey: SearchTerm | null
  readonly #fields: readonly Field[]
  readonly #texts: readonly SearchTerm[]

  /** Throws RangeError if a field has no value. */
  constructor(texts: FilterTexts) {
    this.#search = searchTermOf(texts.search)
    this.#key = searchTermOf(texts.key)
    this.#value = searchTermOf(texts.value)
    this.#header = searchTermOf(texts.header)
    this.#exactKey = texts.exactKey === undefined ? null : new SearchTerm(texts.exactKey)
    this.#fields = (texts.fields ?? []).map(fieldOf)
    const all = [this.#search, this.#key, this.#value, this.#header, this.#exactKey]
    this.#texts = all.filter((text) => text !== null)
  }

  /** Whether every record matches. */
  get isEmpty(): boolean {
    return this.#texts.length === 0 && this.#fields.length === 0
  }

  /** Returns false if none of these uncompressed records can match. */
  admits(section: Buffer): boolean {
    return (
      this.#texts.every((text) => text.mayBeIn(section)) &&
      this.#fields.every(({ equality, comparison }) => comparison !== null || mayHave(section, equality!.wanted))
    )
  }

  matches(record: FilteredRecord): boolean {
    if (this.#exactKey !== null && !this.#exactKey.equals(record.key())) return false
    if (this.#key !== null && !this.#key.isIn(record.key())) return false
    if (this.#value !== null && !this.#value.isIn(record.value())) return false
    if (this.#header !== null && !inHeaders(record, this.#header)) return false
    if (this.#search !== null && !anywhere(record, this.#search)) return false
    return this.#fields.every((field) => hasField(record.value(), field))
  }
}

export function filtered({ key, value, headers }: Pick<ConsumerRecord, 'key' | 'value' | 'headers'>): FilteredRecord {
  return { key: () => key, value: () => value, headerCount: headers.length, headers: () => [...headers] }
}

function searchTermOf(text: string | undefined): SearchTerm | null {
  return text === undefined || text === '' ? null : new SearchTerm(text)
}

function fieldOf(text: string): Field {
  const at = text.indexOf('=')
  const test = comparisonOf(text)
  if (at <= 0 && test === null)
    throw new RangeError(
      `Invalid field filter "${text}": expected PATH=VALUE, or a comparison with ==, !=, <, <=, > or >=`,
    )
  return {
    equality: at <= 0 ? null : { path: pathOf(text.slice(0, at).trim()), wanted: text.slice(at + 1).trim() },
    comparison: test && { path: pathOf(test.path), test },
  }
}

function hasField(json: Buffer | null, { equality, comparison }: Field): boolean {
  if (json !== null && comparison !== null) {
    const { path, test } = comparison
    const text = json.toString()
    if (satisfies(valueAt(parsed(text), path), test, () => valueAt(withSources(text), path) as string)) return true
  }
  return equality !== null && fieldEquals(json, equality.path, equality.wanted)
}

/**
 * Splits the path of a JSON field. The length is limited because each name may itself contain dots, so a long path has
 * many interpretations, and evaluating them would block other requests.
 */
export function pathOf(text: string): string[] {
  const names = text.split('.')
  if (names.length <= PATH_NAMES_MAX) return names
  throw new RangeError(`A field path can have at most ${PATH_NAMES_MAX} components, not ${names.length}`)
}

function inHeaders(record: FilteredRecord, text: SearchTerm): boolean {
  if (record.headerCount === 0) return false
  return record.headers().some(({ key, value }) => text.isIn(Buffer.from(key)) || text.isIn(value))
}

function anywhere(record: FilteredRecord, text: SearchTerm): boolean {
  return text.isIn(record.key()) || text.isIn(record.value()) || inHeaders(record, text)
}

/** The third argument of a reviver provides the source text of each number. */
type Reviver = (name: string, value: unknown, context: { readonly source?: string }) => unknown

/** Returns false if no value in these bytes can equal the text, which avoids parsing most records. */
function mayHave(json: Buffer, wanted: string): boolean {
  return json.includes(wanted) || json.includes(ESCAPED)
}

/**
 * Compares a field of a JSON value with a text. Numbers are compared digit by digit, because JSON.parse would round
 * large ones. Array elements are addressed by index. A number must match as written: `1.10` is not `1.1`.
 */
export function fieldEquals(json: Buffer | null, path: readonly string[], wanted: string): boolean {
  if (json === null || !mayHave(json, wanted)) return false
  const text = json.toString()
  const found = valueAt(parsed(text), path)
  if (typeof found === 'string') return found.trim() === wanted
  if (typeof found === 'number') return found === Number(wanted) && valueAt(withSources(text), path) === wanted
  return (found === null || typeof found === 'boolean') && String(found) === wanted
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** Parses JSON, and replaces each number with its source text. */
function withSources(text: string): unknown {
  const keepSource: Reviver = (_, value, { source }) => (typeof value === 'number' ? source : value)
  return JSON.parse(text, keepSource as Parameters<typeof JSON.parse>[1])
}

/** Returns the value at the path. A name may itself contain dots, as in `{"customer.id":17}`. */
function valueAt(value: unknown, path: readonly string[]): unknown {
  if (path.length === 0) return value
  if (typeof value !== 'object' || value === null) return undefined
  for (let names = 1; names <= path.length; names++) {
    const name = path.slice(0, names).join('.')
    if (!Object.hasOwn(value, name)) continue
    const found = valueAt((value as Readonly<Record<string, unknown>>)[name], path.slice(names))
    if (found !== undefined) return found
  }
  return undefined
}
