/**
 * ShareFetch (78): a share consumer acquires records that no other consumer of its group holds (KIP-932), and
 * acknowledges earlier records in the same request. The request waits for records like a Fetch
 * (share-partition/share-fetch.ts). The share session (share-partition/share-sessions.ts) caches the partitions.
 *
 * A client that exceeds its quota receives its records, and is throttled afterwards. Kafka instead sends an empty
 * response, although the acquired records stay locked.
 */

import { pause } from '@ottla/base/time'
import { type ErrorName, errorCode, errorName, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { ShareFetchOperation, type ShareFetchResult } from '../share-partition/share-fetch.ts'
import type { SharePartition } from '../share-partition/share-partition.ts'
import {
  FINAL_EPOCH,
  RECONNECT_GRACE_MS,
  rotatePartitions,
  type ShareSession,
  type TopicPartitionId,
} from '../share-partition/share-sessions.ts'
import { findPartition, readError } from './partitions/lookup.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import {
  type Draft,
  type Handled,
  type Handler,
  neverLogged,
  type RequestContext,
  type ServedApi,
  serve,
} from './request/handler.ts'
import { fetchBurstOf } from './request/quota-entity.ts'
import { type AcknowledgeResult, acknowledgeAll } from './share/acknowledgements.ts'
import { NO_LEADER, rejectionOf, replyOf } from './share/share-requests.ts'

type Parts = Pick<
  BrokerParts,
  'image' | 'shareDelivery' | 'partitions' | 'replyBytes' | 'config' | 'clock' | 'timers' | 'quotas' | 'clients'
>
type Request = RequestOf<typeof ShareFetch>
type Response = ResponseInputOf<typeof ShareFetch>
type Row = Draft<Response['responses'][number]['partitions'][number]>

/** The `shareAcquireMode` value that makes `maxRecords` a strict limit. */
const RECORD_LIMIT = 1

export function shareFetch(parts: Parts): ServedApi<typeof ShareFetch> {
  const handle: Handler<typeof ShareFetch> = (context, request) => {
    const rejection = rejectionOf(parts, context, request) ?? renewalProblem(request)
    return rejection === null ? fetch(parts, context, request) : failed(rejection)
  }
  const served = serve(ShareFetch, handle, (_, { code }) => failed(errorName(code)), neverLogged)
  return { ...served, bytesQuota: () => 'consumer_byte_rate' }
}

function renewalProblem({ isRenewAck, maxBytes, minBytes, maxRecords, maxWaitMs }: Request): ErrorName | null {
  const fetchesNothing = maxBytes === 0 && minBytes === 0 && maxRecords === 0 && maxWaitMs === 0
  return isRenewAck === true && !fetchesNothing ? 'INVALID_REQUEST' : null
}

