/**
 * Masks the values of the fields that the operator has configured. Masking precedes all other processing, so these
 * values appear in no response and match no search. The rest of the text is unchanged.
 *
 * Content without fields, such as plain text, is treated as a single field whose name is `key`, `value` or the header
 * name. If the fields cannot be identified, the whole content is masked. This fallback applies to binary data without a
 * schema, and to text that contains a masked name along with other content, because there are too many name-value
 * syntaxes to recognize them all.
 *
 * JSON may contain a field's name as a sibling of its value: `{"name":"password","value":"x"}`. All sibling values are
 * then masked. hidden-paths.ts matches a path whatever names the encoding has added to it.
 */
import { getOrInsert, matchesWildcards } from '@ottla/base'
import { HEX_BYTES } from '@ottla/schemas/display'
import type { OtherNames } from '../formats/other-names.ts'
import { HiddenPaths, matcherOf, type Progress, type Rest, spellingsOf, unfinished } from './hidden-paths.ts'

export interface MaskRules {
  /** Names or paths, such as `password`, `*secret*` or `card.number`. They apply at every depth. */
  readonly hidden: readonly string[]
  /** An allowlist of fields. If it is not empty, all other fields are masked. */
  readonly shown: readonly string[]
}

/**
 * Reads a list of field names from a setting. In a properties file, a trailing `#` comment is part of the value, and
 * would leave the last field unmasked if it became part of that field's name.
 */
