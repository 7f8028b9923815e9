/** A run as data: the input that replays it, and its result. Both are sent between processes. Pure. */

export interface Case {
  /** A scenario, or the path of a file with model or property tests. */
  readonly focus: string
  readonly seed: number
  /** Default: that of the scenario. */
  readonly faultsMs?: number
  /** Features that shrinking has switched off. */
  readonly without?: readonly string[]
  /** The known fault whose features stay on. */
  readonly known?: string
  /** The planted bug. */
  readonly plant?: string
}

export interface Result {
  /** For a test file, with the seed that failed. */
  readonly case: Case
  /** Each as `kind: details`. */
  readonly anomalies: readonly string[]
  /** Empty if there was no anomaly, unless it was requested. */
  readonly transcript: readonly string[]
  readonly features: readonly string[]
  readonly counts: { readonly [event: string]: number }
  readonly pairs: readonly string[]
  /** Includes process startup if this was the first run. For a test file, the elapsed time. */
  readonly cpuMs: number
}

export function isTestFile(focus: string): boolean {
  return focus.endsWith('.test.ts')
}

/** A result without observations. */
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
