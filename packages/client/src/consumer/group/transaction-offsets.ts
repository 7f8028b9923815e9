/**
 * Selects and sends the offsets that a transaction commits for a group member.
 *
 * Each offset has only one writer at a time. The transaction of a handler call therefore includes only the offset of
 * its own partition, and only a member that processes one partition at a time sends the offsets of all partitions.
 * Offsets are rejected if their partition has moved to another member. The offsets cover exactly the records that were
 * processed at the time of the call, and the work that it names. If the transaction may have the output of other
 * records, or these can no longer be committed, the call rejects.
 */
import { pause } from '@ottla/base/time'
import { ProtocolError } from '@ottla/protocol'
import type { Client, TransactionInput } from '../../client.ts'
import { UsageError } from '../../errors.ts'
import { backoffMs } from '../../retry.ts'
import type { Deliveries } from './deliveries.ts'
import type { NamedWork } from './delivery.ts'
import { type GroupPartition, groupError, lostError, type MemberIdentity, partitionKey } from './membership.ts'
import type { OffsetCommits } from './offset-commits.ts'
import type { NewOffset } from './offset-requests.ts'
import type { OwnedPartition } from './owned-partition.ts'
import type { OwnedPartitions } from './owned-partitions.ts'
import { PendingCommit, type SendOffsets } from './pending-commit.ts'

/**
 * The maximum number of attempts for a commit that the group rejects because of a stale generation or a deleted topic.
 */
const STALE_COMMITS_MAX = 5

export interface TransactionOffsetsOptions {
  readonly client: Client
  readonly group: string
  readonly isAutoCommitted: boolean
  readonly partitions: OwnedPartitions
  readonly deliveries: Deliveries
  readonly commits: OffsetCommits
  readonly identity: () => MemberIdentity
  /** Whether the caller is a rebalance callback. */
  readonly isInCallback: () => boolean
  readonly isLeaving: () => boolean
  readonly signal: AbortSignal
}

/** Returns the offsets for one attempt. Throws ProtocolError if the member has lost their partition. */
type Choose = (attempt: { readonly hasAllTopics: boolean }) => readonly (NewOffset | null)[]

export class TransactionOffsets {
  readonly #options: TransactionOffsetsOptions
  readonly #allPartitions = this.#inputOf(null, () => this.#options.partitions.all)

  constructor(options: TransactionOffsetsOptions) {
    this.#options = options
  }

