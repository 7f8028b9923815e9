/**
 * Tracks the leader epochs in which a replica must not lead, because its log has failed, was opened by an earlier process, or was imported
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

  /**
   * The leader epoch in which the log failed, either before or after it was reopened. NEVER_FAILED if it has not failed, or if this was the
   * sole replica.
   */
  get failed(): number {
    return this.#failed
  }

  /** The highest leader epoch that this log has imported, or is about to import, from another cluster. NEVER_FAILED if there is none. */
  get copied(): number {
    return this.#copied
  }

  /**
   * Whether the replica must wait for a later leader epoch before it leads. This is the case if the log was reopened during this epoch,
   * after a failure or a broker restart, because it may have lost unsynced records that followers have. It is also the case for a log that
   * was imported from another cluster. A sole replica never waits.
   */
  mustWait({ leaderEpoch, replicas }: PartitionImage): boolean {
    return replicas.length > 1 && leaderEpoch <= this.#leadsAfter
  }

  logFailed(image: PartitionImage): void {
    this.#failed = failedEpochOf(image)
  }

  /** Called before a batch from another cluster is appended, with that batch's leader epoch. */
  willCopy(epoch: number): void {
    this.#copied = Math.max(this.#copied, epoch)
  }
}

/**
 * Returns the leader epoch in which a replica whose log has failed must not lead again. The replica may have lost unsynced records that
 * followers still have. If it became leader again in the same epoch, one offset could hold two different records. A sole replica has no
 * followers, so it may continue to lead. Replicas that are added later fetch the remaining records.
 */
export function failedEpochOf({ replicas, leaderEpoch }: PartitionImage): number {
  return replicas.length === 1 ? NEVER_FAILED : leaderEpoch
}

/**
 * Detects a log that was imported from another cluster: a log of this cluster never has a higher leader epoch than its partition.
 *
 * If records with a lower epoch were appended to such a log, replicas could not find where their logs diverge, because all records would
 * appear to belong to the higher epoch. The controller therefore bumps the partition's leader epoch above the log's.
 */
function copiedEpochOf({ leaderEpoch }: PartitionImage, { latestEpoch }: LeaderEpochs): number {
  return latestEpoch > leaderEpoch ? latestEpoch : NEVER_FAILED
}
