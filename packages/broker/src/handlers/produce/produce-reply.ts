/**
 * The Produce response, with one entry per partition. The entry of an appended batch is created immediately; if the batch fails before it
 * is as durable as `acks` requires, the error is written into that entry.
 */

import { type Deferred, deferred } from '@ottla/base'
import { type ErrorName, errorCode, ProtocolError, type ResponseInputOf } from '@ottla/protocol'
import type { Produce } from '@ottla/protocol/apis/00-produce.ts'
import type { BatchWaiter } from '../../partition/leader/offset-waiters.ts'
import type { AppendResult } from '../../partition/leader/partition-requests.ts'
import type { Partition } from '../../partition/partition.ts'
import { LeaderHints } from '../partitions/leader-hint.ts'
import { resolveTopic } from '../partitions/lookup.ts'
import type { BrokerParts } from '../request/broker-parts.ts'
import { ConnectionCloseError, type Draft, type RequestContext } from '../request/handler.ts'

type ProduceReply = Draft<ResponseInputOf<typeof Produce>>
export type Row = Draft<ProduceReply['responses'][number]['partitionResponses'][number]>

/** The first version with leader hints in the response, and the first version with topic ids in the request. */
const HINTS_FROM = 10
export const TOPIC_IDS_FROM = 13
const NOT_LEADER = errorCode('NOT_LEADER_OR_FOLLOWER')

/** The errors for which Kafka omits the log start offset. Kafka includes the offset with all other append errors. */
const OMITS_LOG_START: ReadonlySet<ErrorName> = new Set([
  ...(['NOT_LEADER_OR_FOLLOWER', 'KAFKA_STORAGE_ERROR', 'CORRUPT_MESSAGE'] as const),
  ...(['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE'] as const),
])

export function failedRow(index: number, error: ErrorName, message: string | null = null): Row {
  return { index, errorCode: errorCode(error), baseOffset: -1, errorMessage: message }
}

export function rowOf(partition: Partition, result: AppendResult): Row {
  if (result.kind === 'rejected') {
    const { error, message, recordErrors } = result
    return {
      ...failedRow(partition.index, error, message),
      logStartOffset: OMITS_LOG_START.has(error) ? -1 : partition.logStartOffset,
      recordErrors: recordErrors.map(({ batchIndex, message }) => ({ batchIndex, batchIndexErrorMessage: message })),
    }
  }
  return {
    index: partition.index,
    errorCode: 0,
    baseOffset: result.baseOffset,
    logAppendTimeMs: result.logAppendTimeMs,
    logStartOffset: partition.logStartOffset,
  }
}

type HintParts = Pick<BrokerParts, 'image' | 'partitions'>

interface PostAppendFailure {
  readonly batch: PendingBatch
  readonly error: Error
}

/**
 * The response to one Produce request. It counts the batches that are not yet as durable as `acks` requires, so that the request needs only
 * one promise. If a batch fails after the append because of a timeout or a disk error, only its partition gets an error.
 */
export class PendingReply {
  readonly reply: ProduceReply = { responses: [] }
  readonly #parts: HintParts
  readonly #context: RequestContext
  #pendingCount = 0
  /**
   * The failures that occurred after the append. They are applied last, because a batch of a diskless topic may fail before its entry is
   * filled in.
   */
  #failures: PostAppendFailure[] | null = null
  /** The pending response. Null until all batches of the request are appended. */
  #done: Deferred<ProduceReply> | null = null

  constructor(parts: HintParts, context: RequestContext) {
    this.#parts = parts
    this.#context = context
  }

  /** Registers one more pending batch. The response waits until `settle` has been called for it. */
  expect(): void {
    this.#pendingCount++
  }

