/**
 * Pure functions that decide when the in-memory state of a share partition is stale, so that it must be closed and
 * loaded again.
 */
import type { Partition } from '../partition/partition.ts'
import type { StoredSharePartition } from './share-persister.ts'

export interface Leadership extends Pick<Partition, 'isLeader' | 'isOffline' | 'leaderEpoch'> {
  readonly storage: { readonly isStartUnknown: boolean }
}

/** `knownEpoch` is the last leader epoch in which the share partition was valid. */
export function mayKeepDelivering(
  { isLeader, isOffline, leaderEpoch, storage }: Leadership,
  knownEpoch: number,
): boolean {
  // If a leader epoch was skipped, another broker may have been the leader and delivered the same records.
  const hasLedSince = isLeader && leaderEpoch <= knownEpoch + 1
  return hasLedSince && !isOffline && !storage.isStartUnknown
}

/** Whether the stored state was reinitialized or deleted since it was loaded with `loadedEpoch`. */
export function wasReset(
  { stateEpoch, startOffset }: Pick<StoredSharePartition, 'stateEpoch' | 'startOffset'>,
  loadedEpoch: number,
): boolean {
  return stateEpoch !== loadedEpoch || startOffset < 0
}
