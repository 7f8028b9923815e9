/**
 * Makes a failing case smaller while it fails with the same kind of anomaly: it shortens the time with faults, and switches off features and
 * single faults, by delta debugging (Zeller and Hildebrandt, 2002). The result is small, but not minimal.
 */
import { type Case, kindOf, type Result } from './case.ts'

/** The runs that one failure may cost. */
export const SHRINK_RUNS_MAX = 40
const FAULTS_MS_MIN = 250
const SHORTER = [1 / 2, 3 / 4]

export async function shrink(failed: Result, run: (one: Case) => Promise<Result>): Promise<Result> {
  let smallest = failed
  let runs = 0
  const stillFails = async (change: Partial<Case>): Promise<boolean> => {
    if (++runs > SHRINK_RUNS_MAX) return false
    const result = await run({ ...smallest.case, ...change })
    if (kindOf(result) !== kindOf(failed)) return false
    smallest = result
    return true
  }
  for (const factor of SHORTER) {
    const shorter = (): number => Math.round((smallest.case.faultsMs ?? 0) * factor)
    while (shorter() >= FAULTS_MS_MIN && (await stillFails({ faultsMs: shorter() }))) {
      // Each success shortens the case.
    }
  }
  for (let size = Math.ceil(smallest.features.length / 4); size >= 1; size = Math.floor(size / 2)) {
    const candidates = smallest.features.toReversed()
    for (let index = 0; index < candidates.length; index += size) {
      const chunk = candidates.slice(index, index + size).filter((feature) => smallest.features.includes(feature))
      if (chunk.length > 0) await stillFails({ without: [...(smallest.case.without ?? []), ...chunk] })
    }
  }
  return smallest
}
