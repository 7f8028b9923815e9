/** Decides how long compaction retains expired tombstones and markers for the other replicas of a partition. Pure. */
import type { WithProbes } from '@ottla/base/probes'
import { DAY_MS } from '@ottla/base/time'

/** The maximum age of the metadata image on a broker with a live session. */
const IMAGE_AGE_MS_MAX = 10_000
/**
 * The additional time beyond `delete.retention.ms` for which tombstones are retained for offline replicas. Three days
 * allow for an outage over a long weekend.
 */
const OFFLINE_RETENTION_MS = 3 * DAY_MS

export interface ReplicatedPartition {
  readonly image: { readonly replicas: readonly number[] }
  readonly areAllInSync: boolean
  /** Null on a follower. */
  readonly leaderRole: { readonly isAnyCatchingUp: boolean } | null
}

/**
 * Returns the latest delete horizon whose tombstones and markers may be removed. Each replica compacts its own log, and
 * a replica that has missed a tombstone never receives it later. Tombstones are therefore retained while a replica is
 * out of sync. In-sync replicas have all committed records, which include every record that is compacted.
 *
 * This broker may observe an ISR shrink with a delay. That is safe: records committed since then have a delete horizon
 * later than the ISR change, so they do not expire before the image reflects the change.
 *
 * Tombstones are not retained indefinitely for an offline replica. If the replica returns after tombstones that it
 * needs were removed, the leader forces the replica to refetch the partition from the start (`LeaderRole.needsReset`).
 * Tombstones are retained while a replica is catching up, because the replica would otherwise reset its log repeatedly.
 */
export function tombstonesDueMs(partition: ReplicatedPartition, nowMs: number, { probes }: WithProbes): number {
  if (partition.image.replicas.length === 1) return nowMs
  if (partition.areAllInSync) return nowMs - (probes?.knob('cleaner.image-age-ms') ?? IMAGE_AGE_MS_MAX)
  if (partition.leaderRole?.isAnyCatchingUp) return Number.NEGATIVE_INFINITY
  return nowMs - (probes?.knob('cleaner.kept-for-absent-ms') ?? OFFLINE_RETENTION_MS)
}