  /**
   * Called when a loop requests a record. If it runs inside a transaction, that has the record's output, also if it
   * aborts before it has sent any offsets.
   */
  loopReads(): void {
    for (const carry of this.#options.client.openTransactions) carry(this.#allPartitions)
  }

  /** Sends the offset after one record or batch. */
  async ofWork(work: NamedWork, sending: SendOffsets): Promise<PendingCommit> {
    const { owned } = work.delivery
    this.#checkUsage(sending)
    this.#carry(sending, { work, partitions: () => [owned] })
    if (sending.given === undefined) this.#checkNoneIsDiscarded([owned])
    return await this.#commit(sending, () => {
      if (!this.#options.partitions.has(owned)) throw this.#lost(owned)
      return [this.#offsetOf(work, sending)]
    })
  }

  /** Sends the offsets of all processed records, and of the work that the call names. */
  async ofMember(sending: SendOffsets): Promise<PendingCommit> {
    const { partitions, deliveries, isInCallback } = this.#options
    this.#checkUsage(sending)
    const work = this.#namedWork(sending)
    if (work !== null && deliveries.reader.concurrency > 1 && !isInCallback()) return await this.ofWork(work, sending)
    this.#carry(sending, { work, partitions: () => partitions.all })
    // Only the handler or loop body whose transaction was aborted can still retry it.
    if (isInCallback()) deliveries.rewinds.rewindIdle()
    if (sending.given === undefined) {
      this.#checkNoneIsDiscarded(partitions.all)
      this.#checkNoneIsUnnamed(work)
      this.#checkNoneIsRewound()
    }
    // Another handler's open transaction, on another producer, may contain a later offset, which this transaction would
    // overwrite.
    const isSuperseded = (owned: OwnedPartition): boolean =>
      owned.progress.isBehindTransaction && deliveries.inProgress.includes(owned)
    // The offsets are captured now, because handlers may process more records between two attempts, and the transaction
    // does not contain the output of those records.
    const atCall = partitions.all.map((owned) => ({
      owned,
      offset: isSuperseded(owned) ? null : owned.uncommitted(),
      generation: owned.progress.generation,
      hasRecords: owned.progress.hasUncommittedRecords,
    }))
    return await this.#commit(sending, ({ hasAllTopics }) => {
      const { handedOver } = partitions
      // Only `onRevoked` may still commit a revoked partition. Any other caller cannot know whether `onRevoked` has
      // discarded the output.
      const isRevoking =
        handedOver !== null && partitions.has(handedOver) && !handedOver.hasAbortedWork && isInCallback()
      const gone = deliveries.inProgress.find((owned) => !partitions.has(owned)) ?? (isRevoking ? null : handedOver)
      partitions.handedOver = null
      if (gone !== null) throw this.#lost(gone)
      return atCall.map(({ owned, offset, generation, hasRecords }) => {
        if (!partitions.has(owned)) return null
        if (owned === work?.delivery.owned) return this.#offsetOf(work, sending)
        if (owned.progress.generation === generation) return hasAllTopics || hasRecords ? offset : null
        if (hasRecords && sending.given === undefined) throw this.#moved(owned)
        return null
      })
    })
  }

  /**
   * Returns the record or batch that the call names. A transaction inside which a loop has read names that loop's
   * record, because the two share their outcome.
   */
  #namedWork({ named, given, carries }: SendOffsets): NamedWork | null {
    const { deliveries } = this.#options
    if (named === undefined) {
      const { ofLoop: delivery } = deliveries
      const nextOffset = delivery?.progress.yieldedOffset ?? null
      if (nextOffset === null || given !== undefined || !carries(this.#allPartitions)) return null
      return { delivery: delivery!, nextOffset, isRunning: true }
    }
    const { loopExit } = deliveries
    const isExit =
      loopExit?.nextOffset === named.offset && partitionKey(loopExit.delivery.owned) === partitionKey(named)
    const work = isExit ? loopExit : deliveries.find(named)
    if (work !== null) return work
    throw this.#misused(
      `the record at offset ${named.offset - 1} of "${named.topic}-${named.partition}" is not in progress; pass explicit offsets`,
    )
  }

  /**
   * Returns the offset after the work. After a seek, this is the new position, or null if that is already committed.
   * Later records may advance it once the work has ended.
   */
  #offsetOf({ delivery, nextOffset: offset, isRunning }: NamedWork, { given }: SendOffsets): NewOffset | null {
    const { owned, lease, generation, isGivenUp } = delivery
    if (isGivenUp) throw this.#lost(owned)
    if (owned.progress.generation === generation) return owned.offsetAt({ offset, leaderEpoch: lease.leaderEpoch })
    if (given === undefined && !isRunning) throw this.#moved(owned)
    return owned.uncommitted()
  }

  /**
   * Outside a handler or loop body, explicit offsets belong to an application that keeps its output for a retry. A
   * transaction may be that of a loop's body if it covers the loop's record, or aborts before that record is finished.
   */
  #carry(
    { carry, given }: SendOffsets,
    { work, partitions }: { work: NamedWork | null; partitions: () => OwnedPartition[] },
  ): void {
    const { deliveries } = this.#options
    if (given === undefined) return carry(this.#inputOf(work, partitions))
    const ofGiven = (): OwnedPartition[] => this.#options.partitions.find(given)
    const call = work ?? deliveries.ofCaller
    if (call?.isRunning === true) return carry(this.#inputOf(call, ofGiven))
    const progress = deliveries.ofLoop?.progress
    const nextOffset = progress?.yieldedOffset ?? null
    if (nextOffset === null) return
    const isCovered = given.some((one) => deliveries.find(one) !== null)
    carry(this.#inputOf(null, () => (isCovered || progress!.yieldedOffset === nextOffset ? ofGiven() : [])))
  }

  /** A handler can be aborted after it has sent its offsets, so the transaction checks that again before it commits. */
  #inputOf(work: NamedWork | null, carried: () => OwnedPartition[]): TransactionInput {
    const running = work?.isRunning === true && this.#options.deliveries.reader.callsHandlers ? work.delivery : null
    return {
      check: () => {
        if (running?.isGivenUp === true) throw this.#lost(running.owned)
      },
      abort: () => {
        for (const { progress } of carried()) progress.transactionAborted()
      },
      rewind: () =>
        this.#options.deliveries.rewinds.add(
          carried().filter(({ progress }) => progress.needsRewind),
          { isOfHandler: running !== null },
        ),
    }
  }

  /** Rejects a transaction that may contain the output of records which an aborted one has taken back. */
  #checkNoneIsRewound(): void {
    const { group, deliveries } = this.#options
    const rewound = deliveries.rewinds.takeDoubtful()
    if (rewound === undefined) return
    throw groupError(
      `commit offsets of group "${group}"`,
      'ILLEGAL_GENERATION',
      `an aborted transaction has rewound "${rewound.topic}-${rewound.partition}"; discard the buffered output, because its records are delivered again`,
    )
  }

  #checkUsage({ given }: SendOffsets): void {
    const { isAutoCommitted, deliveries } = this.#options
    const { isKeyed } = deliveries.reader
    if (isAutoCommitted) throw this.#misused('join with autoCommit: false')
    if (!isKeyed || given !== undefined) return
    const reason = 'with concurrency { keys }, records complete out of order, which a single offset cannot represent'
    throw this.#misused(`${reason}; set concurrency to a number of partitions`)
  }

  /**
   * Rejects a transaction that may have the output of an unfinished record, because a wrong guess would duplicate or lose
   * that record. Two callers cannot be its handler or loop body: the callback of a rebalance, and code outside
   * concurrent handlers, which could never commit if it had to wait for all of them. A member that has left fails with
   * its own error.
   */
  #checkNoneIsUnnamed(work: NamedWork | null): void {
    const { deliveries, isInCallback, isLeaving, signal } = this.#options
    const exited = deliveries.loopExit?.delivery.owned
    if (exited !== undefined && work === null)
      throw this.#misused(
        `a loop has exited at a record of "${exited.topic}-${exited.partition}", which will be delivered again; ` +
          'call sendOffsets before you break, or name that record: sendOffsets(consumer, record)',
      )
    const isOutside = isInCallback() ? !isLeaving() : deliveries.reader.concurrency > 1 && deliveries.ofCaller === null
    const owned = deliveries.unnamed.find((one) => one !== work?.delivery && !one.isGivenUp)?.owned
    if (owned === undefined || isOutside || signal.aborted) return
    throw this.#misused(
      `a record of "${owned.topic}-${owned.partition}" is in progress; if the transaction has its output, name that ` +
        'record or batch: sendOffsets(consumer, record). Otherwise pass explicit offsets',
    )
  }

  /**
   * Rejects a commit of partitions whose output may have been discarded. The member owns a partition until `onRevoked`
   * has returned, and only that callback knows whether the output for the partition's records was discarded.
   */
  #checkNoneIsDiscarded(partitions: readonly OwnedPartition[]): void {
    if (this.#options.isInCallback()) return
    for (const owned of partitions)
      if (owned.isNotified && owned.progress.hasUncommittedRecords) throw this.#lost(owned)
  }

  /**
   * Sends the offsets. After a rebalance, the coordinator may have a newer generation or epoch than the member, so a
   * rejected commit is retried with the new generation or epoch if the member still owns its partitions. If a topic was
   * deleted, its partitions without processed records must not block the commit of the other partitions.
   */
  async #commit({ send, given }: SendOffsets, choose: Choose): Promise<PendingCommit> {
    const { client, group, partitions, deliveries, commits, identity, signal } = this.#options
    const { backoff, ports } = client
    let hasAllTopics = true
    for (let failures = 1; ; failures++) {
      // The offsets are chosen again for each attempt, because another member may now own a partition and may have
      // committed later offsets.
      const chosen = choose({ hasAllTopics })
      const { memberId, epoch: generation, groupInstanceId } = identity()
      // The signal is checked as well, because a static member keeps its generation after it leaves.
      if (generation <= 0 || signal.aborted) throw this.#lost(null)
      const { valid, stale } = partitions.classify(given ?? [], { kind: 'transaction', aborted: deliveries.aborted })
      if (stale[0] !== undefined) throw this.#lost(stale[0])
      const offsets = given === undefined ? chosen.filter((one) => one !== null) : valid
      const pending = new PendingCommit(partitions, { offsets, kind: 'transaction' })
      try {
        // Earlier commits must finish first, because a commit that arrived later would overwrite the transaction's
        // offsets.
        await commits.underWay
        await send({ group, memberId, generation, groupInstanceId, offsets })
        return pending
      } catch (error) {
        pending.aborted()
        const reason = error instanceof ProtocolError ? error.error : null
        if (reason === 'UNKNOWN_TOPIC_OR_PARTITION' || reason === 'UNKNOWN_TOPIC_ID') hasAllTopics = false
        else if (reason !== 'ILLEGAL_GENERATION' && reason !== 'STALE_MEMBER_EPOCH') throw error
        if (failures === STALE_COMMITS_MAX) throw error
        // If the member leaves meanwhile, the next attempt reports the lost partitions, as any commit after `leave`
        // does.
        await pause(backoffMs(failures, { backoff, random: ports.random }), { timers: ports.timers, signal })
      }
    }
  }

  #misused(reason: string): UsageError {
    return new UsageError(`Cannot send offsets of group "${this.#options.group}" to a transaction: ${reason}`)
  }

  #moved({ topic, partition }: GroupPartition): ProtocolError {
    const what = `commit offsets of group "${this.#options.group}"`
    return groupError(
      what,
      'ILLEGAL_GENERATION',
      `the position in "${topic}-${partition}" was reset before the offsets were sent`,
    )
  }

  #lost(topicPartition: GroupPartition | null): ProtocolError {
    return lostError(this.#options.group, topicPartition)
  }
}
