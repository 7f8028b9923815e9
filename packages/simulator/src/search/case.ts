/**
 * The serializable description of a run: the input needed to replay it, and its result. Both are sent between
 * processes. Pure.
 */

export interface Case {
  /** A scenario, or the path of a file with model or property tests. */
  readonly focus: string
  readonly seed: number
  /** The duration of fault injection, in simulated time. Defaults to the scenario's value. */
  readonly faultsMs?: number
  /** The features that shrinking has disabled. */
  readonly without?: readonly string[]
  /** The name of a known bug to reproduce. The features that expose it stay enabled. */
  readonly known?: string
  /** The name of the bug to inject. */
  readonly plant?: string
}

export interface Result {
  /** The case that ran. For a test file, it contains the seed that failed. */
  readonly case: Case
  /** The anomalies, each in the form `kind: details`. */
  readonly anomalies: readonly string[]
  /** The transcript of the run. It is empty if there was no anomaly, unless it was explicitly requested. */
  readonly transcript: readonly string[]
  readonly features: readonly string[]
  readonly counts: { readonly [event: string]: number }
  readonly pairs: readonly string[]
  /**
   * The CPU time of the run, including process startup for the first run of a process. For a test file, this is the
   * elapsed time.
   */
  readonly cpuMs: number
}

export function isTestFile(focus: string): boolean {
  return focus.endsWith('.test.ts')
}

/** Creates a result with no coverage data. */
export function bareResult(one: Case, { anomalies, cpuMs }: Pick<Result, 'anomalies' | 'cpuMs'>): Result {
  return { case: one, anomalies, transcript: [], features: [], counts: {}, pairs: [], cpuMs }
}

/** The kind of the first anomaly; null if there was none. */
export function kindOf({ anomalies }: Pick<Result, 'anomalies'>): string | null {
  return anomalies[0]?.split(/[:\n]/, 1)[0] ?? null
}

export function replayCommand({ focus, seed, faultsMs, without = [], known, plant }: Case): string {
  const options = { focus, seed, 'faults-ms': faultsMs, known, plant, without: without.join(',') || undefined }
  const words = Object.entries(options).flatMap(([name, value]) =>
    value === undefined ? [] : [`--${name}`, quoted(`${value}`)],
  )
  return ['npm run fuzz --', ...words].join(' ')
}

function quoted(word: string): string {
  return /^[\w,.:/-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`
}
