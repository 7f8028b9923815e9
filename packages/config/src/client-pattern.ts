/**
 * Regular expressions supplied by clients, in requests and settings. They use RE2 syntax, so matching takes linear
 * time.
 */

import { LazyModule } from '@ottla/base'
import { ProtocolError } from '@ottla/protocol'
import { type PatternSize, patternSize } from './pattern-size.ts'

type Re2js = typeof import('re2js')
export type ClientPattern = ReturnType<Re2js['RE2JS']['compile']>

const re2js = new LazyModule<Re2js>('re2js')

/**
 * The maximum size of an expression. An expression of this size compiles within 100 ms and uses 10 MB, and is large
 * enough to list 1,000 topic names.
 */
export const PATTERN_SIZE_MAX = 20_000
/** The maximum number of choices in an expression (see pattern-size.ts). At this limit, a match takes about 20 ms. */
export const PATTERN_CHOICES_MAX = 200

/**
 * Compiles the expression, or throws INVALID_REGULAR_EXPRESSION. `what` describes the expression in the error message.
 */
export function clientPattern(regex: string, what: string): ClientPattern {
  // Without this limit, a few kilobytes of counted repetitions would keep the broker busy for minutes.
  if (regex.length > PATTERN_SIZE_MAX || isTooLarge(patternSize(regex))) {
    const message = `${what} is too large: use fewer repetitions, or split it`
    throw new ProtocolError('INVALID_REGULAR_EXPRESSION', message)
  }
  const { RE2JS, RE2JSException, RE2JSSyntaxException } = re2js.load()
  try {
    return RE2JS.compile(regex)
  } catch (cause) {
    if (!(cause instanceof RE2JSException)) throw cause
    const reason = cause instanceof RE2JSSyntaxException ? cause.getDescription() : cause.message
    const message = `${what} \`${regex}\` is not a valid regular expression: ${reason}.`
    throw new ProtocolError('INVALID_REGULAR_EXPRESSION', message, { cause })
  }
}

function isTooLarge({ steps, choices }: PatternSize): boolean {
  return steps > PATTERN_SIZE_MAX || choices > PATTERN_CHOICES_MAX
}
