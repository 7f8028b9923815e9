/**
 * The context shared by the rules of the JSON Schema compatibility check. A rule returns no findings only if it has
 * proved that the reader accepts the value.
 */
import type { WorkBudget } from '../bounded-work.ts'
import type { Finding } from '../definition.ts'
import type { Conjunctions } from './conjunctions.ts'
import type { Equivalence } from './equivalence.ts'
import type { Kind, Subschema } from './subschema.ts'

export type Findings = readonly Finding[]

/** The values that the writer may write at one location in the document. */
export interface Written {
  /** The subschemas that every value satisfies, with their `allOf` already expanded. */
  readonly parts: readonly Subschema[]
  readonly kinds: readonly Kind[]
  /** For each writer union that was split into cases, the branch that this case selects. */
  readonly choices: ReadonlyMap<readonly Subschema[], Subschema>
  /** Whether the remaining unions of the writer are ignored instead of split. */
  readonly ignoresUnions: boolean
}

export interface Context {
  readonly budget: WorkBudget
  readonly conjunctions: Conjunctions
  readonly equivalence: Equivalence
  readonly isLenient: boolean
  /** Returns the values that satisfy all of `schemas`, and are in `within` if that is given. */
  written(schemas: readonly Subschema[], within?: Written): Written
  compare(reader: Subschema, written: Written): Findings
}
