/**
 * `sasl.kerberos.principal.to.local.rules`: maps a Kerberos principal to a user name, as Kafka's KerberosShortNamer
 * does. The first rule that yields a name applies.
 *
 * DEFAULT yields the first component of a principal of the default realm. `RULE:[n:format](match)s/from/to/g/L` applies
 * to principals of n components. It builds a text from the format, in which $0 is the realm and $1 and $2 are the
 * components. If all of that text matches, the substitution is made, once or with `g` everywhere. L or U converts the
 * result to lower or upper case.
 */
import { JavaPatternError, javaPattern, javaReplacement } from '@ottla/base'
import { items } from './values.ts'

export const KERBEROS_RULES = 'sasl.kerberos.principal.to.local.rules'

const RULE =
  /^RULE:\[(?<count>\d+):(?<format>[^\]]*)\](?:\((?<match>[^)]*)\))?(?:s\/(?<from>[^/]*)\/(?<to>[^/]*)\/(?<all>g)?)?\/?(?<letters>[LU])?$/
const PRINCIPAL = /^([^/@]*)(?:\/([^/@]*))?@([^/@]*)$/

/** Takes the realm and the components, and returns null if the rule does not apply. */
type Rule = (parts: readonly string[], defaultRealm: string) => string | null

/** Thrown for an invalid rule, and for a principal that has no user name. */
export class KerberosRuleError extends Error {
  override readonly name = 'KerberosRuleError'
}

export class KerberosRules {
  readonly text: string
  readonly #rules: readonly Rule[]

  /** Throws KerberosRuleError. */
  constructor(text: string) {
    this.text = text
    this.#rules = items(text).map(ruleOf)
  }

  /** Throws KerberosRuleError. */
  userOf(principal: string, defaultRealm: string): string {
    if (!principal.includes('@')) return principal
    const [, first, second, realm] = PRINCIPAL.exec(principal) ?? []
    if (first === undefined) throw new KerberosRuleError('the principal is malformed, or has more than two components')
    const parts = second === undefined ? [realm!, first] : [realm!, first, second]
    for (const rule of this.#rules) {
      const user = rule(parts, defaultRealm)
      if (user === null) continue
      if (/[/@]/.test(user)) throw new KerberosRuleError(`${KERBEROS_RULES} yields a name that contains "/" or "@"`)
      return user
    }
    const cause = defaultRealm === '' ? ": the broker's krb5.conf has no default_realm" : ''
    throw new KerberosRuleError(`no rule in ${KERBEROS_RULES} applies to ${principal}${cause}`)
  }
}

/** Returns why the rules are invalid, or null. They must map `required`, whose realm is taken for the default realm. */
export function kerberosRulesProblem(text: string, required?: string): string | null {
  try {
    const rules = new KerberosRules(text)
    if (required !== undefined) rules.userOf(required, required.replace(/.*@/, ''))
    return null
  } catch (error) {
    if (!(error instanceof KerberosRuleError)) throw error
    return error.message
  }
}

/**
 * Kafka notices an unknown `$3` only when a principal reaches the rule, and then rejects the principal. So does this.
 */
function ruleOf(text: string): Rule {
  if (text === 'DEFAULT') return ([realm, first], defaultRealm) => (realm === defaultRealm ? first! : null)
  const { count, format, match, from, to, all, letters } = RULE.exec(text)?.groups ?? {}
  if (format === undefined)
    throw new KerberosRuleError(`"${text}" is neither DEFAULT nor RULE:[n:format](match)s/from/to/`)
  const whole = match === undefined ? null : compiled(match, { isWhole: true })
  const part = from === undefined ? null : compiled(from, { flags: all ?? '' })
  const unknown = (): never => {
    throw new KerberosRuleError(`a "$" in the rule ${text} refers to nothing`)
  }
  return (parts) => {
    if (parts.length - 1 !== Number(count)) return null
    const base = format.replace(/\$(\d*)/g, (_, digits: string) => parts[Number.parseInt(digits, 10)] ?? unknown())
    if (whole?.test(base) === false) return null
    const user = part === null ? base : base.replace(part, (...found) => javaReplacement(to!, found, unknown))
    return letters === 'L' ? user.toLowerCase() : letters === 'U' ? user.toUpperCase() : user
  }
}

function compiled(pattern: string, options: Parameters<typeof javaPattern>[1]): RegExp {
  try {
    return javaPattern(pattern, options)
  } catch (error) {
    if (!(error instanceof JavaPatternError)) throw error
    throw new KerberosRuleError(error.message, { cause: error })
  }
}
