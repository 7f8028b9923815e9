/**
 * OffsetForLeaderEpoch (23): returns the end offset of a leader epoch, so that a client can detect whether its position
 * was truncated in a leader change (KIP-320). Only the leader serves this request.
 */

import { type ErrorName, errorCode, type RequestOf } from '@ottla/protocol'
import { OffsetForLeaderEpoch } from '@ottla/protocol/apis/23-offset-for-leader-epoch.ts'
import { findNamedPartition } from './partitions/lookup.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'

type Request = RequestOf<typeof OffsetForLeaderEpoch>
type Parts = Pick<BrokerParts, 'image' | 'partitions'>
type RequestedPartition = Request['topics'][number]['partitions'][number]

const NOTHING_KNOWN = { epoch: -1, endOffset: -1 }

export function offsetForLeaderEpoch(parts: Parts): ServedApi<typeof OffsetForLeaderEpoch> {
  return serve(
    OffsetForLeaderEpoch,
    (context, { topics }) => ({
      topics: topics.map(({ topic, partitions }) => ({
        topic,
        partitions: partitions.map((requested) => {
          const end = endOf(parts, context, topic, requested)
          const { epoch, endOffset } = typeof end === 'string' ? NOTHING_KNOWN : end
          const code = typeof end === 'string' ? errorCode(end) : 0
          return { errorCode: code, partition: requested.partition, leaderEpoch: epoch, endOffset }
        }),
      })),
    }),
    ({ topics }, { code }) => ({
      topics: topics.map(({ topic, partitions }) => ({
        topic,
        partitions: partitions.map(({ partition }) => ({ errorCode: code, partition })),
      })),
    }),
  )
}

function endOf(
  parts: Parts,
  context: RequestContext,
  name: string,
  requested: RequestedPartition,
): { epoch: number; endOffset: number } | ErrorName {
  const isVisible = mayOnCluster(context, 'clusterAction') || context.authorize('describe', 'topic', name)
  if (!isVisible) return 'TOPIC_AUTHORIZATION_FAILED'
  const partition = findNamedPartition(parts, name, requested.partition)
  if (typeof partition === 'string') return partition
  const epochError = partition.checkLeaderEpoch(requested.currentLeaderEpoch)
  if (epochError) return epochError
  if (!partition.isLeader) return 'NOT_LEADER_OR_FOLLOWER'
  if (partition.isOffline) return 'KAFKA_STORAGE_ERROR'
  // The log end offset is not final while a new leader is still truncating its log or taking over its manifest.
  if (!partition.log.isUsable || partition.recovery.blocksRequest()) return 'NOT_LEADER_OR_FOLLOWER'
  return partition.log.leaderEpochs.endOffsetFor(requested.leaderEpoch, partition.logEndOffset) ?? NOTHING_KNOWN
}
