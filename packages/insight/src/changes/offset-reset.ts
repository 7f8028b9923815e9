/** Plans and executes a reset of a group's committed offsets. */
import type { Client } from '@ottla/client'
import {
  alterGroupOffsets,
  type GroupPartition,
  groupPositions,
  listOffsets,
  type OffsetAnswer,
} from '@ottla/client/admin'
import { partitionKey } from '@ottla/client/consumer'
import { readerOf, startsOfLast } from '../offsets/last-records.ts'
import { type ChangeOptions, type ChangeResult, resultOf, StalePlanError } from './change-result.ts'

/** How to find the new offset of a partition. */
export type ResetTarget =
  | { readonly kind: 'beginning' | 'end' }
  | { readonly kind: 'offset'; readonly offset: number }
  | { readonly kind: 'before-end' | 'shift'; readonly count: number }
  /** With `hasReadIt`, the time is that of the last record that the group has consumed in another cluster. */
  | { readonly kind: 'time'; readonly timeMs: number; readonly hasReadIt?: boolean }

export interface OffsetReset extends GroupPartition {
  readonly target: ResetTarget
}

interface OffsetChange extends GroupPartition {
  /** The committed offset at the time of the plan. */
  readonly old: number | null
  readonly new: number
}

export interface PlannedOffset extends OffsetChange {
  readonly start: number
  readonly end: number
  /** The offset before it was clamped to the log. Null if all records are older than the requested time. */
  readonly wanted: number | null
}

type Committed = readonly (GroupPartition & { readonly offset: number })[]

/**
 * Changes nothing. Rejects unless every partition can be planned, so that an outage does not leave a group reset in
 * part.
 */
export async function planOffsetReset(
  client: Client,
  resets: readonly OffsetReset[],
  { committed, signal = new AbortController().signal }: ChangeOptions & { readonly committed: Committed },
): Promise<PlannedOffset[]> {
  const lookUp = async (at: 'beginning' | 'end'): Promise<number[]> => {
    const queries = resets.map(({ topic, partition }) => ({ topic, partition, at }))
    return (await listOffsets(client, queries, { signal })).map(({ offset }) => offset)
  }
  const starts = await lookUp('beginning')
  const ends = await lookUp('end')
  const offsetOf = offsetsIn(committed)
  const states = resets.map((reset, i) => ({ ...reset, old: offsetOf(reset), start: starts[i]!, end: ends[i]! }))
  const offsets = await wantedOffsets(client, states, signal)
  return states.map(({ topic, partition, old, start, end }, i) => {
    const wanted = offsets[i] ?? null
    return { topic, partition, old, new: Math.min(end, Math.max(start, wanted ?? end)), start, end, wanted }
  })
}

async function wantedOffsets(
  client: Client,
  states: readonly (OffsetReset & Pick<PlannedOffset, 'old' | 'start' | 'end'>)[],
  signal: AbortSignal,
): Promise<(number | null)[]> {
  const toFind = states.flatMap(({ topic, partition, target }) =>
    target.kind === 'time' ? [{ topic, partition, at: { timestampMs: target.timeMs } }] : [],
  )
  const found = await listOffsets(client, toFind, { signal })
  const toCount = states.flatMap(({ topic, partition, target, end }) =>
    target.kind === 'before-end' ? [{ topic, partition, count: target.count, end }] : [],
  )
  const read = readerOf(client, { isolation: 'read_uncommitted', signal })
  const counted = await startsOfLast(client, toCount, { read, signal })
  return states.map(({ topic, partition, target, old, start, end }) => {
    if (target.kind === 'offset') return target.offset
    if (target.kind === 'time') return offsetByTime(found.shift()!, { ...target, end })
    if (target.kind === 'before-end') return counted.shift()!
    if (target.kind !== 'shift') return target.kind === 'end' ? end : start
    if (old !== null) return old + target.count
    throw new RangeError(`The group has no committed offset for "${topic}-${partition}" to shift: use --to`)
  })
}

function offsetByTime(
  { offset, timestampMs }: OffsetAnswer,
  { timeMs, hasReadIt = false, end }: { timeMs: number; hasReadIt?: boolean; end: number },
): number | null {
  if (offset < 0) return null
  // Skip the matching record only if it is the last in the log. Otherwise, later records may have the same timestamp,
  // and replaying is safer than skipping.
  return hasReadIt && offset === end - 1 && timestampMs === timeMs ? end : offset
}

interface ResetExecution<Row> extends ChangeOptions {
  readonly plan: readonly Row[]
  /** Creates a missing group as a share group. */
  readonly share?: boolean
  /**
   * Whether a user has approved this very plan. It is then rejected with StalePlanError if the group has committed
   * since.
   */
  readonly isPreviewed?: boolean
}

/** The coordinator rejects the offsets while the group has members. */
export async function executeOffsetReset<Row extends OffsetChange>(
  client: Client,
  group: string,
  { plan, share = false, isPreviewed = false, ...options }: ResetExecution<Row>,
): Promise<ChangeResult<Row>> {
  if (isPreviewed) {
    const offsetOf = offsetsIn(await groupPositions(client, group, options))
    const changed = plan.find((row) => offsetOf(row) !== row.old)
    if (changed !== undefined) {
      throw new StalePlanError(
        `Group "${group}" has committed an offset for "${changed.topic}-${changed.partition}" since the preview. Review the new preview.`,
      )
    }
  }
  const offsets = plan.map(({ topic, partition, new: offset }) => ({ topic, partition, offset }))
  const outcomes = await alterGroupOffsets(client, group, { offsets, share, ...options })
  const byPartition = new Map(outcomes.map((outcome) => [partitionKey(outcome), outcome]))
  return resultOf(plan.map((part) => ({ part, error: byPartition.get(partitionKey(part))!.error })))
}

function offsetsIn(committed: Committed): (partition: GroupPartition) => number | null {
  const offsets = new Map(committed.map((row) => [partitionKey(row), row.offset]))
  return (partition) => offsets.get(partitionKey(partition)) ?? null
}
