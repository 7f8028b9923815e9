/** The limits of shared syncs in simulations. */
import type { SharedSyncLimits } from '../disk/shared-syncs.ts'
import type { Random } from '../random.ts'

/** Returns limits at which a few logs make a burst. With some of them, a sync of a few milliseconds is overdue. */
export function smallSharedSyncLimits(random: Random): SharedSyncLimits {
  return {
    pendingMin: 1 + random.below(3),
    burstMin: 1 + random.below(8),
    waitMsMax: random.below(3) === 0 ? 2 : 2000,
    groupMin: random.below(4) === 0 ? 2 : 1,
  }
}
