/**
 * Produce (0): appends one batch to each partition. An error in one partition does not affect the others. The response
 * waits until all batches are as durable as `acks` requires (produce/produce-response.ts). With acks=0 there is no
 * response, and an error closes the connection (gracefully after a change of leader: produce/misdirected-batches.ts).
 *
 * A request is validated in Kafka's order: authorization, existence of the partition, record format, acks, internal
 * topics.
 *
 * The batches are appended before the handler returns, so the connection's next Produce starts immediately. In three
 * cases a batch is postponed, and the connection's next requests wait with it to preserve batch order:
 *
 * - its partition is being opened on this broker, moved to another log directory or leader, or compared with the object
 *   store (produce/pending-partitions.ts);
 * - it is expensive to decompress, compress or validate, and is inspected in a worker thread
 *   (partition/leader/batch-inspector.ts);
 * - it may begin a transaction in its partition, which the transaction coordinator has to confirm
 *   (produce/transactional-batches.ts).
 *
 * A batch that is appended but not acknowledged in time is sent again, and without idempotence it is then stored twice.
 * So while a follower stalls a partition, a connection gets only one such batch appended at a time, as in Kafka.
 *
 * Every failed batch is remembered, so that the producer's later batches cannot overtake its retry
 * (partition/leader/rejected-batches.ts).
 */

import { freeBuffer } from '@ottla/base'
import { isAuditTopic, type TopicImage } from '@ottla/metadata'
import { type ErrorName, errorMessage, errorName, type RequestOf } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import type { InspectedCopy, RequestInspections } from '../partition/leader/batch-inspector.ts'
import { type BatchRejection, checkProducedRecords, rejectBatch } from '../partition/leader/batch-validation.ts'
import type { AppendRequest, AppendResult } from '../partition/leader/partition-requests.ts'
import { type SentBatch, sentBatchOf } from '../partition/leader/rejected-batches.ts'
import type { Partition } from '../partition/partition.ts'
import { findPartition, missingTopic, resolveTopic, usesTopicIds } from './partitions/lookup.ts'
import { holdsBatches, PendingPartitions, type RequestedPartition } from './produce/pending-partitions.ts'
import {
  entryOf,
  failedEntry,
  hasRejectedBatch,
  type PartitionResponse,
  PendingBatch,
  PendingResponse,
  type ProduceResponse,
} from './produce/produce-response.ts'
import {
  checkTransactional,
  type FirstBatch,
  mayBeginTransaction,
  type ProducedBatch,
  verifyAtOnce,
  verifyWithCoordinator,
} from './produce/transactional-batches.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import {
  ConnectionCloseError,
  type Failure,
  type Handler,
  type RequestContext,
  type ServedApi,
  serve,
} from './request/handler.ts'

/** The only client id that may write to internal topics, as in Kafka. */
const ADMIN_CLIENT_ID = '__admin_client'

/** The first version whose batches may be compressed with zstd (KIP-110). */
const ZSTD_FROM = 7

/**
 * The minimum produce timeout. In Kafka, the timeout covers only replication, so it is irrelevant for a topic with one
 * replica, and the kafka_ex client sends 0 by default. In Ottla, the timeout also covers the fsync, which takes time.
 */
const TIMEOUT_MS_MIN = 1000

type Parts = ConstructorParameters<typeof PendingPartitions>[0] &
  Pick<BrokerParts, 'leaderTransactions' | 'inspector' | 'clients'>
type Request = RequestOf<typeof Produce>

/** The state of one request in flight. */
interface ProduceOperation {
  readonly parts: Parts
  readonly context: RequestContext
  readonly request: Request
  /** The error that rejects every batch of the request, or null. */
  readonly rejection: BatchRejection | null
  /**
   * Postpones a batch until its partition is usable. Null on the second attempt, so that a batch waits for its
   * partition only once.
   */
  readonly pendingPartitions: PendingPartitions | null
  readonly inspections: RequestInspections
  readonly response: PendingResponse
  /** Resolves when the uploads of diskless topics to the object store have caught up. Null if there is no backlog. */
  whenUploadsCaughtUp: Promise<void> | null
}

/** A batch as the request has it, before any check. */
interface RequestedBatch extends RequestedPartition {
  readonly records: Buffer
}

