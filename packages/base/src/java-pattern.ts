/**
 * Translates Java regular expressions, which some Kafka settings use, to JavaScript. Constructs without an equivalent
 * are rejected, because JavaScript would interpret them differently and match too few or too many strings.
 */

/** Thrown if a pattern is invalid or uses unsupported Java syntax. */
export class JavaPatternError extends Error {
  override readonly name = 'JavaPatternError'
}

/** Java's ASCII-only character classes. */
const CLASSES: Readonly<Record<string, string>> = {
  ASCII: '\\0-\\x7f',
  Alnum: 'a-zA-Z0-9',
  Alpha: 'a-zA-Z',
  Blank: '\\x20\\t',
  Cntrl: '\\0-\\x1f\\x7f',
  Digit: '0-9',
  Graph: '\\x21-\\x7e',
  Lower: 'a-z',
  Print: '\\x20-\\x7e',
  Punct: '\\x21-\\x2f\\x3a-\\x40\\x5b-\\x60\\x7b-\\x7e',
  Space: '\\t-\\r\\x20',
  Upper: 'A-Z',
  XDigit: '0-9a-fA-F',
}
/** The JavaScript equivalents of Java escape sequences such as \A and \Z. */
const OUTSIDE: Readonly<Record<string, string>> = { A: '(?<![^])', Z: '(?=\\r?\\n?(?![^]))', z: '(?![^])' }
const ANYWHERE: Readonly<Record<string, string>> = {
  a: '\\x07',
  e: '\\x1b',
  h: '[\\x20\\t\\xa0\\u2000-\\u200a\\u3000]',
}

const CASE_IGNORED = /^(\^?)\(\?i\)/
const QUOTED = /\\(?:Q([\s\S]*?)(?:\\E|$)|[\s\S])/g
/** Matches syntax that is the same in Java and JavaScript: the start of a group, a quantifier, or a backreference. */
const SAME = /\((?:\?(?:i?:|[=!]|<[=!]|<\w+>))?|\{\d+(?:,\d*)?\}|\\[1-9]|\\k<\w+>|[\^$|)*+?]/y
const ESCAPE =
  /\\(?:x\{(?<long>[\da-fA-F]+)\}|x(?<two>[\da-fA-F]{2})|u(?<four>[\da-fA-F]{4})|(?<not>[pP])(?:\{(?:Is)?(?<property>\w+)\}|(?<short>\w))|(?<character>[\s\S]))/uy
/** A possessive quantifier, which never backtracks. */
const POSSESSIVE = /([*+]|\{\d+,\})\+/y
const SAME_LETTERS = 'dDwWsStnrfv'

/** Compiles a Java regular expression. With `isWhole`, it must match the entire input. Throws JavaPatternError. */
export function javaPattern(pattern: string, { isWhole = false, flags = '' } = {}): RegExp {
  const text = pattern.replace(CASE_IGNORED, '$1').replace(QUOTED, (all: string, quoted?: string) => {
    return quoted === undefined ? all : quoted.replace(/[^\w]/gu, '\\$&')
  })
  try {
    const source = new Translation(text).all()
    // The v flag allows nested character classes, as in Java.
    return new RegExp(isWhole ? `^(?:${source})$` : source, `v${CASE_IGNORED.test(pattern) ? 'i' : ''}${flags}`)
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
    throw new JavaPatternError(`the pattern ${pattern} is invalid or unsupported`, { cause: error })
  }
}

/**
 * Expands the group references in a replacement. `found` holds the arguments of a String.replace callback: the match,
 * its groups, the offset, the input and any named groups. As in Java, `$12` may mean `$1` followed by a 2. `unknown` is
 * called for each reference for which Java would throw.
 */
