/** Reads what takeover.ts needs to know about the log and the objects. */
import { hasFailed, type ObjectEntry } from '@ottla/base/objects'
import { type BatchHeader, readBatchHeader } from '@ottla/protocol/records'
import { CorruptLogError, type ReadLease, readSegment } from '@ottla/storage'
import { type Manifest, parseObjectName, type RemoteSegment, segmentsBelow, segmentsFrom } from '@ottla/storage/remote'
import { reusesEpoch } from '../../legacy/reused-epochs.ts'
import type { RemoteParts } from './remote-parts.ts'
import type { TieredPartition } from './remote-records.ts'
import { disputedRange, isFiller, type TakeoverFacts } from './takeover.ts'

/**
 * The listing starts this many segments before the end of the manifest, so that its cost does not grow with the
 * partition.
 */
const LISTED_SEGMENTS_MAX = 500
const ONE_BATCH = { maxBytes: 1, minOneBatch: true }

/** See `RemoteLog`. */
export interface FactsHost {
  readonly partition: TieredPartition
  readonly parts: RemoteParts
  keyOf(name: string): string
  list(afterName?: string): AsyncIterable<readonly ObjectEntry[]>
}

export function summaryOf({ log, tiering }: TieredPartition): Pick<TakeoverFacts, 'log' | 'startOffset'> {
  const { logStartOffset: startOffset, logEndOffset: endOffset, leaderEpochs } = log
  return { log: { startOffset, endOffset, epochs: leaderEpochs.entries }, startOffset: tiering.knownStartOffset ?? 0 }
}

/** Rejects with ObjectStoreError and DiskError. */
export async function gatherFacts(
  host: FactsHost,
  manifest: Manifest | null,
): Promise<Pick<TakeoverFacts, 'manifest' | 'unlisted' | 'isDisputeEmpty' | 'isEpochReused'>> {
  const { rules, log } = host.partition
  const unlisted = rules.remote === null ? [] : await unlistedNames(host, manifest?.segments ?? [])
  const isRead = rules.remote !== null && manifest !== null && log.isUsable
  const batches = {
    local: (offset: number) => localBatch(host, offset),
    uploaded: (segment: RemoteSegment, offset: number) => uploadedBatch(host, { segment, offset }),
  }
  return {
    manifest,
    unlisted,
    isDisputeEmpty: isRead && (await isDisputeEmpty(host, manifest)),
    isEpochReused:
      isRead && (await reusesEpoch(host.partition, { manifest, summary: summaryOf(host.partition).log, batches })),
  }
}

/** Returns the names of the segment objects near or after the end of the list that are not in the list. */
export async function unlistedNames(host: FactsHost, segments: readonly RemoteSegment[]): Promise<string[]> {
  const newest = segments.slice(-LISTED_SEGMENTS_MAX)
  const listed = new Set(newest.map(({ name }) => name))
  const names: string[] = []
  for await (const page of host.list(newest.length < segments.length ? newest[0]!.name : '')) {
    for (const { key } of page) if (!listed.has(key) && parseObjectName(key)?.kind === 'segment') names.push(key)
  }
  return names
}

async function isDisputeEmpty(host: FactsHost, manifest: Manifest): Promise<boolean> {
  const range = disputedRange(summaryOf(host.partition).log, manifest)
  if (range === null) return false
  const offset = Math.max(range.from, host.partition.log.logStartOffset)
  if (((await localBatch(host, offset))?.baseOffset ?? Infinity) >= range.to) return true
  for (const segment of segmentsFrom(segmentsBelow(manifest.segments, range.to), offset)) {
    if (isFiller(segment)) continue
    const batch = await uploadedBatch(host, { segment, offset: segment.startOffset })
    if (batch === 'unreadable' || (batch?.baseOffset ?? Infinity) < segment.endOffset) return false
  }
  return true
}

/** The header of the log's first batch that ends at or after the offset. */
async function localBatch({ partition: { log } }: FactsHost, offset: number): Promise<BatchHeader | null> {
  return headerOf(await log.readRetained({ ...ONE_BATCH, offset, maxOffset: log.logEndOffset }))
}

async function uploadedBatch(
  host: FactsHost,
  { segment, offset }: { readonly segment: RemoteSegment; readonly offset: number },
): Promise<BatchHeader | 'unreadable' | null> {
  try {
    const opened = await host.parts.opened.open(host.keyOf(segment.name), segment)
    return headerOf(await readSegment(opened, { ...ONE_BATCH, offset, maxOffset: Infinity }, host.parts.readBlocks))
  } catch (error) {
    if (hasFailed(error, 'absent') || error instanceof CorruptLogError) return 'unreadable'
    throw error
  }
}

/** Returns the header of the first batch in the lease, and releases the lease. */
function headerOf(lease: ReadLease | null): BatchHeader | null {
  const header = lease === null || lease.bytes === 0 ? null : readBatchHeader(Buffer.concat(lease.parts), 0)
  lease?.release()
  return header
}
