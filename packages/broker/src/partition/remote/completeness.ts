/**
 * Tracks whether a replica's log is complete: whether it has every record that an earlier leader may have uploaded to
 * the object store. The leader of a tiered partition is recovering while its log is not known to be complete
 * (README.md).
 *
 * Only committed records are uploaded, and a recovering leader serves no followers. So a log that has caught up with a
 * leader stays complete for as long as it is open, and its replica remains a candidate for clean elections.
 */
import type { PartitionImage } from '@ottla/metadata'
import { isTrusted } from '../leader/leader-role.ts'

export interface ImageChange {
  readonly before: PartitionImage
  readonly after: PartitionImage
  /** Whether this replica, as a follower in `before`, has reached its leader's high watermark. */
  readonly hasCaughtUp: boolean
}

export class Completeness {
  readonly #brokerId: number
  #isComplete: boolean

  /**
   * `isNew`: whether the partition was created with this log, which therefore comes from no backup and has missed no
   * leader.
   */
  constructor(brokerId: number, { isNew }: { readonly isNew: boolean }) {
    this.#brokerId = brokerId
    this.#isComplete = isNew
  }

  get isComplete(): boolean {
    return this.#isComplete
  }

  set(isComplete: boolean): void {
    this.#isComplete = isComplete
  }

  update({ before, after, hasCaughtUp }: ImageChange): void {
    const id = this.#brokerId
    const isNext = after.partitionEpoch === before.partitionEpoch + 1
    // The change that adds a replica to the ISR may also complete a reassignment, and elect that replica.
    const isReassigned = isNext && isReassigning(before) && !isReassigning(after)
    const hasJoined = after.isr.includes(id) && (after.isr.length > 1 || isReassigned)
    if (hasCaughtUp && (before.isr.includes(id) || hasJoined)) this.#isComplete = true
    // An unclean election leaves only the leader in the ISR. If images were skipped, this replica may have left the ISR
    // in between.
    const isElectedAlone = after.leader === id && after.leaderEpoch > before.leaderEpoch && after.isr.length === 1
    const isClean = isReassigned || (isNext && isTrusted(before, id))
    if (!isTrusted(after, id) || (isElectedAlone && !isClean)) this.#isComplete = false
  }
}

function isReassigning({ addingReplicas = [], removingReplicas = [] }: PartitionImage): boolean {
  return addingReplicas.length + removingReplicas.length > 0
}
