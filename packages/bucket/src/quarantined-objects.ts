/**
 * The objects of a partition that its manifest does not list (partition/remote/object-cleaner.ts), and the records in
 * them.
 */
import { hasFailed } from '@ottla/base/objects'
import { nextTurn } from '@ottla/base/time'
import {
  ManifestError,
  parseManifest,
  parseObjectName,
  type RemoteSegment,
  segmentInName,
  segmentsBelow,
  segmentsFrom,
} from '@ottla/storage/remote'
import { type BucketAccess, BucketError, objectPart } from './access.ts'
import { isPresent, type PartitionFolder } from './partition-folder.ts'
import { describeObject, gapsIn, type RecoveredPartition, withEpochs } from './segment-chain.ts'
import { digestOf } from './segment-scan.ts'
import { uploadedHistory } from './uploaded-history.ts'

export interface QuarantinedObject {
  readonly key: string
  /**
   * A `conflict` object lists segments that were removed from the manifest, because the leader's log has different
   * records at their offsets.
   */
  readonly kind: 'conflict' | 'segment'
  readonly startOffset: number
  /** Null for a segment written by an earlier release. */
  readonly endOffset: number | null
  readonly bytes: number
  readonly modifiedMs: number
}

/** The names of the segment objects that the manifest does not list. */
export function unlistedSegments({ manifest, objects }: PartitionFolder): string[] {
  const listed = new Set(manifest?.segments.map(({ name }) => name))
  return [...objects.keys()].filter((name) => parseObjectName(name)?.kind === 'segment' && !listed.has(name))
}

/** The segments of each intact `.quarantine` object, keyed by object name. Rejects with ObjectStoreError. */
export async function conflictsIn(
  access: BucketAccess,
  { objects }: PartitionFolder,
): Promise<Map<string, readonly RemoteSegment[]>> {
  const conflicts = new Map<string, readonly RemoteSegment[]>()
  for (const [name, { key, size }] of objects) {
    if (parseObjectName(name)?.kind !== 'quarantine') continue
    try {
      const content = await objectPart(access, { key, position: 0, bytes: size })
      conflicts.set(name, (await parseManifest(content, key, () => nextTurn(access.timers))).segments)
    } catch (error) {
      // The object's quarantine may have ended since the listing. If it is corrupt, its segments can still be restored
      // individually.
      if (!hasFailed(error, 'absent') && !(error instanceof ManifestError)) throw error
    }
  }
  return conflicts
}

/** Returns the partition's quarantined objects. Segments that belong to a conflict are not listed separately. */
export async function quarantinedIn(access: BucketAccess, folder: PartitionFolder): Promise<QuarantinedObject[]> {
  const conflicts = await conflictsIn(access, folder)
  const inConflict = new Set([...conflicts.values()].flat().map(({ name }) => name))
  const groups = Array.from(conflicts, ([name, segments]): QuarantinedObject => {
    const { key, modifiedMs } = folder.objects.get(name)!
    const bytes = segments.reduce((sum, one) => sum + (folder.objects.get(one.name)?.size ?? 0), 0)
    const range = { startOffset: parseObjectName(name)!.firstOffset, endOffset: segments.at(-1)?.endOffset ?? null }
    return { key, kind: 'conflict', ...range, bytes, modifiedMs }
  })
  const singles = unlistedSegments(folder).flatMap((name): QuarantinedObject[] => {
    const { key, size: bytes, modifiedMs } = folder.objects.get(name)!
    const { startOffset = parseObjectName(name)!.firstOffset, endOffset = null } = segmentInName(name) ?? {}
    return inConflict.has(name) ? [] : [{ key, kind: 'segment', startOffset, endOffset, bytes, modifiedMs }]
  })
  return [...groups, ...singles].sort((left, right) => left.startOffset - right.startOffset)
}

/** Returns the records in these objects as a separate partition. Rejects with ObjectStoreError or BucketError. */
export async function quarantinedRecords(
  access: BucketAccess,
  { folder, names }: { readonly folder: PartitionFolder; readonly names: readonly string[] },
): Promise<RecoveredPartition> {
  const conflicts = await conflictsIn(access, folder)
  const candidates: RemoteSegment[] = []
  for (const name of names) {
    const isSegment = folder.objects.has(name) && parseObjectName(name)?.kind === 'segment'
    const segment = isSegment ? await describeObject(access, { folder, name }) : null
    const found = conflicts.get(name) ?? (segment && [segment])
    if (found === null)
      throw new BucketError(`"${folder.prefix}${name}" is neither an intact segment nor an intact quarantine object`)
    candidates.push(...found)
  }
  const present = candidates.filter((one) => isPresent(folder, one))
  const { added: chain } = uploadedHistory([], { segments: present, quarantines: [], startOffset: 0 })
  if (chain.length === 0) throw new BucketError('The quarantined segments have been deleted')
  const known = [...conflicts.values()].flat()
  const segments = await withEpochs(access, { folder, segments: chain, known })
  for (const other of names.length > 1 ? present : []) {
    if (!(await hasRecordsOf(access, { prefix: folder.prefix, segments, other })))
      throw new BucketError('the objects belong to divergent logs. Restore each key into its own topic')
  }
  const range = { startOffset: chain[0]!.startOffset, endOffset: chain.at(-1)!.endOffset }
  const requested = {
    startOffset: candidates.reduce((min, one) => Math.min(min, one.startOffset), range.startOffset),
    endOffset: candidates.reduce((max, one) => Math.max(max, one.endOffset), range.endOffset),
  }
  return { folder, segments, ...range, lost: gapsIn(segments, requested), corrupt: [] }
}

/**
 * Whether the segments contain all records of the other one. It compares the batches, because a restored cluster reuses
 * leader epochs.
 */
async function hasRecordsOf(
  access: BucketAccess,
  {
    prefix,
    segments,
    other,
  }: { readonly prefix: string; readonly segments: readonly RemoteSegment[]; readonly other: RemoteSegment },
): Promise<boolean> {
  const overlap = segmentsFrom(segmentsBelow(segments, other.endOffset), other.startOffset)
  if (gapsIn(overlap, other).length > 0) return false
  if (overlap.every(({ name }) => name === other.name)) return true
  return (
    (await digestOf(access, { prefix, segments: overlap })) === (await digestOf(access, { prefix, segments: [other] }))
  )
}
