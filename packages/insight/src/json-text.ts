/**
 * Parses JSON without converting numbers: 9223372036854775807 is preserved as written, and so are the order of fields and duplicate names.
 */
export type JsonNode =
  | { readonly kind: 'object'; readonly fields: readonly JsonField[]; readonly isCut: boolean }
  | { readonly kind: 'list'; readonly items: readonly JsonNode[]; readonly isCut: boolean }
  /** A string. `text` excludes the quotes. */
  | { readonly kind: 'text'; readonly text: string }
  /** A number, true, false or null, as written. */
  | { readonly kind: 'word'; readonly text: string }

export interface JsonField {
  readonly name: string
  readonly value: JsonNode
}

const DEPTH_MAX = 500
const SPACE = /[ \t\r\n]*/y
const TEXT = /"[^"\\]*(?:\\.[^"\\]*)*"/y
const LITERAL = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y

/** Returns null if the text is not JSON. If `isCut` is set, the text is truncated, and only its complete parts are returned. */
export function readJson(text: string, { isCut = false } = {}): JsonNode | null {
  try {
    return new JsonReader(text, isCut).whole()
  } catch (error) {
    if (error instanceof SyntaxError) return null
    throw error
  }
}

/** The placeholder for a value after the point of truncation. */
export const UNKNOWN_FIELD = '…'

/**
 * Returns the value at a path such as `customer.id`: a scalar's text, or an object's or array's size. Null if the path is absent. A name
 * may itself contain dots.
 */
export function fieldText(node: JsonNode | null, path: string): string | null {
  return node === null ? null : textAt(node, path.split('.'))
}

function textAt(node: JsonNode, path: readonly string[]): string | null {
  if (path.length === 0) return node.kind === 'text' || node.kind === 'word' ? node.text : sizeText(node)
  const children = childrenOf(node)
  for (let names = 1; names <= path.length; names++) {
    const name = path.slice(0, names).join('.')
    const child = children.find(([key]) => key === name)?.[1]
    const found = child === undefined ? null : textAt(child, path.slice(names))
    if (found !== null) return found
  }
  return isCut(node) ? UNKNOWN_FIELD : null
}

/** Formats the size of an object or array, such as `{3}`, or `[71+]` if the text was truncated and more items may follow. */
export function sizeText(node: JsonNode): string {
  const size = `${childrenOf(node).length}${isCut(node) ? '+' : ''}`
  return node.kind === 'list' ? `[${size}]` : `{${size}}`
}

function isCut(node: JsonNode): boolean {
  return (node.kind === 'object' || node.kind === 'list') && node.isCut
}

export function childrenOf(node: JsonNode): (readonly [string, JsonNode])[] {
  if (node.kind === 'object') return node.fields.map(({ name, value }) => [name, value] as const)
  return node.kind === 'list' ? node.items.map((item, index) => [String(index), item] as const) : []
}

class JsonReader {
  readonly #text: string
  readonly #isCut: boolean
  #at = 0
  /** Whether the parser has reached the point of truncation, where all open objects and arrays end. */
  #hasEnded = false

  constructor(text: string, isCut: boolean) {
    this.#text = text
    this.#isCut = isCut
  }

  whole(): JsonNode {
    const node = this.#node(0)
    if (this.#at !== this.#text.length && !this.#hasEnded)
      throw new SyntaxError(`Unexpected trailing text at ${this.#at}`)
    return node
  }

  #node(depth: number): JsonNode {
    if (depth > DEPTH_MAX) throw new SyntaxError('Nested too deeply')
    this.#take(SPACE)
    const first = this.#text[this.#at]
    const node = this.#nodeFrom(first, depth)
    this.#take(SPACE)
    return node
  }

  #nodeFrom(first: string | undefined, depth: number): JsonNode {
    if (first === '{') {
      const { items: fields, isCut } = this.#list('}', () => this.#field(depth))
      return { kind: 'object', fields, isCut }
    }
    if (first === '[') return { kind: 'list', ...this.#list(']', () => this.#node(depth + 1)) }
    if (first === '"') return { kind: 'text', text: this.#string() }
    const literal = this.#some(LITERAL)
    // Discard a number at the very end of a truncated text, because it may be incomplete.
    if (this.#isCut && this.#at === this.#text.length) throw new SyntaxError('Truncated within a value')
    return { kind: 'word', text: literal }
  }

  #field(depth: number): JsonField {
    this.#take(SPACE)
    const name = this.#string()
    this.#take(SPACE)
    if (this.#text[this.#at] !== ':') throw new SyntaxError(`Expected a colon at ${this.#at}`)
    this.#at++
    return { name, value: this.#node(depth + 1) }
  }

  #list<Item>(end: string, item: () => Item): { items: Item[]; isCut: boolean } {
    const items: Item[] = []
    this.#at++
    this.#take(SPACE)
    if (this.#text[this.#at] === end) {
      this.#at++
      return { items, isCut: false }
    }
    for (;;) {
      if (!this.#pushTo(items, item)) return { items, isCut: true }
      this.#take(SPACE)
      const next = this.#text[this.#at++]
      if (next === end) return { items, isCut: false }
      if (next !== ',') throw new SyntaxError(`Expected a comma at ${this.#at}`)
    }
  }

  /** Returns false if the text has ended. An incomplete item is omitted. */
  #pushTo<Item>(items: Item[], item: () => Item): boolean {
    try {
      items.push(item())
    } catch (error) {
      if (!this.#isCut) throw error
      this.#hasEnded = true
    }
    if (this.#isCut && this.#at >= this.#text.length) this.#hasEnded = true
    return !this.#hasEnded
  }

  #string(): string {
    return JSON.parse(this.#some(TEXT)) as string
  }

  #some(pattern: RegExp): string {
    const found = this.#take(pattern)
    if (found === '') throw new SyntaxError(`Unexpected token at ${this.#at}`)
    return found
  }

  #take(pattern: RegExp): string {
    pattern.lastIndex = this.#at
    const found = pattern.exec(this.#text)?.[0] ?? ''
    this.#at += found.length
    return found
  }
}
