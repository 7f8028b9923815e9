/**
 * Produce (0): appends one batch to each partition. An error in one partition does not affect the others. The response waits until all
 * batches are as durable as `acks` requires. With acks=0 there is no response, and an error closes the connection.
 *
 * The batches are appended before the handler returns, so the connection's next Produce starts immediately. In three cases a batch has to
 * wait, and the connection's next requests wait with it to preserve batch order:
 *
 * - its partition is still being opened on this broker, or compared with the object store (produce/pending-partitions.ts);
 * - it is expensive to decompress or compress, and is inspected in a worker thread (partition/leader/batch-inspector.ts);
 * - it may begin a transaction in its partition, which the transaction coordinator has to confirm (produce/transactional-batches.ts).
 */

import { freeBuffer } from '@ottla/base'
import type { TopicImage } from '@ottla/metadata'
import { type ErrorName, errorMessage, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import type { InspectedCopy, RequestInspections } from '../partition/leader/batch-inspector.ts'
import { rejectBatch } from '../partition/leader/batch-validation.ts'
import type { AppendRequest, AppendResult } from '../partition/leader/partition-requests.ts'
import { checkProducedRecords, startsTransactional } from '../partition/leader/produced-records.ts'
import { sequenceOf } from '../partition/leader/rejected-batches.ts'
import type { Partition } from '../partition/partition.ts'
import { findPartition, missingTopic, resolveTopic } from './partitions/lookup.ts'
import { PendingPartitions, type RequestedPartition } from './produce/pending-partitions.ts'
import {
  closedOnError,
  failedRow,
  hasRejectedBatch,
  PendingBatch,
  PendingReply,
  type Row,
  rowOf,
  TOPIC_IDS_FROM,
} from './produce/produce-reply.ts'
import {
  type FirstBatch,
  guardAtOnce,
  mayBeginTransaction,
  type ProducedBatch,
  RequestProducer,
  verifyTransaction,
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

type Parts = ConstructorParameters<typeof PendingPartitions>[0] & Pick<BrokerParts, 'leaderTransactions' | 'inspector'>
type Request = RequestOf<typeof Produce>
type Response = ResponseInputOf<typeof Produce>

/**
 * The minimum produce timeout. In Kafka, the timeout covers only replication, so it is irrelevant for a topic with one replica, and the
 * kafka_ex client sends 0 by default. In Ottla, the timeout also covers the fsync, which takes time.
 */
const TIMEOUT_MS_MIN = 1000

/** The state of an in-flight Produce request. */
interface Producing {
  readonly parts: Pick<BrokerParts, 'image' | 'partitions' | 'leaderTransactions'>
  /** Defers a batch until its partition is open. Null on the second attempt, so that a batch is deferred only once. */
  readonly coming: PendingPartitions | null
  readonly context: RequestContext
  readonly request: Request
  readonly rejection: ReturnType<typeof rejectionOfAll>
  readonly inspections: RequestInspections
  readonly pending: PendingReply
  /** Resolves when the uploads of diskless topics to the object store have caught up. Null if there is no backlog. */
  whenDrained: Promise<void> | null
}

interface RequestedBatch extends RequestedPartition {
  readonly records: Buffer
}

type ReadyBatch = ProducedBatch & Pick<AppendRequest, 'inspection' | 'guard'>

/** The response entry for a batch. If the batch has to wait, this is instead a promise for the function that appends the batch. */
type Produced = Row | Promise<() => Produced>

/** A postponed batch, and the position of its entry in the response. */
interface Postponed {
  readonly rows: Row[]
  readonly at: number
  readonly batch: Produced
}

export function produce(parts: Parts): ServedApi<typeof Produce> {
  const coming = new PendingPartitions(parts)
  const handle: Handler<typeof Produce> = (context, request) => {
    const rejection = rejectionOfAll(context, request)
    const inspections = parts.inspector.begin(context)
    const pending = new PendingReply(parts, context)
    const producing: Producing = { parts, coming, context, request, rejection, inspections, pending, whenDrained: null }
    const postponed = produceAll(producing)
    if (postponed.length > 0) return respondAfter(producing, postponed)
    if (producing.whenDrained !== null) context.holdNext(producing.whenDrained)
    return buildResponse(producing)
  }
  return { ...serve(Produce, handle, failedReply, hasRejectedBatch), bytesQuota: () => 'producer_byte_rate' }
}

/** Appends the batches that do not need to wait, and returns the remaining batches. */
function produceAll(producing: Producing): Postponed[] {
  const { parts, context, request, pending } = producing
  const postponed: Postponed[] = []
  const byId = context.apiVersion >= TOPIC_IDS_FROM
  const image = parts.image()
  pending.reply.responses = request.topicData.map(({ name, topicId, partitionData }) => {
    const topic = resolveTopic(image, { name, topicId }, byId)
    const rows = new Array<Row>(partitionData.length)
    for (let at = 0; at < rows.length; at++) {
      const { index, records } = partitionData[at]!
      const batch = produceBatch(producing, topic, { name, topicId, byId, index, records: records! })
      if (batch instanceof Promise) postponed.push({ rows, at, batch })
      else rows[at] = batch
    }
    return { name, topicId, partitionResponses: rows }
  })
  return postponed
}

function produceBatch(producing: Producing, topic: TopicImage | ErrorName, requested: RequestedBatch): Produced {
  const { index, records } = requested
  const { rejection, coming } = producing
  if (rejection !== null) return failedRow(index, rejection.error, rejection.message)
  const partition = find(producing, topic, requested)
  const isFound = typeof partition !== 'string'
  const mayCome =
    coming !== null && (isFound ? partition.isRecoveringBriefly : partition !== 'TOPIC_AUTHORIZATION_FAILED')
  const arrival = mayCome ? coming.arrivalOf(requested, records.length) : null
  if (arrival !== null) return produceOnArrival(producing, requested, arrival)
  return isFound ? appendTo(producing, topic as TopicImage, partition, records) : failedRow(index, partition)
}

function find({ parts, context }: Producing, topic: TopicImage | ErrorName, { name, index }: RequestedBatch) {
  if (typeof topic === 'string') return missingTopic(context, { error: topic, name, operation: 'write' })
  if (!context.authorize('write', 'topic', topic.name)) return 'TOPIC_AUTHORIZATION_FAILED'
  return findPartition(parts.partitions, topic, index)
}

function appendTo(producing: Producing, topic: TopicImage, partition: Partition, records: Buffer): Produced {
  const batch = checkBatch(producing, topic, partition, records)
  if ('error' in batch) return failedRow(partition.index, batch.error, batch.message)
  const inspection = producing.inspections.inspect(batch, partition.leaderRole)
  if (inspection === null) return appendInTransaction(producing, partition, batch)
  if (!(inspection instanceof Promise)) return appendInTransaction(producing, partition, { ...batch, inspection })
  return appendWhenInspected(producing, partition, inspection)
}

/** Appends a transactional batch. If the batch may begin a transaction, it is first verified with the transaction coordinator. */
function appendInTransaction(producing: Producing, partition: Partition, batch: ReadyBatch): Produced {
  const { parts, context, request } = producing
  if (!mayBeginTransaction(partition, batch)) return append(producing, partition, batch)
  const first = { batch, transactionalId: request.transactionalId!, apiVersion: context.apiVersion }
  const guard = guardAtOnce(parts.leaderTransactions, partition, first)
  if (guard === null) return appendWhenVerified(producing, partition, first)
  return append(producing, partition, { ...batch, guard })
}

function append(producing: Producing, partition: Partition, batch: ReadyBatch): Row {
  const { request, pending } = producing
  const { buffer, at, end, inspection, guard } = batch
  const acks = request.acks as -1 | 0 | 1
  const timeoutMs = Math.max(request.timeoutMs, TIMEOUT_MS_MIN)
  const waiter = new PendingBatch(pending, partition)
  const result = partition.append({ buffer, at, end, acks, timeoutMs, waiter, inspection, guard })
  if (result.kind === 'storing') {
    producing.whenDrained = result.whenWritable ?? producing.whenDrained
    producing.context.pauseFor(result.throttleMs)
  }
  waiter.row = result.kind === 'storing' ? rowWhenStored(waiter, result.result) : rowOf(partition, result)
  return waiter.row
}

function buildResponse({ request, pending }: Producing) {
  return request.acks === 0 ? closedOnError(pending.reply) : pending.whenAcknowledged()
}

// Postponed batches are handled in separate functions, because V8 allocates the variables that a closure captures on every call of the
// enclosing function, even if the closure is not created.

function produceOnArrival(producing: Producing, requested: RequestedBatch, arrival: Promise<void>): Produced {
  // Copy the records, because the connection reuses the request buffer as soon as the handler has returned.
  const copy = { ...requested, records: Buffer.from(requested.records) }
  return arrival.then(() => () => {
    const topicNow = resolveTopic(producing.parts.image(), copy, copy.byId)
    const produced = produceBatch({ ...producing, coming: null }, topicNow, copy)
    freeBuffer(copy.records)
    return produced
  })
}

/**
 * Appends a batch once its validation completes. The batch does not wait for the request's other partitions, so that their transaction
 * verifications can be batched into one request.
 */
function appendWhenInspected(producing: Producing, partition: Partition, inspection: Promise<InspectedCopy>): Produced {
  const { leaderRole, rules } = partition
  const continued = inspection.then((inspected) => {
    // Reject the batch if this broker was reelected during schema validation. The new leader state does not record which earlier batches
    // were rejected, so this batch could overtake them.
    const mayOvertake = rules.schemas !== undefined && partition.leaderRole !== leaderRole
    const batch = mayOvertake ? { ...inspected, inspection: rejectBatch('NOT_LEADER_OR_FOLLOWER') } : inspected
    const produced = appendInTransaction(producing, partition, batch)
    freeBuffer(inspected.buffer)
    return () => produced
  })
  // Attach a handler now, because `appendPostponed` may still be awaiting an earlier batch, and an unhandled rejection would crash the
  // process.
  continued.catch(() => {})
  return continued
}

function appendWhenVerified(producing: Producing, partition: Partition, first: FirstBatch): Produced {
  const { ownedBatch, agreement } = verifyTransaction(producing.parts.leaderTransactions, partition, first)
  return agreement.then((agreed) => () => {
    const isRejected = typeof agreed === 'object' && 'error' in agreed
    if (isRejected) partition.noteRejected(sequenceOf(ownedBatch.buffer, ownedBatch.at), agreed.error)
    const row = isRejected
      ? failedRow(partition.index, agreed.error, errorMessage(agreed.error))
      : append(producing, partition, { ...first.batch, ...ownedBatch, guard: agreed })
    freeBuffer(ownedBatch.buffer)
    return row
  })
}

/**
 * Returns the response entry for a batch whose records must first be uploaded to the object store. The entry is filled in before the
 * response is sent.
 */
function rowWhenStored(waiter: PendingBatch, stored: Promise<AppendResult>): Row {
  const row: Row = { index: waiter.partition.index, errorCode: 0, baseOffset: -1 }
  waiter.expect()
  void stored.then((result) => {
    Object.assign(row, rowOf(waiter.partition, result))
    waiter.settle(null)
  })
  return row
}

function respondAfter(producing: Producing, postponed: readonly Postponed[]) {
  const appended = appendPostponed(postponed)
  // Read `whenDrained` only afterwards, because appending the postponed batches may set it.
  producing.context.holdNext(appended.then(() => producing.whenDrained))
  return appended.then(() => buildResponse(producing))
}

/**
 * Appends the postponed batches in request order. A batch whose partition has become available may still need to be verified with the
 * transaction coordinator.
 */
async function appendPostponed(postponed: readonly Postponed[]): Promise<void> {
  for (const { rows, at, batch } of postponed) {
    let produced = batch
    while (produced instanceof Promise) produced = (await produced)()
    rows[at] = produced
  }
}

/** With acks=0, the broker closes the connection instead of sending an error response. */
function failedReply({ acks, topicData }: Request, { code, message }: Failure): Response {
  if (acks === 0) throw new ConnectionCloseError(`a Produce request with acks=0 failed: ${message}`)
  const responses = topicData.map(({ name, topicId, partitionData }) => ({
    name,
    topicId,
    partitionResponses: partitionData.map(({ index }) => ({ index, errorCode: code, baseOffset: -1 })),
  }))
  return { responses }
}

interface Rejection {
  readonly error: ErrorName
  readonly message: string | null
}

/**
 * Returns the error that rejects all batches of the request, or null. One transactional batch makes the whole request transactional. A
 * request is validated in Kafka's order: authorization, existence of the partition, record format, acks, internal topics.
 */
function rejectionOfAll(context: RequestContext, { transactionalId, topicData }: Request): Rejection | null {
  let transactional = false
  let hasOneProducer = true
  const producer = new RequestProducer()
  for (const { partitionData } of topicData) {
    for (const { records } of partitionData) {
      // As in Kafka, null records fail the whole request.
      if (records === null) throw new Error('Produce request has null records')
      if (!startsTransactional(records)) continue
      transactional = true
      hasOneProducer &&= producer.isSame(records, 0)
    }
  }
  if (!transactional) return null
  const mayWrite = transactionalId !== null && context.authorize('write', 'transactionalId', transactionalId)
  if (!mayWrite) return rejectionWith('TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
  if (hasOneProducer) return null
  return rejectionWith(
    'INVALID_PRODUCER_ID_MAPPING',
    'All transactional batches of a request must have the same producer id',
  )
}

/** Validates the records, which must consist of exactly one batch. */
function checkBatch(
  { context, request }: { readonly context: RequestContext; readonly request: Request },
  topic: TopicImage,
  partition: Partition,
  records: Buffer,
): ProducedBatch | Rejection {
  const batch = checkProducedRecords(records, { zstdAllowed: context.apiVersion >= 7 })
  if (partition.leaderRole?.isAbandoned === true) {
    if (!('error' in batch)) partition.noteRejected(sequenceOf(batch.buffer, batch.at), 'NOT_LEADER_OR_FOLLOWER')
    return rejectionWith('NOT_LEADER_OR_FOLLOWER')
  }
  if ('error' in batch) return batch
  if (request.acks < -1 || request.acks > 1) return rejectionWith('INVALID_REQUIRED_ACKS')
  if (topic.internal && context.clientId !== ADMIN_CLIENT_ID) return rejectionWith('INVALID_TOPIC_EXCEPTION')
  return batch
}

function rejectionWith(error: ErrorName, message: string | null = null): Rejection {
  return { error, message }
}
