/**
 * Estimates the cost of an RE2 regular expression without compiling it. The estimate is never far below the actual
 * cost.
 */

export interface PatternSize {
  /**
   * The number of steps after counted repetitions are expanded, as the RE2 library expands them: `(ab){1000}` has 2,000
   * steps. Compiling each step takes microseconds and half a kilobyte.
   */
  readonly steps: number
  /**
   * The number of consecutive optional or repeated parts. Each input character is compared with every part that could
   * match it, so each part adds about 0.1 ms to a match.
   */
  readonly choices: number
}

/** Matches a counted repetition: `{3}`, `{3,}` or `{3,5}`. */
const COUNTED = /\{(\d{1,4})(?:(,)(\d{0,4}))?\}/y
/** An escape sequence, optionally with a name: `\d`, `\p{Greek}`, `\x{10FFFF}` */
const ESCAPED = /\\(?:[pPx]\{[^}]*\}|Q.*?(?:\\E|$)|.)/sy
/** A character class. A leading `]` is a literal, and the class may contain `[:alpha:]`. */
const CLASS = /\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]\\])*\]/sy

/** The state of a partially parsed group. */
interface Group {
  steps: number
  /** The number of choices (optional or repeated parts) in the current alternative. */
  choices: number
  /** The maximum number of choices among the previous alternatives. */
  choicesBefore: number
}

const CHOICES = '*+?'

export function patternSize(regex: string): PatternSize {
  const outer: Group[] = []
  let group: Group = { steps: 0, choices: 0, choicesBefore: 0 }
  /** The last parsed element, which is the operand if a repetition operator follows. */
  let last: PatternSize = { steps: 0, choices: 0 }
  const add = (part: PatternSize): void => {
    group.steps += part.steps
    group.choices += part.choices
    last = part
  }
  for (let at = 0; at < regex.length;) {
    const character = regex[at]!
    const [whole, from, comma, to] = tokenAt(regex, at)
    at += whole.length
    if (from !== undefined) {
      // Each optional occurrence costs one extra step for the branch.
      const choices = to ? Number(to) - Number(from) : comma === undefined ? 0 : 1
      const times = Number(from) + choices
      const before = last
      add({ steps: before.steps * times + choices, choices: before.choices * times + choices })
      group.steps -= before.steps
      group.choices -= before.choices
    } else if (character === '(') {
      outer.push(group)
      group = { steps: 0, choices: 0, choicesBefore: 0 }
    } else if (character === ')' && outer.length > 0) {
      const { steps, choices } = sizeOf(group)
      group = outer.pop()!
      add({ steps: steps + 2, choices })
    } else {
      if (character === '|') group = { ...group, choices: 0, choicesBefore: sizeOf(group).choices }
      add({ steps: whole.length, choices: CHOICES.includes(character) ? 1 : 0 })
    }
  }
  return [...outer, group].map(sizeOf).reduce((sum, one) => {
    return { steps: sum.steps + one.steps, choices: sum.choices + one.choices }
  })
}

function sizeOf({ steps, choices, choicesBefore }: Group): PatternSize {
  return { steps, choices: Math.max(choices, choicesBefore) }
}

/** Returns the token at this position and, for a repetition, its bounds. */
function tokenAt(regex: string, at: number): readonly (string | undefined)[] & { readonly 0: string } {
  const pattern = { '{': COUNTED, '\\': ESCAPED, '[': CLASS }[regex[at]!]
  if (pattern === undefined) return [regex[at]!]
  pattern.lastIndex = at
  return pattern.exec(regex) ?? [regex[at]!]
}
