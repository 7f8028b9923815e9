/**
 * Fetch (1): reads whole batches, from the one that contains the requested offset on. Replies at once if there are
 * `minBytes`, an error, or nothing to wait for. Otherwise it waits until a partition changes or `maxWaitMs` is over
 * (fetch-operation.ts). Sessions are in fetch-sessions.ts.
 *
 * A follower fetches like a consumer, but also reads records that are not committed. Its fetch offset tells what it has
 * synced. While its fetch waits, a second request can add partitions to it.
 *
 * Difference from Kafka: batches are never cut, so no reply ends with a partial batch.
 */

import { errorCode, type RequestOf, ZERO_UUID } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { userOf } from '../quotas/client-quotas.ts'
import { CLUSTER_RESOURCE_NAME } from '../security/authorizer.ts'
import { FetchOperation } from './fetch/fetch-operation.ts'
import type { FetchResponse } from './fetch/fetch-results.ts'
import type { FetchRequest } from './fetch/partition-read.ts'
import type { FetchSessionRequest } from './fetch-session/fetch-sessions.ts'
import type { FetchPartition } from './fetch-session/session-partitions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { Handler, RequestContext } from './request/context.ts'
import { type Failure, neverLogged, type ServedApi, serve } from './request/served-api.ts'

type Request = RequestOf<typeof Fetch>

/** From this version on a reply has an error for the whole request. */
const REQUEST_ERROR_FROM = 7

/** From this version on topics are named by id. */
const TOPIC_IDS_FROM = 13

/** From this version on a consumer may read from followers, and a reply may name a nearer replica (KIP-392). */
const FOLLOWER_READS_FROM = 11
const MARK_MAX = BigInt(Number.MAX_SAFE_INTEGER)

export function fetch(
  parts: Pick<
    BrokerParts,
    'image' | 'partitions' | 'fetchSessions' | 'replyBytes' | 'config' | 'timers' | 'clock' | 'quotas'
  >,
): ServedApi<typeof Fetch> {
  const handle: Handler<Request, FetchResponse> = (context, request) => {
    const asked = sessionRequest(context, request)
    const session = parts.fetchSessions.start(asked)
    if (session.kind === 'refused') {
      return { errorCode: errorCode(session.error), sessionId: 0, responses: [] }
    }
    const follower = followerOf(request)
    const operation = new FetchOperation(parts, {
      context,
      session,
      maxWaitMs: request.maxWaitMs,
      minBytes: request.minBytes,
      maxBytes: Math.min(
        request.maxBytes,
        parts.config().fetchBytesMax,
        follower === null ? burstOf(parts, context) : Infinity,
      ),
      readCommitted: request.isolationLevel === 1,
      follower,
      mayReadFollowers: context.apiVersion >= FOLLOWER_READS_FROM,
      rack: request.rackId,
    })
    if (request.extendsLast && follower !== null) return operation.extendLast(asked.partitions)
    context.releaseAfterSend(operation.release)
    return operation.run()
  }
  const bytesQuota = (request: Request) => (followerOf(request) === null ? 'consumer_byte_rate' : null)
  return { ...serve(Fetch, handle, failedReply, neverLogged), bytesQuota }
}

/** One reply must not use up more than the consumer's quota allows for the time that it measures. */
function burstOf({ quotas }: Pick<BrokerParts, 'quotas'>, { principal, clientId }: RequestContext): number {
  return quotas.count === 0 ? Infinity : quotas.burstOf('consumer_byte_rate', { user: userOf(principal), clientId })
}

/** Null for a consumer. Below version 15 a follower does not send its broker epoch, so any epoch is accepted. */
function followerOf({ replicaId, replicaState }: Request): FetchRequest['follower'] {
  if (replicaState.replicaId >= 0) return { replicaId: replicaState.replicaId, brokerEpoch: replicaState.replicaEpoch }
  return replicaId >= 0 ? { replicaId, brokerEpoch: -1 } : null
}

function sessionRequest(context: RequestContext, request: Request): FetchSessionRequest {
  const partitions: FetchPartition[] = []
  for (const topic of request.topics) {
    for (const asked of topic.partitions) {
      partitions.push({
        topicId: topic.topicId,
        topicName: topic.topic,
        partition: asked.partition,
        fetchOffset: asked.fetchOffset,
        maxBytes: asked.partitionMaxBytes,
        currentLeaderEpoch: asked.currentLeaderEpoch,
        lastFetchedEpoch: asked.lastFetchedEpoch,
        logStartOffset: asked.logStartOffset,
        cleanOffset: asked.cleanOffset,
        firstOpenOffset: asked.firstOpenOffset,
        // Long.MAX means that the version is below 18, or that the follower does not want the high watermark at once
        // (KIP-1166).
        knownHighWatermark: asked.highWatermark > MARK_MAX ? -1 : Number(asked.highWatermark),
      })
    }
  }
  return {
    sessionId: request.sessionId,
    sessionEpoch: request.sessionEpoch,
    usesTopicIds: context.apiVersion >= TOPIC_IDS_FROM,
    // Any client can say so, and the session of a follower may end those of consumers.
    isFollower: followerOf(request) !== null && context.authorize('clusterAction', 'cluster', CLUSTER_RESOURCE_NAME),
    partitions,
    forgotten: request.forgottenTopicsData.flatMap(({ topic, topicId, partitions }) =>
      partitions.map((partition) => ({ topicId: topicId ?? ZERO_UUID, topicName: topic, partition })),
    ),
  }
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
