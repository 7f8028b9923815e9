/**
 * In which leader epochs a replica may not lead, because its log has failed, was opened by an earlier process, or was copied from
 * another cluster.
 */

import type { PartitionImage } from '@ottla/metadata'
import type { LeaderEpochs } from '@ottla/storage'

export const NEVER_FAILED = -1

export class LeadingEpochs {
  #failed: number
  #copied: number
  readonly #leadsAfter: number

  /** `failed` is the leader epoch in which the log failed before it was opened again, or in which the broker stopped. */
  constructor(image: PartitionImage, { ofLog, failed }: { readonly ofLog: LeaderEpochs; readonly failed: number }) {
    this.#failed = failed
    this.#copied = copiedEpochOf(image, ofLog)
    this.#leadsAfter = image.replicas.length === 1 ? failed : Math.max(failed, this.#copied)
  }

  /** The leader epoch in which this log, or the one that it replaces, failed while there were other replicas; or NEVER_FAILED. */
  get failed(): number {
    return this.#failed
  }

  /** The latest leader epoch of another cluster that this log has, or is about to get; or NEVER_FAILED. */
  get copied(): number {
    return this.#copied
  }

  /**
   * Whether the log was opened again since the leader epoch began: after a failure, or at the start of the broker. Unsynced records
   * may be lost here while followers have them, so this replica leads in a later epoch only. The same holds for a log that was copied
   * from another cluster. The only replica leads at once.
   */
  mustWait({ leaderEpoch, replicas }: PartitionImage): boolean {
    return replicas.length > 1 && leaderEpoch <= this.#leadsAfter
  }

  logFailed(image: PartitionImage): void {
    this.#failed = failedEpochOf(image)
  }

  /** The log is about to get a batch of this leader epoch of another cluster. */
  willCopy(epoch: number): void {
    this.#copied = Math.max(this.#copied, epoch)
  }
}

/**
 * This replica may have lost records that were not synced, while followers still have them. If it led again in the same
 * epoch, the same offsets could hold two different records. A partition with a single replica has no followers, so its
 * replica may lead on. Replicas that are added later copy what is left.
 */
export function failedEpochOf({ replicas, leaderEpoch }: PartitionImage): number {
  return replicas.length === 1 ? NEVER_FAILED : leaderEpoch
}

/**
 * A log of this cluster has no later epoch than its partition.
 *
 * If records of an earlier epoch came behind those of this one, replicas could not find out where their logs differ: all of it would
 * seem to be of the later epoch. So the controller raises the partition's epoch above it.
 */
function copiedEpochOf({ leaderEpoch }: PartitionImage, { latestEpoch }: LeaderEpochs): number {
  return latestEpoch > leaderEpoch ? latestEpoch : NEVER_FAILED
}
