/**
 * Builds the response to one Produce request, which has one entry for each batch. The entry of an appended batch is
 * created immediately. If the batch then fails before it is as durable as `acks` requires, the error is written into
 * that entry.
 */
import { type Deferred, deferred } from '@ottla/base'
import { type ErrorName, errorCode, ProtocolError, type ResponseInputOf } from '@ottla/protocol'
import type { Produce } from '@ottla/protocol/apis/00-produce.ts'
import type { AppendRequest, AppendResult, BatchWaiter } from '../../partition/leader/partition-requests.ts'
import { type SentBatch, sentBatchOf } from '../../partition/leader/rejected-batches.ts'
import type { Partition } from '../../partition/partition.ts'
import { LeaderHints } from '../partitions/leader-hint.ts'
import { resolveTopic, usesTopicIds } from '../partitions/lookup.ts'
import type { BrokerParts } from '../request/broker-parts.ts'
import { ConnectionCloseError, type Draft, type RequestContext } from '../request/handler.ts'
import { MisdirectedBatchError } from './misdirected-batches.ts'

export type ProduceResponse = ResponseInputOf<typeof Produce>
type DraftResponse = Draft<ProduceResponse>

/** The response's entry for one batch. */
export type PartitionResponse = Draft<ProduceResponse['responses'][number]['partitionResponses'][number]>

type Parts = Pick<BrokerParts, 'image' | 'partitions'>

interface PostAppendFailure {
  readonly batch: PendingBatch
  readonly error: Error
}

/** The first version whose response names the current leader (KIP-951). */
const LEADER_HINTS_FROM = 10
const NOT_LEADER = errorCode('NOT_LEADER_OR_FOLLOWER')

/** The errors for which Kafka omits the log start offset. Kafka includes the offset with all other append errors. */
const OMITS_LOG_START: ReadonlySet<ErrorName> = new Set([
  ...(['NOT_LEADER_OR_FOLLOWER', 'KAFKA_STORAGE_ERROR', 'CORRUPT_MESSAGE'] as const),
  ...(['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE'] as const),
])

/**
 * A response that waits for its batches. It counts those that are not yet as durable as `acks` requires, so that the
 * request needs only one promise. If a batch fails after the append because of a timeout or a disk error, only its
 * partition gets an error.
 */
export class PendingResponse {
  readonly draft: DraftResponse = { responses: [] }
  /** Set if a batch without idempotence waits in a stalled partition. Resolves when the stall ends. */
  stall: Promise<void> | null = null
  readonly #parts: Parts
  readonly #context: RequestContext
  #pendingCount = 0
  /**
   * The failures that occurred after the append. They are applied last, because a batch of a diskless topic may fail
   * before its entry is filled in.
   */
  #failures: PostAppendFailure[] | null = null
  /** Null until all batches of the request are appended. */
  #done: Deferred<DraftResponse> | null = null

  constructor(parts: Parts, context: RequestContext) {
    this.#parts = parts
    this.#context = context
  }

  get connectionId(): number {
    return this.#context.connectionId
  }

  /** Registers one more pending batch. The response waits until `settle` has been called for it. */
  expect(): void {
    this.#pendingCount++
  }

  settle(batch: PendingBatch, error: Error | null): void {
    if (error !== null) {
      this.#failures ??= []
      this.#failures.push({ batch, error })
      // The log may lose the batch, and its producer's state with it.
      this.#parts.partitions.rejectedBatches.add(batch.sent, postAppendError(batch.partition, error))
    }
    if (--this.#pendingCount === 0) this.#done?.resolve(this.#complete())
  }

  /** Returns the response once all batches are durable or have failed. Called once, after every batch has an entry. */
  whenAcknowledged(): DraftResponse | Promise<DraftResponse> {
    if (this.#pendingCount === 0) return this.#complete()
    this.#done = deferred()
    return this.#done.promise
  }

  /**
   * Called instead of `whenAcknowledged` with acks=0, which has no response. Closes the connection if a batch has
   * failed.
   */
  closeOnError(): Promise<never> | null {
    let isMisdirected = false
    for (const { partitionResponses } of this.draft.responses) {
      for (const { errorCode } of partitionResponses) {
        if (errorCode === NOT_LEADER) isMisdirected = true
        else if (errorCode !== 0)
          throw new ConnectionCloseError(`a batch sent with acks=0 failed with error ${errorCode}`)
      }
    }
    // The connection serves further requests, so this must not throw: the dispatcher would ignore `holdNext`.
    return isMisdirected ? Promise.reject(new MisdirectedBatchError()) : null
  }

  #complete(): DraftResponse | Promise<DraftResponse> {
    return this.#failures === null ? this.#withHints() : this.#withFailures(this.#failures)
  }

  async #withFailures(failures: readonly PostAppendFailure[]): Promise<DraftResponse> {
    // Yield first. A deposed leader fails its batches while the image with the new leader is still being published, and
    // the leader hints need that image.
    await undefined
    for (const { batch, error } of failures) {
      Object.assign(batch.entry!, failedEntry(batch.partition.index, postAppendError(batch.partition, error)))
    }
    return this.#withHints()
  }

