/**
 * Decides what a follower does with its leader's response for one partition. Performs no I/O. replica-fetcher.ts
 * carries it out.
 */
import { errorName } from '@ottla/protocol'
import type { FollowedPartition, FollowingLog, LeaderRange } from './followed-partition.ts'
import type { SessionEntry } from './replica-session.ts'

/**
 * - `stale`: the response is ignored, because the partition's leader epoch or log end offset has changed since the
 *   request;
 * - `unsynced`: an error or a divergence, while the log is still being fsynced. The fetch is repeated afterwards;
 * - `out of range`, `moved to tiered storage`: the log is reset to the leader's range;
 * - `rejected`: the log is unchanged, and the fetch is retried after a backoff;
 * - `diverged`: the log is truncated;
 * - `records`: the records are appended;
 * - `start moved`: there are no records, but the leader has deleted records that this log still has;
 * - `unchanged`: only the high watermark may have changed.
 */
export type FetchOutcome =
  | 'stale'
  | 'unsynced'
  | 'out of range'
  | 'moved to tiered storage'
  | 'rejected'
  | 'diverged'
  | 'records'
  | 'start moved'
  | 'unchanged'

interface FetchingPartition extends Pick<FollowedPartition, 'leaderEpoch' | 'storage'> {
  readonly followerRole: Pick<FollowingLog, 'fetchPosition'>
}

export interface FetchedPartition {
  readonly errorCode: number
  readonly logStartOffset: number
  /** Both fields are −1 unless the logs diverge. */
  readonly divergingEpoch: { readonly epoch: number; readonly endOffset: number }
  readonly records: Buffer | null
}

/**
 * The ListOffsets timestamps for the partition's start offset and for the leader's local log start offset. The two
 * offsets differ only with tiered storage.
 */
const EARLIEST = -2
const EARLIEST_LOCAL = -4
const LATEST = -1
/**
 * The timestamp for the first offset that is not in the object store yet. The leader returns −1 if it uploads nothing.
 */
const EARLIEST_PENDING_UPLOAD = -6

/** `sent` is the partition's entry in the request, or undefined if it has left the fetch session since. */
export function fetchOutcome(
  partition: FetchingPartition,
  sent: Pick<SessionEntry, 'currentLeaderEpoch' | 'fetchOffset'> | undefined,
  { errorCode, divergingEpoch, records, logStartOffset }: FetchedPartition,
): FetchOutcome {
  if (sent?.currentLeaderEpoch !== partition.leaderEpoch) return 'stale'
  const position = partition.followerRole.fetchPosition
  if (sent.fetchOffset !== position.fetchOffset) return 'stale'
  const hasDiverged = divergingEpoch.epoch >= 0 || divergingEpoch.endOffset >= 0
  if ((errorCode !== 0 || hasDiverged) && position.syncedOffset < position.fetchOffset) return 'unsynced'
  if (errorCode !== 0) {
    const error = errorName(errorCode)
    if (error === 'OFFSET_OUT_OF_RANGE') return 'out of range'
    const hasMoved = error === 'OFFSET_MOVED_TO_TIERED_STORAGE' && partition.storage.extendsBelowLog
    return hasMoved ? 'moved to tiered storage' : 'rejected'
  }
  if (hasDiverged) return 'diverged'
  if (records !== null && records.length > 0) return 'records'
  return logStartOffset > position.logStartOffset ? 'start moved' : 'unchanged'
}

/**
 * Whether the replica may start after the uploaded records (KIP-1023). As in Kafka, it must be empty. It must also be
 * outside the ISR, because a new partition's replicas are empty too, and their first records must not wait for a query.
 */
export function isNewTieredReplica(
  { storage, rules, image, followerRole }: Pick<FollowedPartition, 'rules' | 'image'> & FetchingPartition,
  brokerId: number,
): boolean {
  const isTiered = storage.extendsBelowLog && rules.isDiskless !== true
  return isTiered && followerRole.fetchPosition.fetchOffset === 0 && !image.isr.includes(brokerId)
}

/**
 * Returns the range to which the log is reset. `listOffset` asks the leader for the offset of a ListOffsets timestamp.
 */
export async function leaderRange(
  { storage: { extendsBelowLog } }: Pick<FollowedPartition, 'storage'>,
  listOffset: (timestamp: number) => Promise<number>,
  { skipsUploaded = false } = {},
): Promise<LeaderRange> {
  // Request the local log start offset only if this broker's metadata shows that the topic is tiered. Otherwise this
  // broker would mistake its own log start offset for the partition's start offset.
  const localStartOffset = await listOffset(extendsBelowLog ? EARLIEST_LOCAL : EARLIEST)
  const startOffset = skipsUploaded
    ? Math.max(localStartOffset, await listOffset(EARLIEST_PENDING_UPLOAD))
    : localStartOffset
  const partitionStartOffset = extendsBelowLog ? await listOffset(EARLIEST) : null
  return { startOffset, partitionStartOffset, endOffset: await listOffset(LATEST) }
}
