/**
 * Produce (0): appends one batch to each partition. An error in one partition does not affect the others. The response waits until all
 * batches are as durable as `acks` requires. With acks=0 there is no response, and an error closes the connection
 * (gracefully after a change of leader: produce/misdirected-batches.ts).
 *
 * The batches are appended before the handler returns, so the connection's next Produce starts immediately. In three cases a batch has to
 * wait, and the connection's next requests wait with it to preserve batch order:
 *
 * - its partition is being opened on this broker, moved to another log directory or leader, or compared with the object store
 *   (produce/pending-partitions.ts);
 * - it is expensive to decompress or compress, and is inspected in a worker thread (partition/leader/batch-inspector.ts);
 * - it may begin a transaction in its partition, which the transaction coordinator has to confirm (`appendInTransaction`).
 */

import { type Deferred, deferred, freeBuffer } from '@ottla/base'
import type { TopicImage } from '@ottla/metadata'
import {
  type ErrorName,
  errorCode,
  errorMessage,
  ProtocolError,
  type RequestOf,
  type ResponseInputOf,
} from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import {
  batchAttributes,
  batchBaseSequence,
  batchProducerEpoch,
  batchProducerId,
  isTransactional,
} from '@ottla/protocol/records'
import type {
  ClientProtocol,
  LeaderTransactions,
  TransactionalWrite,
} from '../coordinator/transaction/leader-transactions.ts'
import type { InspectedCopy, RequestInspections } from '../partition/leader/batch-inspector.ts'
import { checkProducedRecords, rejectBatch, startsTransactional } from '../partition/leader/batch-validation.ts'
import type { AppendRequest, AppendResult, BatchWaiter } from '../partition/leader/partition-requests.ts'
import { sequenceOf } from '../partition/leader/rejected-batches.ts'
import type { TransactionGuard } from '../partition/leader/transaction-guards.ts'
import type { Partition } from '../partition/partition.ts'
import { LeaderHints } from './partitions/leader-hint.ts'
import { findPartition, missingTopic, resolveTopic } from './partitions/lookup.ts'
import { MisdirectedBatchError } from './produce/misdirected-batches.ts'
import { holdsBatches, PendingPartitions, type RequestedPartition } from './produce/pending-partitions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import {
  ConnectionCloseError,
  type Draft,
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
      const batch = produceBatch(producing, topic, {
        name,
        topicId,
        byId,
        index,
        acks: request.acks,
        records: records!,
      })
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
    coming !== null && (isFound ? holdsBatches(partition, requested) : partition !== 'TOPIC_AUTHORIZATION_FAILED')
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
  const { leaderRole, rules, batchHold } = partition
  batchHold.admitted()
  const continued = inspection.then((inspected) => {
    // Reject the batch if this broker was reelected during schema validation. The new leader state does not record which earlier batches
    // were rejected, so this batch could overtake them.
    const mayOvertake = rules.schemas !== undefined && partition.leaderRole !== leaderRole
    const batch = mayOvertake ? { ...inspected, inspection: rejectBatch('NOT_LEADER_OR_FOLLOWER') } : inspected
    try {
      const produced = appendInTransaction(producing, partition, batch)
      return () => produced
    } finally {
      producing.inspections.release(inspected)
    }
  })
  // Attach a handler now, because `appendPostponed` may still be awaiting an earlier batch, and an unhandled rejection would crash the
  // process.
  void continued.catch(() => {}).then(() => batchHold.settled())
  return continued
}

