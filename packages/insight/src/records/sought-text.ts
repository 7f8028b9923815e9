/**
 * A text that somebody looks for, in all the forms that a record may have of it. The pages show `\u674e` of JSON as 李, and bytes that
 * are no text as hex and as a number. So a search has to find a record by each of these.
 */
import { plainText } from '@ottla/schemas/display'

/** JSON always has these characters as they are, except in texts that some program has escaped as a whole. */
const PLAIN = /^[\w .:+-]+$/
const BACKSLASH = 0x5c
const ESCAPED = /\\(?:u([0-9a-fA-F]{4})|(.))/gs
const CONTROL: Readonly<Record<string, string>> = { b: '\b', f: '\f', n: '\n', r: '\r', t: '\t' }
/** JSON may stand in a text of JSON, and that in another one. */
const LEVELS_MAX = 5
/** V8 refuses the pattern of a text with thousands of characters. */
const PATTERN_LENGTH_MAX = 100
/** Shorter ones are in too many bytes by chance, unless they have `0x` in front. */
const HEX = /^(?:0x(?:[0-9a-f]{2})+|(?:[0-9a-f]{2}){4,})$/i
const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i

export class SoughtText {
  /** Null if no program writes the text with escapes. */
  readonly #escaped: EscapedText | null
  readonly #bytes: Buffer
  /** Parts of bytes that are no text. */
  readonly #hex: Buffer | null
  /** Whole keys and values, as Java's serializers write numbers. */
  readonly #numbers: readonly Buffer[]

  constructor(text: string) {
    this.#escaped = PLAIN.test(text) ? null : new EscapedText(text)
    this.#bytes = Buffer.from(text)
    this.#hex = UUID.test(text) || HEX.test(text) ? Buffer.from(text.replaceAll(/^0x|-/g, ''), 'hex') : null
    this.#numbers = numbersOf(text)
  }

  /** False if it is in no record of these uncompressed records. */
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

  /** Whether it is all of these bytes. */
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

/** As whole numbers of four and eight bytes. */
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
 * Finds a text also where some of its characters are escaped. What the escapes stand for is compared with it, but to write a whole value
 * without them is slow. So a pattern looks first whether a part of the text can be there at all.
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

/** Of a text without backslashes: with them, the number of ways to match would double with each one. */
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
