/**
 * Tracks a commit from the moment its offsets are chosen until its outcome is known. The outcome applies only to the
 * partition state at that moment. It does not affect a partition that was since revoked and reassigned, or the position
 * after a seek.
 */
import type { TransactionInput } from '../../client.ts'
import type { GroupOffsets, NewOffset } from './offset-requests.ts'
import type { OwnedPartition } from './owned-partition.ts'
import type { OwnedPartitions } from './owned-partitions.ts'
import type { PartitionProgress } from './partition-progress.ts'

/**
 * The source of the offsets. `processed`: the member's own progress. `given`: offsets that the application declares as
 * processed. The offsets of a `transaction` are also treated as declared.
 */
export type CommitKind = 'processed' | 'given' | 'transaction'

/** Describes a call to `transaction.sendOffsets`. */
export interface SendOffsets {
  /** Adds the offsets to the transaction. */
  readonly send: (group: GroupOffsets) => Promise<void>
  /** The offsets that the application passed explicitly. */
  readonly given: readonly NewOffset[] | undefined
  /** The offset after the record or batch that the application has named. */
  readonly named: NewOffset | undefined
  /** Whether the transaction is tied to this input. */
  readonly carries: (input: TransactionInput) => boolean
  /** Ties the consumer's records to the transaction's outcome, even if their offsets cannot be sent. */
  readonly carry: (input: TransactionInput) => void
}

/** A source of offsets for a transaction: either a consumer or a handler context. */
export interface OffsetSource {
  /** Resolves when the offsets have been added to the transaction. The transaction reports its outcome later. */
  commitInTransaction(sending: SendOffsets): Promise<PendingCommit>
}

interface Sent {
  readonly owned: OwnedPartition
  readonly progress: PartitionProgress
  readonly generation: number
}

export class PendingCommit {
  readonly #kind: CommitKind
  readonly #sent = new Map<NewOffset, Sent>()

  constructor(partitions: OwnedPartitions, { offsets, kind }: { offsets: readonly NewOffset[]; kind: CommitKind }) {
    this.#kind = kind
    for (const offset of offsets) {
      const owned = partitions.get(offset)
      if (owned === undefined) continue
      const { progress } = owned
      this.#sent.set(offset, { owned, progress, generation: progress.generation })
      progress.group.sending(offset.offset)
      if (kind === 'transaction') progress.group.transactionCount++
    }
  }

  /** Records that the coordinator has stored these offsets, or all offsets of the commit by default. */
  stored(some: readonly NewOffset[] = [...this.#sent.keys()]): void {
    const isDeclared = this.#kind !== 'processed'
    for (const one of some) {
      const sent = this.#sent.get(one)
      const { offset, leaderEpoch = -1 } = one
      sent?.progress.stored({ offset, leaderEpoch }, { generation: sent.generation, isDeclared })
      this.#complete(one)
    }
  }

  /** Records that the commit has failed. The remaining offsets may still have been stored. */
  markCommitInDoubt(): void {
    for (const [{ offset }, sent] of this.#sent) {
      sent.progress.markInDoubt(offset, sent)
    }
    this.aborted()
  }

  /** Records that the remaining offsets were definitely not stored. Idempotent. */
  aborted(): void {
    for (const offset of this.#sent.keys()) this.#complete(offset)
  }

  #complete(offset: NewOffset): void {
    const sent = this.#sent.get(offset)
    if (sent !== undefined && this.#kind === 'transaction') sent.progress.group.transactionCount--
    this.#sent.delete(offset)
  }
}
