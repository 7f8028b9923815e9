/** The rules for the reader's `anyOf`, `oneOf`, `not` and `if`. */
import { errorAt, hasError, mergeFindings, warningAt } from '../bounded-work.ts'
import type { Context, Findings, Written } from './comparison-context.ts'
import { withoutUnions } from './conjunctions.ts'
import { childPath, type Subschema } from './subschema.ts'

type Union = readonly Subschema[]

export class CombinatorRules {
  readonly #context: Context
  /** The cached pairs of equivalent branches, keyed by the reader's union and then by the writer's union. */
  readonly #twins = new Map<Union, Map<Union, ReadonlyMap<Subschema, Subschema>>>()

  constructor(context: Context) {
    this.#context = context
  }

  check(reader: Subschema, written: Written): Findings {
    return mergeFindings([
      this.#union(reader, 'anyOf', written),
      this.#union(reader, 'oneOf', written),
      this.#not(reader, written),
      this.#condition(reader, written),
    ])
  }

  #union(reader: Subschema, keyword: 'anyOf' | 'oneOf', written: Written): Findings {
    const branches = reader[keyword]
    if (branches === undefined || written.parts.some((part) => this.#isUnchanged(branches, part[keyword]))) return []
    const path = childPath(reader.path, keyword)
    const open = this.#openBranches(branches, written)
    const results = written.kinds.map((kind) => {
      const one = { ...written, kinds: [kind] }
      const candidates = open.filter((branch) => !this.#excludes(branch, one))
      const { branch, findings } = this.#bestBranch(candidates, one)
      if (branch === undefined) {
        // A writer's branch that no value satisfies excludes every branch of the reader, and needs none.
        if (this.#context.conjunctions.isEmpty(withoutUnions(one.parts), one.kinds)) return []
        if (findings.length > 0) return findings
        const source = [...written.choices.values()].at(-1)?.path ?? `type ${kind === 'fraction' ? 'number' : kind}`
        const message = `No branch of the reader's "${keyword}" accepts every value that the writer schema allows for ${source}. Add or widen a branch`
        return [errorAt(path, 'MISSING_UNION_BRANCH', message)]
      }
      const other = keyword === 'oneOf' ? candidates.find((candidate) => candidate !== branch) : undefined
      return other === undefined ? findings : mergeFindings([findings, overlap(branch, other, one)])
    })
    return mergeFindings(results)
  }

  #isUnchanged(reader: Union, writer: Union | undefined): boolean {
    return (
      reader.length === writer?.length &&
      reader.every((branch, i) => this.#context.equivalence.isSame(branch, writer[i]!))
    )
  }

  /**
   * A value matches exactly one branch of the writer's `oneOf`, so it cannot match a reader branch that is equivalent
   * to any of the other writer branches.
   */
  #openBranches(branches: Union, { parts, choices }: Written): Subschema[] {
    let open = [...branches]
    for (const [union, chosen] of choices) {
      this.#context.budget.spendOnScan(open.length)
      const twins = this.#twinsOf(branches, union)
      const isChosen = (branch: Subschema): boolean => twins.get(branch) === chosen
      const isExclusive = parts.some(({ oneOf }) => oneOf === union)
      open = [...open.filter(isChosen), ...open.filter((one) => !isChosen(one) && !(isExclusive && twins.has(one)))]
    }
    return open
  }

  /**
   * Maps reader branches to equivalent writer branches. Each search starts after the last match, because the order
   * rarely changes.
   */
  #twinsOf(reader: Union, writer: Union): ReadonlyMap<Subschema, Subschema> {
    const byWriter = this.#twins.get(reader) ?? new Map<Union, ReadonlyMap<Subschema, Subschema>>()
    const known = byWriter.get(writer)
    if (known !== undefined) return known
    const twins = new Map<Subschema, Subschema>()
    let start = 0
    for (const branch of reader) {
      for (let step = 0; step < writer.length && !twins.has(branch); step++) {
        const index = (start + step) % writer.length
        if (!this.#context.equivalence.isSame(branch, writer[index]!)) continue
        twins.set(branch, writer[index]!)
        start = index + 1
      }
    }
    this.#twins.set(reader, byWriter.set(writer, twins))
    return twins
  }

  /**
   * Finds a branch that accepts the writer's values. If there is no such branch and only one candidate, returns the
   * findings of that candidate.
   */
  #bestBranch(candidates: Union, written: Written): { readonly branch?: Subschema; readonly findings: Findings } {
    let best: { branch?: Subschema; findings: Findings } = { findings: [] }
    for (const branch of candidates) {
      const findings = this.#context.compare(branch, written)
      if (findings.length === 0) return { branch, findings }
      if (!hasError(findings)) best = best.branch === undefined ? { branch, findings } : best
      else if (candidates.length === 1) best = { findings }
    }
    return best
  }

  #not({ not }: Subschema, written: Written): Findings {
    if (not === undefined || this.#excludes(not, written)) return []
    const context = this.#context
    const isSatisfied = written.parts.some(
      (part) => part.not && context.compare(part.not, context.written([not])).length === 0,
    )
    const message = `The reader's "not" rejects values that the writer allows. Remove it, or narrow it`
    return isSatisfied ? [] : [errorAt(not.path, 'NOT_EXTENDED', message)]
  }

  #condition({ condition }: Subschema, written: Written): Findings {
    if (condition === undefined) return []
    const context = this.#context
    const { test, whenTrue, whenFalse } = condition
    const same = written.parts.flatMap(({ condition: given }) => {
      return given !== undefined && context.equivalence.isSame(test, given.test) ? [given] : []
    })
    const passing = context.written([test, ...same.map((given) => given.whenTrue)], written)
    const failing = context.written(
      same.map((given) => given.whenFalse),
      written,
    )
    return mergeFindings([
      this.#excludes(test, written) ? [] : context.compare(whenTrue, passing),
      context.compare(test, written).length === 0 ? [] : context.compare(whenFalse, failing),
    ])
  }

  /**
   * The writer's unions are ignored here, because they are already split into cases, and searching them again would
   * take quadratic time.
   */
  #excludes(schema: Subschema, { parts, kinds }: Written): boolean {
    return this.#context.conjunctions.isEmpty([schema, ...withoutUnions(parts)], kinds)
  }
}

/**
 * An overlap of objects or arrays is only a warning, because open objects and empty arrays overlap in most real-world
 * unions.
 */
function overlap(branch: Subschema, other: Subschema, { kinds }: Written): Findings {
  const problem = `A value that the writer schema allows may match both this branch of the reader's "oneOf" and ${branch.path}, and would be rejected`
  const message = `${problem}. Use "anyOf", or give each branch a required property with its own "const"`
  const report = kinds[0] === 'object' || kinds[0] === 'array' ? warningAt : errorAt
  return [report(other.path, 'ONE_OF_BRANCHES_OVERLAP', message)]
}
