/**
 * Repeats a workload until a server is warm: its CPU time for a unit has stopped falling, and its compilers are nearly
 * idle.
 */
import { COMPILERS, type Round, type Sample, type WarmUp } from './row.ts'

export interface Warmed {
  readonly rounds: number
  /** False if the bound was reached first. */
  readonly isWarm: boolean
}

export const COMPILERS_PERCENT_MAX = 5
/** The CPU time is flat if a round needs at least this share of the cheapest earlier round. */
const FLAT_SHARE_MIN = 0.9

export function isWarm(samples: readonly Sample[], until: WarmUp): boolean {
  if (until === 'none') return true
  const last = samples.at(-1)
  if (last === undefined || (last[COMPILERS] ?? 0) >= COMPILERS_PERCENT_MAX) return false
  return until === 'compiled' || cpuOf(last) >= FLAT_SHARE_MIN * Math.min(...samples.slice(0, -1).map(cpuOf))
}

export async function warmUp(
  round: Round,
  { until, roundsMax }: { until: WarmUp; roundsMax: number },
): Promise<Warmed> {
  const samples: Sample[] = []
  while (!isWarm(samples, until) && samples.length < roundsMax) samples.push(await round('warm-up'))
  return { rounds: samples.length, isWarm: isWarm(samples, until) }
}

function cpuOf(sample: Sample): number {
  return Object.entries(sample).find(([metric]) => metric.startsWith('CPU '))?.[1] ?? 0
}
