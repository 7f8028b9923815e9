/**
 * Analyzes the set of values that satisfy several subschemas at once. When uncertain, it overestimates the set, which
 * is safe for a writer schema.
 */
import type { WorkBudget } from '../bounded-work.ts'
import { FormatError } from '../byte-reader.ts'
import { type LinearPattern, linearPattern } from '../json/linear-pattern.ts'
import type { JsonValue } from '../json-tree.ts'
import { isOutOfRange } from './limits.ts'
import { KINDS, type Kind, type Subschema } from './subschema.ts'
import { withAllOf } from './unevaluated.ts'

/** How far to search required properties and union branches for a contradiction. */
const SEARCH_DEPTH_MAX = 3
/** The budget cost of comparing one limit, which requires exact arithmetic. */
const LIMIT_STEPS = 8
/**
 * The maximum estimated size of a pattern to compile. The limit is needed because compilation cannot be interrupted.
 */
const PATTERN_SIZE_MAX = 50_000

export class Conjunctions {
  readonly #budget: WorkBudget
  readonly #patterns = new Map<string, LinearPattern | null>()

  constructor(budget: WorkBudget) {
    this.#budget = budget
  }

  /** Returns the kinds that a value may have. `parts` must include their `allOf`. */
  kindsOf(parts: readonly Subschema[], among: readonly Kind[] = KINDS): Kind[] {
    this.#budget.spend(parts.reduce((steps, { limits }) => steps + 1 + LIMIT_STEPS * limits.length, 0))
    return among.filter((kind) => parts.every(({ kinds }) => kinds.includes(kind)) && !isOutOfRange(parts, kind))
  }

  /** Returns the enumerated values by key, or null if no part has an `enum` or `const`. */
  valuesOf(parts: readonly Subschema[]): (readonly [key: string, value: JsonValue])[] | null {
    const lists = parts.flatMap(({ values }) => (values === undefined ? [] : [values]))
    if (lists.length === 0) return null
    const shortest = lists.reduce((a, b) => (b.size < a.size ? b : a))
    this.#budget.spend(shortest.size * lists.length)
    return [...shortest].filter(([key]) => lists.every((list) => list.has(key)))
  }

  /** Whether it is certain that no value of these kinds satisfies all subschemas. */
  isEmpty(schemas: readonly Subschema[], among: readonly Kind[] = KINDS, depth = 0): boolean {
    const parts = withAllOf(schemas, this.#budget)
    const kinds = this.kindsOf(parts, among)
    if (kinds.length === 0 || this.valuesOf(parts)?.every(([, value]) => this.#breaksPattern(parts, value))) return true
    if (depth === SEARCH_DEPTH_MAX) return false
    if (kinds.length === 1 && kinds[0] === 'object' && this.#lacksRequired(parts, depth + 1)) return true
    if (!parts.some(({ anyOf, oneOf }) => anyOf ?? oneOf)) return false
    const plain = withoutUnions(parts)
    return parts.some(({ anyOf, oneOf }) => {
      return [anyOf, oneOf].some((union) => union?.every((one) => this.isEmpty([...plain, one], kinds, depth + 1)))
    })
  }

  /** Returns the subschemas of `part` that certainly apply to a property. */
  propertySchemas(part: Subschema, name: string): Subschema[] {
    return this.#propertySchemas(part, name, false)
  }

  /** Returns the subschemas of `part` that may apply to a property. */
  possiblePropertySchemas(part: Subschema, name: string): Subschema[] {
    return this.#propertySchemas(part, name, true)
  }

  /** Returns null if the pattern cannot be matched in linear time. */
  matches(pattern: string, text: string): boolean | null {
    if (!this.#patterns.has(pattern)) this.#patterns.set(pattern, this.#compile(pattern))
    const compiled = this.#patterns.get(pattern)!
    this.#budget.spendOnScan((compiled?.size ?? 0) * (text.length + 1))
    return compiled?.test(text) ?? null
  }

  #propertySchemas(part: Subschema, name: string, includesUncertain: boolean): Subschema[] {
    this.#budget.spend()
    const declared = part.properties?.get(name)
    const schemas = declared === undefined ? [] : [declared]
    let isAdditional = declared === undefined
    for (const [pattern, schema] of part.patternProperties ?? []) {
      const isMatch = this.matches(pattern, name)
      if (isMatch ?? includesUncertain) schemas.push(schema)
      if (isMatch ?? !includesUncertain) isAdditional = false
    }
    return isAdditional && part.additionalProperties ? [...schemas, part.additionalProperties] : schemas
  }

  #lacksRequired(parts: readonly Subschema[], depth: number): boolean {
    return parts.some(({ required }) => {
      return required?.values().some((name) => {
        const schemas = parts.flatMap((part) => this.propertySchemas(part, name))
        return this.isEmpty(schemas, KINDS, depth)
      })
    })
  }

  #breaksPattern(parts: readonly Subschema[], value: JsonValue): boolean {
    if (typeof value !== 'string') return false
    return parts.some(({ pattern }) => pattern !== undefined && this.matches(pattern, value) === false)
  }

  #compile(pattern: string): LinearPattern | null {
    // RE2 limits the product of nested repetitions to 1,000. A Unicode class is a table with hundreds of ranges.
    const counts = Array.from(pattern.matchAll(/(\d+),?\}/g), ([, count]) => Math.max(1, Number(count)))
    const repeats = Math.min(
      1_000,
      counts.reduce((product, count) => product * count, 1),
    )
    const size = pattern.length * repeats + 1_000 * (pattern.match(/\\p/gi)?.length ?? 0)
    if (size > PATTERN_SIZE_MAX) return null
    this.#budget.spend(200 + size)
    try {
      return linearPattern(pattern)
    } catch (error) {
      if (error instanceof FormatError) return null
      throw error
    }
  }
}

/**
 * Returns the parts without their unions, so the result accepts a superset of the values. `parts` must include their
 * `allOf`.
 */
export function withoutUnions(parts: readonly Subschema[]): Subschema[] {
  return parts.map((part) => {
    if (part.allOf.length === 0 && !part.anyOf && !part.oneOf) return part
    const { anyOf: _anyOf, oneOf: _oneOf, ...rest } = part
    return { ...rest, allOf: [] }
  })
}
