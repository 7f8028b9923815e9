/**
 * Decides what a leader does with the manifest that it has read. Pure: remote-log.ts gathers the facts, and acts on the
 * plan. README.md states the invariants.
 */
import type { EpochStart } from '@ottla/storage'
import {
  latestWriter,
  type Manifest,
  manifestEndOffset,
  outdatedFrom,
  parseObjectName,
  type RemoteSegment,
  segmentsFrom,
  sharedEndOffset,
  unfinishedUploads,
} from '@ottla/storage/remote'
import { isInterruptedFirstUpload } from '../../legacy/first-upload.ts'

export interface LogSummary {
  readonly startOffset: number
  readonly endOffset: number
  readonly epochs: readonly EpochStart[]
}

export interface TakeoverFacts {
  readonly leaderEpoch: number
  /**
   * Whether this process has already written the manifest in `leaderEpoch`, or tried to. Objects of that epoch are then
   * its own.
   */
  readonly hasClaimed: boolean
  /** `unclean.leader.election.enable` */
  readonly mayLoseRecords: boolean
  readonly log: LogSummary
  /** The partition's start offset, or 0 if it is unknown. */
  readonly startOffset: number
  readonly manifest: Manifest | null
  /**
   * The names of segment objects that the manifest does not list. They can stop a takeover, but never supply records.
   */
  readonly unlisted: readonly string[]
  /** Whether compaction has left the log or the uploaded segments without a record in `disputedRange`. */
  readonly isDisputeEmpty: boolean
  /** Whether the log and the manifest have different records with one offset and leader epoch: see `reusesEpoch`. */
  readonly isEpochReused: boolean
}

export type TakeoverPlan =
  /** The log has all records of the manifest. */
  | { readonly kind: 'keep' }
  /**
   * The log lacks records of the manifest. Its own records from `sharedEndOffset` on are saved, and it restarts at
   * `offset`.
   */
  | { readonly kind: 'restart'; readonly offset: number; readonly sharedEndOffset: number }
  /**
   * Another writer has used this epoch, which is at least the leader's. It is a later leader, or predates a restore.
   */
  | { readonly kind: 'superseded'; readonly epoch: number }
  /** Only an operator can continue. The problem begins at `offset`. */
  | { readonly kind: 'stop'; readonly problem: 'missing' | 'outdated' | 'conflict'; readonly offset: number }

export function planTakeover(facts: TakeoverFacts): TakeoverPlan {
  const { leaderEpoch, hasClaimed, log, manifest, unlisted } = facts
  const epoch = Math.max(manifest?.leaderEpoch ?? -1, latestWriter(unlisted.map((name) => ({ name }))))
  if (epoch > leaderEpoch || (epoch === leaderEpoch && !hasClaimed)) return { kind: 'superseded', epoch }
  if (manifest === null) return planWithoutManifest(facts)
  const outdatedOffset = outdatedFrom(manifest, { unlisted, startOffset: facts.startOffset })
  if (outdatedOffset !== null) return { kind: 'stop', problem: 'outdated', offset: outdatedOffset }
  // The log was not tiered until now, so it has all its records, and the manifest can yield to it from the log's start
  // on.
  if (facts.isEpochReused) return { kind: 'stop', problem: 'conflict', offset: log.startOffset }
  const endOffset = manifestEndOffset(manifest)
  // An unfinished upload has committed records. If the log lacks them, only a topic that prefers availability continues
  // without them.
  if (!facts.mayLoseRecords && unfinishedUploads(manifest, unlisted).some((upload) => lacks(log, upload)))
    return { kind: 'stop', problem: 'outdated', offset: endOffset }
  const sharedEnd = sharedEndOf(log, manifest)
  if (sharedEnd >= endOffset || (log.endOffset >= endOffset && facts.isDisputeEmpty)) return { kind: 'keep' }
  return isLaterHistory(log, { manifest, sharedEnd })
    ? { kind: 'stop', problem: 'conflict', offset: Math.min(sharedEnd, log.endOffset) }
    : { kind: 'restart', offset: endOffset, sharedEndOffset: sharedEnd }
}

/**
 * Returns the offsets at the manifest's end to which the log attributes other leader epochs, or null if there are none,
 * or if the log ends earlier. A replica never learns of an epoch whose records were all compacted before it fetched
 * them, so such offsets prove a divergence only if both sides have records there.
 */
export function disputedRange(log: LogSummary, manifest: Manifest): { from: number; to: number } | null {
  const [from, to] = [sharedEndOf(log, manifest), manifestEndOffset(manifest)]
  return from < to && to <= log.endOffset ? { from, to } : null
}

export function sharedEndOf({ epochs, endOffset }: LogSummary, { segments }: Manifest): number {
  return segments.length === 0 ? endOffset : sharedEndOffset(segments, { epochs, logEndOffset: endOffset })
}

/** A leader writes the manifest before its first upload, so a segment proves that the manifest is lost. */
function planWithoutManifest({ unlisted, log }: TakeoverFacts): TakeoverPlan {
  const [first] = unlisted
  if (first === undefined || isInterruptedFirstUpload(unlisted, { ...log, lacks: (upload) => lacks(log, upload) }))
    return { kind: 'keep' }
  return { kind: 'stop', problem: 'missing', offset: parseObjectName(first)!.firstOffset }
}

/**
 * Whether the log, which lacks uploaded records, has records of a leader that came after their upload. That leader has
 * appended without a takeover, so both sides may have acknowledged records at one offset. README.md lists the causes,
 * which are all beyond the fault model.
 */
function isLaterHistory(log: LogSummary, { manifest, sharedEnd }: { manifest: Manifest; sharedEnd: number }): boolean {
  const lastEpoch = epochAt(log, log.endOffset - 1)
  if (manifest.segments.length === 0) return lastEpoch > manifest.leaderEpoch
  const lacking = segmentsFrom(manifest.segments, sharedEnd).filter((segment) => !isFiller(segment))
  if (lacking.length === 0) return false
  const writer = latestWriter(lacking)
  return lastEpoch > writer || (lastEpoch === writer && log.endOffset > lacking[0]!.startOffset)
}

/** A filler of `ottla bucket rebuild` stands for lost offsets, whose leader epochs it may have guessed. */
export function isFiller({ maxTimestamp, sizes }: RemoteSegment): boolean {
  return maxTimestamp < 0 && sizes.offsetIndex === 0 && sizes.producers === 0
}

/** Whether the log lacks the last record of an upload that is described only by its name. */
function lacks(log: LogSummary, { endOffset, epochs }: RemoteSegment): boolean {
  if (endOffset > log.endOffset) return true
  return endOffset > log.startOffset && epochAt(log, endOffset - 1) !== (epochs[0]?.epoch ?? -1)
}

function epochAt({ epochs }: LogSummary, offset: number): number {
  return epochs.findLast(({ startOffset }) => startOffset <= offset)?.epoch ?? -1
}