/**
 * A well-formed batch, with the results of its inspection and its transaction's verification, if it has needed them.
 */
type CheckedBatch = ProducedBatch & Pick<AppendRequest, 'inspection' | 'guard'>

/**
 * The batch's entry in the response. For a postponed batch, it is instead a promise for the function that continues
 * with the batch.
 */
type BatchOutcome = PartitionResponse | Promise<() => BatchOutcome>

/** A postponed batch, whose entry belongs at `entries[position]`. */
interface PostponedBatch {
  readonly outcome: BatchOutcome
  readonly sent: SentBatch | null
  readonly entries: PartitionResponse[]
  readonly position: number
}

export function produce(parts: Parts): ServedApi<typeof Produce> {
  const pendingPartitions = new PendingPartitions(parts)
  const handle: Handler<typeof Produce> = (context, request) => {
    const operation: ProduceOperation = {
      parts,
      context,
      request,
      rejection: checkTransactional(context, request),
      pendingPartitions,
      inspections: parts.inspector.begin(context),
      response: new PendingResponse(parts, context),
      whenUploadsCaughtUp: null,
    }
    const postponed = produceAll(operation)
    if (postponed.length > 0) return respondAfterPostponed(operation, postponed)
    const reply = respond(operation)
    const hold = holdOf(operation, reply)
    if (hold !== null) context.holdNext(hold)
    return reply
  }
  return { ...serve(Produce, handle, failedReply, hasRejectedBatch), bytesQuota: () => 'producer_byte_rate' }
}

/** Appends the batches that do not need to wait, and returns the others. */
function produceAll(operation: ProduceOperation): PostponedBatch[] {
  const { parts, context, request, response } = operation
  const postponed: PostponedBatch[] = []
  const byId = usesTopicIds(context)
  const image = parts.image()
  response.draft.responses = request.topicData.map(({ name, topicId, partitionData }) => {
    const topic = resolveTopic(image, { name, topicId }, byId)
    const entries = new Array<PartitionResponse>(partitionData.length)
    for (let position = 0; position < entries.length; position++) {
      const { index, records } = partitionData[position]!
      const requested = { name, topicId, byId, index, acks: request.acks, records: records! }
      const outcome = produceBatch(operation, topic, requested)
      if (outcome instanceof Promise) postponed.push({ outcome, sent: sentOf(requested, context), entries, position })
      else {
        entries[position] = outcome
        if (outcome.errorCode !== 0)
          parts.partitions.rejectedBatches.add(sentOf(requested, context), errorName(outcome.errorCode))
      }
    }
    return { name, topicId, partitionResponses: entries }
  })
  return postponed
}

function sentOf(
  { name, topicId, byId, index, records }: RequestedBatch,
  { connectionId }: RequestContext,
): SentBatch | null {
  return sentBatchOf({ buffer: records, at: 0 }, { topic: byId ? topicId : name, index, connectionId })
}

/** Finds the batch's partition, and continues with the batch unless it must wait for that partition. */
function produceBatch(
  operation: ProduceOperation,
  topic: TopicImage | ErrorName,
  requested: RequestedBatch,
): BatchOutcome {
  const { rejection, pendingPartitions } = operation
  const { index, records } = requested
  if (rejection !== null) return failedEntry(index, rejection.error, rejection.message)
  const partition = findAuthorized(operation, topic, requested)
  const isFound = typeof partition !== 'string'
  const mayWait =
    pendingPartitions !== null &&
    (isFound ? holdsBatches(partition, requested) : partition !== 'TOPIC_AUTHORIZATION_FAILED')
  const whenUsable = mayWait ? pendingPartitions.whenUsable(requested, records.length) : null
  if (whenUsable !== null) return produceWhenUsable(operation, requested, whenUsable)
  const outcome = isFound
    ? checkAndAppend(operation, topic as TopicImage, partition, records)
    : failedEntry(index, partition)
  const code = outcome instanceof Promise ? 0 : outcome.errorCode
  operation.parts.clients.of(operation.context)?.wrote(topic, requested, code)
  return outcome
}

function checkAndAppend(
  operation: ProduceOperation,
  topic: TopicImage,
  partition: Partition,
  records: Buffer,
): BatchOutcome {
  const batch = checkBatch(operation, topic, partition, records)
  return 'error' in batch
    ? failedEntry(partition.index, batch.error, batch.message)
    : inspectAndAppend(operation, partition, batch)
}