function fetch(parts: Parts, context: RequestContext, request: Request): Handled<Response> {
  const { shareDelivery } = parts
  const [groupId, memberId, epoch] = [request.groupId!, request.memberId!, request.shareSessionEpoch]
  const acknowledged = request.topics
    .map(({ topicId, partitions }) => ({
      topicId,
      partitions: partitions.filter(({ acknowledgementBatches }) => acknowledgementBatches.length > 0),
    }))
    .filter(({ partitions }) => partitions.length > 0)
  // A new session has no records to acknowledge.
  if (epoch === 0 && acknowledged.length > 0) return failed('INVALID_REQUEST')
  const session = shareDelivery.sessions.fetch({
    groupId,
    memberId,
    epoch,
    number: request.sessionNumber,
    added: request.topics.flatMap(({ topicId, partitions }) =>
      partitions.map(({ partitionIndex: partition }) => ({ topicId, partition })),
    ),
    forgotten: request.forgottenTopicsData.flatMap(({ topicId, partitions }) =>
      partitions.map((partition) => ({ topicId, partition })),
    ),
    closed: context.closed,
  })
  if (session === 'SHARE_SESSION_LIMIT_REACHED') return failedLater(parts, context, request.maxWaitMs)
  if (typeof session === 'string') return failed(session)
  const resumed = epoch === 0 && session.number > 0 ? resume(parts, session, request) : null
  const { isRenewAck = false } = request
  const acknowledging = acknowledgeAll(parts, { context, groupId, memberId, isRenewAck }, acknowledged)
  const fetchesNothing = epoch === FINAL_EPOCH || isRenewAck || request.maxRecords <= 0 || request.maxBytes <= 0
  // With no records and no wait requested, a new session only initializes the group's start offsets.
  const onlyLoads = epoch === 0 && request.maxRecords === 0 && request.maxWaitMs > 0
  const targets = fetchesNothing && !onlyLoads ? { failed: [], found: [] } : targetsOf(parts, context, session)
  if (epoch === 0) for (const one of targets.found) void one.compareWithStored()
  parts.clients.of(context)?.fetchesShared(groupId, targets.found)
  const operation = operationOf(parts, { context, request, session, partitions: targets.found })
  const respond = async (): Promise<Response> => {
    if (onlyLoads) await Promise.all(targets.found.map(({ loaded }) => loaded))
    const fetched = targets.found.length > 0 && !onlyLoads ? await operation.run() : []
    const results = await acknowledging
    if (epoch === FINAL_EPOCH) shareDelivery.sessions.end(session)
    // As in Kafka, the first response of a session also lists partitions without records.
    const empty = epoch === 0 ? targets.found.filter((target) => !fetched.some(({ from }) => from === target)) : []
    const emptyRows = empty.map(({ id, error }) => ({
      topicId: id.topicId,
      row: emptyRow(id.partition, onlyLoads ? error : null),
    }))
    const rows = withAcknowledgements([...targets.failed, ...fetched.map(fetchedRow), ...emptyRows], results)
    parts.clients.of(context)?.readShared(rows)
    const { lockMs: acquisitionLockTimeoutMs, deliveriesMax, repeatsLast } = shareDelivery.settings(groupId)
    const deliveryCountLimit = request.wantsDeliveryCountLimit ? deliveriesMax : -1
    const repeatsLastDelivery = request.repeatsLastDelivery && repeatsLast === true
    return {
      errorCode: 0,
      acquisitionLockTimeoutMs,
      deliveryCountLimit,
      repeatsLastDelivery,
      ...resumed,
      ...replyOf(parts, context, rows),
    }
  }
  context.releaseAfterSend(operation.release)
  return respond()
}

/** Gives a numbered session the locks that both the member and this broker know of. */
function resume({ shareDelivery }: Parts, { groupId, memberId }: ShareSession, { heldRecords }: Request) {
  const byPartition = new Map(heldRecords.map((row) => [`${row.topicId}:${row.partitionIndex}`, row]))
  const keptRecords = shareDelivery.partitions.of(groupId).flatMap((one) => {
    const { topicId, partition: partitionIndex } = one.id
    const row = byPartition.get(`${topicId}:${partitionIndex}`)
    const held = new Map(row?.offsets.map((offset, index) => [offset, row.deliveryCounts[index] ?? 0]))
    const offsets = one.keepOnly(memberId, held)
    return offsets.length === 0 ? [] : [{ topicId, partitionIndex, offsets }]
  })
  return { reconnectGraceMs: RECONNECT_GRACE_MS, keptRecords }
}

interface TopicRow {
  readonly topicId: string
  readonly row: Row
}

function targetsOf(
  parts: Parts,
  context: RequestContext,
  session: ShareSession,
): { readonly failed: TopicRow[]; readonly found: SharePartition[] } {
  const failed: TopicRow[] = []
  const found: SharePartition[] = []
  for (const id of rotatePartitions(session)) {
    const target = targetOf(parts, context, { groupId: session.groupId, ...id })
    if (typeof target !== 'string') found.push(target)
    else failed.push({ topicId: id.topicId, row: emptyRow(id.partition, target) })
  }
  return { failed, found }
}

