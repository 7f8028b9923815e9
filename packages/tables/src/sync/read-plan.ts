/** Decides which offsets a table needs next, or that it cannot continue without duplicates or a gap. */
import { ZERO_UUID } from '@ottla/protocol'
import type { TableState } from '../table/topic-table.ts'

/** What a partition has now. */
export interface PartitionExtent {
  readonly partition: number
  /** The log start offset. */
  readonly start: number
  readonly lastStableOffset: number
  readonly highWatermark: number
}

export interface TopicExtent {
  /** The zero UUID if the brokers have no topic ids. */
  readonly topicId: string
  readonly partitions: readonly PartitionExtent[]
}

export interface OffsetRange {
  readonly partition: number
  readonly from: number
  /** Exclusive. */
  readonly until: number
}

export type ReadPlan =
  /**
   * `ranges` has every partition. `lost` has the offsets before them that were deleted before they reached the table.
   */
  | { readonly is: 'readable'; readonly ranges: readonly OffsetRange[]; readonly lost: readonly OffsetRange[] }
  | { readonly is: 'recreated' }
  /** The table has offsets that the topic lacks. `end` is null if it lacks the partition. */
  | { readonly is: 'ahead'; readonly partition: number; readonly offset: number; readonly end: number | null }
  /** From this offset on, the partition no longer has the records that the table has (leader-epochs.ts). */
  | { readonly is: 'diverged'; readonly partition: number; readonly offset: number }

export function readPlanOf(
  table: Pick<TableState, 'topicId' | 'offsets'>,
  { topicId, partitions }: TopicExtent,
): ReadPlan {
  const hasIds = table.topicId !== null && table.topicId !== ZERO_UUID && topicId !== ZERO_UUID
  if (hasIds && table.topicId !== topicId) return { is: 'recreated' }
  const ends = new Map(partitions.map(({ partition, highWatermark }) => [partition, highWatermark]))
  for (const [partition, offset] of table.offsets) {
    const end = ends.get(partition) ?? null
    if (end === null || end < offset) return { is: 'ahead', partition, offset, end }
  }
  const ranges: OffsetRange[] = []
  const lost: OffsetRange[] = []
  for (const { partition, start, lastStableOffset } of partitions) {
    // A table's first commit names all partitions, so one that it lacks later was added, and began at offset 0.
    const next = table.offsets.get(partition) ?? (table.topicId === null ? start : 0)
    const from = Math.max(next, start)
    if (next < start) lost.push({ partition, from: next, until: start })
    ranges.push({ partition, from, until: Math.max(from, lastStableOffset) })
  }
  return { is: 'readable', ranges, lost }
}

export function offsetCountOf(ranges: readonly OffsetRange[]): number {
  return ranges.reduce((sum, { from, until }) => sum + until - from, 0)
}

/** Why the table is stopped, with the remedy, or null. */
export function problemOf(plan: ReadPlan, { topic, table }: { topic: string; table: string }): string | null {
  const restart = `Sync it to another table with --table NAME, or drop the tables "${table}" and "${table}_rejected" to start again`
  if (plan.is === 'recreated')
    return `The topic "${topic}" is not the one that the table was filled from: it was recreated, or this is another cluster. ${restart}`
  if (plan.is === 'ahead') {
    const end = plan.end === null ? 'does not exist' : `ends at ${plan.end}`
    return `The table has partition ${plan.partition} of "${topic}" up to offset ${plan.offset}, but that partition ${end}: the topic was truncated or restored. ${restart}`
  }
  if (plan.is === 'diverged')
    return `Partition ${plan.partition} of "${topic}" was truncated to offset ${plan.offset}, so the table has other records than the topic from there on. ${restart}`
  if (plan.lost.length === 0) return null
  return `${lostText(plan.lost, topic)} before they reached the table. Run once with --skip-lost to continue without them`
}

export function lostText(lost: readonly OffsetRange[], topic: string): string {
  const { partition, from, until } = lost[0]!
  const others = lost.length === 1 ? '' : `, and ${offsetCountOf(lost.slice(1))} of other partitions,`
  return `Offsets ${from} to ${until - 1} of partition ${partition} of "${topic}"${others} were deleted`
}
