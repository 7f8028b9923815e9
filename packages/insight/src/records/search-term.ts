/**
 * A search term, in all the encodings in which a record may contain it. The pages show JSON's `\u674e` as 李, and binary
 * data as hex and as a number, so a search must match each of these forms.
 */
import { plainText } from '@ottla/schemas/display'

/** Characters that JSON serializers never escape, unless an application escapes every character of a string. */
const PLAIN = /^[\w .:+-]+$/
const BACKSLASH = 0x5c
const ESCAPED = /\\(?:u([0-9a-fA-F]{4})|(.))/gs
const CONTROL: Readonly<Record<string, string>> = { b: '\b', f: '\f', n: '\n', r: '\r', t: '\t' }
/** The maximum nesting depth of JSON that is embedded in JSON strings. */
const LEVELS_MAX = 5
/**
 * The pattern covers at most this many characters, because V8 rejects a pattern that is built from thousands of
 * characters.
 */
const PATTERN_LENGTH_MAX = 100
/**
 * Matches a hex search term. Without the prefix `0x`, it needs at least four bytes, because shorter terms match too
 * often by chance.
 */
const HEX = /^(?:0x(?:[0-9a-f]{2})+|(?:[0-9a-f]{2}){4,})$/i
const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i

export class SearchTerm {
  /** The matcher for escaped forms of the term, or null if no serializer would escape it. */
  readonly #escaped: EscapedText | null
  readonly #bytes: Buffer
  /** Byte sequences to find in binary data. */
  readonly #hex: Buffer | null
  /** The term encoded as Java's serializers write numbers. These bytes must match a whole key or value. */
  readonly #numbers: readonly Buffer[]

  constructor(text: string) {
    this.#escaped = PLAIN.test(text) ? null : new EscapedText(text)
    this.#bytes = Buffer.from(text)
    this.#hex = UUID.test(text) || HEX.test(text) ? Buffer.from(text.replaceAll(/^0x|-/g, ''), 'hex') : null
    this.#numbers = numbersOf(text)
  }

  /** Returns false if none of these uncompressed records contains the term. */
  mayBeIn(section: Buffer): boolean {
    if (section.includes(this.#bytes) || (this.#escaped !== null && section.includes(BACKSLASH))) return true
    return this.#binary().some((bytes) => section.includes(bytes))
  }

  isIn(bytes: Buffer | null): boolean {
    if (bytes === null) return false
    if (bytes.includes(this.#bytes)) return true
    if (this.#escaped !== null && bytes.includes(BACKSLASH) && this.#escaped.isIn(bytes.toString())) return true
    if (this.#hex !== null && bytes.includes(this.#hex) && plainText(bytes) === null) return true
    return this.#equalsBinary(bytes)
  }

  /** Whether the term equals these bytes. */
  equals(bytes: Buffer | null): boolean {
    return bytes !== null && (bytes.equals(this.#bytes) || this.#equalsBinary(bytes))
  }

  #equalsBinary(bytes: Buffer): boolean {
    return this.#binary().some((one) => one.equals(bytes)) && plainText(bytes) === null
  }

  #binary(): readonly Buffer[] {
    return this.#hex === null ? this.#numbers : [this.#hex, ...this.#numbers]
  }
}

/** The term as 32-bit and 64-bit integers. */
function numbersOf(text: string): Buffer[] {
  if (!/^-?\d{1,19}$/.test(text)) return []
  const value = BigInt(text)
  const found: Buffer[] = []
  if (BigInt.asIntN(32, value) === value) {
    const int = Buffer.alloc(4)
    int.writeInt32BE(Number(value))
    found.push(int)
  }
  if (BigInt.asIntN(64, value) === value) {
    const long = Buffer.alloc(8)
    long.writeBigInt64BE(value)
    found.push(long)
  }
  return found
}

/**
 * Finds a text even if some of its characters are escaped. Unescaping a whole value for the comparison is slow, so a
 * pattern first checks whether a part of the text can be present at all.
 */
class EscapedText {
  readonly #text: string
  readonly #part: RegExp

  constructor(text: string) {
    this.#text = text
    const longest = text.split('\\').reduce((found, part) => (part.length > found.length ? part : found))
    this.#part = patternOf(longest.slice(0, PATTERN_LENGTH_MAX))
  }

  isIn(written: string): boolean {
    if (!this.#part.test(written)) return false
    let plain = written
    for (let level = 0; level < LEVELS_MAX && plain.includes('\\'); level++) {
      plain = plain.replace(ESCAPED, unescaped)
      if (plain.includes(this.#text)) return true
    }
    return false
  }
}

/**
 * Builds the pattern. The text must not contain backslashes, because each backslash would double the number of ways to
 * match.
 */
function patternOf(text: string): RegExp {
  const forms = text.split('').map((character) => {
    const code = character.charCodeAt(0).toString(16).padStart(4, '0')
    const digits = code.replace(/[a-f]/g, (digit) => `[${digit}${digit.toUpperCase()}]`)
    const letter = Object.keys(CONTROL).find((name) => CONTROL[name] === character)
    return `(?:\\u${code}|u${digits}${letter === undefined ? '' : `|${letter}`})`
  })
  return new RegExp(forms.join('\\\\*'))
}

function unescaped(_: string, code: string | undefined, character: string): string {
  return code === undefined ? (CONTROL[character] ?? character) : String.fromCharCode(Number.parseInt(code, 16))
}