function appendWhenVerified(producing: Producing, partition: Partition, first: FirstBatch): Produced {
  const { ownedBatch, agreement } = verifyTransaction(producing.parts.leaderTransactions, partition, first)
  partition.batchHold.admitted()
  void agreement.catch(() => {}).then(() => partition.batchHold.settled())
  return agreement.then((agreed) => () => {
    const isRejected = typeof agreed === 'object' && 'error' in agreed
    if (isRejected)
      partition.leaderRole?.appends.noteRejected(sequenceOf(ownedBatch.buffer, ownedBatch.at), agreed.error)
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
  waiter.partition.batchHold.admitted()
  void stored.then((result) => {
    waiter.partition.batchHold.settled()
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
    if (!('error' in batch))
      partition.leaderRole.appends.noteRejected(sequenceOf(batch.buffer, batch.at), 'NOT_LEADER_OR_FOLLOWER')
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

// The response has one entry per partition. The entry of an appended batch is created immediately; if the batch fails before it is as
// durable as `acks` requires, the error is written into that entry.

type ProduceReply = Draft<Response>
type Row = Draft<ProduceReply['responses'][number]['partitionResponses'][number]>

/** The first version with leader hints in the response, and the first version with topic ids in the request. */
const HINTS_FROM = 10
const TOPIC_IDS_FROM = 13
const NOT_LEADER = errorCode('NOT_LEADER_OR_FOLLOWER')

/** The errors for which Kafka omits the log start offset. Kafka includes the offset with all other append errors. */
const OMITS_LOG_START: ReadonlySet<ErrorName> = new Set([
  ...(['NOT_LEADER_OR_FOLLOWER', 'KAFKA_STORAGE_ERROR', 'CORRUPT_MESSAGE'] as const),
  ...(['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE'] as const),
])

function failedRow(index: number, error: ErrorName, message: string | null = null): Row {
  return { index, errorCode: errorCode(error), baseOffset: -1, errorMessage: message }
}

function rowOf(partition: Partition, result: AppendResult): Row {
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
class PendingReply {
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
class PendingBatch implements BatchWaiter {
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

function hasRejectedBatch({ responses }: Response): boolean {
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
function closedOnError({ responses }: ProduceReply): Promise<never> | null {
  let isMisdirected = false
  for (const { partitionResponses } of responses) {
    for (const { errorCode } of partitionResponses) {
      if (errorCode === NOT_LEADER) isMisdirected = true
      else if (errorCode !== 0)
        throw new ConnectionCloseError(`a batch sent with acks=0 failed with error ${errorCode}`)
    }
  }
  // The connection serves further requests, so this must not throw: the dispatcher would ignore `holdNext`.
  return isMisdirected ? Promise.reject(new MisdirectedBatchError()) : null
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

// A batch that may begin a transaction in its partition is appended once the transaction coordinator has verified that the partition is
// part of the transaction.

/**
 * The first version that supports TRANSACTION_ABORTABLE, and the first version in which the leader adds partitions to the
 * transaction on the producer's behalf.
 */
const ABORTABLE_FROM = 11
const BY_LEADER_FROM = 12

interface ProducedBatch {
  readonly buffer: Buffer
  readonly at: number
  readonly end: number
}

/** A batch that is awaiting verification by the transaction coordinator. */
interface VerifyingBatch {
  /** A copy of the batch, which the caller owns. */
  readonly ownedBatch: ProducedBatch
  /** Resolves with the verification guard that allows the append, or with the error that rejects the batch. */
  readonly agreement: Promise<TransactionGuard | 'none needed' | { readonly error: ErrorName }>
}

/** Whether the coordinator must confirm the partition before the batch is appended. */
function mayBeginTransaction(partition: Partition, { buffer, at }: ProducedBatch): boolean {
  const producerId = batchProducerId(buffer, at)
  if (producerId < 0 || !isTransactional(batchAttributes(buffer, at))) return false
  return !partition.transactions.isOpen(producerId, batchProducerEpoch(buffer, at))
}

interface FirstBatch {
  readonly batch: ProducedBatch
  readonly transactionalId: string
  readonly apiVersion: number
}

/** Returns the verification guard if the batch can be appended now, or null if a request to the coordinator is needed. */
function guardAtOnce(
  transactions: LeaderTransactions,
  partition: Partition,
  first: FirstBatch,
): TransactionGuard | 'none needed' | null {
  try {
    return transactions.addOrVerifyAtOnce(partition, writeOf(first))
  } catch (error) {
    // The error is ignored here, because `verifyTransaction` encounters the same error and reports it.
    if (error instanceof ProtocolError) return null
    throw error
  }
}

/**
 * Acquires the verification guard and queries the coordinator immediately, so that the guard detects a transaction that ends in the
 * meantime.
 */
function verifyTransaction(transactions: LeaderTransactions, partition: Partition, first: FirstBatch): VerifyingBatch {
  const { batch, apiVersion } = first
  const { buffer, at, end } = batch
  const write = writeOf(first)
  const agreement = transactions.addOrVerify(partition, write).catch((error: unknown) => {
    if (error instanceof ProtocolError) return { error: forProducer(error.error, apiVersion) }
    throw error
  })
  // Copy the batch, because the connection reuses the request buffer as soon as the handler has returned.
  const copy = Buffer.from(buffer.subarray(at, end))
  return { ownedBatch: { buffer: copy, at: 0, end: copy.length }, agreement }
}

function writeOf({ batch: { buffer, at }, transactionalId, apiVersion }: FirstBatch): TransactionalWrite {
  return {
    transactionalId,
    producerId: batchProducerId(buffer, at),
    epoch: batchProducerEpoch(buffer, at),
    baseSequence: batchBaseSequence(buffer, at),
    protocol: protocolOf(apiVersion),
  }
}

function protocolOf(apiVersion: number): ClientProtocol {
  if (apiVersion >= BY_LEADER_FROM) return 'by leader'
  return apiVersion >= ABORTABLE_FROM ? 'added, abortable' : 'added'
}

/** Maps coordinator errors, which producers do not expect from Produce, to NOT_ENOUGH_REPLICAS, which they retry. */
function forProducer(error: ErrorName, apiVersion: number): ErrorName {
  switch (error) {
    case 'CONCURRENT_TRANSACTIONS':
      return apiVersion >= BY_LEADER_FROM ? error : 'NOT_ENOUGH_REPLICAS'
    case 'NETWORK_EXCEPTION':
    case 'COORDINATOR_LOAD_IN_PROGRESS':
    case 'COORDINATOR_NOT_AVAILABLE':
    case 'NOT_COORDINATOR':
      return 'NOT_ENOUGH_REPLICAS'
    default:
      return error
  }
}

/** Detects whether the transactional batches of a request come from several producers, which Kafka rejects. */
class RequestProducer {
  #producerId = -1
  #epoch = -1

  /** Returns false if an earlier batch came from another producer. */
  isSame(buffer: Buffer, at: number): boolean {
    const [producerId, epoch] = [batchProducerId(buffer, at), batchProducerEpoch(buffer, at)]
    if (this.#producerId < 0) {
      this.#producerId = producerId
      this.#epoch = epoch
      return true
    }
    return producerId === this.#producerId && epoch === this.#epoch
  }
}
