/**
 * Gives each problem of a cluster its kind, its subject and its start, which stay the same while its message changes.
 */
import type { Problem, ProblemCode } from '../views.ts'

/** A problem as it is detected. It has a kind, a subject and a start only if its code does not imply them. */
export type Finding = Omit<Problem, 'kind' | 'subject' | 'sinceMs'> & {
  readonly kind?: string
  readonly subject?: string
  readonly durationMs?: number
}

const KINDS: Partial<Record<ProblemCode, string>> = {
  'topics-without-leader': 'no-leader',
  'replicas-behind': 'under-replicated',
  'topics-behind': 'under-replicated',
}

/** Nothing is read while no page is open and nobody scrapes. A problem may have begun at any time in a longer gap. */
const GAP_MS_MAX = 150_000

export class ProblemHistory {
  /** The start of each problem of the last reading. Null before the first reading. */
  #since: ReadonlyMap<string, number | null> | null = null
  #readMs = 0

  /**
   * A problem that no broker dates began with the first reading that had it. Its start is unknown if no recent one
   * preceded it.
   */
  identify(findings: readonly Finding[], nowMs: number): Problem[] {
    if (nowMs - this.#readMs > GAP_MS_MAX) this.#since = null
    this.#readMs = nowMs
    const since = new Map<string, number | null>()
    const problems = findings.map(({ durationMs, ...finding }) => {
      const { kind = KINDS[finding.code] ?? finding.code } = finding
      const subject = finding.subject ?? subjectOf(finding)
      const key = `${kind} ${subject}`
      const seenMs = this.#since === null || this.#since.has(key) ? (this.#since?.get(key) ?? null) : nowMs
      since.set(key, seenMs)
      return { ...finding, kind, subject, sinceMs: durationMs === undefined ? seenMs : nowMs - durationMs }
    })
    this.#since = since
    return problems
  }
}

function subjectOf({ kind, code, values: { broker, path, topic, task } }: Finding): string {
  const part = path ?? (task === kind ? undefined : task)
  if (broker !== undefined) return part === undefined ? `broker ${broker}` : `broker ${broker}: ${part}`
  return code === 'no-leader' ? `topic ${topic}` : 'cluster'
}
