/**
 * Matches the paths of masked fields, one name at a time.
 *
 * An encoding may put names of its own between those of a path: the branch of an Avro union, a member of a Protobuf
 * oneof, the key of a map, or the `fields` of a Struct. JSON does not tell these from fields. So `card.number` matches
 * a `number` at any depth within `card`, until an object shows that it is the card, by having such a number itself.
 */
import { matchesWildcards } from '@ottla/base'

/** The part of a path that is yet to be matched. */
export interface Rest {
  readonly matches: (name: Spellings) => boolean
  readonly next: Rest | null
}

export interface Progress {
  /** Whether a whole path has matched. */
  readonly isNamed: boolean
  /** The paths whose start has matched. */
  readonly begun: readonly Rest[]
}

/** Protobuf's JSON writes `card_number` as `cardNumber`, and an extension in brackets. */
interface Spellings {
  readonly lower: string
  readonly snake: string
  readonly joined: string
}

const INNER_SEPARATOR = /(?<=[\p{L}\p{N}])[_-](?=[\p{L}\p{N}])|^\[|\]$/gu
const INNER_CAPITAL = /(?<=[\p{Ll}\p{N}])\p{Lu}/gu

export class HiddenPaths {
  readonly #paths: readonly Rest[]
  /** Whether a path has several names. */
  readonly hasNesting: boolean

  constructor(paths: readonly string[]) {
    this.#paths = paths.map((path) => path.split('.').reduceRight<Rest | null>(restOf, null)!)
    this.hasNesting = this.#paths.some(({ next }) => next !== null)
  }

  /**
   * Returns the progress at a member of an object. `begun` are the paths that have reached the object, and `passing`
   * those of them that may skip the member.
   */
  at(name: string, begun: readonly Rest[], passing: readonly Rest[] = begun): Progress {
    const candidates = new Set([...this.#paths, ...begun])
    const reached = new Set(passing)
    // Some applications use a dotted path as a field name.
    for (const part of name.includes('.') ? [name, ...name.split('.')] : [name]) {
      const spellings = spellingsOf(part)
      for (const { next } of [...candidates].filter(({ matches }) => matches(spellings))) {
        if (next === null) return { isNamed: true, begun: [] }
        candidates.add(next)
        reached.add(next)
      }
    }
    return { isNamed: false, begun: [...reached] }
  }
}

/** Returns the paths that do not end in an object which has plain values with these names. */
export function unfinished(begun: readonly Rest[], names: Iterable<string>): Rest[] {
  const spellings = Array.from(names, spellingsOf)
  return begun.filter(({ matches, next }) => next !== null || !spellings.some(matches))
}

function restOf(next: Rest | null, text: string): Rest {
  return { matches: matcherOf(text), next }
}

/** Case is ignored, and `*` matches any part of a name. */
export function matcherOf(text: string): Rest['matches'] {
  const { lower, snake, joined } = spellingsOf(text)
  return text.includes('*')
    ? (name) => matchesWildcards(lower, name.lower) || matchesWildcards(snake, name.snake)
    : (name) => name.joined === joined
}

export function spellingsOf(written: string): Spellings {
  const name = written.trim()
  const lower = name.toLowerCase()
  return { lower, snake: name.replace(INNER_CAPITAL, '_$&').toLowerCase(), joined: lower.replace(INNER_SEPARATOR, '') }
}
