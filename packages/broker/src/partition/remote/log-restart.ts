/** Restarts a log after the uploaded records, with the leader epochs and producer state from the object store. */
import { DiskError } from '@ottla/base/disk'
import { hasFailed } from '@ottla/base/objects'
import { CorruptLogError, RemoteLogError } from '@ottla/storage'
import { epochsBelow, producersOf, type RemoteSegment } from '@ottla/storage/remote'
import { nameOf, placeOf } from './remote-errors.ts'
import type { History, TieredPartition } from './remote-records.ts'
import type { SearchHost } from './unlisted-segments.ts'

/** See `RemoteLog`. */
export interface RestartHost extends SearchHost {
  leads(leaderEpoch: number): boolean
}

/** Resets a leader's log to the end of the uploaded records, because it lacks committed records. Appends are blocked in the meantime. */
export async function restartLog(
  host: RestartHost,
  { segments, history }: { readonly segments: readonly RemoteSegment[]; readonly history: History },
  leaderEpoch: number,
): Promise<void> {
  const { partition, parts } = host
  const savedTo = await saveUnverified(host, segments, leaderEpoch).catch((error) => notSaved(host, error))
  host.assertLeads(leaderEpoch)
  if ((partition.leaderRole?.producersWaiting ?? 0) > 0) {
    throw new RemoteLogError(
      `Cannot reset the log of "${nameOf(host.partition)}" yet: producers are waiting for acknowledgements`,
    )
  }
  parts.logger[savedTo === null || partition.rules.mayLoseRecords ? 'warn' : 'error'](
    "A partition's local log is behind the object store, possibly due to a restore or a disk loss. The log will resume after the last remote record. Records that were not uploaded are lost",
    {
      event: 'tiering.log-restarted',
      ...placeOf(partition),
      localEndOffset: partition.log.logEndOffset,
      logEndOffset: history.startOffset,
      ...(savedTo !== null && { savedTo }),
    },
  )
  parts.probes?.reach('remote.log-restored-from-bucket')
  await partition.restartAfter(history)
  host.assertLeads(leaderEpoch)
  host.comparison.compare(segments)
}

/**
 * Saves the records of the log that the manifest may lack, and returns the path of the copy. They are usually uncommitted or expired, but
 * they may have been acknowledged after a restore.
 */
async function saveUnverified(
  host: RestartHost,
  segments: readonly RemoteSegment[],
  leaderEpoch: number,
): Promise<string | null> {
  const { partition } = host
  const { log, topicId, topicName, index } = partition
  if (log.logStartOffset === log.logEndOffset) return null
  const first = segments[0]!
  const sharedEnd = host.comparison.sharedEndOffset(segments)
  const unexpired = sharedEnd > first.startOffset ? sharedEnd : await firstUnexpiredOffset(partition, first)
  const offset = Math.max(Math.min(unexpired, sharedEnd), log.logStartOffset)
  const isWanted = (): boolean => host.leads(leaderEpoch)
  if (offset >= log.logEndOffset || !isWanted()) return null
  const reason = partition.rules.mayLoseRecords ? 'unclean-election' : 'possibly-committed'
  return await partition.truncatedRecords.save(log, { topicId, topicName, index, offset, reason, isWanted })
}

/**
 * Local records below the first uploaded segment cannot be compared. Such a record is considered expired if it may come from a backup
 * and is not newer than that segment. A diskless log is short, and its timestamps are in the object store, so all of it is saved.
 */
async function firstUnexpiredOffset(partition: TieredPartition, first: RemoteSegment): Promise<number> {
  const { log, rules, recoveredEndOffset } = partition
  if (rules.isDiskless) return log.logStartOffset
  const newer = await log.offsetForTimestamp(first.maxTimestamp + 1)
  return Math.min(newer?.offset ?? Infinity, recoveredEndOffset)
}

/** The partition is unavailable until its records are saved, unless the topic allows unclean elections and so prefers availability. */
function notSaved(host: RestartHost, error: unknown): null {
  if (!(error instanceof DiskError || error instanceof CorruptLogError)) throw error
  if (!host.partition.rules.mayLoseRecords) throw host.errors.unsaved(error)
  host.parts.logger.warn(
    'Cannot back up the local records that diverge from the object store. They will be discarded, because the topic allows unclean elections',
    { event: 'tiering.tail-not-saved', ...placeOf(host.partition), error },
  )
  return null
}

/** Returns the history for a log that starts after `last`, or null if the object of `last` does not exist. */
export async function historyAfter(
  host: RestartHost,
  segments: readonly RemoteSegment[],
  last: RemoteSegment,
): Promise<History | null> {
  try {
    const producers = await producersOf(host.parts.chunks, host.keyOf(last.name), last)
    return { startOffset: last.endOffset, epochs: epochsBelow(segments, last.endOffset), producers }
  } catch (error) {
    if (hasFailed(error, 'absent')) return null
    throw error
  }
}
