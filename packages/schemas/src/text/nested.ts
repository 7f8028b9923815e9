/**
 * Reads lists, maps and records as databases write them into a CSV cell. Their text does not show the types of its
 * parts: `[1, 2]` may be a list of strings. So the field's type leads the parser.
 *
 * | writer | example |
 * | --- | --- |
 * | DuckDB, and so `ottla sql` | `[a, 'b, c', NULL]`, `{k=1}`, `{'id': 7, 'tags': []}` |
 * | PostgreSQL, for an array | `{a,"b, c",NULL}` |
 */
import type { FieldKind, FieldType, RecordFields } from '../field-types/field-type.ts'
import type { BytesForm } from './bytes.ts'
import { TextError } from './text-error.ts'

type Nested = Pick<FieldType, 'parts'>

interface Notation {
  readonly quote: string
  readonly brackets: string
  /** The characters that end a value without quotes. */
  readonly ends: string
  readonly forms: { readonly bytes: BytesForm; readonly decimal: 'point' }
}

type ReadScalar = (text: string, type: FieldType, forms: Notation['forms']) => unknown

const DUCKDB: Notation = { quote: "'", brackets: '[]', ends: ',]}=', forms: { bytes: 'escaped', decimal: 'point' } }
const POSTGRES: Notation = { quote: '"', brackets: '{}', ends: ',}', forms: { bytes: 'hex', decimal: 'point' } }
/** DuckDB quotes a value only if it matches this. */
const NEEDS_QUOTES = /["'(),:=[\\\]{}]|^[\t-\r ]|[\t-\r ]$|^(null)?$/i
const NUMBER_KINDS: readonly FieldKind[] = ['integer', 'number', 'decimal', 'float', 'double']
const DEPTH_MAX = 100
const JSON_TYPE: FieldType = { kind: 'json' }

/** Whether the text is in one of these notations. Text that is also JSON of the right type is left to JSON. */
export function isNestedText(text: string, type: Nested & { readonly kind: string }): boolean {
  const parts = type.parts?.()
  if (parts === undefined) return false
  // A Protobuf message with a short form, such as a wrapper, is exported with its fields: `{'value': 7}`.
  if ('fields' in parts)
    return type.kind === 'json' ? /^\{\s*[^\s"}]/.test(text) : text.startsWith(`{'${parts.fields[0]?.names[0]}': `)
  if (!text.startsWith('[')) return text.startsWith('{')
  try {
    JSON.parse(text)
    return !text.includes('"') && hasOnlyText(parts.items, 0)
  } catch {
    return true
  }
}

function hasOnlyText(type: FieldType, depth: number): boolean {
  const parts = type.parts?.()
  if (parts === undefined) return type.kind === 'text' && type.isMixed !== true
  return 'items' in parts && depth < DEPTH_MAX && hasOnlyText(parts.items, depth + 1)
}

/** Throws TextError. */
export function readNested(text: string, type: Nested, readScalar: ReadScalar): unknown {
  const notation = text.startsWith('{') && 'items' in type.parts!() ? POSTGRES : DUCKDB
  return new Parser(text, { notation, readScalar }).whole({ ...type, kind: 'json' })
}

class Parser {
  readonly #text: string
  readonly #notation: Notation
  readonly #readScalar: ReadScalar
  #at = 0

  constructor(text: string, { notation, readScalar }: { notation: Notation; readScalar: ReadScalar }) {
    this.#text = text
    this.#notation = notation
    this.#readScalar = readScalar
  }

  whole(type: FieldType): unknown {
    const value = this.#value(type, 0)
    if (this.#at < this.#text.length) throw invalid()
    return value
  }

  #value(type: FieldType, depth: number): unknown {
    if (depth > DEPTH_MAX) throw invalid()
    const first = this.#peek()
    const parts = type.parts?.()
    // DuckDB has no recursive types, so it writes such a part as JSON.
    if (this.#notation === DUCKDB && this.#text.startsWith('{"', this.#at)) return this.#scalar(this.#json(), JSON_TYPE)
    if (parts !== undefined && 'items' in parts && first === this.#notation.brackets[0])
      return this.#sequence(this.#notation.brackets[1]!, () => this.#value(parts.items, depth + 1))
    if (parts !== undefined && 'fields' in parts && first === '{') return this.#members(parts, depth + 1)
    const text = this.#token()
    if (first !== this.#notation.quote && text.toUpperCase() === 'NULL') return null
    // Python quotes every string. Its notation is rejected, because its `None` would become text.
    if (this.#notation === DUCKDB && first === "'" && !NEEDS_QUOTES.test(text)) throw invalid()
    // NumPy writes `[100 200]`, which is not one number with a thousands separator.
    if (NUMBER_KINDS.includes(type.kind) && /\s/.test(text)) throw invalid()
    if (type.isMixed === true) throw new TextError('has a part whose field allows several types. Write it as JSON')
    return this.#scalar(text, type)
  }

  #scalar(text: string, type: FieldType): unknown {
    try {
      return this.#readScalar(text, type, this.#notation.forms)
    } catch (error) {
      throw error instanceof TextError ? new TextError(`has a part that ${error.message}`) : error
    }
  }

  #members({ fields, others }: RecordFields, depth: number): object {
    const members = this.#sequence('}', () => {
      const name = this.#token()
      if (!this.#skip(':') && !this.#skip('=')) throw invalid()
      const field = fields.find(({ names }) => names.includes(name))
      const type = field ?? others
      if (type === undefined) throw new TextError(`has the member ${JSON.stringify(name)}, which its field lacks`)
      const value = this.#value(type, depth)
      return value === null && type.none === 'absent' ? [] : [[field?.names[0] ?? name, value] as const]
    })
    return Object.fromEntries(members.flat())
  }

  #sequence<T>(close: string, readItem: () => T): T[] {
    const items: T[] = []
    this.#at++
    if (this.#skip(close)) return items
    do items.push(readItem())
    while (this.#skip(','))
    if (!this.#skip(close)) throw invalid()
    return items
  }

  #token(): string {
    const { quote, ends } = this.#notation
    const text = this.#text
    if (this.#peek() === quote)
      return this.#quoted(quote).replaceAll(/\\(.)/gs, (_, escaped: string) => {
        // Both databases escape nothing else. Python's `\n` would become `n`.
        if (escaped !== quote && escaped !== '\\') throw invalid()
        return escaped
      })
    const start = this.#at
    while (this.#at < text.length && !ends.includes(text[this.#at]!)) this.#at++
    const token = text.slice(start, this.#at)
    // Both databases would quote such text, so it is a mistake in JSON, as in `["a", "b",]`.
    if (token === '' || /["{]/.test(token)) throw invalid()
    return token
  }

  /** Returns the text between the quotes, with its escapes. */
  #quoted(quote: string): string {
    const start = ++this.#at
    for (; this.#text[this.#at] !== quote; this.#at += this.#text[this.#at] === '\\' ? 2 : 1)
      if (this.#at >= this.#text.length) throw invalid()
    return this.#text.slice(start, this.#at++)
  }

  /** Returns the text of a JSON object. */
  #json(): string {
    const start = this.#at
    let depth = 0
    do {
      const character = this.#text[this.#at]
      if (character === undefined) throw invalid()
      if (character === '"') this.#quoted('"')
      else this.#at++
      depth += character === '{' ? 1 : character === '}' ? -1 : 0
    } while (depth > 0)
    return this.#text.slice(start, this.#at)
  }

  #peek(): string | undefined {
    while (this.#text[this.#at] === ' ') this.#at++
    return this.#text[this.#at]
  }

  #skip(character: string): boolean {
    if (this.#peek() !== character) return false
    this.#at++
    return true
  }
}

function invalid(): TextError {
  return new TextError('is not JSON, which its field needs')
}