export function fieldsIn(settings: { text(name: string): string | null }, name: string): string[] {
  const text = (settings.text(name) ?? '').replace(/(?<=[^,\s])\s+#.*$/s, '')
  return text.trim() === '' ? [] : text.split(',').map((field) => field.trim())
}

export const MASK_TEXT = '•••'
const MASK = `"${MASK_TEXT}"`

/** Matches one JSON token (a string, punctuation, a number or a literal) with its leading whitespace. */
const TOKEN = /\s*(?:("[^"\\]*(?:\\.[^"\\]*)*")|([{}[\],:])|([^\s{}[\],:"]+))/y
/** A JSON string without escapes. */
const PLAIN_TEXT = /^\s*"([^"\\\p{Cc}]*)"$/u
const PUNCTUATION = '{}[],:'
/** The tokens that cannot begin a value. */
const NO_VALUE = [']', '}', ',', ':']
/**
 * The token limit for a text, including embedded JSON. A longer text is masked entirely, because scanning it would
 * block other requests.
 */
const TOKENS_MAX = 200_000
/** Matches text that looks like JSON, possibly truncated or embedded in a JSON string, at any depth. */
const LIKE_JSON = /^[\s"\\]*(?:\{|\[\s*[{["\\])/
/** Matches base64, in either alphabet, whose first two bytes can begin a JSON object or array. */
const BASE64_OF_JSON = /^(?:e[wy]|W[wy13])[\w+/=\r\n-]+$/
/** Matches the JSON escape of an ASCII letter or an underscore, which no serializer needs. */
const ESCAPED_LETTER = /\\u00[4-7]/
/** Matches a name-value pair, including forms such as `User{name=Ann}`. */
const PAIR = /[\w"']\s*[:=]/

/** A name in a text, without the surrounding punctuation, as in `$name`, `--name` and `<name>`. */
const WORD = /[\p{L}\p{M}\p{N}_](?:[\p{L}\p{M}\p{N}_-]*[\p{L}\p{M}\p{N}_])?/gu
/** The maximum number of punctuation characters around a field name that has no value. */
const SIGNS_MAX = 10
/** Percent-encoded characters in a URL or form, and escaped line breaks in text that was serialized as code. */
const ESCAPED = /%[2-7][0-9a-f]|\\[nrt]/gi
/** Matches a JSON string value that could be a field name. */
const NAME = /^[^\s"]{1,200}$/
/** Matches the punctuation around a name, as in the command-line arguments `["--password","x"]`. */
const SURROUNDING_PUNCTUATION = /^[^\p{L}\p{M}\p{N}_]+|[^\p{L}\p{M}\p{N}_]+$/gu
/** The maximum token length of a field name that appears as a value, even if each of its characters is escaped. */
const TOKEN_LENGTH_MAX = 1_202

/** The members in which Avro's JSON encoding and Protobuf's Value wrap a string. */
const STRING_WRAPPER = /^\s*"string(?:_value|Value)?"/
/** The members of a map's entry. */
const ENTRY_KEY = /^"(?:key|name)"$/i
const ENTRY_VALUE = /^value$/i
/** Avro's JSON encoding writes bytes as characters. */
const CONTROL = /(?![\t\n\r])\p{Cc}/u
const NO_MEMBERS: Members = { count: 0, plain: new Map() }

/** What is known about an object before its members are masked. */
interface Members {
  count: number
  /** The tokens of the values that are neither objects, arrays nor null, by name. */
  readonly plain: Map<string, string>
  /** The token of the string that names the object's `value`, if the object is the entry of a map. */
  key?: string
}

type Path = readonly string[]
type Pattern = (path: Path) => boolean

/** The position of a value in a JSON document. The rules are evaluated once for all values with the same path. */
class PathState {
  /**
   * The trailing segments of the value's path, up to the length of the longest shown path. For the root, this is the
   * root's name.
   */
  readonly path: Path
  readonly isRoot: boolean
  /** Whether an enclosing field is shown with all its contents. */
  readonly isShown: boolean
  readonly progress: Progress
  /** Whether a scalar value at this position is masked. Null until it is first computed. */
  isHidden: boolean | null = null
  /** The positions of fields, by name, and that of array elements, by null. */
  readonly children = new Map<string | null, PathState>()

  constructor(path: Path, { isRoot, isShown, progress }: Pick<PathState, 'isRoot' | 'isShown' | 'progress'>) {
    this.path = path
    this.isRoot = isRoot
    this.isShown = isShown
    this.progress = progress
  }
}

/** An object or array that is being masked. */
interface Container {
  readonly state: PathState
  readonly isShown: boolean
  readonly isObject: boolean
  readonly members: Members
  /** The masked paths that may skip a member. */
  readonly passing: readonly Rest[]
}

/**
 * Marks the values of an object or array that are the name of a masked field (`one`), or an array with such names, like
 * a table header (`some`).
 */
type Named = Map<number, 'one' | 'some'>

export class Masks {
  readonly #hidden: HiddenPaths
  readonly #hiddenCount: number
  /** The last name of each shown path, as it is written. */
  readonly #shownNames: ReadonlySet<string>
  readonly #shown: readonly Pattern[]
  /**
   * The last segment of each masked path. Only this segment is matched in non-JSON text, where the enclosing object of
   * a field may not be apparent.
   */
  readonly #hiddenWords: readonly HiddenWord[]
  /** The number of path segments in the longest shown path. */
  readonly #namesMax: number
  /** The remaining token budget for the current text. */
  #budget = { tokens: TOKENS_MAX }
  /** Those of the current text's schema. */
  #otherNames: OtherNames | undefined
  /** Whether a string of the current text may name a field, or contain fields. */
  #readsStrings = true

  constructor({ hidden: named, shown }: MaskRules) {
    const hidden = named.flatMap(formsOf)
    this.#hidden = new HiddenPaths(hidden)
    this.#hiddenCount = hidden.length
    this.#shownNames = new Set(shown.map((path) => path.slice(path.lastIndexOf('.') + 1)))
    this.#shown = shown.map(patternOf)
    this.#hiddenWords = hidden.flatMap(hiddenWordOf)
    this.#namesMax = Math.max(1, ...shown.map((path) => path.split('.').length))
  }

  /** Returns null if there are no rules, so that masking costs nothing. */
  static of(rules: MaskRules | undefined): Masks | null {
    return rules === undefined || rules.hidden.length + rules.shown.length === 0 ? null : new Masks(rules)
  }

  /**
   * Applies the masks. `text` is null for binary data, and `name` is the field name to use if the content has no
   * fields.
   */
  applied(
    text: string | null,
    name: string,
    otherNames?: OtherNames,
  ): { readonly text: string; readonly masked: boolean } {
    const hidden = { text: MASK_TEXT, masked: true }
    if (text === null) return hidden
    this.#budget = { tokens: TOKENS_MAX }
    this.#otherNames = otherNames
    try {
      return this.#appliedTo(text, name)
    } catch (error) {
      if (error instanceof TooManyTokens) return hidden
      throw error
    }
  }

  /** For JSON that the brokers have written. Its strings are names of users and resources, and never those of fields. */
  appliedByNames(json: string): string {
    this.#readsStrings = false
    try {
      return this.applied(json, 'value').text
    } finally {
      this.#readsStrings = true
    }
  }

  #appliedTo(text: string, name: string): { readonly text: string; readonly masked: boolean } {
    const json = /^\s*[{["]/.test(text) ? this.json(text, name) : null
    if (json !== null) return { text: json, masked: json !== text }
    const root = this.#rootOf(name)
    if (this.#hides(root)) return { text: MASK_TEXT, masked: true }
    const shown = this.#inText(text, root)
    return { text: shown, masked: shown !== text }
  }

  /**
   * Whether a record key or header name identifies its value as a masked field. Always false for a key that itself has
   * fields.
   */
  names(given: string): boolean {
    const label = withoutHex(given)
    return !LIKE_JSON.test(label) && this.#hiddenWordIn(label) !== null
  }

  /**
   * Masks non-JSON text, including any JSON in it, because applications embed JSON in strings and after other text, as
   * in a log line.
   */
  #inText(text: string, { path, progress }: Pick<PathState, 'path' | 'progress'>): string {
    if (HEX_BYTES.test(text)) return this.#mayHoldHidden(text, { path, progress }) ? MASK_TEXT : text
    if (progress.begun.length > 0 && CONTROL.test(text)) return MASK_TEXT
    const root = (): PathState => new PathState(path.slice(-1), { isRoot: true, isShown: false, progress })
    if (LIKE_JSON.test(text)) return this.#json(text, root()) ?? MASK_TEXT
    if (BASE64_OF_JSON.test(text)) {
      const decoded = Buffer.from(text, 'base64').toString()
      if ((this.#json(decoded, root()) ?? decoded) !== decoded) return MASK_TEXT
    }
    const at = text.indexOf('{')
    if (at < 0 || !PAIR.test(text.slice(at))) {
      const word = this.#hiddenWordIn(text)
      return word === null || isAlone(word, text) ? text : MASK_TEXT
    }
    const json = this.#json(text.slice(at), root())
    return json === null || this.#hiddenWordIn(text.slice(0, at)) !== null ? MASK_TEXT : `${text.slice(0, at)}${json}`
  }

  /** Bytes may be a serialized record, in which a masked path continues, or which has a masked name, perhaps escaped. */
  #mayHoldHidden(hex: string, state: Pick<PathState, 'path' | 'progress'>): boolean {
    const text = withoutHex(hex)
    if (state.progress.begun.length > 0 || this.#hiddenWords.some(({ part }) => part.test(text))) return true
    return this.#inText(text, state) !== text
  }

  #rootOf(name: string): PathState {
    return new PathState([name], { isRoot: true, isShown: false, progress: this.#hidden.at(name, []) })
  }

  /** Returns a masked name that occurs in the text, or null if there is none. */
  #hiddenWordIn(written: string): string | null {
    // Tokenize only the few texts that contain a rule's literal substring.
    const wanted = this.#hiddenWords.filter(({ part }) => part.test(written))
    if (wanted.length === 0) return null
    const isHidden = (word: string): boolean =>
      wanted.some(({ part, matches }) => part.test(word) && matches(spellingsOf(word)))
    const words = written.replace(ESCAPED, unescaped).matchAll(WORD)
    return words.find(([word]) => isHidden(word))?.[0].toLowerCase() ?? null
  }

  /** Masks a JSON text. Returns null if the text is not JSON. */
  json(text: string, name = ''): string | null {
    return this.#json(text, this.#rootOf(name))
  }

  #json(text: string, root: PathState): string | null {
    try {
      const tokens = new Tokens(text, this.#budget)
      const masked = this.#value(tokens, root)
      return masked === null || !tokens.isAtEnd ? null : `${masked}${text.slice(text.trimEnd().length)}`
    } catch (error) {
      // A RangeError is a stack overflow caused by deeply nested JSON.
      if (error instanceof RangeError) return null
      throw error
    }
  }

  #hides(state: PathState): boolean {
    const { path, isShown, progress } = state
    state.isHidden ??= progress.isNamed || (this.#shown.length > 0 && !isShown && !this.#isOpen(path))
    return state.isHidden
  }

  /** A fast pre-check of whether a field name may be masked. It rules out most names. */
  #mayBeHidden(name: string): boolean {
    return this.#hiddenWords.length < this.#hiddenCount || this.#hiddenWords.some(({ part }) => part.test(name))
  }

  #isOpen(path: Path): boolean {
    return this.#shown.some((matches) => matches(path))
  }

  /** `mayBeBranch` keeps the name of an Avro type from showing a whole record, as if it were a shown field. */
  #value(tokens: Tokens, state: PathState, mayBeBranch = false): string | null {
    const token = tokens.next()
    const plain = token?.trim()
    if (token === null || plain === undefined || NO_VALUE.includes(plain)) return null
    const space = token.slice(0, token.length - plain.length)
    if (plain !== '{' && plain !== '[') {
      if (this.#hides(state)) return `${space}${MASK}`
      tokens.shown++
      return `${space}${this.#inString(plain, state)}`
    }
    const isShown = state.isShown || (!state.isRoot && !mayBeBranch && this.#isOpen(state.path))
    const before = tokens.shown
    const inside = this.#inside(tokens, this.#containerOf(tokens, state, { isShown, isObject: plain === '{' }))
    if (inside === null) return null
    // Field names can be as sensitive as values, so they are shown only if a value nested under them is shown.
    const isEmpty = this.#shown.length > 0 && !isShown && tokens.shown === before
    return !state.isRoot && (state.progress.isNamed || isEmpty) ? `${space}${MASK}` : `${token}${inside}`
  }

  #inString(token: string, state: PathState): string {
    if (!token.startsWith('"') || !this.#readsStrings) return token
    const text = textOf(token)
    if (text === null) return /[{[]/.test(token) ? MASK : token
    const masked = this.#inText(text, state)
    return masked === text ? token : JSON.stringify(masked)
  }

  /** Called after the opening bracket. It looks ahead only if a rule may depend on the members. */
  #containerOf(
    tokens: Tokens,
    state: PathState,
    { isShown, isObject }: Pick<Container, 'isShown' | 'isObject'>,
  ): Container {
    const { begun } = state.progress
    const mayMatter =
      begun.length > 0 ||
      tokens.mayHaveAny ||
      (tokens.mayHaveEntries && this.#hidden.hasNesting) ||
      (this.#shown.length > 0 && !isShown && !state.isRoot && /^"\p{Lu}/u.test(tokens.peek() ?? ''))
    const members = isObject ? (mayMatter ? tokens.members : NO_MEMBERS) : this.#pairIn(tokens)
    const passing = begun.length === 0 ? begun : unfinished(begun, members.plain.keys())
    return { state, isShown, isObject, members, passing }
  }

  /** An array may be the entry of a map too, as in `["card",{"number":1}]`. */
  #pairIn(tokens: Tokens): Members {
    const key = this.#hidden.hasNesting ? tokens.peek() : undefined
    const name = key === undefined || key.length > TOKEN_LENGTH_MAX || key[0] !== '"' ? null : nameOf(key)
    return name === null || !NAME.test(name) ? NO_MEMBERS : { ...NO_MEMBERS, key: key! }
  }

  /** Returns the position of a member, or for null that of an array element, which has the same path as its array. */
  #within({ state, isShown, members, passing }: Container, name: string | null): PathState {
    const make = (progress: Progress): PathState => {
      const path = name === null ? state.path : [...state.path, name].slice(-this.#namesMax)
      return new PathState(path, { isRoot: false, isShown, progress })
    }
    const { begun } = state.progress
    // The `value` of an Any is a message of an unknown type.
    if (name === 'value' && this.#hiddenCount > 0 && (members.plain.has('type_url') || members.plain.has('typeUrl')))
      return make({ isNamed: true, begun: [] })
    const progress = (): Progress => (name === null ? state.progress : this.#atMember(name, { begun, passing }))
    const key = members.key === undefined || !(name === null || ENTRY_VALUE.test(name)) ? null : nameOf(members.key)
    if (key !== null) {
      const { isNamed, begun: own } = progress()
      return make({ isNamed, begun: [...new Set([...own, ...this.#hidden.at(key, begun, []).begun])] })
    }
    const own = (): PathState => make(progress())
    const known = passing.length === begun.length ? getOrInsert(state.children, name, own) : own()
    return known.isShown === isShown ? known : own()
  }

  /** A field's other names count as if they preceded it in a dotted name, which suits a oneof and an alias alike. */
  #atMember(name: string, { begun, passing }: Record<'begun' | 'passing', readonly Rest[]>): Progress {
    return this.#hidden.at([...(this.#otherNames?.get(name) ?? []), name].join('.'), begun, passing)
  }

  /** Returns the content between the brackets, including the closing bracket. */
  #inside(tokens: Tokens, container: Container): string | null {
    const { state, isObject, members } = container
    const closing = isObject ? '}' : ']'
    /** Three entries for each value: the text before it, the value, and the text after it. */
    const texts: string[] = []
    const named: Named = new Map()
    tokens.names = null
    if (tokens.peek() === closing) return tokens.next()!
    for (let after = ''; after.trim() !== closing;) {
      const token = isObject ? (tokens.next() ?? '') : ''
      const colon = isObject ? tokens.next() : ''
      const name = isObject ? textOf(token) : null
      // The text is not treated as JSON if a name is not double-quoted, as in Python's output, because no rule could
      // match such a name.
      if (isObject && (name === null || colon?.trim() !== ':')) return null
      tokens.names = null
      const own = this.#within(container, name)
      const isName = this.#readsStrings && this.#isHiddenName(tokens.peek(), state) && !this.#hides(own)
      const mayBeBranch = members.count === 1 && !state.isRoot && /^\p{Lu}/u.test(name!) && !this.#shownNames.has(name!)
      const value = isName ? tokens.next() : this.#value(tokens, own, mayBeBranch)
      after = tokens.next() ?? ''
      if (value === null || (after.trim() !== closing && after.trim() !== ',')) return null
      if (isName) tokens.shown++
      const names = isName ? 'one' : tokens.names
      if (names !== null) named.set(texts.length + 1, names)
      texts.push(`${token}${colon}`, value, after)
    }
    const hasName = named.values().some((names) => names === 'one')
    const isWrapper = texts.length === 3 && STRING_WRAPPER.test(withPlainLetters(texts[0]!))
    tokens.names = hasName && !isObject ? 'some' : hasName && isWrapper ? 'one' : null
    return (named.size === 0 ? texts : withoutNamed(texts, named)).join('')
  }

  /** Whether a value is the name of a field that would be masked at this position. */
  #isHiddenName(token: string | undefined, { progress }: PathState): boolean {
    if (token?.startsWith('"') !== true || token.length > TOKEN_LENGTH_MAX || this.#hiddenCount === 0) return false
    const name = nameOf(token)
    if (name === null || !NAME.test(name) || !this.#mayBeHidden(name)) return false
    return [name, name.replaceAll(SURROUNDING_PUNCTUATION, '')].some(
      (one) => this.#hidden.at(one, progress.begun).isNamed,
    )
  }
}

/**
 * If a value names a masked field, masks its siblings. If an array contains such names, masks its sibling arrays and
 * objects.
 */
function withoutNamed(texts: readonly string[], named: Named): string[] {
  const hidesAll = named.values().some((names) => names === 'one')
  const isHidden = (value: string, i: number): boolean =>
    hidesAll ? named.get(i) !== 'one' : !named.has(i) && /^\s*[{[]/.test(value)
  return texts.map((text, i) => (i % 3 === 1 && isHidden(text, i) ? `${/^\s*/.exec(text)![0]}${MASK}` : text))
}

/** Thrown at the first token beyond TOKENS_MAX. */
class TooManyTokens extends Error {}

class Tokens {
  readonly #text: string
  /** A private copy of the token pattern, because the regular expression is stateful. */
  readonly #token = new RegExp(TOKEN)
  #at = 0
  readonly #budget: { tokens: number }
  /** The next token, if `peek` has read it. */
  #peeked: string | null = null
  /** The number of unmasked values so far. */
  shown = 0
  /** Set if the most recently parsed value wraps the name of a masked field, or is an array with such names. */
  names: 'one' | 'some' | null = null
  /** The members of each object, by the position after its opening brace. */
  #objects: Map<number, Members> | null = null
  /** Whether the text may have a Protobuf Any, or an entry of a map. */
  readonly mayHaveAny: boolean
  readonly mayHaveEntries: boolean

  constructor(text: string, budget: { tokens: number }) {
    this.#text = text
    this.#budget = budget
    const hasEscapes = ESCAPED_LETTER.test(text)
    this.mayHaveAny = hasEscapes || text.includes('"type_url"') || text.includes('"typeUrl"')
    this.mayHaveEntries = hasEscapes || /"value"/i.test(text)
  }

  /** Looks ahead at the object that has just been opened. The first call scans the whole text. */
  get members(): Members {
    this.#objects ??= new Tokens(this.#text, { tokens: TOKENS_MAX }).#scanObjects()
    return this.#objects.get(this.#at) ?? NO_MEMBERS
  }

  #scanObjects(): Map<number, Members> {
    const objects = new Map<number, Members>()
    const open: Members[] = []
    let [previous, lastName] = ['', '']
    for (let token = this.next()?.trim(); token !== undefined; token = this.next()?.trim()) {
      const members = open.at(-1)
      if (token === '{') open.push(getOrInsert(objects, this.#at, () => ({ count: 0, plain: new Map() })))
      else if (token === '}') open.pop()
      else if (token === ':' && members !== undefined) {
        const value = this.peek() ?? 'null'
        members.count++
        if (!['{', '[', 'null'].includes(value)) members.plain.set(textOf(previous) ?? '', value)
        const entry = ENTRY_KEY.test(previous)
          ? members
          : STRING_WRAPPER.test(previous) && ENTRY_KEY.test(lastName) && open.at(-2)
        if (entry && value[0] === '"' && (entry.key === undefined || /key/i.test(previous))) entry.key = value
        lastName = previous
      }
      previous = withPlainLetters(token)
    }
    return objects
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

  /** Returns the next token without its leading whitespace. */
  peek(): string | undefined {
    this.#peeked ??= this.#read()
    return this.#peeked?.trim()
  }

  #read(): string | null {
    const first = this.#text[this.#at]
    // This fast path handles punctuation without leading whitespace, which makes up about half of all tokens.
    if (first !== undefined && PUNCTUATION.includes(first)) return first
    this.#token.lastIndex = this.#at
    return this.#token.exec(this.#text)?.[0] ?? null
  }
}

/** Spells out the escaped letters of a name's token, so that a pattern can match it. */
function withPlainLetters(token: string): string {
  if (!ESCAPED_LETTER.test(token)) return token
  return token.replace(/\\(?:u[\dA-Fa-f]{4}|.)/g, (code) => textOf(`"${code}"`)?.match(/^\w$/)?.[0] ?? code)
}

/** Returns the unescaped content of a JSON string. Null if the token is not a string. */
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

/** Like `textOf`, for a value that may name a field. It may be that of a bytes field. */
function nameOf(token: string): string | null {
  const text = textOf(token)
  return text === null ? null : withoutHex(text)
}

function withoutHex(text: string): string {
  return HEX_BYTES.test(text) ? Buffer.from(text.slice(2), 'hex').toString() : text
}

/**
 * Whether the text consists only of this word and punctuation, such as `Password:`, and therefore contains no value.
 */
function isAlone(word: string, text: string): boolean {
  return text.length < word.length + SIGNS_MAX && !/[\p{L}\p{N}]/u.test(text.toLowerCase().replace(word, ''))
}

function unescaped(code: string): string {
  return code.startsWith('%') ? String.fromCharCode(Number.parseInt(code.slice(1), 16)) : ' '
}

/**
 * Returns the normalized forms of a path. Other applications write paths as `$.users[*].ssn`, `users.0.ssn` or
 * `/users/0/ssn`. Array elements have no name here, so all of these become `users.ssn`. The unmodified text is also
 * returned.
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

/** Matches the end of a path, case-insensitively. `*` matches any part of a name. */
function patternOf(text: string): Pattern {
  const names = text.split('.').map((name) => name.trim().toLowerCase())
  return (path) =>
    path.length >= names.length &&
    names.every((name, i) => matchesWildcards(name, path[path.length - names.length + i]!.trim().toLowerCase()))
}

interface HiddenWord {
  readonly matches: Rest['matches']
  /** Finds the longest literal that every matching word contains, in any spelling. */
  readonly part: RegExp
}

function hiddenWordOf(path: string): HiddenWord[] {
  const name = path.slice(path.lastIndexOf('.') + 1)
  const pattern = name.match(/[\p{L}\p{M}\p{N}_*](?:[\p{L}\p{M}\p{N}_*-]*[\p{L}\p{M}\p{N}_*])?/gu)?.at(-1)
  if (pattern === undefined) return []
  const literal = pattern.split('*').reduce((longest, part) => (part.length > longest.length ? part : longest))
  return [{ matches: matcherOf(pattern), part: new RegExp([...literal.replaceAll(/[_-]/g, '')].join('[_-]?'), 'iu') }]
}
