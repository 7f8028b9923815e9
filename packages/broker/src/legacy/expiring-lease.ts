/**
 * Decides who owns a bucket whose owner object has no position, as a cluster below level 5 of `ottla.metadata` has
 * stored it. The object is then a lease: a process must be listed by a member, or wait until the object expires, so that
 * an upgraded clone cannot take the bucket from its running original. See ../partition/remote/bucket-ownership.ts.
 */
import type { StoredOwner } from '@ottla/storage/remote'

/** The lease expires after this many missed renewals, and is another cluster's if as many omit this process. */
export const RENEWALS_MAX = 3

interface Observation {
  /** Whether the object lists this process. */
  readonly isListed: boolean
  /** Whether the object has changed since the last read, and this broker's session is live. */
  readonly isRenewed: boolean
  /** For how long the object has been unchanged. */
  readonly ageMs: number
}

export class ExpiringLease {
  #renewalsByOthers = 0

  standingFor(found: StoredOwner, { isListed, isRenewed, ageMs }: Observation): 'owner' | 'waiting' | 'foreign' {
    if (isListed) return 'owner'
    if (isRenewed) this.#renewalsByOthers++
    // `ottla bucket claim` writes an object without members.
    if (this.#renewalsByOthers >= RENEWALS_MAX && found.members.length > 0) return 'foreign'
    return ageMs >= found.durationMs ? 'owner' : 'waiting'
  }

  acquired(): void {
    this.#renewalsByOthers = 0
  }
}
