/**
 * Summarizes the runs of a search: their cost, and the states, pairs of states and events that no run has reached.
 * Pure.
 */
import { isTestFile, type Result } from './case.ts'

/** The name under which the runs of all test files are aggregated. */
export const MODELS = 'models'

/** The share of the clusters' sends that must succeed. A cluster that rejects every record loses none. */
const ACKNOWLEDGED_SHARE_MIN = 0.1

export interface Totals {
  runs: number
  failed: number
  cpuMs: number
}

export class Coverage {
  /** The totals of each scenario. */
  readonly totals = new Map<string, Totals>()
  readonly counts = new Map<string, number>()
  readonly #pairs = new Set<string>()
  /** The states that each scenario has reached. Only states of the same scenario can form a pair. */
  readonly #reached = new Map<string, Set<string>>()
  readonly #states: ReadonlySet<string>

  /** Takes the names of all probed states. */
  constructor(states: readonly string[]) {
    this.#states = new Set(states)
  }

  add({ case: { focus }, anomalies, counts, pairs, cpuMs }: Result): void {
    const totals = this.totalsOf(isTestFile(focus) ? MODELS : focus)
    totals.runs++
    totals.cpuMs += cpuMs
    if (anomalies.length > 0) totals.failed++
    for (const pair of pairs) this.#pairs.add(pair)
    for (const [event, times] of Object.entries(counts)) {
      this.counts.set(event, (this.counts.get(event) ?? 0) + times)
      if (this.#states.has(event)) this.#reached.set(focus, (this.#reached.get(focus) ?? new Set<string>()).add(event))
    }
  }

  totalsOf(focus: string): Totals {
    if (!this.totals.has(focus)) this.totals.set(focus, { runs: 0, failed: 0, cpuMs: 0 })
    return this.totals.get(focus)!
  }

  /** Says why the runs have tested too little, or is null. */
  get shortfall(): string | null {
    if (this.totals.values().every(({ runs }) => runs === 0)) return 'no run has ended'
    const acknowledged = this.counts.get('delivery acknowledged') ?? 0
    const sent = acknowledged + (this.counts.get('delivery failed') ?? 0)
    return acknowledged < ACKNOWLEDGED_SHARE_MIN * sent ? `${acknowledged} of ${sent} sends were acknowledged` : null
  }

  neverReached(expected: readonly string[]): string[] {
    return [...new Set(expected)].filter((event) => !this.counts.get(event))
  }

  /**
   * Counts the pairs of states that occurred, and lists the missing pairs: those where a scenario reached both states,
   * but never in quick succession on the same broker.
   */
  get pairs(): { readonly met: number; readonly neverMet: readonly string[] } {
    const possible = [...this.#reached.values()].flatMap((states) => {
      return [...states].flatMap((one) => [...states].filter((other) => one < other).map((other) => pairOf(one, other)))
    })
    return { met: this.#pairs.size, neverMet: [...new Set(possible)].filter((pair) => !this.#pairs.has(pair)).sort() }
  }
}

export function pairOf(one: string, other: string): string {
  return one < other ? `${one} + ${other}` : `${other} + ${one}`
}
