/** Recognizes subschemas that did not change, apart from annotations and the names of definitions. */
import type { WorkBudget } from '../bounded-work.ts'
import type { Subschema } from './subschema.ts'

interface Pair {
  readonly left: Subschema
  readonly right: Subschema
  readonly parents: Pair[]
  isSame: boolean
}

export class Equivalence {
  readonly #budget: WorkBudget
  readonly #pairs = new Map<Subschema, Map<Subschema, Pair>>()

  constructor(budget: WorkBudget) {
    this.#budget = budget
  }

  /**
   * Visits each pair of children once, even in a recursive schema, and then propagates the differences to their
   * parents.
   */
  isSame(left: Subschema, right: Subschema): boolean {
    this.#budget.spend()
    if (left.signature !== right.signature) return false
    const unvisited: Pair[] = []
    const root = this.#pairOf(left, right, unvisited)
    const different = new Set<Pair>()
    for (const pair of unvisited) if (!this.#visit(pair, unvisited)) different.add(pair)
    for (const pair of different) {
      pair.isSame = false
      for (const parent of pair.parents) different.add(parent)
    }
    return root.isSame
  }

  #visit(pair: Pair, unvisited: Pair[]): boolean {
    const { left, right } = pair
    if (left.signature !== right.signature || left.children.length !== right.children.length) return false
    this.#budget.spend(left.children.length)
    return left.children.every((child, index) => {
      const next = this.#pairOf(child, right.children[index]!, unvisited)
      next.parents.push(pair)
      return next.isSame
    })
  }

  #pairOf(left: Subschema, right: Subschema, unvisited: Pair[]): Pair {
    const pairs = this.#pairs.get(left) ?? new Map<Subschema, Pair>()
    const known = pairs.get(right)
    if (known !== undefined) return known
    const pair = { left, right, parents: [], isSame: true }
    this.#budget.spend(2)
    this.#pairs.set(left, pairs.set(right, pair))
    unvisited.push(pair)
    return pair
  }
}
