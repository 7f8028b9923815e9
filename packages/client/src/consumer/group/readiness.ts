/** Waits until a member has been assigned partitions. */
import type { ActiveTime } from '@ottla/base/time'
import type { GroupMember } from './group-member.ts'

/**
 * How long a member that has joined waits for an assignment, in ms. The protocol cannot signal a final empty
 * assignment: other members may still have to revoke partitions, and are notified only in their next heartbeat
 * response.
 */
const UNASSIGNED_MS_MAX = 15_000
const CHECK_INTERVAL_MS = 1_000

export interface ReadinessOptions {
  readonly activeTime: ActiveTime
  /** Whether each partition's start position must also be known. */
  readonly needsPositions: boolean
  readonly signal?: AbortSignal
}

/**
 * Resolves when the member has partitions, or is unlikely to get any. Rejects with the member's fatal error, or the
 * signal's reason.
 */
export async function untilAssigned(member: GroupMember, options: ReadinessOptions): Promise<void> {
  const { partitions } = member
  const { activeTime } = options
  for (let sinceMs = activeTime.monotonicMs(); ;) {
    if (member.end !== null) throw member.end
    const { areAssigned } = partitions
    if (areAssigned && (!options.needsPositions || partitions.all.every(({ position }) => position !== null))) return
    if (areAssigned || member.identity.epoch <= 0) sinceMs = activeTime.monotonicMs()
    else if (activeTime.monotonicMs() - sinceMs >= UNASSIGNED_MS_MAX) return
    const timer = activeTime.after(CHECK_INTERVAL_MS, () => partitions.changes.notifyAll())
    await partitions.changes.wait(options).finally(() => timer.cancel())
  }
}
