/**
 * Selects and sends the offsets that a transaction commits for a group member.
 *
 * Each offset has only one writer at a time. The transaction of a handler call therefore includes only the offset of
 * its own partition, and only a member that processes one partition at a time sends the offsets of all partitions.
 * Offsets are rejected if their partition has moved to another member. The offsets cover exactly the records that were
 * processed at the time of the call. If that set of records is unknown, or can no longer be committed, the call
 * rejects.
 */
import { pause } from '@ottla/base/time'
import { ProtocolError } from '@ottla/protocol'
import type { Client, TransactionInput } from '../../client.ts'
import { UsageError } from '../../errors.ts'
import { backoffMs } from '../../retry.ts'
import type { Deliveries } from './deliveries.ts'
import type { HandlerCall } from './handler-call.ts'
import { type GroupPartition, groupError, lostError, type MemberIdentity } from './membership.ts'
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
  readonly signal: AbortSignal
}

/** Returns the offsets for one attempt. Throws ProtocolError if the member has lost their partition. */
type Choose = (attempt: { readonly hasAllTopics: boolean }) => readonly (NewOffset | null)[]

export class TransactionOffsets {
  readonly #options: TransactionOffsetsOptions
  readonly #allPartitions = this.#inputOf([], () => this.#options.partitions.all)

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

  /** Sends the offset of the record or batch that the handler is processing. */
  async ofCall(call: HandlerCall, sending: SendOffsets): Promise<PendingCommit> {
    const { owned } = call.delivery
    this.#checkUsage({ isKeyed: call.isKeyed, ...sending })
    this.#carry(sending, { calls: [call], partitions: () => [owned] })
    if (sending.given === undefined) this.#checkNoneIsDiscarded([owned])
    return await this.#commit(sending, () => {
      if (!this.#options.partitions.has(owned)) throw this.#lost(owned)
      return [this.#offsetOf(call, sending)]
    })
  }

