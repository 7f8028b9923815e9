/**
 * Tracks the leader epochs in which a replica must not lead, because its log has failed, was opened by an earlier process, or was copied
 * from another cluster.
 */

import type { PartitionImage } from '@ottla/metadata'
import type { LeaderEpochs } from '@ottla/storage'

export const NEVER_FAILED = -1

export class LeadingEpochs {
  #failed: number
  #copied: number
  readonly #leadsAfter: number

  /** `failed` is the leader epoch in which the log failed before it was reopened, or in which the broker stopped. */
  constructor(image: PartitionImage, { ofLog, failed }: { readonly ofLog: LeaderEpochs; readonly failed: number }) {
    this.#failed = failed
    this.#copied = copiedEpochOf(image, ofLog)
    this.#leadsAfter = image.replicas.length === 1 ? failed : Math.max(failed, this.#copied)
  }

  /** The leader epoch in which this log, or the one that it replaces, failed while there were other replicas; or NEVER_FAILED. */
  get failed(): number {
    return this.#failed
  }

  /** The latest leader epoch of another cluster that this log contains or is about to receive; or NEVER_FAILED. */
  get copied(): number {
    return this.#copied
  }

  /**
   * Whether the log was reopened during this leader epoch, after a failure or a broker restart. It may have lost unsynced records that
   * followers have, so this replica may lead only in a later epoch. The same holds for a log that was copied from another cluster. A sole
   * replica leads immediately.
   */
  mustWait({ leaderEpoch, replicas }: PartitionImage): boolean {
    return replicas.length > 1 && leaderEpoch <= this.#leadsAfter
  }

  logFailed(image: PartitionImage): void {
    this.#failed = failedEpochOf(image)
  }

  /** Called before the log receives a batch with this leader epoch of another cluster. */
  willCopy(epoch: number): void {
    this.#copied = Math.max(this.#copied, epoch)
  }
}

/**
 * This replica may have lost unsynced records that followers still have. If it led again in the same epoch, one offset could hold two
 * different records. A sole replica has no followers, so it may continue to lead. Replicas that are added later fetch the remaining
 * records.
 */
export function failedEpochOf({ replicas, leaderEpoch }: PartitionImage): number {
  return replicas.length === 1 ? NEVER_FAILED : leaderEpoch
}

/**
 * A log of this cluster has no higher epoch than its partition.
 *
 * If records of a lower epoch were appended after those of this one, replicas could not find where their logs diverge: all records would
 * appear to belong to the higher epoch. So the controller bumps the partition's epoch above it.
 */
function copiedEpochOf({ leaderEpoch }: PartitionImage, { latestEpoch }: LeaderEpochs): number {
  return latestEpoch > leaderEpoch ? latestEpoch : NEVER_FAILED
}
