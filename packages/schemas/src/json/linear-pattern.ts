/**
 * Matches the patterns of JSON Schema in linear time, because both patterns and values are untrusted. A pattern means
 * what it means in ECMAScript, as the specification demands. RE2 cannot provide that: it has no lookahead, and its `\s`
 * and `.` differ. It handles only the syntax that ECMAScript lacks but Java and Go have, such as `\A` and
 * `[[:alpha:]]`.
 */
import { LazyModule } from '@ottla/base'
import { FormatError } from '../byte-reader.ts'
import { PatternAutomaton, stateCount } from './pattern-automaton.ts'
import { parsePattern } from './pattern-parser.ts'

export interface LinearPattern {
  /** The number of states of the compiled pattern, which bounds the cost of matching one character. */
  readonly size: number
  test(text: string): boolean
}

/** A counted repetition is expanded, so `.{0,65535}` has 131,070 states. */
const PATTERN_STATES_MAX = 250_000

const re2js = new LazyModule<typeof import('re2js')>('re2js')

/** Throws FormatError if the pattern is invalid, is too large, or has a backreference. */
export function linearPattern(pattern: string): LinearPattern {
  try {
    return ecmaScriptPattern(pattern)
  } catch (cause) {
    const foreign = cause instanceof SyntaxError ? re2Pattern(pattern) : null
    if (foreign !== null) return foreign
    const reason = `the pattern ${JSON.stringify(pattern)} cannot be matched in linear time: ${(cause as Error).message}`
    throw new FormatError(reason, { cause })
  }
}

function ecmaScriptPattern(pattern: string): LinearPattern {
  const node = parsePattern(pattern)
  const size = stateCount(node)
  if (size > PATTERN_STATES_MAX)
    throw new RangeError(`its repetitions expand to more than ${PATTERN_STATES_MAX} states`)
  let automaton: PatternAutomaton | undefined
  const test = (text: string): boolean => {
    automaton ??= new PatternAutomaton(node)
    return automaton.test(text)
  }
  return { size, test }
}

/** Returns null if RE2 rejects the pattern. */
function re2Pattern(pattern: string): LinearPattern | null {
  // The translation would turn a named backreference into literal text.
  if (pattern.replaceAll('\\\\', '_').includes('\\k<')) return null
  const { RE2JS } = re2js.load()
  try {
    const compiled = RE2JS.compile(RE2JS.translateRegExp(pattern))
    return { size: compiled.programSize(), test: (text) => compiled.matcher(text).find() }
  } catch {
    return null
  }
}