export function javaReplacement(
  replacement: string,
  found: readonly unknown[],
  unknown: (text: string) => string,
): string {
  const groups = found.findIndex((item) => typeof item === 'number') - 1
  const named = (found[groups + 3] ?? {}) as Readonly<Record<string, string | undefined>>
  return replacement.replace(
    /\\(.)|\$(\d+)|\$\{(\w+)\}|[$\\]/g,
    (text, literal?: string, digits?: string, name?: string) => {
      if (name !== undefined) return Object.hasOwn(named, name) ? (named[name] ?? '') : unknown(text)
      if (digits === undefined) return literal ?? unknown(text)
      let length = digits.length
      while (length > 1 && Number(digits.slice(0, length)) > groups) length--
      const group = Number(digits.slice(0, length))
      return group > groups ? unknown(text) : `${found[group] ?? ''}${digits.slice(length)}`
    },
  )
}

class Translation {
  readonly #text: string
  #at = 0

  constructor(text: string) {
    this.#text = text
  }

  all(): string {
    let source = ''
    while (this.#at < this.#text.length) {
      const same = this.#take(SAME)
      if (same !== null) {
        source += same[0]
        continue
      }
      const one = this.#text[this.#at] === '[' ? this.#class() : this.#character(OUTSIDE)
      const [, quantifier] = this.#take(POSSESSIVE) ?? []
      source += quantifier === undefined ? one : `${one}${quantifier}(?!${one})`
    }
    return source
  }

  /**
   * Translates a character class. In an intersection such as `[a-z&&[^x]]`, JavaScript requires brackets around each
   * operand.
   */
  #class(): string {
    this.#at++
    const isNegated = this.#skip('^')
    const parts = ['']
    while (!this.#skip(']')) {
      if (this.#at >= this.#text.length) throw new SyntaxError('Unterminated character class')
      if (this.#skip('&&')) parts.push('')
      else parts.push(parts.pop()! + (this.#text[this.#at] === '[' ? this.#class() : this.#range()))
    }
    const inside = parts.length === 1 ? parts[0]! : parts.map((part) => `[${part}]`).join('&&')
    return `[${isNegated ? '^' : ''}${inside}]`
  }

  #range(): string {
    const first = this.#character({})
    const isRange = this.#text[this.#at] === '-' && !/^-(?:[[\]]|&&|$)/.test(this.#text.slice(this.#at, this.#at + 3))
    if (!isRange) return first
    this.#at++
    return `${first}-${this.#character({})}`
  }

  /** Translates one character, or one escape sequence that stands for several characters. */
  #character(letters: Readonly<Record<string, string>>): string {
    const { groups } = this.#take(ESCAPE) ?? {}
    if (groups === undefined) {
      if (this.#text[this.#at] === '\\') throw new SyntaxError('Trailing backslash in pattern')
      const character = String.fromCodePoint(this.#text.codePointAt(this.#at)!)
      this.#at += character.length
      return character === '.' && letters === OUTSIDE ? character : literal(character)
    }
    const { long, two, four, not, property, short, character } = groups
    if (not !== undefined) return propertyClass(not, (property ?? short)!)
    if (character === undefined) return `\\u{${long ?? two ?? four}}`
    if (!/[a-zA-Z0-9]/.test(character)) return literal(character)
    const known = letters[character] ?? ANYWHERE[character]
    if (known !== undefined) return known
    const isSame = SAME_LETTERS.includes(character) || (letters === OUTSIDE && /[bB]/.test(character))
    if (!isSame) throw new SyntaxError(`Unsupported escape sequence \\${character}`)
    return `\\${character}`
  }

  #take(part: RegExp): RegExpExecArray | null {
    part.lastIndex = this.#at
    const found = part.exec(this.#text)
    if (found !== null) this.#at += found[0].length
    return found
  }

  #skip(text: string): boolean {
    const isMatch = this.#text.startsWith(text, this.#at)
    if (isMatch) this.#at += text.length
    return isMatch
  }
}

function literal(character: string): string {
  return /[a-zA-Z0-9]/.test(character) ? character : `\\u{${character.codePointAt(0)!.toString(16)}}`
}

function propertyClass(not: string, name: string): string {
  const characters = CLASSES[name]
  if (characters === undefined) return `\\${not}{${name}}`
  return `[${not === 'P' ? '^' : ''}${characters}]`
}