function targetOf(
  { image, partitions, shareDelivery }: Parts,
  context: RequestContext,
  { groupId, topicId, partition: index }: TopicPartitionId & { readonly groupId: string },
): SharePartition | ErrorName {
  const topic = image().topicsById.get(topicId)
  if (topic === undefined) return 'UNKNOWN_TOPIC_ID'
  if (!context.authorize('read', 'topic', topic.name)) return 'TOPIC_AUTHORIZATION_FAILED'
  const partition = findPartition(partitions, topic, index)
  if (typeof partition === 'string') return partition
  if (!partition.isLeader || !partition.log.isUsable) return 'NOT_LEADER_OR_FOLLOWER'
  return partition.isOffline ? 'KAFKA_STORAGE_ERROR' : shareDelivery.partitions.open(groupId, partition)
}

function operationOf(
  parts: Parts,
  requested: {
    readonly context: RequestContext
    readonly request: Request
    readonly session: ShareSession
    readonly partitions: readonly SharePartition[]
  },
): ShareFetchOperation {
  const { context, request, session, partitions } = requested
  const { receivedMs, closed } = context
  return new ShareFetchOperation(
    {
      ...parts,
      counters: parts.shareDelivery.counters,
      readError,
      remoteWaitMs: () => parts.config().int('remote.fetch.max.wait.ms'),
    },
    {
      memberId: request.memberId!,
      partitions,
      deadlineMs: receivedMs + request.maxWaitMs,
      minBytes: request.minBytes,
      maxBytes: Math.min(request.maxBytes, parts.config().fetchBytesMax, fetchBurstOf(parts.quotas, context)),
      recordsMax: request.maxRecords,
      rangeRecordsMax: request.batchSize,
      isExact: request.shareAcquireMode === RECORD_LIMIT,
      closed,
      session,
    },
  )
}

function fetchedRow({ from, error, records, acquired }: ShareFetchResult): TopicRow {
  const { topicId, partition } = from.id
  const acquiredRecords = acquired.map(({ first, last, deliveryCount }) => ({
    firstOffset: first,
    lastOffset: last,
    deliveryCount,
  }))
  return { topicId, row: { ...emptyRow(partition, error), records, acquiredRecords } }
}

function emptyRow(partitionIndex: number, error: ErrorName | null): Row {
  const code = error === null ? 0 : errorCode(error)
  return {
    partitionIndex,
    errorCode: code,
    acknowledgeErrorCode: 0,
    currentLeader: NO_LEADER,
    records: [],
    acquiredRecords: [],
  }
}

function withAcknowledgements(rows: readonly TopicRow[], results: readonly AcknowledgeResult[]): TopicRow[] {
  const all = [...rows]
  for (const { topicId, partitionIndex, errorCode: acknowledgeErrorCode, errorMessage } of results) {
    const known = rows.find((one) => one.topicId === topicId && one.row.partitionIndex === partitionIndex)
    const acknowledged = { acknowledgeErrorCode, acknowledgeErrorMessage: errorMessage }
    if (known !== undefined) Object.assign(known.row, acknowledged)
    else all.push({ topicId, row: { ...emptyRow(partitionIndex, null), ...acknowledged } })
  }
  return all
}

/**
 * Delays the error response, as Kafka does, because Kafka's clients retry immediately after this error. The delay ends
 * early when a session slot becomes free, for example because a consumer has just closed its connection.
 */
function failedLater(
  { timers, shareDelivery }: Parts,
  { closed }: RequestContext,
  maxWaitMs: number,
): Handled<Response> {
  const free = new AbortController()
  const endWait = shareDelivery.sessions.waitForSlot(() => free.abort())
  const waiting = pause(maxWaitMs, { timers, signal: AbortSignal.any([closed, free.signal]) })
  return waiting.finally(endWait).then(() => failed('SHARE_SESSION_LIMIT_REACHED'))
}

function failed(error: ErrorName): Response {
  return { errorCode: errorCode(error), acquisitionLockTimeoutMs: 0, responses: [], nodeEndpoints: [] }
}
