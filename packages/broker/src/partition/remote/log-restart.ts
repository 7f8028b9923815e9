/** Restarts a log after the uploaded records, with the leader epochs and producer state from the object store. */
import { DiskError } from '@ottla/base/disk'
import { hasFailed } from '@ottla/base/objects'
import { CorruptLogError, RemoteLogError } from '@ottla/storage'
import { epochsBelow, producersOf, type RemoteSegment } from '@ottla/storage/remote'
import type { History } from '../partition-storage.ts'
import { nameOf, partitionFields, type RemoteErrors } from './remote-errors.ts'
import type { RemoteParts } from './remote-parts.ts'
import type { TieredPartition } from './remote-records.ts'

/** See `RemoteLog`. */
export interface RestartHost {
  readonly partition: TieredPartition
  readonly parts: RemoteParts
  readonly errors: RemoteErrors
  keyOf(name: string): string
  leads(leaderEpoch: number): boolean
  assertLeads(leaderEpoch: number): void
}

/** See `TakeoverPlan`. */
interface Restart {
  readonly segments: readonly RemoteSegment[]
  readonly offset: number
  readonly sharedEndOffset: number
}

/**
 * Resets a leader's log to the end of the manifest, because it lacks committed records. The leader is recovering from
 * now on.
 */
export async function restartLog(host: RestartHost, restart: Restart, leaderEpoch: number): Promise<void> {
  const { partition, parts } = host
  partition.tiering.recovery.begin()
  const last = restart.segments.at(-1)
  const empty = { startOffset: restart.offset, epochs: [], producers: null }
  const history = last === undefined ? empty : await historyAfter(host, restart.segments, last)
  host.assertLeads(leaderEpoch)
  // Without the producer state, the log would accept duplicates. The object may be restorable, so the operator decides.
  if (history === null) throw host.errors.lastMissing(last!, host.keyOf(last!.name))
  const savedTo = await saveTail(host, restart, leaderEpoch).catch((error) => notSaved(host, error))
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
      ...partitionFields(partition),
      localEndOffset: partition.log.logEndOffset,
      logEndOffset: history.startOffset,
      ...(savedTo !== null && { savedTo }),
    },
  )
  parts.probes?.reach('remote.log-restored-from-bucket')
  await partition.tiering.recovery.restartAfter(history)
  host.assertLeads(leaderEpoch)
}

/**
 * Saves the records that differ from the uploaded ones, as a follower does before it truncates, and returns the path of
 * the copy. Records below the first uploaded segment have expired, unless they are newer than that segment.
 */
async function saveTail(host: RestartHost, restart: Restart, leaderEpoch: number): Promise<string | null> {
  const { partition } = host
  const { log, topicId, topicName, index, rules } = partition
  const [{ sharedEndOffset }, first] = [restart, restart.segments[0]]
  const isBelow = first !== undefined && sharedEndOffset <= first.startOffset && !rules.isDiskless
  const newer = isBelow ? await log.offsetForTimestamp(first.maxTimestamp + 1) : null
  const offset = Math.max(Math.min(sharedEndOffset, newer?.offset ?? Infinity), log.logStartOffset)
  if (offset >= log.logEndOffset) return null
  const isWanted = (): boolean => host.leads(leaderEpoch)
  const reason = partition.rules.mayLoseRecords ? 'unclean-election' : 'possibly-committed'
  return await partition.truncatedRecords.save(log, { topicId, topicName, index, offset, reason, isWanted })
}

/**
 * The partition is unavailable until its records are saved, unless the topic allows unclean elections and so prefers
 * availability.
 */
function notSaved(host: RestartHost, error: unknown): null {
  if (!(error instanceof DiskError || error instanceof CorruptLogError)) throw error
  if (!host.partition.rules.mayLoseRecords) throw host.errors.unsaved(error)
  host.parts.logger.warn(
    'Cannot back up the local records that diverge from the object store. They will be discarded, because the topic allows unclean elections',
    { event: 'tiering.tail-not-saved', ...partitionFields(host.partition), error },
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
