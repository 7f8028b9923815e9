/**
 * Work limits for validation and compatibility checks. They count steps instead of time, so that every server reaches
 * the same result.
 */
import { type Finding, InvalidSchemaError, type ReferencedSchema } from './definition.ts'

export const STEPS_MAX = 2_000_000
/** Limits the recursion depth, which references can make greater than the nesting depth of the text. */
export const DEPTH_MAX = 500
/** The maximum number of reported findings, applied separately to errors and to warnings. */
export const FINDINGS_MAX = 20
/** The number of characters or simple comparisons that cost one step. */
const ITEMS_PER_STEP = 16
const QUOTED_LENGTH_MAX = 100

export class TooComplexError extends InvalidSchemaError {}

export class WorkBudget {
  readonly #task: string
  #steps = 0
  #depth = 0

  /** `task` starts the error message, such as "Validating the schema". */
  constructor(task: string) {
    this.#task = task
  }

  spend(steps = 1): void {
    this.#steps += steps
    if (this.#steps > STEPS_MAX)
      throw new TooComplexError(`${this.#task} takes more than ${STEPS_MAX} steps. Use fewer types or smaller unions`)
  }

  spendOnScan(length: number): void {
    this.spend(1 + length / ITEMS_PER_STEP)
  }

  /** Runs one level of a recursion. The budget is unusable after an error. */
  nested<Result>(run: () => Result): Result {
    this.spend()
    if (++this.#depth > DEPTH_MAX)
      throw new TooComplexError(
        `${this.#task} exceeds the maximum depth of ${DEPTH_MAX} levels. Reduce the nesting of types`,
      )
    const result = run()
    this.#depth--
    return result
  }
}

/** Charges a referenced schema to the budget, and adds its name to any error that `parse` throws. */
export function parseReference<Result>(reference: ReferencedSchema, budget: WorkBudget, parse: () => Result): Result {
  budget.spend(reference.text.length / 4)
  try {
    return parse()
  } catch (cause) {
    if (!(cause instanceof InvalidSchemaError)) throw cause
    throw new InvalidSchemaError(`In the reference ${quoted(reference.name)}: ${cause.message}`, { cause })
  }
}

/** A check that exceeds its budget has not shown compatibility, so it returns an error. */
export function checkWithinBudget(check: (budget: WorkBudget) => readonly Finding[]): Finding[] {
  try {
    const findings = check(new WorkBudget('Comparing the schemas'))
    return [...new Map(findings.map((finding) => [`${finding.path} ${finding.message}`, finding])).values()]
  } catch (error) {
    if (!(error instanceof TooComplexError)) throw error
    return [errorAt('', 'TOO_COMPLEX', `${error.message}, or register this version with the compatibility level NONE`)]
  }
}

export function errorAt(path: string, rule: string, message: string): Finding {
  return { rule, path, message, severity: 'error' }
}

export function warningAt(path: string, rule: string, message: string): Finding {
  return { rule, path, message, severity: 'warning' }
}

export function hasError(findings: readonly Finding[]): boolean {
  return findings.some(({ severity }) => severity === 'error')
}

/** Returns the first distinct errors, followed by the first distinct warnings. */
export function mergeFindings(lists: readonly (readonly Finding[])[]): readonly Finding[] {
  const filled = lists.filter((list) => list.length > 0)
  if (filled.length === 0) return []
  const bySeverity = { error: new Set<Finding>(), warning: new Set<Finding>() }
  for (const list of filled) {
    for (const finding of list) {
      const found = bySeverity[finding.severity]
      if (found.size < FINDINGS_MAX) found.add(finding)
    }
  }
  return [...bySeverity.error, ...bySeverity.warning]
}

export function shortened(text: string): string {
  return text.length > QUOTED_LENGTH_MAX ? `${text.slice(0, QUOTED_LENGTH_MAX)}…` : text
}

/** Quotes a part of a schema for a message. */
export function quoted(text: string): string {
  return JSON.stringify(shortened(text))
}
