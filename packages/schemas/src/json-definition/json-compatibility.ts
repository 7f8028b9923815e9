/**
 * Decides whether a reader schema accepts every document that a writer schema accepts. With the policy STRICT, a result
 * without findings is a proof. The converse does not hold: a change that the rules cannot prove safe is reported as an
 * error.
 *
 * This file splits the writer into cases (union branches, enum values) and handles recursion. The rules are in
 * `…-rules.ts`.
 */
import { errorAt, hasError, mergeFindings, type WorkBudget } from '../bounded-work.ts'
import type { CompatibilityOptions } from '../definition.ts'
import { CombinatorRules } from './combinator-rules.ts'
import type { Context, Findings, Written } from './comparison-context.ts'
import { Conjunctions } from './conjunctions.ts'
import { Equivalence } from './equivalence.ts'
import { checkObject } from './object-rules.ts'
import { type Subschema, subschemaOfValue } from './subschema.ts'
import { withAllOf } from './unevaluated.ts'
import { checkArray, checkLimits, checkMultiple, checkPattern, checkType } from './value-rules.ts'

/** The approximate cost of applying the rules to one comparison, in budget steps. */
const COMPARISON_STEPS = 16

export class JsonComparison implements Context {
  readonly budget: WorkBudget
  readonly conjunctions: Conjunctions
  readonly equivalence: Equivalence
  readonly isLenient: boolean
  readonly #combinators = new CombinatorRules(this)
  readonly #ids = new Map<Subschema, number>()
  /** The cached findings, by comparison key. */
  readonly #results = new Map<string, Findings>()
  /** The keys of the results without errors, oldest first. */
  readonly #accepted: string[] = []
  /** The comparisons in progress, and whether a recursive schema has assumed that they succeed. */
  readonly #pending = new Map<string, boolean>()

  constructor(budget: WorkBudget, { policy }: CompatibilityOptions) {
    this.budget = budget
    this.conjunctions = new Conjunctions(budget)
    this.equivalence = new Equivalence(budget)
    this.isLenient = policy === 'LENIENT'
  }

  written(schemas: readonly Subschema[], within?: Written): Written {
    const parts = withAllOf([...(within?.parts ?? []), ...schemas], this.budget)
    const kinds = this.conjunctions.kindsOf(parts, within?.kinds)
    return { choices: new Map(), ignoresUnions: false, ...within, parts, kinds }
  }

  compare(reader: Subschema, written: Written): Findings {
    this.budget.spend()
    if (written.kinds.length === 0 || reader.signature === '') return []
    if (written.parts.some((part) => this.equivalence.isSame(reader, part))) return []
    const key = this.#keyOf(reader, written)
    const known = this.#results.get(key)
    if (known !== undefined) return known
    if (!this.#pending.has(key)) return this.#compareOnce(key, () => this.#split(reader, written))
    // A recursive comparison is assumed to succeed. This is sound by induction on the document's depth, because each
    // cycle descends into the document.
    this.#pending.set(key, true)
    return []
  }

  #compareOnce(key: string, compare: () => Findings): Findings {
    const acceptedBefore = this.#accepted.length
    this.budget.spend(COMPARISON_STEPS)
    this.#pending.set(key, false)
    const findings = this.budget.nested(compare)
    // Results that were cached during this comparison may have assumed that it succeeds, so they are discarded if it
    // fails.
    if (findings.length > 0 && this.#pending.get(key))
      for (const other of this.#accepted.splice(acceptedBefore)) this.#results.delete(other)
    this.#pending.delete(key)
    this.#results.set(key, findings)
    if (!hasError(findings)) this.#accepted.push(key)
    return findings
  }

  #split(reader: Subschema, written: Written): Findings {
    const { parts, choices } = written
    const values = this.conjunctions.valuesOf(parts)
    if (values !== null && !parts.some(({ describesValue }) => describesValue)) {
      if (this.#listsOnly(reader)) return this.#applyRules(reader, written)
      const cases = values.map(([, value]) => this.written([subschemaOfValue(value, this.budget)], written))
      return mergeFindings(cases.map((one) => this.compare(reader, one)))
    }
    const unions = written.ignoresUnions ? [] : parts.flatMap(({ anyOf, oneOf }) => [anyOf, oneOf])
    const union = unions.find((branches) => branches !== undefined && !choices.has(branches))
    if (union === undefined) return this.#applyRules(reader, written)
    // Splitting unions multiplies the number of cases, and is unnecessary if the change does not affect the unions.
    if (this.compare(reader, { ...written, ignoresUnions: true }).length === 0) return []
    const results: Findings[] = []
    for (const branch of union) {
      results.push(
        this.compare(reader, { ...this.written([branch], written), choices: new Map(choices).set(union, branch) }),
      )
      if (hasError(results.at(-1)!)) break
    }
    return mergeFindings(results)
  }

  /** Whether the reader is a plain enum, which can be compared with all values at once. */
  #listsOnly({ values, children, limits, multipleOf, required, uniqueItems }: Subschema): boolean {
    return values !== undefined && children.length + limits.length === 0 && !multipleOf && !required && !uniqueItems
  }

  #applyRules(reader: Subschema, written: Written): Findings {
    const types = checkType(reader, written, this)
    if (types.length > 0) return types
    const message = `The reader's "${reader.opaque}" cannot be checked for compatibility. Leave this part of the schema unchanged, or use a plain "$ref"`
    return mergeFindings([
      ...[checkLimits, checkMultiple, checkPattern, checkArray, checkObject].map((rule) => rule(reader, written, this)),
      ...[...reader.allOf, ...(reader.stricter ?? [])].map((part) => this.compare(part, written)),
      this.#combinators.check(reader, written),
      reader.opaque === undefined ? [] : [errorAt(reader.path, 'NOT_COMPARABLE', message)],
    ])
  }

  #keyOf(reader: Subschema, { parts, kinds, choices, ignoresUnions }: Written): string {
    const ids = [[reader], parts, [...choices.values()]].map((list) => list.map((schema) => this.#idOf(schema)))
    return `${ids.join(';')};${kinds};${ignoresUnions}`
  }

  #idOf(schema: Subschema): number {
    if (!this.#ids.has(schema)) this.#ids.set(schema, this.#ids.size)
    return this.#ids.get(schema)!
  }
}
