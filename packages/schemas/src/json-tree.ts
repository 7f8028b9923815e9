/**
 * Reads and prints the JSON of schemas. Unlike `JSON.parse`, it preserves the digits of numbers and the order of keys such as "1", which
 * the stored text and the GUID of a schema depend on. Strings are printed as Jackson prints them.
 */
import { quoted, TooComplexError } from './bounded-work.ts'
import { InvalidSchemaError } from './definition.ts'

export class JsonNumber {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }

  /** Whether the number is written without a fraction and an exponent. */
  get isIntegral(): boolean {
    return !/[.eE]/.test(this.text)
  }
}

export type JsonObject = ReadonlyMap<string, JsonValue>
export type JsonValue = null | boolean | string | JsonNumber | JsonValue[] | JsonObject

export interface PrintOptions {
  readonly printNumber?: (number: JsonNumber) => string
}

export const TEXT_LENGTH_MAX = 2_000_000
export const NESTING_MAX = 300

const NUMBER_LENGTH_MAX = 400
const EXPONENT_MAX = 400
const LITERALS = [
  ['null', null],
  ['true', true],
  ['false', false],
] as const

/** The last value of a duplicate key wins. Comments are skipped, as Apache Avro and Confluent's registry skip them. */
export function readJson(text: string): JsonValue {
  if (text.length > TEXT_LENGTH_MAX)
    throw new TooComplexError(`The schema has more than ${TEXT_LENGTH_MAX} characters. Split it by using references`)
  return new JsonReader(text.replace(/^\uFEFF/, '')).document()
}

/** Prints without whitespace. Throws if `readJson` could not read the result. */
export function printJson(root: JsonValue, { printNumber = ({ text }) => text }: PrintOptions = {}): string {
  function print(value: JsonValue, depth: number): string {
    if (depth > NESTING_MAX) throw tooDeep()
    if (typeof value === 'string') return printString(value)
    if (value instanceof JsonNumber) return printNumber(value)
    if (Array.isArray(value)) return `[${value.map((item) => print(item, depth + 1)).join(',')}]`
    if (!isObject(value)) return String(value)
    return `{${Array.from(value, ([key, item]) => `${printString(key)}:${print(item, depth + 1)}`).join(',')}}`
  }
  return print(root, 0)
}

/** Returns a copy in which the keys of all objects are sorted. */
export function sortKeys(value: JsonValue): JsonValue {
  if (Array.isArray(value)) return value.map(sortKeys)
  if (!isObject(value)) return value
  return new Map([...value.keys()].sort().map((key) => [key, sortKeys(value.get(key)!)]))
}

export function isObject(value: JsonValue | undefined): value is JsonObject {
  return value instanceof Map
}

function printString(text: string): string {
  const printed = JSON.stringify(text)
  if (printed.length === text.length + 2) return printed
  return printed.replaceAll(/\\(?:u(00..)|.)/g, (whole, hex?: string) => (hex ? `\\u${hex.toUpperCase()}` : whole))
}

function tooDeep(): TooComplexError {
  return new TooComplexError(`The schema is nested more than ${NESTING_MAX} levels deep. Reduce the nesting of types`)
}

class JsonReader {
  readonly #text: string
  readonly #numberPattern = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE]([+-]?\d+))?/y
  #position = 0

  constructor(text: string) {
    this.#text = text
  }

  document(): JsonValue {
    const value = this.#value(0)
    if (this.#peek() !== undefined) throw this.#expected('the end of the text')
    return value
  }

  #value(depth: number): JsonValue {
    if (depth > NESTING_MAX) throw tooDeep()
    if (this.#peek() === '"') return this.#string()
    if (this.#skip('{')) return new Map(this.#items('}', () => this.#member(depth + 1)))
    if (this.#skip('[')) return this.#items(']', () => this.#value(depth + 1))
    for (const [word, value] of LITERALS) if (this.#skip(word)) return value
    return this.#number()
  }

  #items<Item>(end: string, readItem: () => Item): Item[] {
    const items: Item[] = []
    if (this.#skip(end)) return items
    do items.push(readItem())
    while (this.#skip(','))
    if (!this.#skip(end)) throw this.#expected(`"," or "${end}"`)
    return items
  }

  #member(depth: number): [string, JsonValue] {
    if (this.#peek() !== '"') throw this.#expected('a key in double quotes')
    const key = this.#string()
    if (!this.#skip(':')) throw this.#expected('":"')
    return [key, this.#value(depth)]
  }

  #string(): string {
    const text = this.#text
    let end = this.#position + 1
    while (end < text.length && text[end] !== '"') end += text[end] === '\\' ? 2 : 1
    try {
      const value: string = JSON.parse(text.slice(this.#position, end + 1))
      this.#position = end + 1
      return value
    } catch {
      throw this.#expected('a string with a closing quote, valid escapes and no control characters')
    }
  }

  #number(): JsonNumber {
    this.#numberPattern.lastIndex = this.#position
    const [text, exponent = '0'] = this.#numberPattern.exec(this.#text) ?? []
    if (text === undefined) throw this.#expected('a value')
    if (text.length > NUMBER_LENGTH_MAX || Math.abs(Number(exponent)) > EXPONENT_MAX)
      throw this.#expected(`a number of at most ${NUMBER_LENGTH_MAX} characters with an exponent up to ${EXPONENT_MAX}`)
    this.#position += text.length
    return new JsonNumber(text === '-0' ? '0' : text)
  }

  #skip(token: string): boolean {
    this.#peek()
    const isNext = this.#text.startsWith(token, this.#position)
    if (isNext) this.#position += token.length
    return isNext
  }

  /** Returns the next character after whitespace and comments. */
  #peek(): string | undefined {
    for (;;) {
      const next = this.#text[this.#position]
      if (next === ' ' || next === '\n' || next === '\r' || next === '\t') this.#position++
      else if (next !== '/' || !this.#skipComment()) return next
    }
  }

  #skipComment(): boolean {
    const second = this.#text[this.#position + 1]
    if (second !== '/' && second !== '*') return false
    const terminator = second === '/' ? '\n' : '*/'
    const end = this.#text.indexOf(terminator, this.#position + 2)
    if (end < 0 && second === '*') throw this.#expected('a comment that ends with "*/"')
    this.#position = end < 0 ? this.#text.length : end + terminator.length
    return true
  }

  #expected(what: string): InvalidSchemaError {
    const lines = this.#text.slice(0, this.#position).split('\n')
    const rest = this.#text.slice(this.#position, this.#position + 20)
    const lineAndColumn = `line ${lines.length}, column ${lines.at(-1)!.length + 1}`
    const found = rest === '' ? 'the end of the text' : quoted(rest)
    return new InvalidSchemaError(
      `The schema is not valid JSON at ${lineAndColumn}: expected ${what}, but found ${found}`,
    )
  }
}