function findAuthorized(
  { parts, context }: ProduceOperation,
  topic: TopicImage | ErrorName,
  { name, index }: RequestedBatch,
): Partition | ErrorName {
  if (typeof topic === 'string') return missingTopic(context, { error: topic, name, operation: 'write' })
  if (!context.authorize('write', 'topic', topic.name)) return 'TOPIC_AUTHORIZATION_FAILED'
  return findPartition(parts.partitions, topic, index)
}

/** Checks that the records consist of exactly one batch, and that the request may write it. */
function checkBatch(
  { context, request }: ProduceOperation,
  topic: TopicImage,
  { leaderRole }: Partition,
  records: Buffer,
): ProducedBatch | Pick<BatchRejection, 'error' | 'message'> {
  if (leaderRole?.isAbandoned === true) return rejectBatch('NOT_LEADER_OR_FOLLOWER')
  const batch = checkProducedRecords(records, { zstdAllowed: context.apiVersion >= ZSTD_FROM })
  if ('error' in batch) return batch
  if (request.acks < -1 || request.acks > 1) return rejectBatch('INVALID_REQUIRED_ACKS')
  if (topic.internal && !mayWriteInternal(context, topic)) return rejectBatch('INVALID_TOPIC_EXCEPTION')
  return batch
}

function mayWriteInternal({ brokerId, clientId }: RequestContext, { configs }: TopicImage): boolean {
  return isAuditTopic(configs) ? brokerId !== null : clientId === ADMIN_CLIENT_ID
}

/** Inspects the records, here or in the worker thread. A broker that is not the leader inspects nothing. */
function inspectAndAppend(operation: ProduceOperation, partition: Partition, batch: ProducedBatch): BatchOutcome {
  const inspection = operation.inspections.inspect(batch, partition.leaderRole)
  if (inspection === null) return verifyAndAppend(operation, partition, batch)
  if (inspection instanceof Promise) return appendWhenInspected(operation, partition, inspection)
  return verifyAndAppend(operation, partition, { buffer: batch.buffer, at: batch.at, end: batch.end, inspection })
}

/** Verifies the batch with the transaction coordinator first, if it may begin a transaction. */
function verifyAndAppend(operation: ProduceOperation, partition: Partition, batch: CheckedBatch): BatchOutcome {
  if (!mayBeginTransaction(partition, batch)) return append(operation, partition, batch)
  const { parts, context, request } = operation
  const first = { batch, transactionalId: request.transactionalId!, apiVersion: context.apiVersion }
  const guard = verifyAtOnce(parts.leaderTransactions, partition, first)
  if (guard === null) return appendWhenVerified(operation, partition, first)
  return append(operation, partition, { ...batch, guard })
}

function append(operation: ProduceOperation, partition: Partition, batch: CheckedBatch): PartitionResponse {
  const { context, request, response } = operation
  const { buffer, at, end, inspection, guard } = batch
  const acks = request.acks as -1 | 0 | 1
  const timeoutMs = Math.max(request.timeoutMs, TIMEOUT_MS_MIN)
  const waiter = new PendingBatch(response, partition, batch)
  const result = partition.append({ buffer, at, end, acks, timeoutMs, waiter, inspection, guard })
  if (result.kind === 'storing') {
    operation.whenUploadsCaughtUp = result.whenWritable ?? operation.whenUploadsCaughtUp
    context.pauseFor(result.throttleMs)
  }
  waiter.entry = result.kind === 'storing' ? entryWhenStored(waiter, result.result) : entryOf(partition, result)
  return waiter.entry
}

function respond({ request, response }: ProduceOperation) {
  return request.acks === 0 ? response.closeOnError() : response.whenAcknowledged()
}

/** Returns what the connection's next request must wait for, after all batches of this request are appended. */
function holdOf({ whenUploadsCaughtUp, response }: ProduceOperation, reply: unknown): Promise<unknown> | null {
  const { stall } = response
  return stall === null ? whenUploadsCaughtUp : Promise.all([whenUploadsCaughtUp, Promise.race([stall, reply])])
}

// The following functions handle batches that wait. They are separate from the steps above, because V8 allocates the
// variables that a closure captures on every call of the enclosing function, even if the closure is not created.