  settle(batch: PendingBatch, error: Error | null): void {
    if (error !== null) {
      this.#failures ??= []
      this.#failures.push({ batch, error })
    }
    if (--this.#pendingCount === 0) this.#done?.resolve(this.#complete())
  }

  /** Returns the response once all batches are durable or have failed. Called once, after every batch has a response entry. */
  whenAcknowledged(): ProduceReply | Promise<ProduceReply> {
    if (this.#pendingCount === 0) return this.#complete()
    this.#done = deferred()
    return this.#done.promise
  }

  #complete(): ProduceReply | Promise<ProduceReply> {
    return this.#failures === null ? this.#withHints() : this.#withFailures(this.#failures)
  }

  async #withFailures(failures: readonly PostAppendFailure[]): Promise<ProduceReply> {
    // Yield first. A deposed leader fails its batches while the image with the new leader is still being published, and the leader hints
    // need that image.
    await undefined
    for (const { batch, error } of failures) {
      Object.assign(batch.row!, failedRow(batch.partition.index, postAppendError(batch.partition, error)))
    }
    return this.#withHints()
  }

  /** Adds the leader hints. This is done last, because the leader may change while batches wait for replicas or for the object store. */
  #withHints(): ProduceReply {
    hintLeaders(this.#parts, this.#context, this.reply)
    return this.reply
  }
}

/** Links a batch that was appended to a partition to its entry in the response. */
export class PendingBatch implements BatchWaiter {
  readonly partition: Partition
  /** The batch's response entry. Null until the append has returned its result. */
  row: Row | null = null
  readonly #reply: PendingReply

  constructor(reply: PendingReply, partition: Partition) {
    this.#reply = reply
    this.partition = partition
  }

  expect(): void {
    this.#reply.expect()
  }

  settle(error: Error | null): void {
    this.#reply.settle(this, error)
  }
}

export function hasRejectedBatch({ responses }: ResponseInputOf<typeof Produce>): boolean {
  for (const { partitionResponses } of responses) {
    for (const { errorCode } of partitionResponses) if (errorCode !== 0) return true
  }
  return false
}

/** If the leader is deposed while a batch awaits replication, returns NOT_LEADER_OR_FOLLOWER so that the producer finds the new leader. */
function postAppendError(partition: Partition, error: Error): ErrorName {
  if (!(error instanceof ProtocolError)) return 'KAFKA_STORAGE_ERROR'
  const isAbandoned = partition.leaderRole?.isAbandoned === true
  return error.error === 'REQUEST_TIMED_OUT' && isAbandoned ? 'NOT_LEADER_OR_FOLLOWER' : error.error
}

/** Completes a request with acks=0, which has no response. Closes the connection if a batch has failed. */
export function closedOnError({ responses }: ProduceReply): null {
  for (const { partitionResponses } of responses) {
    const bad = partitionResponses.find(({ errorCode }) => errorCode !== 0)
    if (bad) throw new ConnectionCloseError(`a batch sent with acks=0 failed with error ${bad.errorCode}`)
  }
  return null
}

/** From version 10, a producer that contacted the wrong broker receives the current leader (KIP-951), if this broker knows it. */
function hintLeaders({ image: imageNow, partitions }: HintParts, context: RequestContext, reply: ProduceReply): void {
  if (context.apiVersion < HINTS_FROM || !hasRejectedBatch(reply)) return
  const image = imageNow()
  const hints = new LeaderHints(image, context.listener)
  for (const topic of reply.responses) {
    for (const row of topic.partitionResponses as readonly Row[]) {
      if (row.errorCode !== NOT_LEADER) continue
      const requested = { name: topic.name ?? '', topicId: topic.topicId ?? '' }
      const found = resolveTopic(image, requested, context.apiVersion >= TOPIC_IDS_FROM)
      if (typeof found === 'string') continue
      if (partitions.find(found.id, row.index)?.leaderRole?.isAbandoned === true) continue
      const leader = hints.of(found.id, row.index)
      if (leader !== undefined) row.currentLeader = leader
    }
  }
  const { endpoints } = hints
  if (endpoints.length > 0) reply.nodeEndpoints = endpoints
}
