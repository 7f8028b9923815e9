/**
 * Brings the segment list of a stale or lost manifest up to date from the partition's objects, before a leader compares it with its log.
 * packages/storage/src/remote/uploaded-history.ts selects the objects.
 */
import { CorruptLogError } from '@ottla/storage'
import {
  epochsBetween,
  latestWriter,
  type Manifest,
  parseObjectName,
  type RemoteSegment,
  rejectedFrom,
  segmentInName,
  startOffsetOf,
  uploadedHistory,
  writerOf,
} from '@ottla/storage/remote'
import type { LogComparison } from './log-comparison.ts'
import type { NamedObject } from './quarantine.ts'
import { bisect, type ComparisonHost, uploadedHeader } from './record-comparison.ts'
import type { RemoteErrors } from './remote-errors.ts'

/** The search starts this many segments before the end of the manifest, so that its cost does not grow with the partition. */
const LISTED_SEGMENTS_MAX = 500

/** See `RemoteLog`. */
export interface SearchHost extends ComparisonHost {
  readonly comparison: LogComparison
  readonly errors: RemoteErrors
  readonly knownSegments: readonly RemoteSegment[] | null
  list(after?: string): AsyncIterable<readonly NamedObject[]>
  assertLeads(leaderEpoch: number): void
}

export interface Uploaded {
  readonly segments: readonly RemoteSegment[]
  /** The start offset that the manifest records, or the lower offset from which a later leader has uploaded records. */
  readonly startOffset: number
  /** The offset from which the segments are not the manifest's, or Infinity. */
  readonly unlistedOffset: number
  /** The highest leader epoch in which an unlisted object was written, or −1. */
  readonly writerEpoch: number
  /** The manifest's segments, if `segments` omits them because the partition starts after them. The leader still has to delete them. */
  readonly expired: readonly RemoteSegment[]
}

/** Rejects with ObjectStoreError, and with RemoteLogError if the log lacks records that only `ottla bucket rebuild` can identify. */
export async function findUploaded(
  host: SearchHost,
  manifest: Manifest | null,
  leaderEpoch: number,
): Promise<Uploaded> {
  const { partition, comparison } = host
  // A response from an earlier leader epoch must not block appends, because the comparison that would unblock them may have finished.
  host.assertLeads(leaderEpoch)
  const listedEndOffset = manifest?.segments.at(-1)?.endOffset ?? 0
  // A slow or failed listing must not let the comparison time out if the manifest already shows that the log is behind.
  if (partition.rules.remote !== null) comparison.expect(listedEndOffset)
  const names = partition.rules.remote === null ? [] : await unlistedNames(host, manifest)
  host.assertLeads(leaderEpoch)
  const known = new Map((names.length === 0 ? [] : (host.knownSegments ?? [])).map((one) => [one.name, one]))
  const describe = (name: string): RemoteSegment | null => known.get(name) ?? segmentInName(name)
  const quarantines = names.filter((name) => parseObjectName(name)!.kind === 'quarantine')
  const described = names.flatMap((name) => describe(name) ?? [])
  const recordedOffset = manifest === null ? 0 : startOffsetOf(manifest, described)
  const startOffset = Math.max(recordedOffset, partition.knownStartOffset ?? 0)
  const unlisted = { segments: described, quarantines, startOffset }
  const { listed, added } = uploadedHistory(manifest?.segments ?? [], unlisted)
  const segments = [...listed, ...added]
  const endOffset = segments.at(-1)?.endOffset ?? startOffset
  const isBehind = added.length > 0 && comparison.expect(endOffset)
  // The names that earlier releases wrote contain only the first offset.
  const latest = latestWriter(names.length === 0 ? [] : segments)
  for (const name of names.filter((one) => describe(one) === null && !quarantines.includes(one))) {
    const { firstOffset } = parseObjectName(name)!
    if (firstOffset < startOffset || firstOffset >= rejectedFrom(name, quarantines)) continue
    const precedes = isBehind && manifest === null && firstOffset < segments[0]!.startOffset
    const follows = firstOffset >= endOffset && writerOf(name) >= latest
    if (precedes || (follows && comparison.expect(firstOffset + 1))) throw host.errors.needsRebuild({ firstOffset })
  }
  for (let at = listed.length; at < segments.length; at++) {
    const segment = segments[at]!
    if (!known.has(segment.name)) segments[at] = { ...segment, epochs: await epochsOf(host, segment, segments[at - 1]) }
  }
  const writerEpoch = latestWriter(names.map((name) => ({ name })))
  const areExpired = added.length > 0 && listedEndOffset < (partition.knownStartOffset ?? 0)
  const expired = areExpired && listed.length === 0 ? (manifest?.segments ?? []) : []
  return {
    segments,
    startOffset: recordedOffset,
    unlistedOffset: added[0]?.startOffset ?? Infinity,
    writerEpoch,
    expired,
  }
}

async function unlistedNames(host: SearchHost, manifest: Manifest | null): Promise<string[]> {
  const listed = manifest?.segments ?? []
  const search = async (segments: readonly RemoteSegment[], after?: string): Promise<string[]> => {
    const listedNames = new Set(segments.map(({ name }) => name))
    const isUnlisted = (name: string): boolean =>
      !listedNames.has(name) && (parseObjectName(name)?.kind ?? 'chapter') !== 'chapter'
    const names: string[] = []
    for await (const page of host.list(after)) names.push(...page.map(({ key }) => key).filter(isUnlisted))
    return names
  }
  const newest = listed.slice(-LISTED_SEGMENTS_MAX)
  if (manifest !== null && newest.length < listed.length) {
    const names = await search(newest, newest[0]!.name)
    // Interrupted uploads are common, and stay for days. Only an object of another leader suggests that older segments were replaced.
    const oldest = writerOf(newest[0]!.name)
    if (names.every((name) => writerOf(name) >= oldest && writerOf(name) <= manifest.leaderEpoch)) return names
  }
  return await search(listed)
}

/**
 * A name contains only the epoch of the last record. The other epochs follow from the previous segment or from the log, if either has that
 * epoch. Otherwise a binary search in the object finds where each epoch starts.
 */
async function epochsOf(
  host: SearchHost,
  segment: RemoteSegment,
  previous: RemoteSegment | undefined,
): Promise<RemoteSegment['epochs']> {
  const { startOffset, endOffset } = segment
  const { leaderEpochs, logEndOffset } = host.partition.log
  const named = segmentInName(segment.name)
  if (named === null) return segment.epochs
  const lastEpoch = named.epochs[0]?.epoch
  if (lastEpoch === undefined) return []
  const single = [{ epoch: lastEpoch, startOffset }]
  if (lastEpoch === previous?.epochs.at(-1)?.epoch) return single
  const isInLog = named.endOffset <= logEndOffset && leaderEpochs.epochAt(named.endOffset - 1) === lastEpoch
  if (isInLog) return epochsBetween(leaderEpochs.entries, segment)
  const epochAt = async (offset: number): Promise<number> =>
    (await uploadedHeader(host, { segment, offset }))?.leaderEpoch ?? lastEpoch
  try {
    const epochs: { epoch: number; startOffset: number }[] = []
    for (let from = startOffset; from < endOffset; ) {
      const epoch = await epochAt(from)
      if (epoch >= 0) epochs.push({ epoch, startOffset: from })
      if (epoch >= lastEpoch) break
      from = await bisect(async (offset) => (await epochAt(offset)) > epoch, { from: from + 1, to: endOffset })
    }
    return epochs
  } catch (error) {
    if (error instanceof CorruptLogError) return single
    throw error
  }
}