function produceWhenUsable(
  operation: ProduceOperation,
  requested: RequestedBatch,
  whenUsable: Promise<void>,
): BatchOutcome {
  // Copy the records, because the connection reuses the request buffer as soon as the handler has returned.
  const copy = { ...requested, records: Buffer.from(requested.records) }
  return whenUsable.then(() => () => {
    const topicNow = resolveTopic(operation.parts.image(), copy, copy.byId)
    const outcome = produceBatch({ ...operation, pendingPartitions: null }, topicNow, copy)
    freeBuffer(copy.records)
    return outcome
  })
}

/**
 * Appends a batch once its inspection completes. The batch does not wait for the request's other partitions, so that
 * their transaction verifications can be batched into one request.
 */
function appendWhenInspected(
  operation: ProduceOperation,
  partition: Partition,
  inspection: Promise<InspectedCopy>,
): BatchOutcome {
  const { batchHold } = partition
  batchHold.admitted()
  const continued = inspection.then((inspected) => {
    try {
      const outcome = verifyAndAppend(operation, partition, inspected)
      return () => outcome
    } finally {
      operation.inspections.release(inspected)
    }
  })
  // Attach a handler now, because `appendPostponed` may still be awaiting an earlier batch, and an unhandled rejection
  // would crash the process.
  void continued.catch(() => {}).then(() => batchHold.settled())
  return continued
}

function appendWhenVerified(operation: ProduceOperation, partition: Partition, first: FirstBatch): BatchOutcome {
  const { batch } = first
  const verification = verifyWithCoordinator(operation.parts.leaderTransactions, partition, first)
  // Copy the batch, because the connection reuses the request buffer as soon as the handler has returned.
  const copy = Buffer.from(batch.buffer.subarray(batch.at, batch.end))
  partition.batchHold.admitted()
  void verification.catch(() => {}).then(() => partition.batchHold.settled())
  return verification.then((verdict) => () => {
    const isRejected = typeof verdict === 'object' && 'error' in verdict
    const entry = isRejected
      ? failedEntry(partition.index, verdict.error, errorMessage(verdict.error))
      : append(operation, partition, { ...batch, buffer: copy, at: 0, end: copy.length, guard: verdict })
    freeBuffer(copy)
    return entry
  })
}

/**
 * Returns the entry for a batch of a diskless topic, whose records must first be uploaded to the object store. The
 * entry is filled in before the response is sent.
 */
function entryWhenStored(waiter: PendingBatch, stored: Promise<AppendResult>): PartitionResponse {
  const { partition } = waiter
  const entry: PartitionResponse = { index: partition.index, errorCode: 0, baseOffset: -1 }
  waiter.expect()
  partition.batchHold.admitted()
  void stored.then((result) => {
    partition.batchHold.settled()
    Object.assign(entry, entryOf(partition, result))
    waiter.settle(null)
  })
  return entry
}

function respondAfterPostponed(operation: ProduceOperation, postponed: readonly PostponedBatch[]) {
  const appended = appendPostponed(operation, postponed)
  const reply = appended.then(() => respond(operation))
  operation.context.holdNext(appended.then(() => holdOf(operation, reply)))
  return reply
}

/**
 * Appends the postponed batches in request order. A batch may be postponed again, for example by its inspection after
 * its partition.
 */
async function appendPostponed({ parts }: ProduceOperation, postponed: readonly PostponedBatch[]): Promise<void> {
  for (let { outcome, sent, entries, position } of postponed) {
    while (outcome instanceof Promise) outcome = (await outcome)()
    entries[position] = outcome
    if (outcome.errorCode !== 0) parts.partitions.rejectedBatches.add(sent, errorName(outcome.errorCode))
  }
}

/** With acks=0, the broker closes the connection instead of sending an error response. */
function failedReply({ acks, topicData }: Request, { code, message }: Failure): ProduceResponse {
  if (acks === 0) throw new ConnectionCloseError(`a Produce request with acks=0 failed: ${message}`)
  const responses = topicData.map(({ name, topicId, partitionData }) => ({
    name,
    topicId,
    partitionResponses: partitionData.map(({ index }) => ({ index, errorCode: code, baseOffset: -1 })),
  }))
  return { responses }
}
