/**
 * Parses JSON into values that the caller builds. Unlike `JSON.parse`, it preserves the digits of numbers, the order of
 * members and duplicate names. It imports nothing, because the console's pages run it in the browser.
 */

export interface JsonDialect<Value> {
  readonly depthMax: number
  /** Whether comments are skipped. Default: false. */
  readonly hasComments?: boolean
  /**
   * Whether the text is truncated. The first item that cannot be read then ends all open objects and arrays. Default:
   * false.
   */
  readonly isCut?: boolean
  object(members: [string, Value][], isCut: boolean): Value
  array(items: Value[], isCut: boolean): Value
  string(text: string): Value
  /** Builds a number, true, false or null from its text, which starts at `position`. */
  word(text: string, position: number): Value
  /** Creates the error for a text that lacks `what` at `position`. */
  expected(what: string, position: number): Error
  tooDeep(): Error
}

/** Throws the errors of the dialect. */
export function readJsonAs<Value>(text: string, dialect: JsonDialect<Value>): Value {
  return new JsonReader(text, dialect).document()
}

class JsonReader<Value> {
  readonly #text: string
  readonly #dialect: JsonDialect<Value>
  readonly #wordPattern = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y
  #position = 0
  /** Whether the reader has reached the point of truncation. */
  #hasEnded = false

  constructor(text: string, dialect: JsonDialect<Value>) {
    this.#text = text
    this.#dialect = dialect
  }

  document(): Value {
    const value = this.#value(0)
    if (!this.#hasEnded && this.#peek() !== undefined) throw this.#expected('the end of the text')
    return value
  }

  #value(depth: number): Value {
    const dialect = this.#dialect
    if (depth > dialect.depthMax) throw dialect.tooDeep()
    if (this.#peek() === '"') return dialect.string(this.#string())
    if (this.#skip('{')) {
      const members = this.#items('}', () => this.#member(depth + 1))
      return dialect.object(members, this.#hasEnded)
    }
    if (!this.#skip('[')) return this.#word()
    const items = this.#items(']', () => this.#value(depth + 1))
    return dialect.array(items, this.#hasEnded)
  }

  #items<Item>(end: string, readItem: () => Item): Item[] {
    const { isCut = false } = this.#dialect
    const items: Item[] = []
    if (this.#skip(end)) return items
    do {
      try {
        items.push(readItem())
        this.#hasEnded ||= isCut && this.#peek() === undefined
      } catch (error) {
        if (!isCut) throw error
        this.#hasEnded = true
      }
      if (this.#hasEnded) return items
    } while (this.#skip(','))
    if (!this.#skip(end)) throw this.#expected(`"," or "${end}"`)
    return items
  }

  #member(depth: number): [string, Value] {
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

  #word(): Value {
    const start = this.#position
    this.#wordPattern.lastIndex = start
    const word = this.#wordPattern.exec(this.#text)?.[0]
    if (word === undefined) throw this.#expected('a value')
    this.#position += word.length
    // A number at the very end of a truncated text may be incomplete.
    if (this.#dialect.isCut && this.#position === this.#text.length) throw this.#expected('the end of the value')
    return this.#dialect.word(word, start)
  }

  #skip(character: string): boolean {
    const isNext = this.#peek() === character
    if (isNext) this.#position++
    return isNext
  }

  /** Returns the next character after whitespace and comments. */
  #peek(): string | undefined {
    for (;;) {
      const next = this.#text[this.#position]
      if (next === ' ' || next === '\n' || next === '\r' || next === '\t') this.#position++
      else if (next !== '/' || !this.#dialect.hasComments || !this.#skipComment()) return next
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

  #expected(what: string): Error {
    return this.#dialect.expected(what, this.#position)
  }
}
