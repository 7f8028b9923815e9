/** Finds the highest rate at which a system keeps its p99 latency below a limit, and records its latency at higher rates too. */

export interface Step {
  readonly rate: number
  readonly p99Ms: number
  /** Whether the system could not sustain the rate. The latency is then only a lower bound. */
  readonly isOverloaded: boolean
}

export interface SearchOptions {
  /** The rates to try, in ascending order. */
  readonly rates: readonly number[]
  readonly p99MsMax: number
  /** The number of bisection steps between a passing and a failing rate. */
  readonly bisections: number
}

export interface SearchResult<Measured extends Step> {
  /** The measurement at the highest rate that met the latency limit, or null if no rate did. */
  readonly highest: Measured | null
  /** The measurements at each of the given rates, up to the rate that saturated the system. */
  readonly curve: readonly Measured[]
}

/** A measurement that exceeds the latency limit by less than this factor is retried once, because a single stall may be the cause. */
const RETRY_FACTOR_MAX = 4
/** The rate is not raised further once the latency exceeds its limit by this factor. */
const SATURATED_FACTOR = 20

/** Raises the rate until the system is saturated, and then bisects between the highest rate that passed and the next higher rate. */
export async function searchRate<Measured extends Step>(
  measure: (rate: number) => Promise<Measured>,
  { rates, p99MsMax, bisections }: SearchOptions,
): Promise<SearchResult<Measured>> {
  const isWithin = (step: Step, factor = 1): boolean => !step.isOverloaded && step.p99Ms < p99MsMax * factor
  const measureWithRetry = async (rate: number): Promise<Measured> => {
    const step = await measure(rate)
    return isWithin(step) || !isWithin(step, RETRY_FACTOR_MAX) ? step : await measure(rate)
  }
  const curve: Measured[] = []
  for (const rate of rates) {
    curve.push(await measureWithRetry(rate))
    if (!isWithin(curve.at(-1)!, SATURATED_FACTOR)) break
  }
  const index = curve.findLastIndex((step) => isWithin(step))
  if (index < 0) return { highest: null, curve }
  let [highest, failed] = [curve[index]!, curve[index + 1]]
  for (let i = 0; i < bisections && failed !== undefined; i++) {
    const step = await measureWithRetry(Math.round(Math.sqrt(highest.rate * failed.rate)))
    if (isWithin(step)) highest = step
    else failed = step
  }
  return { highest, curve }
}
