/**
 * How much work a regular expression of RE2 is, found out without the library. An estimate, and never much too low.
 */

export interface PatternSize {
  /**
   * How many steps it has when its counted repetitions are written out, as the library does: `(ab){1000}` has 2,000. Each takes
   * microseconds and half a kilobyte when the expression is compiled.
   */
  readonly steps: number
  /**
   * How many parts one after the other may be missing or come again. Each character of a text is compared with all that may stand there, so
   * a match takes a tenth of a millisecond for each of them.
   */
  readonly choices: number
}

/** `{3}`, `{3,}` or `{3,5}` */
const COUNTED = /\{(\d{1,4})(?:(,)(\d{0,4}))?\}/y
/** A character behind a backslash, perhaps with its name: `\d`, `\p{Greek}`, `\x{10FFFF}` */
const ESCAPED = /\\(?:[pPx]\{[^}]*\}|Q.*?(?:\\E|$)|.)/sy
/** A class of characters. A bracket at its begin belongs to it, and it may have `[:alpha:]`. */
const CLASS = /\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]\\])*\]/sy

/** A group, as far as it was read. */
interface Group {
  steps: number
  /** Of the present alternative. */
  choices: number
  /** Of the alternative before that has the most. */
  choicesBefore: number
}

const CHOICES = '*+?'

export function patternSize(regex: string): PatternSize {
  const outer: Group[] = []
  let group: Group = { steps: 0, choices: 0, choicesBefore: 0 }
  /** What a repetition that follows is for. */
  let last: PatternSize = { steps: 0, choices: 0 }
  const add = (part: PatternSize): void => {
    group.steps += part.steps
    group.choices += part.choices
    last = part
  }
  for (let at = 0; at < regex.length; ) {
    const character = regex[at]!
    const [whole, from, comma, to] = tokenAt(regex, at)
    at += whole.length
    if (from !== undefined) {
      // What may be missing has a step more each time, for the choice.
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

/** The text of what stands there, and the numbers of a repetition. */
function tokenAt(regex: string, at: number): readonly (string | undefined)[] & { readonly 0: string } {
  const pattern = { '{': COUNTED, '\\': ESCAPED, '[': CLASS }[regex[at]!]
  if (pattern === undefined) return [regex[at]!]
  pattern.lastIndex = at
  return pattern.exec(regex) ?? [regex[at]!]
}
