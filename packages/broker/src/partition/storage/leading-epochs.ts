/**
 * Tracks the leader epochs in which a replica must not lead, because its log has failed, was opened by an earlier
 * process, or was imported from another cluster.
 */

import type { PartitionImage } from '@ottla/metadata'
import type { LeaderEpochs } from '@ottla/storage'

export const NEVER_FAILED = -1

export interface EpochPorts {
  readonly brokerId: number
  /** Called when the controller must bump the leader epoch of a partition that this broker leads. */
  readonly epochNeeded: () => void
}

interface LeadingEpochsOptions {
  readonly ports: EpochPorts
  readonly ofLog: LeaderEpochs
  /** The leader epoch in which the log failed before it was reopened, or in which the broker stopped. */
  readonly failed: number
}

export class LeadingEpochs {
  readonly #partition: { readonly image: PartitionImage }
  readonly #ports: EpochPorts
  readonly #leadsAfter: number
  #failed: number
  #copied: number

  constructor(partition: { readonly image: PartitionImage }, { ports, ofLog, failed }: LeadingEpochsOptions) {
    const { image } = partition
    this.#partition = partition
    this.#ports = ports
    this.#failed = failed
    this.#copied = copiedEpochOf(image, ofLog)
    this.#leadsAfter = image.replicas.length === 1 ? failed : Math.max(failed, this.#copied)
  }

  /**
   * The leader epoch in which the log failed, either before or after it was reopened. NEVER_FAILED if it has not
   * failed, or if this was the sole replica.
   */
  get failed(): number {
    return this.#failed
  }

  /**
   * The highest leader epoch that this log has imported, or is about to import, from another cluster. NEVER_FAILED if
   * there is none.
   */
  get copied(): number {
    return this.#copied
  }

  /**
   * Whether this broker is the assigned leader, but must wait for a later leader epoch before it leads. This is the
   * case if the log was reopened during this epoch, after a failure or a broker restart, because it may have lost
   * unsynced records that followers have. It is also the case for a log that was imported from another cluster. A sole
   * replica never waits.
   */
  get awaitsBump(): boolean {
    const { leader, leaderEpoch, replicas } = this.#partition.image
    return leader === this.#ports.brokerId && replicas.length > 1 && leaderEpoch <= this.#leadsAfter
  }

  /** Whether this broker is the assigned leader, but its leader epoch does not exceed `copied` yet. */
  get isBelowCopied(): boolean {
    const { leader, leaderEpoch } = this.#partition.image
    return leader === this.#ports.brokerId && leaderEpoch <= this.#copied
  }

  logFailed(): void {
    this.#failed = failedEpochOf(this.#partition.image)
  }

  /**
   * Called when the object store or a batch to be copied has this leader epoch, either from another cluster or from
   * before a metadata restore. If this broker is the leader, the controller bumps the partition's leader epoch above
   * it.
   */
  needAbove(epoch: number): void {
    this.#copied = Math.max(this.#copied, epoch)
    if (this.isBelowCopied) this.#ports.epochNeeded()
  }
}

/**
 * Returns the leader epoch in which a replica whose log has failed must not lead again. The replica may have lost
 * unsynced records that followers still have. If it became leader again in the same epoch, one offset could hold two
 * different records. A sole replica has no followers, so it may continue to lead. Replicas that are added later fetch
 * the remaining records.
 */
export function failedEpochOf({ replicas, leaderEpoch }: PartitionImage): number {
  return replicas.length === 1 ? NEVER_FAILED : leaderEpoch
}

/**
 * Detects a log that was imported from another cluster: a log of this cluster never has a higher leader epoch than its
 * partition.
 *
 * If records with a lower epoch were appended to such a log, replicas could not find where their logs diverge, because
 * all records would appear to belong to the higher epoch. The controller therefore bumps the partition's leader epoch
 * above the log's.
 */
function copiedEpochOf({ leaderEpoch }: PartitionImage, { latestEpoch }: LeaderEpochs): number {
  return latestEpoch > leaderEpoch ? latestEpoch : NEVER_FAILED
}
