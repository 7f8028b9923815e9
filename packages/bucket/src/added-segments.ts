/**
 * The small segments that the bucket commands add to a partition: fillers for lost offsets, and transaction markers.
 */

import { randomUuid } from '@ottla/base'
import { bytesSource } from '@ottla/base/objects'
import { BATCH_OVERHEAD, BatchBuilder, buildEndTransactionBatch, emptiedBatch } from '@ottla/protocol/records'
import { epochsBetween, type RemoteSegment, segmentFrom, segmentName } from '@ottla/storage/remote'
import type { BucketAccess } from './access.ts'
import { type OpenTransaction, openTransactions } from './open-transactions.ts'
import { type OffsetRange, type RecoveredPartition, writerEpochOf } from './segment-chain.ts'

export interface AddedSegment {
  readonly segment: RemoteSegment
  readonly content: Buffer
}

/**
 * Creates a segment without records. Consumers skip its offsets as they skip compacted ones. It has markers for the
 * transactions whose own marker may be lost, because a mirror would otherwise leave them open, or complete them with
 * the marker of the producer's next transaction.
 */
export async function fillerFor(
  access: BucketAccess,
  { partition, range }: { readonly partition: RecoveredPartition; readonly range: OffsetRange },
): Promise<AddedSegment> {
  const { startOffset, endOffset } = range
  const listed = partition.folder.manifest?.segments ?? []
  const before = partition.segments.findLast((one) => one.endOffset <= startOffset)
  const known = [...(before?.epochs ?? []), ...listed.flatMap((one) => (one.endOffset > startOffset ? one.epochs : []))]
  const epochs = epochsBetween(known, range).filter(({ epoch }, at, all) => epoch !== all[at - 1]?.epoch)
  const builder = new BatchBuilder()
  builder.append({ timestampMs: -1, key: null, value: null })
  const batch = builder.build({ baseOffset: endOffset - 1, leaderEpoch: epochs.at(-1)?.epoch ?? -1 })
  const lost = segmentFrom(listed, startOffset)
  const leaderEpoch = Math.max(before ? writerEpochOf(before) : 0, epochs.at(-1)?.epoch ?? 0)
  const entry = { ...range, epochs, retentionTimeMs: (before ?? lost)?.retentionTimeMs ?? 0 }
  const markers = markersFor(await endingIn(access, { partition, range }), { startOffset, epochs })
  const batches = startOffset + markers.length < endOffset ? [...markers, emptiedBatch(batch)] : markers
  return segmentOf(Buffer.concat(batches), { ...entry, leaderEpoch, random: randomUuid(access.random) })
}

/**
 * Returns the transactions that need a marker in a lost range, at most one per offset. The original offset of a commit
 * marker is unknown, but a duplicate marker is harmless. Aborted transactions come first, so that they always fit.
 */
async function endingIn(
  access: BucketAccess,
  { partition, range }: { readonly partition: RecoveredPartition; readonly range: OffsetRange },
): Promise<[number, OpenTransaction][]> {
  const segments = partition.segments.filter((one) => one.endOffset <= range.startOffset)
  const open = [...(await openTransactions(access, { folder: partition.folder, segments }))]
  const keptFrom = range.endOffset < partition.endOffset ? range.endOffset : Number.POSITIVE_INFINITY
  const aborted = open.filter(([, { abortOffset }]) => abortOffset !== null && abortOffset < keptFrom)
  const committed = open.filter(([, { abortOffset }]) => abortOffset === null)
  return [...aborted, ...committed].slice(0, range.endOffset - range.startOffset)
}

/** The markers have no timestamp, by which a leader recognizes a filler. */
function markersFor(
  transactions: readonly [number, OpenTransaction][],
  { startOffset, epochs }: Pick<RemoteSegment, 'startOffset' | 'epochs'>,
): Buffer[] {
  return transactions.map(([producerId, { abortOffset, ...producer }], at) => {
    const baseOffset = startOffset + at
    const leaderEpoch = epochs.findLast((one) => one.startOffset <= baseOffset)?.epoch ?? -1
    const position = { baseOffset, leaderEpoch, timestampMs: -1 }
    return Buffer.from(buildEndTransactionBatch({ producerId, commit: abortOffset === null, ...producer, ...position }))
  })
}

/**
 * Whether the segment has one offset and no record, like the placeholder segment for a partition whose records have all
 * expired.
 */
export function isPlaceholder({ startOffset, endOffset, sizes }: RemoteSegment): boolean {
  return endOffset === startOffset + 1 && sizes.log === BATCH_OVERHEAD
}

/**
 * Creates the markers for transactions that are still open at the end of the last segment. Returns null if there is
 * none.
 */
export async function closingMarkers(
  access: BucketAccess,
  partition: RecoveredPartition,
): Promise<AddedSegment | null> {
  const { segments, endOffset } = partition
  const last = segments.at(-1)
  if (last === undefined || last.endOffset < endOffset) return null
  const { retentionTimeMs } = last
  const open = await openTransactions(access, partition)
  if (open.size === 0) return null
  const range = { startOffset: endOffset, endOffset: endOffset + open.size }
  const epochs = epochsBetween(last.epochs, range)
  const markers = markersFor([...open], { startOffset: endOffset, epochs })
  const naming = { leaderEpoch: writerEpochOf(last), random: randomUuid(access.random) }
  return segmentOf(Buffer.concat(markers), { ...range, epochs, retentionTimeMs, ...naming })
}

/**
 * Builds a segment from batches. It has no indexes, because the batches have no timestamps and are too few to need an
 * offset index.
 */
function segmentOf(
  content: Buffer,
  options: OffsetRange & Pick<RemoteSegment, 'epochs' | 'retentionTimeMs'> & { leaderEpoch: number; random: string },
): AddedSegment {
  const { leaderEpoch, random, ...given } = options
  const sizes = { log: content.length, offsetIndex: 0, timeIndex: 0, aborted: 0, producers: 0 }
  const entry = { ...given, baseOffset: given.startOffset, maxTimestamp: -1, sizes }
  return { segment: { name: segmentName(entry, { leaderEpoch, random }), ...entry }, content }
}

/** Stores the added segments under the prefix, and returns all segments in offset order. */
export async function storeAdded(
  { store, signal }: BucketAccess,
  options: {
    readonly prefix: string
    readonly added: readonly AddedSegment[]
    readonly others: readonly RemoteSegment[]
  },
): Promise<RemoteSegment[]> {
  const { prefix, added, others } = options
  for (const { segment, content } of added) await store.put(prefix + segment.name, bytesSource(content), { signal })
  return [...others, ...added.map(({ segment }) => segment)].sort((left, right) => left.startOffset - right.startOffset)
}

/** The highest leader epoch found in the partition's objects. */
export function latestEpochOf({ folder, segments }: RecoveredPartition): number {
  const latest = (max: number, one: RemoteSegment): number =>
    Math.max(max, writerEpochOf(one), one.epochs.at(-1)?.epoch ?? 0)
  return segments.reduce(latest, folder.manifest?.leaderEpoch ?? 0)
}
