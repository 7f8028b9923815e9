/**
 * Decides which leases have expired, without the database's clock. Each renewal increments a counter. A lease has
 * expired when this process has seen the same counter for the lease's TTL, on its own monotonic clock, while the server
 * was available.
 *
 * The holder measures its TTL from before it sent the renewal, and this process from after it saw the result. So a
 * lease always ends for its holder first.
 */
import type { LeaseRow } from './postgres-requests.ts'

/**
 * At most this much time counts between two observations. Any more may have been a pause of the server or of this
 * process.
 */
const STEP_MS_MAX = 1_000
/** A holder renews six times in each TTL. After this share of the TTL, it has missed a renewal. */
const OVERDUE_SHARE = 1 / 3

export interface Observation {
  /** Changes when the server restarts or is replaced. */
  readonly server: string
  /** The monotonic time at which the response arrived. */
  readonly atMs: number
  readonly leases: readonly (LeaseRow & { readonly silentMs: number })[]
}

/** `previous` is null after a failed request, so that each lease has its full TTL again after an outage. */
export function observe(
  previous: Observation | null,
  { server, atMs, leases }: Omit<Observation, 'leases'> & { readonly leases: readonly LeaseRow[] },
): Observation {
  const earlier = new Map(previous?.server === server ? previous.leases.map((lease) => [lease.id, lease]) : [])
  const silentMsOf = ({ id, renewals }: LeaseRow): number => {
    const before = earlier.get(id)
    return before?.renewals === renewals ? before.silentMs + Math.min(atMs - previous!.atMs, STEP_MS_MAX) : 0
  }
  return { server, atMs, leases: leases.map((lease) => ({ ...lease, silentMs: silentMsOf(lease) })) }
}

/**
 * Whether the next observation must also write. A server that answers reads but cannot commit renewals is in an outage
 * too.
 */
export function needsWriteProbe(observation: Observation | null): boolean {
  return observation?.leases.some(({ silentMs, ttlMs }) => silentMs >= ttlMs * OVERDUE_SHARE) === true
}

export function expiredLeases({ leases }: Observation): LeaseRow[] {
  return leases.filter(({ silentMs, ttlMs }) => silentMs >= ttlMs)
}