  /**
   * Sends the offsets of all processed records, of the records yielded to a `for await` loop, and of the calling
   * handler's record or batch.
   */
  async ofMember(sending: SendOffsets): Promise<PendingCommit> {
    const { partitions, deliveries, isInCallback } = this.#options
    const { reader } = deliveries
    const handler = isInCallback() ? null : deliveries.ofExactCaller
    const calls = handler === null ? (isInCallback() ? deliveries.leavingCalls : []) : [handler]
    if (handler !== null && reader.concurrency > 1) return await this.ofCall(handler, sending)
    this.#checkUsage({ isKeyed: reader.isKeyed, ...sending })
    if (handler === null && sending.given === undefined && reader.concurrency === 1) this.#checkNoHandlerRuns()
    this.#carry(sending, { calls, partitions: () => partitions.all })
    // Only the handler or loop body whose transaction was aborted can still retry it.
    if (isInCallback()) deliveries.rewinds.rewindIdle()
    if (sending.given === undefined) {
      this.#checkNoneIsDiscarded(partitions.all)
      this.#checkNoneComesAgain()
    }
    // A rebalance callback may run concurrently with the body of a `for await` loop, just as it may with a handler.
    const ofBusyLoop = isInCallback() ? deliveries.ofBusyLoop : null
    const callOf = new Map(calls.map((call) => [call.delivery.owned, call]))
    // Another handler's open transaction, on another producer, may contain a later offset, which this transaction would
    // overwrite.
    const isSuperseded = (owned: OwnedPartition): boolean =>
      owned.progress.isBehindTransaction && deliveries.handled.some((one) => one.owned === owned)
    // The offsets are captured now, because handlers may process more records between two attempts, and the transaction
    // does not contain the output of those records.
    const atCall = partitions.all.map((owned) => ({
      owned,
      offset: isSuperseded(owned) ? null : owned.uncommitted({ withHanded: owned !== ofBusyLoop }),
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
        const call = callOf.get(owned)
        if (call !== undefined) return this.#offsetOf(call, sending)
        if (owned.progress.generation === generation) return hasAllTopics || hasRecords ? offset : null
        if (hasRecords && sending.given === undefined) throw this.#moved(owned)
        return null
      })
    })
  }

  /**
   * Returns the offset that the call commits. After a seek, this is the new position. Later records may advance the
   * offset once the call has ended.
   */
  #offsetOf(call: HandlerCall, { given }: SendOffsets): NewOffset | null {
    const { owned, generation, isGivenUp } = call.delivery
    if (isGivenUp) throw this.#lost(owned)
    if (given === undefined && !call.isRunning && owned.progress.generation !== generation) throw this.#moved(owned)
    return call.offset
  }

  /** Outside a handler or loop body, explicit offsets belong to an application that keeps its output for a retry. */
  #carry(
    { carry, given }: SendOffsets,
    { calls, partitions }: { calls: readonly HandlerCall[]; partitions: () => OwnedPartition[] },
  ): void {
    const isInside =
      calls.some(({ isRunning }) => isRunning) || this.#options.deliveries.callers.value?.received != null
    if (given === undefined) carry(this.#inputOf(calls, partitions))
    else if (isInside) carry(this.#inputOf(calls, () => this.#options.partitions.find(given)))
  }

  /** A handler can be aborted after it has sent its offsets, so the transaction checks that again before it commits. */
  #inputOf(calls: readonly HandlerCall[], carried: () => OwnedPartition[]): TransactionInput {
    const running = calls.filter(({ isRunning }) => isRunning).map(({ delivery }) => delivery)
    return {
      check: () => {
        for (const { isGivenUp, owned } of running) if (isGivenUp) throw this.#lost(owned)
      },
      abort: () => {
        for (const { progress } of carried()) progress.transactionAborted()
      },
      rewind: () =>
        this.#options.deliveries.rewinds.add(
          carried().filter(({ progress }) => progress.needsRewind),
          { isOfHandler: running.length > 0 },
        ),
    }
  }

  /** Rejects a transaction that may contain the output of records which are about to be delivered again. */
  #checkNoneComesAgain(): void {
    const { group, deliveries } = this.#options
    const exited = deliveries.ofExitedLoop
    if (exited !== null)
      throw new UsageError(
        `Cannot send offsets of group "${group}" to a transaction: a loop has exited at a record of "${exited.topic}-${exited.partition}", ` +
          'which will be delivered again; call sendOffsets before you break, or pass explicit offsets',
      )
    const rewound = deliveries.rewinds.takeDoubtful()
    if (rewound === undefined) return
    throw groupError(
      `commit offsets of group "${group}"`,
      'ILLEGAL_GENERATION',
      `an aborted transaction has rewound "${rewound.topic}-${rewound.partition}"; discard the buffered output, because its records are delivered again`,
    )
  }

  #checkUsage({ isKeyed, given }: SendOffsets & { isKeyed: boolean }): void {
    const { group, isAutoCommitted } = this.#options
    const what = `Cannot send offsets of group "${group}" to a transaction`
    if (isAutoCommitted) throw new UsageError(`${what}: join with autoCommit: false`)
    if (!isKeyed || given !== undefined) return
    const reason = 'with concurrency { keys }, records complete out of order, which a single offset cannot represent'
    throw new UsageError(`${what}: ${reason}; set concurrency to a number of partitions`)
  }

  /**
   * Rejects a call from outside the running handler. If the caller is a task that the handler awaits, the transaction
   * contains the output of the handler's record; if the caller is a timer, the transaction does not. The two cases
   * cannot be distinguished, and a wrong guess would duplicate or lose the record. The check does not apply to a
   * rebalance callback, which is never such a task, or to a member that has left, which fails with its own error.
   */
  #checkNoHandlerRuns(): void {
    const { group, deliveries, isInCallback, signal } = this.#options
    if (isInCallback() || signal.aborted || !deliveries.handled.some(({ isBusy }) => isBusy)) return
    throw new UsageError(
      `Cannot send offsets of group "${group}" to a transaction from outside the running handler: ` +
        "the client cannot determine whether the transaction includes the record being processed; pass the handler's context or explicit offsets",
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
