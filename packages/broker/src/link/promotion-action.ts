/** A pure function that decides when a mirror partition stops copying, and when its promotion is complete. */
import type { Partition } from '../partition/partition.ts'
import type { Mirror, Promotion } from './mirror.ts'

export interface MirrorProgress extends Pick<Mirror, 'state' | 'lastOffset'> {
  readonly partition: Pick<Partition, 'logEndOffset' | 'highWatermark'>
}

/** `end`: append the control record that ends the mirroring. `finish`: that record is committed. */
export function promotionAction(
  { state, lastOffset, partition }: MirrorProgress,
  promotion: Promotion,
): 'end' | 'finish' | 'wait' {
  if (state === 'ending') return partition.highWatermark === partition.logEndOffset ? 'finish' : 'wait'
  // A starting mirror is still reading its last batch, which may be the control record.
  if (promotion === null || state === 'ended' || state === 'starting') return 'wait'
  if (promotion === 'now') return 'end'
  return state === 'copying' && lastOffset !== null && partition.logEndOffset >= lastOffset ? 'end' : 'wait'
}
