/**
 * Hides values of fields that the operator has named, before anything looks at them: so they are in no answer, and no search finds
 * them. The rest of the text stays as it is.
 *
 * What has no fields, as plain text, counts as one field that is named `key`, `value`, or as its header. Where nobody knows which
 * fields there are, all is hidden: in bytes without a schema, and in a text that has a hidden name and more. There are too many forms of
 * names with values to know them all.
 *
 * JSON may have the name of a field beside its value: `{"name":"password","value":"x"}`. Then all that stands beside the name is hidden.
 */
import { getOrInsert, matchesWildcards } from '@ottla/base'

export interface MaskRules {
  /** Names or paths, as `password`, `*secret*` or `card.number`. They count at every depth. */
  readonly hidden: readonly string[]
  /** If not empty, all other values are hidden. */
  readonly shown: readonly string[]
}

const MASK_TEXT = '•••'
export const MASK = `"${MASK_TEXT}"`

/** A string, a bracket, comma or colon, or a number or word, with the space before it. */
const TOKEN = /\s*(?:("[^"\\]*(?:\\.[^"\\]*)*")|([{}[\],:])|([^\s{}[\],:"]+))/y
/** A JSON text without escapes. */
const PLAIN_TEXT = /^\s*"([^"\\\p{Cc}]*)"$/u
const SIGNS = '{}[],:'
/** At the place of a value. */
const NO_VALUE = [']', '}', ',', ':']
/** Of a text with all JSON texts in it. If it has more, it is hidden whole: others wait while it is looked through. */
const TOKENS_MAX = 200_000
/** Text that is JSON, or would be if it were whole. It may be inside of a JSON text, and that in another one. */
const LIKE_JSON = /^[\s"\\]*(?:\{|\[\s*[{["\\])/
/** A name with its value, also as `User{name=Ann}`. */
const PAIR = /[\w"']\s*[:=]/

/** A name in a text, without the signs of the language around it, as in `$name`, `--name` and `<name>`. */
const WORD = /[\p{L}\p{M}\p{N}_](?:[\p{L}\p{M}\p{N}_-]*[\p{L}\p{M}\p{N}_])?/gu
/** Around a name that stands alone. */
const SIGNS_MAX = 10
/** Signs in an address or a form, and the end of a line in a text that a program has written as code. */
const ESCAPED = /%[2-7][0-9a-f]|\\[nrt]/gi
/** A name that stands in JSON as a value. */
const NAME = /^[^\s"]{1,200}$/
/** As in the arguments of a program: `["--password","x"]`. */
const AROUND_NAME = /^[^\p{L}\p{M}\p{N}_]+|[^\p{L}\p{M}\p{N}_]+$/gu
/** Of such a name, also if each of its characters is escaped. */
const TOKEN_LENGTH_MAX = 1_202

type Path = readonly string[]
type Pattern = (path: Path) => boolean

/** Where a value is. What the rules say of it is found out once for all values with the same path. */
class Place {
  /** The last names that lead to a value, as many as a rule may have; at first the name of the whole. */
  readonly path: Path
  readonly isRoot: boolean
  /** Whether a field around it is shown with all that it has. */
  readonly isShown: boolean
  /** Whether a value here that is no object and no list is hidden. Null until it is asked for. */
  isHidden: boolean | null = null
  /** The places of fields, by name, and of the elements of a list. */
  readonly #fields = new Map<string, Place>()
  #element: Place | null = null

  constructor(path: Path, { isRoot, isShown }: { readonly isRoot: boolean; readonly isShown: boolean }) {
    this.path = path
    this.isRoot = isRoot
    this.isShown = isShown
  }

  /** Of a field; null for an element of a list, which has the path of the list. */
  within(name: string | null, { isShown, namesMax }: { isShown: boolean; namesMax: number }): Place {
    const make = (path: Path): Place => new Place(path, { isRoot: false, isShown })
    if (name === null) {
      this.#element ??= make(this.path)
      return this.#element
    }
    return getOrInsert(this.#fields, name, () => make([...this.path, name].slice(-namesMax)))
  }
}

/** Which values in an object or a list are the name of a hidden field, or a list with such names, as the head of a table. */
type Named = Map<number, 'one' | 'some'>

export class Masks {
  readonly #hidden: readonly Pattern[]
  readonly #shown: readonly Pattern[]
  /** The last words of hidden paths: a text that is no JSON may say nothing of what a field belongs to. */
  readonly #hiddenWords: readonly HiddenWord[]
  /** Of the longest rule. */
  readonly #namesMax: number
  /** What is left for the current text. */
  #budget = { tokens: TOKENS_MAX }

  constructor({ hidden: named, shown }: MaskRules) {
    const hidden = named.flatMap(formsOf)
    this.#hidden = hidden.map(patternOf)
    this.#shown = shown.map(patternOf)
    this.#hiddenWords = hidden.flatMap(hiddenWordOf)
    this.#namesMax = Math.max(...[...hidden, ...shown].map((path) => path.split('.').length))
  }

  /** Null if there are no rules, so that nothing is done for them. */
  static of(rules: MaskRules | undefined): Masks | null {
    return rules === undefined || rules.hidden.length + rules.shown.length === 0 ? null : new Masks(rules)
  }

  /** `text` is null for bytes that are no text, and `name` is what it is called if it has no fields. */
  applied(text: string | null, name: string): { readonly text: string; readonly masked: boolean } {
    const hidden = { text: MASK_TEXT, masked: true }
    if (text === null) return hidden
    this.#budget = { tokens: TOKENS_MAX }
    try {
      return this.#appliedTo(text, name)
    } catch (error) {
      if (error instanceof TooManyTokens) return hidden
      throw error
    }
  }

  #appliedTo(text: string, name: string): { readonly text: string; readonly masked: boolean } {
    const json = /^\s*[{["]/.test(text) ? this.json(text, name) : null
    if (json !== null) return { text: json, masked: json !== text }
    if (this.#hides(rootOf(name))) return { text: MASK_TEXT, masked: true }
    const shown = this.#inText(text, name)
    return { text: shown, masked: shown !== text }
  }

  /** Whether a key or the name of a header says that its value is a hidden field. A key with fields of its own says nothing. */
  names(label: string): boolean {
    return !LIKE_JSON.test(label) && this.#hiddenWordIn(label) !== null
  }

  /** Programs put JSON into texts, and behind a text, as in a line of a log. */
  #inText(text: string, name: string): string {
    if (LIKE_JSON.test(text)) return this.json(text, name) ?? MASK_TEXT
    const at = text.indexOf('{')
    if (at < 0 || !PAIR.test(text.slice(at))) {
      const word = this.#hiddenWordIn(text)
      return word === null || isAlone(word, text) ? text : MASK_TEXT
    }
    const json = this.json(text.slice(at), name)
    return json === null || this.#hiddenWordIn(text.slice(0, at)) !== null ? MASK_TEXT : `${text.slice(0, at)}${json}`
  }

  /** Null if there is none. */
  #hiddenWordIn(written: string): string | null {
    const lower = written.toLowerCase()
    // Few texts have a part of a rule, and only these are taken apart.
    const wanted = this.#hiddenWords.filter(({ part }) => lower.includes(part))
    if (wanted.length === 0) return null
    const text = lower.replace(ESCAPED, unescaped)
    return (
      text.matchAll(WORD).find(([word]) => wanted.some(({ pattern }) => matchesWildcards(pattern, word)))?.[0] ?? null
    )
  }

  /** Null if the text is no JSON. */
  json(text: string, name = ''): string | null {
    try {
      const tokens = new Tokens(text, this.#budget)
      const masked = this.#value(tokens, rootOf(name))
      return masked === null || !tokens.isAtEnd ? null : masked
    } catch (error) {
      // It has more levels than the stack.
      if (error instanceof RangeError) return null
      throw error
    }
  }

  #hides(place: Place): boolean {
    const { path, isShown } = place
    place.isHidden ??= this.#isNamed(path) || (this.#shown.length > 0 && !isShown && !this.#isOpen(path))
    return place.isHidden
  }

  /** Quick, and false for most names. */
  #mayBeHidden(lower: string): boolean {
    return this.#hiddenWords.length < this.#hidden.length || this.#hiddenWords.some(({ part }) => lower.includes(part))
  }

  #isNamed(path: Path): boolean {
    if (this.#hidden.some((matches) => matches(path))) return true
    // Some programs write the path of a field as its name.
    const names = path.at(-1)!.split('.')
    if (names.length === 1) return false
    const all = [...path.slice(0, -1), ...names]
    return names.some((_, i) => {
      const end = path.length + i
      return this.#hidden.some((matches) => matches(all.slice(Math.max(0, end - this.#namesMax), end)))
    })
  }

  #isOpen(path: Path): boolean {
    return this.#shown.some((matches) => matches(path))
  }

  #value(tokens: Tokens, place: Place): string | null {
    const token = tokens.next()
    const plain = token?.trim()
    if (token === null || plain === undefined || NO_VALUE.includes(plain)) return null
    const space = token.slice(0, token.length - plain.length)
    if (plain !== '{' && plain !== '[') {
      if (this.#hides(place)) return `${space}${MASK}`
      tokens.shown++
      return `${space}${this.#inString(plain, place)}`
    }
    const isShown = place.isShown || (!place.isRoot && this.#isOpen(place.path))
    const before = tokens.shown
    const inside = this.#inside(tokens, place, { isShown, isObject: plain === '{' })
    if (inside === null) return null
    // Names may say as much as values. They stay where something below them is shown.
    const isEmpty = this.#shown.length > 0 && !isShown && tokens.shown === before
    return !place.isRoot && (this.#isNamed(place.path) || isEmpty) ? `${space}${MASK}` : `${token}${inside}`
  }

  #inString(token: string, { path }: Place): string {
    if (!token.startsWith('"')) return token
    const text = textOf(token)
    if (text === null) return /[{[]/.test(token) ? MASK : token
    const masked = this.#inText(text, path.at(-1)!)
    return masked === text ? token : JSON.stringify(masked)
  }

  /** What stands between the brackets of the value at this place, with the closing one. */
  #inside(
    tokens: Tokens,
    place: Place,
    { isShown, isObject }: { readonly isShown: boolean; readonly isObject: boolean },
  ): string | null {
    const closing = isObject ? '}' : ']'
    /** Three for each value: what stands before it, the value, and what stands behind it. */
    const texts: string[] = []
    const named: Named = new Map()
    tokens.namesSome = false
    if (tokens.peek() === closing) return tokens.next()!
    for (let after = ''; after.trim() !== closing; ) {
      const token = isObject ? (tokens.next() ?? '') : ''
      const colon = isObject ? tokens.next() : ''
      const name = isObject ? textOf(token) : null
      // A name in other quotes, as Python writes it, is none that a rule could find.
      if (isObject && (name === null || colon?.trim() !== ':')) return null
      tokens.namesSome = false
      const own = place.within(name, { isShown, namesMax: this.#namesMax })
      const isName = this.#isHiddenName(tokens.peek(), place) && !this.#hides(own)
      const value = isName ? tokens.next() : this.#value(tokens, own)
      after = tokens.next() ?? ''
      if (value === null || (after.trim() !== closing && after.trim() !== ',')) return null
      if (isName) tokens.shown++
      if (isName || tokens.namesSome) named.set(texts.length + 1, isName ? 'one' : 'some')
      texts.push(`${token}${colon}`, value, after)
    }
    tokens.namesSome = !isObject && named.values().some((names) => names === 'one')
    return (named.size === 0 ? texts : withoutNamed(texts, named)).join('')
  }

  /** Whether a value is the name of a field that would be hidden in this place. */
  #isHiddenName(token: string | undefined, { path }: Place): boolean {
    if (token?.startsWith('"') !== true || token.length > TOKEN_LENGTH_MAX || this.#hidden.length === 0) return false
    const name = textOf(token)
    if (name === null || !NAME.test(name) || !this.#mayBeHidden(name.toLowerCase())) return false
    return [name, name.replaceAll(AROUND_NAME, '')].some((one) => this.#isNamed([...path, one]))
  }
}

/** Hides what stands beside the name of a hidden field; and the lists and objects beside a list of such names. */
function withoutNamed(texts: readonly string[], named: Named): string[] {
  const hidesAll = named.values().some((names) => names === 'one')
  const isHidden = (value: string, i: number): boolean =>
    hidesAll ? named.get(i) !== 'one' : !named.has(i) && /^\s*[{[]/.test(value)
  return texts.map((text, i) => (i % 3 === 1 && isHidden(text, i) ? `${/^\s*/.exec(text)![0]}${MASK}` : text))
}

function rootOf(name: string): Place {
  return new Place([name], { isRoot: true, isShown: false })
}

/** Thrown at the token behind TOKENS_MAX. */
class TooManyTokens extends Error {}

class Tokens {
  readonly #text: string
  /** It keeps its place, so each text has its own. */
  readonly #token = new RegExp(TOKEN)
  #at = 0
  readonly #budget: { tokens: number }
  /** The next token, if `peek` has read it. */
  #peeked: string | null = null
  /** How many values are not hidden so far. */
  shown = 0
  /** Whether the last value is a list with names of hidden fields. */
  namesSome = false

  constructor(text: string, budget: { tokens: number }) {
    this.#text = text
    this.#budget = budget
  }

  get isAtEnd(): boolean {
    return this.#text.slice(this.#at).trim() === ''
  }

  next(): string | null {
    const token = this.#peeked ?? this.#read()
    this.#peeked = null
    if (token === null) return null
    if (this.#budget.tokens-- === 0) throw new TooManyTokens()
    this.#at += token.length
    return token
  }

  /** The next token without the space before it. */
  peek(): string | undefined {
    this.#peeked ??= this.#read()
    return this.#peeked?.trim()
  }

  #read(): string | null {
    const first = this.#text[this.#at]
    // Half of all tokens are such signs, mostly without a space before them.
    if (first !== undefined && SIGNS.includes(first)) return first
    this.#token.lastIndex = this.#at
    return this.#token.exec(this.#text)?.[0] ?? null
  }
}

/** What a JSON text says. It may be written with escapes. Null if the token is no such text. */
function textOf(token: string): string | null {
  const plain = PLAIN_TEXT.exec(token)
  if (plain !== null) return plain[1]!
  try {
    const text: unknown = JSON.parse(token)
    return typeof text === 'string' ? text : null
  } catch {
    return null
  }
}

/** `Password:` is only a name. */
function isAlone(word: string, text: string): boolean {
  return text.length < word.length + SIGNS_MAX && !/[\p{L}\p{N}]/u.test(text.toLowerCase().replace(word, ''))
}

function unescaped(code: string): string {
  return code.startsWith('%') ? String.fromCharCode(Number.parseInt(code.slice(1), 16)) : ' '
}

/**
 * Other programs write a path as `$.users[*].ssn`, `users.0.ssn` or `/users/0/ssn`. Elements of a list have no name here, so it is
 * `users.ssn`. The text as it is counts too.
 */
function formsOf(text: string): string[] {
  const plain = text.split(';').map((path) =>
    path
      .replaceAll(/["'`\s]/g, '')
      .split(/[./[\]]/)
      .filter((name) => !/^(?:\$|\**|\d+)$/.test(name))
      .join('.'),
  )
  return [text, ...plain.filter((path) => path !== '' && path !== text)]
}

/** Matches the end of a path, in small and capital letters. `*` stands for any part of a name. */
function patternOf(text: string): Pattern {
  const names = text.split('.').map((name) => name.trim().toLowerCase())
  return (path) =>
    path.length >= names.length &&
    names.every((name, i) => matchesWildcards(name, path[path.length - names.length + i]!.trim().toLowerCase()))
}

interface HiddenWord {
  readonly pattern: string
  /** The longest part that each such word has. */
  readonly part: string
}

function hiddenWordOf(path: string): HiddenWord[] {
  const name = path.slice(path.lastIndexOf('.') + 1).toLowerCase()
  const pattern = name.match(/[\p{L}\p{M}\p{N}_*](?:[\p{L}\p{M}\p{N}_*-]*[\p{L}\p{M}\p{N}_*])?/gu)?.at(-1)
  if (pattern === undefined) return []
  return [
    { pattern, part: pattern.split('*').reduce((longest, part) => (part.length > longest.length ? part : longest)) },
  ]
}
