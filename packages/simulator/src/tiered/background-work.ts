/** Decides whether replication, uploads, merges and deletions have finished for a partition that gets no more records. Pure. */
import { MANIFEST_NAME } from '@ottla/broker/log/remote/manifest.ts'

export interface ReplicaView {
  readonly id: number
  /** Of the partition, as this replica knows it. */
  readonly logStartOffset: number
  readonly logEndOffset: number
  readonly highWatermark: number
  /** Of the local segments. The last one is active. */
  readonly baseOffsets: readonly number[]
}

export interface PartitionView {
  readonly isDiskless: boolean
  readonly leader: ReplicaView
  readonly followers: readonly ReplicaView[]
  /** A follower's log start offset may be ahead up to here: a former leader may have deleted more before it failed. */
  readonly deletableTo: number
  /** What the manifest lists. */
  readonly segments: readonly { readonly name: string; readonly startOffset: number; readonly endOffset: number }[]
  readonly chapters: readonly { readonly name: string }[]
  /** The names of the partition's objects in the bucket. */
  readonly objects: readonly string[]
}

/** The first piece of work that has not finished, as an anomaly; null if there is none. `local.retention.bytes` is 1. */
export function unfinishedWork(view: PartitionView): string | null {
  const { isDiskless, leader, followers, segments, deletableTo } = view
  const { logStartOffset, logEndOffset, highWatermark } = leader
  if (highWatermark < logEndOffset) return `stuck: the high watermark stays at ${highWatermark} of ${logEndOffset}`
  const copiedTo = Math.max(segments.at(-1)?.endOffset ?? 0, logStartOffset)
  const localStart = leader.baseOffsets[0]!
  if (copiedTo < localStart) return `lost: no tier has the offsets from ${copiedTo} to ${localStart}`
  const dueTo = isDiskless ? logEndOffset : leader.baseOffsets.at(-1)!
  if (copiedTo < dueTo) {
    return `${isDiskless ? 'not merged' : 'not uploaded'}: the bucket has the records below ${copiedTo} of ${dueTo}`
  }
  if (segments.some(({ endOffset }) => endOffset <= logStartOffset)) {
    return `not deleted: the manifest has segments below the log start offset ${logStartOffset}`
  }
  // The last closed segment stays while the active one is empty.
  const keeper = [leader, ...followers].find(({ baseOffsets }) => (baseOffsets[2] ?? Infinity) <= copiedTo)
  if (keeper !== undefined) return `not deleted: broker ${keeper.id} keeps uploaded segments at ${keeper.baseOffsets}`
  const startsElsewhere = ({ logStartOffset: own }: ReplicaView): boolean => {
    return own < logStartOffset || own > Math.max(logStartOffset, deletableTo)
  }
  const other = followers.find(startsElsewhere)
  if (other === undefined) return null
  return `diverged: the log starts at ${other.logStartOffset} on broker ${other.id}, at ${logStartOffset} on the leader`
}

/** Objects that the manifest does not list, as an anomaly; null if there are none. */
export function orphanedObjects(view: PartitionView): string | null {
  const listed = new Set([MANIFEST_NAME, ...[...view.segments, ...view.chapters].map(({ name }) => name)])
  const orphans = view.objects.filter((name) => !listed.has(name))
  return orphans.length === 0 ? null : `orphaned: the manifest does not list ${orphans.join(', ')}`
}

/** Listed objects that do not exist, and offsets below the leader's local log that no segment covers. */
export function missingObjects(view: PartitionView, { allowsGaps }: { readonly allowsGaps: boolean }): string[] {
  const { leader, segments, chapters, objects } = view
  const absent = [...segments, ...chapters].filter(({ name }) => !objects.includes(name))
  const anomalies = absent.map(({ name }) => `lost: the manifest lists ${name}, which does not exist`)
  if (allowsGaps) return anomalies
  let coveredTo = leader.logStartOffset
  for (const { startOffset, endOffset } of [...segments, { startOffset: leader.baseOffsets[0]!, endOffset: 0 }]) {
    if (startOffset > coveredTo) anomalies.push(`lost: no tier has the offsets from ${coveredTo} to ${startOffset}`)
    coveredTo = Math.max(coveredTo, endOffset)
  }
  return anomalies
}