  /**
   * Adds the leader hints. This is done last, because the leader may change while batches wait for replicas or for the
   * object store.
   */
  #withHints(): DraftResponse {
    if (this.#context.apiVersion >= LEADER_HINTS_FROM && hasRejectedBatch(this.draft)) this.#hintLeaders()
    return this.draft
  }

  /** A producer that has contacted the wrong broker receives the current leader, if this broker knows it. */
  #hintLeaders(): void {
    const image = this.#parts.image()
    const hints = new LeaderHints(this.#parts, this.#context.listener)
    for (const { name, topicId, partitionResponses } of this.draft.responses) {
      for (const entry of partitionResponses as readonly PartitionResponse[]) {
        if (entry.errorCode !== NOT_LEADER) continue
        const topic = resolveTopic(image, { name: name ?? '', topicId: topicId ?? '' }, usesTopicIds(this.#context))
        if (typeof topic === 'string') continue
        const leader = hints.of(topic.id, entry.index)
        if (leader !== undefined) entry.currentLeader = leader
      }
    }
    const { endpoints } = hints
    if (endpoints.length > 0) this.draft.nodeEndpoints = endpoints
  }
}

/** Links a batch that is appended to a partition to its entry in the response. */
export class PendingBatch implements BatchWaiter {
  readonly partition: Partition
  readonly sent: SentBatch | null
  /** Null until the append has returned its result. */
  entry: PartitionResponse | null = null
  readonly #response: PendingResponse

  constructor(response: PendingResponse, partition: Partition, batch: Pick<AppendRequest, 'buffer' | 'at'>) {
    this.#response = response
    this.partition = partition
    const { connectionId } = response
    this.sent = sentBatchOf(batch, { topic: partition.topicId, index: partition.index, connectionId })
  }

  expect(): void {
    this.#response.expect()
  }

  settle(error: Error | null): void {
    this.#response.settle(this, error)
  }

  stalled(ended: Promise<void>): void {
    this.#response.stall ??= ended
  }
}

export function entryOf(partition: Partition, result: AppendResult): PartitionResponse {
  if (result.kind === 'rejected') {
    const { error, message, recordErrors } = result
    return {
      ...failedEntry(partition.index, error, message),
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

export function failedEntry(index: number, error: ErrorName, message: string | null = null): PartitionResponse {
  return { index, errorCode: errorCode(error), baseOffset: -1, errorMessage: message }
}

export function hasRejectedBatch({ responses }: ProduceResponse): boolean {
  for (const { partitionResponses } of responses) {
    for (const { errorCode } of partitionResponses) if (errorCode !== 0) return true
  }
  return false
}

/**
 * If the leader is deposed while a batch awaits replication, returns NOT_LEADER_OR_FOLLOWER so that the producer finds
 * the new leader.
 */
function postAppendError(partition: Partition, error: Error): ErrorName {
  if (!(error instanceof ProtocolError)) return 'KAFKA_STORAGE_ERROR'
  const isAbandoned = partition.leaderRole?.isAbandoned === true
  return error.error === 'REQUEST_TIMED_OUT' && isAbandoned ? 'NOT_LEADER_OR_FOLLOWER' : error.error
}
