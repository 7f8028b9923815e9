/**
 * Decides which segment list may follow a manifest, and whether unlisted objects prove that it has had a successor
 * already. Pure.
 */
import { type Manifest, manifestEndOffset } from './manifest.ts'
import { firstOfGroups, type NameParts, parseObjectName, segmentInName, writerOf } from './object-names.ts'
import { type RemoteSegment, segmentsFrom } from './remote-segments.ts'

/** Whether a leader may replace one list with the other: a list only grows at its end, and shrinks at its start. */
export function isSuccessor(before: readonly RemoteSegment[], after: readonly RemoteSegment[]): boolean {
  if (before.length === 0 || after.length === 0) return true
  return after[0]!.startOffset >= before[0]!.startOffset && after.at(-1)!.endOffset >= before.at(-1)!.endOffset
}

/**
 * Returns the segment list with the uploaded segment added. The result never has a gap, because a leader that has lost
 * its disk uses the start of the list as the partition's start offset.
 */
export function withUploadedSegment(
  segments: readonly RemoteSegment[],
  copied: RemoteSegment,
  logStartOffset: number,
): readonly RemoteSegment[] {
  const endOffset = segments.at(-1)?.endOffset ?? logStartOffset
  // Another write by this leader may already have listed a copy of the segment.
  if (copied.startOffset <= endOffset) return [...segments, ...segmentsFrom([copied], endOffset)]
  return copied.startOffset <= logStartOffset ? segmentsFrom([copied], logStartOffset) : segments
}

/** The prefix of `write` in a manifest that `ottla bucket rebuild` has written. */
export const REBUILD_WRITE = 'rebuild.'

/**
 * Returns the first offset of the unlisted segment objects that prove that the manifest was rolled back, or null. A
 * leader writes its epoch to the manifest before it uploads, and lists each group of uploads before it starts the next.
 * So only one unlisted group at the manifest's end can be an interrupted one. A rebuild has already judged the objects
 * up to its own epoch.
 */
export function outdatedFrom(
  manifest: Manifest,
  { unlisted, startOffset = 0 }: { readonly unlisted: readonly string[]; readonly startOffset?: number },
): number | null {
  const endOffset = manifestEndOffset(manifest)
  const isProof = ({ leaderEpoch, firstOffset }: NameParts): boolean => {
    if (leaderEpoch !== manifest.leaderEpoch) return leaderEpoch > manifest.leaderEpoch
    return firstOffset > Math.max(endOffset, startOffset) && !manifest.write.startsWith(REBUILD_WRITE)
  }
  const proof = firstOfGroups(unlisted)
    .map((name) => parseObjectName(name)!)
    .find(isProof)
  return proof === undefined ? null : Math.min(proof.firstOffset, endOffset)
}

/**
 * Returns the unlisted uploads of the manifest's writer that extend the manifest. Each was interrupted, or its entry
 * was rolled back.
 */
export function unfinishedUploads(manifest: Manifest, unlisted: readonly string[]): RemoteSegment[] {
  if (manifest.write.startsWith(REBUILD_WRITE)) return []
  const own = unlisted.flatMap((name) => (writerOf(name) === manifest.leaderEpoch ? (segmentInName(name) ?? []) : []))
  return own.filter(({ endOffset }) => endOffset > manifestEndOffset(manifest))
}
