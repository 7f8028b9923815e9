/**
 * The baseline latencies of a run, derived from its seed: network latency, fsync duration and event loop delay. Faults
 * add further latency. Pure.
 */
import { seededRandom } from '@ottla/base'

export interface Pace {
  /** The one-way latency, in ms. */
  readonly distanceMs: (from: string, to: string) => number
  /** The minimum fsync duration on the machine. */
  readonly syncMs: (host: string) => number
  /** The delay before callbacks that are deferred to the end of an event loop iteration. */
  readonly turnMs: (host: string) => number
}

/** No latency, for tests that measure time themselves. */
export const NO_PACE: Pace = { distanceMs: () => 0, syncMs: () => 0, turnMs: () => 0 }

/** The possible one-way latencies between a host in the local region and the network hub. */
const NEAR_MS = [0.1, 0.3, 0.6, 1] as const
/** The possible one-way latencies between a host in a remote region and the network hub. */
const FAR_MS = [12, 16, 20] as const
const SYNCS_MS = [0.2, 1, 2] as const
const TURNS_MS = [0, 0, 0.2, 0.5] as const

/** Derives the latencies from the seed. `far` is the host in another region, if there is one. */
export function paceOf(seed: number | string, far: string | null): Pace {
  const drawn = <T>(what: string, items: readonly T[]) => {
    const known = new Map<string, T>()
    return (host: string): T => {
      const ms = known.get(host) ?? items[seededRandom(`${what} of ${host} in ${seed}`).below(items.length)]!
      known.set(host, ms)
      return ms
    }
  }
  const [near, remote] = [drawn('distance', NEAR_MS), drawn('region', FAR_MS)]
  const middleMs = (host: string): number => (host === far ? remote(host) : near(host))
  return {
    distanceMs: (from, to) => middleMs(from) + middleMs(to),
    syncMs: drawn('syncs', SYNCS_MS),
    turnMs: drawn('turns', TURNS_MS),
  }
}
