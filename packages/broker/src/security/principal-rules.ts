/**
 * `ssl.principal.mapping.rules`: maps a certificate subject to a user name. A rule is DEFAULT (the whole subject) or
 * RULE:pattern/replacement/, optionally followed by L or U for lower or upper case. The first rule whose pattern
 * matches the whole subject applies.
 */
import { JavaPatternError, javaPattern, javaReplacement } from '@ottla/base'

interface Rule {
  readonly whole: RegExp
  readonly every: RegExp
  /**
   * Whether the replacement is valid. If not, the rule yields no name. As in Kafka, an unknown `$2` is text if the
   * pattern has any group.
   */
  readonly isComplete: boolean
  readonly replacement: string
  readonly letters: string
}

/** Thrown if the setting is not a valid list of rules. */
export class PrincipalRuleError extends Error {
  override readonly name = 'PrincipalRuleError'
}

/** Matches one rule. As in Kafka, a rule may be empty. */
const RULE = /^\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)\/((?:\\.|[^\\/])*)\/([LU]?))?\s*(?:,|$)/

export class PrincipalRules {
  /** The parsed rules. A null entry stands for DEFAULT. */
  readonly #rules: readonly (Rule | null)[]

  /** Throws PrincipalRuleError if the text is not a valid list of rules. */
  constructor(text: string) {
    const rules: (Rule | null)[] = []
    for (let rest = text; rest !== '';) {
      const match = RULE.exec(rest)
      if (match === null) throw new PrincipalRuleError(`"${rest}" is neither DEFAULT nor RULE:pattern/replacement/`)
      rest = rest.slice(match[0].length)
      const [, isDefault, pattern, replacement = '', letters = ''] = match
      if (isDefault !== undefined) rules.push(null)
      else if (pattern !== undefined) rules.push(ruleOf(pattern, { replacement, letters }))
    }
    this.#rules = rules
  }

  /** Returns the user name for a certificate subject, or null if no rule matches. */
  nameOf(subject: string): string | null {
    for (const rule of this.#rules) {
      if (rule === null) return subject
      if (!rule.whole.test(subject)) continue
      if (!rule.isComplete) return null
      const name = subject.replace(rule.every, (...found) => javaReplacement(rule.replacement, found, (text) => text))
      return rule.letters === 'L' ? name.toLowerCase() : rule.letters === 'U' ? name.toUpperCase() : name
    }
    return null
  }
}

function ruleOf(pattern: string, rest: Pick<Rule, 'replacement' | 'letters'>): Rule {
  try {
    const every = javaPattern(pattern, { flags: 'g' })
    const isComplete = isValidReplacement(every, rest.replacement)
    return { whole: javaPattern(pattern, { isWhole: true }), every, isComplete, ...rest }
  } catch (error) {
    if (!(error instanceof JavaPatternError)) throw error
    throw new PrincipalRuleError(error.message, { cause: error })
  }
}

function isValidReplacement(pattern: RegExp, replacement: string): boolean {
  const found = new RegExp(`${pattern.source}|`, pattern.flags).exec('')!
  const isKnown = ([, digit, name]: readonly string[]): boolean =>
    name === undefined
      ? digit === '0' || (digit !== undefined && found.length > 1)
      : Object.hasOwn(found.groups ?? {}, name)
  return replacement
    .replace(/\\./g, '-')
    .matchAll(/\$(?:(\d)|\{(\w+)\})?/g)
    .every(isKnown)
}
