/**
 * Parses arguments as Kafka's scripts do: an option has one or two hyphens, and takes its value after `=` or a space.
 */
import { UsageError } from '../arguments/arguments.ts'

/** Whether an option takes no value, one, an optional one, or one each time that it is repeated. */
export type OptionKinds<Name extends string> = Readonly<Record<Name, 'flag' | 'value' | 'optional' | 'list'>>

const INT_MAX = 0x7fff_ffff

export class ScriptOptions<Name extends string> {
  readonly operands: string[] = []
  /** The options in the order in which they were given. An absent value is empty. */
  readonly given: (readonly [name: Name, value: string])[] = []

  constructor(args: readonly string[], kinds: OptionKinds<Name>) {
    const rest = [...args]
    while (rest.length > 0) {
      const argument = rest.shift()!
      const [, typed, attached] = /^--?([^=]+)(?:=(.*))?$/s.exec(argument) ?? []
      if (typed === undefined) {
        this.operands.push(argument)
        continue
      }
      if (!Object.hasOwn(kinds, typed)) throw unsupported(typed)
      const name = typed as Name
      const kind = kinds[name]
      const isBare = kind === 'flag' || (kind === 'optional' && (rest[0] ?? '-').startsWith('-'))
      const value = attached ?? (isBare ? '' : rest.shift())
      if (value === undefined) throw new UsageError(`Option --${name} requires an argument`)
      this.given.push([name, value])
    }
  }

  has(name: Name): boolean {
    return this.all(name).length > 0
  }

  all(...names: Name[]): string[] {
    return this.given.flatMap(([name, value]) => (names.includes(name) ? [value] : []))
  }

  /** Returns the value of an option that may have several names, but only one value. */
  get(...names: Name[]): string | undefined {
    const [value, other] = this.all(...names)
    if (other === undefined) return value
    throw new UsageError(`Found multiple arguments for option ${names[0]}, but you asked for only one`)
  }

  checkGiven(...names: Name[]): void {
    if (this.all(...names).length === 0) throw new UsageError(`Missing required argument "[${names[0]}]"`)
  }

  required(...names: Name[]): string {
    this.checkGiven(...names)
    return this.get(...names)!
  }

  integer(name: Name, { min = 0, max = INT_MAX } = {}): number | undefined {
    const text = this.get(name)
    return text === undefined ? undefined : parseInteger(`--${name}`, text, { min, max })
  }

  /** Returns the one of these options that was given. */
  oneOf<One extends Name>(names: readonly One[], fallback?: One): One {
    const [name = fallback, other] = names.filter((one) => this.has(one))
    if (name !== undefined && other === undefined) return name
    throw new UsageError(`Command must include exactly one of: ${names.map((one) => `--${one}`).join(', ')}`)
  }

  /** Throws if one of these options was given without any of `actions`. */
  onlyWith(actions: readonly Name[], names: readonly Name[]): void {
    const name = names.find((one) => this.has(one))
    if (name === undefined || actions.some((action) => this.has(action))) return
    throw new UsageError(`Option --${name} can be used only with --${actions.join(' or --')}`)
  }
}

export function parseInteger(what: string, text: string, { min = 0, max = INT_MAX } = {}): number {
  if (/^[+-]?\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
  throw new UsageError(`Invalid ${what} "${text}": expected an integer from ${min} to ${max}`)
}

export function parseChoice<const One extends string>(what: string, text: string, known: readonly One[]): One {
  const found = known.find((one) => one.toLowerCase() === text.toLowerCase())
  if (found === undefined) throw new UsageError(`Unsupported ${what} "${text}": expected ${known.join(', ')}`)
  return found
}

function unsupported(typed: string): UsageError {
  const advice = typed === 'zookeeper' ? 'Use --bootstrap-server HOST:PORT' : '--help lists the options'
  return new UsageError(`Option --${typed} is not supported by Ottla's version of this script. ${advice}`)
}
