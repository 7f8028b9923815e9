/**
 * Which records a search finds. A filter is data and never code: texts that must be in a record, and values of JSON fields.
 *
 * Before the records of a batch are looked at one by one, the whole batch is searched for each text. Most batches of a search for
 * something rare end there.
 */
import type { ConsumerRecord } from '@ottla/client/consumer/fetched-batch.ts'
import type { RecordCursor } from '@ottla/protocol/records/record-cursor.ts'
import { fieldEquals, mayHave } from './json-field.ts'
import { SoughtText } from './sought-text.ts'

/** What a filter looks at. A cursor makes objects of the headers only when they are needed. */
export type FilteredRecord = Pick<RecordCursor, 'key' | 'value' | 'headerCount' | 'headers'>

export interface FilterTexts {
  /** In the key, the value or a header. */
  readonly search?: string | undefined
  readonly key?: string | undefined
  readonly value?: string | undefined
  readonly header?: string | undefined
  /** The whole key. */
  readonly exactKey?: string | undefined
  /** As `customer.id=17`. */
  readonly fields?: readonly string[]
}

const PATH_NAMES_MAX = 50

interface Field {
  readonly path: readonly string[]
  readonly wanted: string
}

export class RecordFilter {
  readonly #search: SoughtText | null
  readonly #key: SoughtText | null
  readonly #value: SoughtText | null
  readonly #header: SoughtText | null
  readonly #exactKey: SoughtText | null
  readonly #fields: readonly Field[]
  readonly #texts: readonly SoughtText[]

  /** Throws RangeError if a field has no value. */
  constructor(texts: FilterTexts) {
    this.#search = soughtOf(texts.search)
    this.#key = soughtOf(texts.key)
    this.#value = soughtOf(texts.value)
    this.#header = soughtOf(texts.header)
    this.#exactKey = texts.exactKey === undefined ? null : new SoughtText(texts.exactKey)
    this.#fields = (texts.fields ?? []).map(fieldOf)
    const all = [this.#search, this.#key, this.#value, this.#header, this.#exactKey]
    this.#texts = all.filter((text) => text !== null)
  }

  /** Every record matches. */
  get isEmpty(): boolean {
    return this.#texts.length === 0 && this.#fields.length === 0
  }

  /** False if no record of these uncompressed records can match. */
  admits(section: Buffer): boolean {
    return (
      this.#texts.every((text) => text.mayBeIn(section)) && this.#fields.every(({ wanted }) => mayHave(section, wanted))
    )
  }

  matches(record: FilteredRecord): boolean {
    if (this.#exactKey !== null && !this.#exactKey.equals(record.key())) return false
    if (this.#key !== null && !this.#key.isIn(record.key())) return false
    if (this.#value !== null && !this.#value.isIn(record.value())) return false
    if (this.#header !== null && !inHeaders(record, this.#header)) return false
    if (this.#search !== null && !anywhere(record, this.#search)) return false
    return this.#fields.every(({ path, wanted }) => fieldEquals(record.value(), path, wanted))
  }
}

export function filtered({ key, value, headers }: ConsumerRecord): FilteredRecord {
  return { key: () => key, value: () => value, headerCount: headers.length, headers: () => [...headers] }
}

function soughtOf(text: string | undefined): SoughtText | null {
  return text === undefined || text === '' ? null : new SoughtText(text)
}

function fieldOf(text: string): Field {
  const at = text.indexOf('=')
  if (at <= 0) throw new RangeError(`Cannot search for the field "${text}": it needs the form PATH=VALUE`)
  return { path: pathOf(text.slice(0, at).trim()), wanted: text.slice(at + 1).trim() }
}

/** Of a JSON field. Each name may have dots itself, so a long path has many meanings, and would hold up the requests of others. */
export function pathOf(text: string): string[] {
  const names = text.split('.')
  if (names.length <= PATH_NAMES_MAX) return names
  throw new RangeError(`The path of a field has at most ${PATH_NAMES_MAX} names, not ${names.length}`)
}

function inHeaders(record: FilteredRecord, text: SoughtText): boolean {
  if (record.headerCount === 0) return false
  return record.headers().some(({ key, value }) => text.isIn(Buffer.from(key)) || text.isIn(value))
}

function anywhere(record: FilteredRecord, text: SoughtText): boolean {
  return text.isIn(record.key()) || text.isIn(record.value()) || inHeaders(record, text)
}
