/** Matches the patterns of JSON Schema in linear time, because both patterns and values are untrusted. */
import { LazyModule } from '@ottla/base'
import { FormatError } from '../byte-reader.ts'

export interface LinearPattern {
  /** The number of instructions in the compiled pattern, which bounds the cost of matching one character. */
  readonly size: number
  test(text: string): boolean
}

const re2js = new LazyModule<typeof import('re2js')>('re2js')

/** Throws FormatError if the pattern is invalid or needs backtracking. */
export function linearPattern(pattern: string): LinearPattern {
  const { RE2JS } = re2js.load()
  try {
    // The translation would turn a named backreference into literal text.
    if (pattern.replaceAll('\\\\', '_').includes('\\k<')) throw new Error('it has a backreference')
    const compiled = RE2JS.compile(RE2JS.translateRegExp(pattern))
    return { size: compiled.programSize(), test: (text) => compiled.matcher(text).find() }
  } catch (cause) {
    const reason = `the pattern ${JSON.stringify(pattern)} cannot be matched in linear time: ${(cause as Error).message}`
    throw new FormatError(reason, { cause })
  }
}
