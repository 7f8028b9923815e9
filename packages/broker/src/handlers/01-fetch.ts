/**
 * Fetch (1): reads whole batches, starting with the batch that contains the requested offset. The handler responds
 * immediately if `minBytes` are available, there is an error, or there is no partition to wait for. Otherwise it waits
 * until a partition changes or `maxWaitMs` has elapsed (fetch/fetch-operation.ts). Fetch sessions are implemented in
 * fetch-session/.
 *
 * A follower fetches like a consumer, but also reads uncommitted records. Its fetch offset is its fsynced log end
 * offset. While a follower's fetch is waiting, a second request can add partitions to it.
 *
 * Unlike Kafka, Ottla never ends a response with a partial batch.
 */

import { errorCode, type RequestOf, ZERO_UUID } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { FetchOperation } from './fetch/fetch-operation.ts'
import type { FetchRequest } from './fetch/partition-read.ts'
import type { FetchResponse } from './fetch/partition-result.ts'
import type { FetchSessionRequest } from './fetch-session/fetch-sessions.ts'
import type { FetchPartition } from './fetch-session/session-partitions.ts'
import { usesTopicIds } from './partitions/lookup.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import {
  type Failure,
  type Handler,
  neverLogged,
  type RequestContext,
  type ServedApi,
  serve,
} from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'
import { fetchBurstOf } from './request/quota-entity.ts'

type Parts = Pick<
  BrokerParts,
  'image' | 'partitions' | 'fetchSessions' | 'replyBytes' | 'config' | 'timers' | 'clock' | 'quotas' | 'clients'
>
type Request = RequestOf<typeof Fetch>

/** The first version whose response has a top-level error code. */
const REQUEST_ERROR_FROM = 7

/**
 * The first version in which a consumer may fetch from followers, and a response may name a preferred read replica
 * (KIP-392).
 */
const FOLLOWER_READS_FROM = 11

/** The isolation level of a consumer that reads only up to the last stable offset. */
const READ_COMMITTED = 1

/** The highest offset that a number represents exactly. */
const OFFSET_MAX = BigInt(Number.MAX_SAFE_INTEGER)

export function fetch(parts: Parts): ServedApi<typeof Fetch> {
  const handle: Handler<typeof Fetch> = (context, request) => {
    const requested = sessionRequest(context, request)
    if (requested.isFollower) context.acceptFollower()
    const session = parts.fetchSessions.start(requested)
    if (session.kind === 'rejected') {
      return { errorCode: errorCode(session.error), sessionId: 0, responses: [] }
    }
    const follower = followerOf(request)
    if (follower === null) parts.clients.of(context)?.fetches(session.partitions, requested.usesTopicIds, context)
    const operation = new FetchOperation(parts, {
      context,
      session,
      maxWaitMs: request.maxWaitMs,
      minBytes: request.minBytes,
      maxBytes: Math.min(
        request.maxBytes,
        parts.config().fetchBytesMax,
        follower === null ? fetchBurstOf(parts.quotas, context) : Infinity,
      ),
      readCommitted: request.isolationLevel === READ_COMMITTED,
      follower,
      isFenced: follower !== null && parts.image().brokers.get(follower.replicaId)?.fenced === true,
      mayReadFollowers: context.apiVersion >= FOLLOWER_READS_FROM,
      rack: request.rackId,
      principal: context.principal,
      groups: context.groups,
    })
    if (request.extendsLast && follower !== null) return operation.extendLast(requested.partitions)
    context.releaseAfterSend(operation.release)
    return operation.run()
  }
  const bytesQuota = (request: Request) => (followerOf(request) === null ? 'consumer_byte_rate' : null)
  return { ...serve(Fetch, handle, failedReply, neverLogged), bytesQuota }
}

function sessionRequest(context: RequestContext, request: Request): FetchSessionRequest {
  // Authorization is required because any client can claim to be a follower, and a follower's session may evict
  // consumers' sessions.
  const isFollower = followerOf(request) !== null && mayOnCluster(context, 'clusterAction')
  const partitions: FetchPartition[] = []
  for (const topic of request.topics) {
    for (const requested of topic.partitions) {
      const { fetchOffset, readOffset } = requested
      partitions.push({
        topicId: topic.topicId,
        topicName: topic.topic,
        partition: requested.partition,
        readOffset: isFollower && fetchOffset >= 0 && readOffset > fetchOffset ? readOffset : fetchOffset,
        syncedOffset: fetchOffset,
        maxBytes: requested.partitionMaxBytes,
        currentLeaderEpoch: requested.currentLeaderEpoch,
        lastFetchedEpoch: requested.lastFetchedEpoch,
        logStartOffset: requested.logStartOffset,
        cleanOffset: requested.cleanOffset,
        firstOpenOffset: requested.firstOpenOffset,
        // Long.MAX means that the version is below 18, or that the follower needs no immediate high watermark updates
        // (KIP-1166).
        knownHighWatermark: requested.highWatermark > OFFSET_MAX ? -1 : Number(requested.highWatermark),
      })
    }
  }
  return {
    connection: context,
    sessionId: request.sessionId,
    sessionEpoch: request.sessionEpoch,
    usesTopicIds: usesTopicIds(context),
    isFollower,
    partitions,
    forgotten: request.forgottenTopicsData.flatMap(({ topic, topicId, partitions }) =>
      partitions.map((partition) => ({ topicId: topicId ?? ZERO_UUID, topicName: topic, partition })),
    ),
  }
}

/**
 * Returns null for a consumer. Below version 15, a follower does not send its broker epoch, so any epoch is accepted.
 */
function followerOf({ replicaId, replicaState }: Request): FetchRequest['follower'] {
  if (replicaState.replicaId >= 0) return { replicaId: replicaState.replicaId, brokerEpoch: replicaState.replicaEpoch }
  return replicaId >= 0 ? { replicaId, brokerEpoch: -1 } : null
}

function failedReply({ topics }: Request, { code, version }: Failure): FetchResponse {
  if (version >= REQUEST_ERROR_FROM) return { errorCode: code, responses: [] }
  const responses = topics.map(({ topic, partitions }) => ({
    topic,
    partitions: partitions.map(({ partition }) => ({
      partitionIndex: partition,
      errorCode: code,
      highWatermark: -1,
      records: [],
    })),
  }))
  return { responses }
}
