/**
 * Parses the structure of an ECMAScript regular expression. Each part that matches a single character is left to
 * JavaScript's own engine, so classes, escapes and Unicode properties mean exactly what they mean in a `RegExp` with
 * the flag `u`.
 */

export type CharacterTest = (codePoint: number) => boolean

export interface Lookaround {
  readonly kind: 'lookaround'
  readonly body: PatternNode
  readonly isAhead: boolean
  readonly isNegated: boolean
}

export type PatternNode =
  | { readonly kind: 'character'; readonly matches: CharacterTest }
  | { readonly kind: 'anchor'; readonly holds: (text: string, at: number) => boolean }
  | { readonly kind: 'sequence' | 'choice'; readonly parts: readonly PatternNode[] }
  | { readonly kind: 'repeat'; readonly body: PatternNode; readonly min: number; readonly max: number }
  | Lookaround

const GROUP_DEPTH_MAX = 250
const ASCII_SIZE = 128
const LINE_BREAK = /[\n\r\u2028\u2029]/
/** Without the flag `u`, JavaScript would read `[[:alpha:]]` as a class and a bracket. */
const POSIX_CLASS = /\[:\^?[a-z]+:\]/

/**
 * Throws SyntaxError. Also accepts what JavaScript allows only without the flag `u` if every dialect reads it alike,
 * such as `\-`, and flags at the start of a group, such as `(?i)`.
 */
export function parsePattern(pattern: string): PatternNode {
  if (POSIX_CLASS.test(pattern)) new RegExp(pattern, 'u')
  return new PatternParser(pattern).parse()
}

class PatternParser {
  readonly #pattern: string
  readonly #tests = new Map<string, CharacterTest>()
  #at = 0
  #depth = 0
  #flags = ''

  constructor(pattern: string) {
    this.#pattern = pattern
  }

  parse(): PatternNode {
    const node = this.#choice()
    if (this.#at < this.#pattern.length) throw new SyntaxError('it has an unmatched ")"')
    return node
  }

  #choice(): PatternNode {
    const parts = [this.#sequence()]
    while (this.#take(/\|/y)) parts.push(this.#sequence())
    return { kind: 'choice', parts }
  }

  #sequence(): PatternNode {
    const parts: PatternNode[] = []
    while (!'|)'.includes(this.#pattern[this.#at] ?? ')')) {
      const flags = this.#take(/\(\?([ims]*)(?:-([ims]+))?\)/y)
      if (flags === null) parts.push(this.#repeated(this.#atom()))
      else this.#setFlags(flags)
    }
    return { kind: 'sequence', parts }
  }

  /** A lazy quantifier changes which match is found, but not whether there is one. */
  #repeated(body: PatternNode): PatternNode {
    const [text, sign, least, comma, most] = this.#take(/(?:([*+?])|\{(\d+)(,)?(\d*)\})\??/y) ?? []
    if (text === undefined) return body
    if (sign !== undefined) return { kind: 'repeat', body, min: Number(sign === '+'), max: sign === '?' ? 1 : Infinity }
    const [min, max] = [Number(least), comma === undefined ? Number(least) : most ? Number(most) : Infinity]
    if (min > max) throw new SyntaxError(`the numbers in ${text} are out of order`)
    return { kind: 'repeat', body, min, max }
  }

  #atom(): PatternNode {
    if (this.#take(/[*+?]|\{\d+,?\d*\}/y)) throw new SyntaxError('a quantifier has nothing to repeat')
    if (this.#take(/\\[1-9]|\\k</y)) throw new SyntaxError('it has a backreference')
    if (this.#take(/\(/y)) return this.#group()
    const anchor = this.#take(/[$^]|\\[bB]/y)
    if (anchor !== null) return { kind: 'anchor', holds: this.#anchor(anchor[0]) }
    const [source] =
      this.#take(/\[(?:\\.|[^\\\]])*\]/suy) ??
      this.#take(/\\u[dD][89abAB]\w\w\\u[dD][c-fC-F]\w\w/y) ??
      this.#take(/\\(?:[pPu]\{[^}]*\}|u\w{4}|x\w\w|c\w|0\d*|.)|./suy)!
    return { kind: 'character', matches: this.#test(/^[\]{}]$/.test(source) ? `\\${source}` : source) }
  }

  #group(): PatternNode {
    if (++this.#depth > GROUP_DEPTH_MAX) throw new SyntaxError(`it has more than ${GROUP_DEPTH_MAX} nested groups`)
    const outerFlags = this.#flags
    const look = this.#take(/\?(<?)([=!])/y)
    const modifiers = look === null ? this.#take(/\?([ims]*)(?:-([ims]+))?:|\?P?<[\p{ID_Continue}$]+>/uy) : null
    if (modifiers !== null) this.#setFlags(modifiers)
    const body = this.#choice()
    if (!this.#take(/\)/y)) throw new SyntaxError('it has an unmatched "("')
    this.#flags = outerFlags
    this.#depth--
    return look === null ? body : { kind: 'lookaround', body, isAhead: look[1] === '', isNegated: look[2] === '!' }
  }

  #setFlags([, added = '', removed = '']: RegExpExecArray): void {
    this.#flags = [...new Set(this.#flags + added)].filter((flag) => !removed.includes(flag)).join('')
  }

  #anchor(source: string): (text: string, at: number) => boolean {
    const isMultiline = this.#flags.includes('m')
    if (source === '^') return (text, at) => at === 0 || (isMultiline && LINE_BREAK.test(text[at - 1]!))
    if (source === '$') return (text, at) => at === text.length || (isMultiline && LINE_BREAK.test(text[at]!))
    const isWord = this.#test('\\w')
    const isWordAt = (text: string, at: number): boolean => at >= 0 && at < text.length && isWord(text.charCodeAt(at))
    return (text, at) => (isWordAt(text, at - 1) !== isWordAt(text, at)) === (source === '\\b')
  }

  #test(source: string): CharacterTest {
    const key = `${this.#flags} ${source}`
    const test = this.#tests.get(key) ?? characterTest(new RegExp(strictForm(source), `u${this.#flags}`))
    this.#tests.set(key, test)
    return test
  }

  #take(token: RegExp): RegExpExecArray | null {
    token.lastIndex = this.#at
    const match = token.exec(this.#pattern)
    if (match !== null) this.#at = token.lastIndex
    return match
  }
}

/**
 * Rewrites what the flag `u` forbids: an escaped character that needs no escape, and a `-` next to a class escape, as
 * in `[\w-.]`.
 */
function strictForm(source: string): string {
  const literal = (character: string): string => `\\u{${character.codePointAt(0)!.toString(16)}}`
  return source.replaceAll(
    /(-?)(\\[dDsSwW]|\\[pP]\{[^}]*\})(-?)|\\(.)/gsu,
    (whole, before?: string, set?: string, after?: string, escaped?: string) => {
      if (set !== undefined) return `${before && literal('-')}${set}${after && literal('-')}`
      return /[\da-zA-Z]/.test(escaped!) ? whole : literal(escaped!)
    },
  )
}

function characterTest(expression: RegExp): CharacterTest {
  const ascii: (boolean | undefined)[] = new Array(ASCII_SIZE)
  const matches = (codePoint: number): boolean => expression.test(String.fromCodePoint(codePoint))
  return (codePoint) => {
    if (codePoint >= ASCII_SIZE) return matches(codePoint)
    ascii[codePoint] ??= matches(codePoint)
    return ascii[codePoint]
  }
}
