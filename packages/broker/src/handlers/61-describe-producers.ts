/**
 * DescribeProducers (61): returns a partition's idempotent producers, and the start offsets of their open transactions
 * (KIP-664). Admin clients query the leader unless they specify a broker. Every replica responds from its own log.
 */

import { topicNameProblem } from '@ottla/metadata'
import { type ErrorName, errorCode, errorMessage } from '@ottla/protocol'
import { DescribeProducers } from '@ottla/protocol/apis/61-describe-producers.ts'
import type { DescribedProducer } from '@ottla/storage'
import { findNamedPartition, readError } from './partitions/lookup.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type RequestContext, type ServedApi, serve } from './request/handler.ts'

type Parts = Pick<BrokerParts, 'image' | 'partitions'>

export function describeProducers(parts: Parts): ServedApi<typeof DescribeProducers> {
  return serve(
    DescribeProducers,
    (context, { topics }) => ({
      topics: topics.map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => {
          const known = producersOf(parts, context, { name, partitionIndex })
          if (typeof known === 'string') return failed(partitionIndex, errorCode(known), errorMessage(known))
          return { partitionIndex, errorCode: 0, activeProducers: known.map(shown) }
        }),
      })),
    }),
    ({ topics }, { code, message }) => ({
      topics: topics.map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => failed(partitionIndex, code, message)),
      })),
    }),
  )
}

function producersOf(
  parts: Parts,
  context: RequestContext,
  { name, partitionIndex }: { readonly name: string; readonly partitionIndex: number },
): DescribedProducer[] | ErrorName {
  if (topicNameProblem(name) !== null) return 'INVALID_TOPIC_EXCEPTION'
  if (!context.authorize('read', 'topic', name)) return 'TOPIC_AUTHORIZATION_FAILED'
  const partition = findNamedPartition(parts, name, partitionIndex)
  if (typeof partition === 'string') return partition
  if (partition.isOffline) return 'KAFKA_STORAGE_ERROR'
  // This replica is truncating its log. Its producer state will be available shortly.
  if (!partition.log.isUsable) return 'NOT_LEADER_OR_FOLLOWER'
  try {
    return partition.log.producers.described()
  } catch (error) {
    return readError(partition, error)
  }
}

function failed(partitionIndex: number, code: number, message: string) {
  return { partitionIndex, errorCode: code, errorMessage: message, activeProducers: [] }
}

function shown({ lastTimestampMs, currentTxnFirstOffset, ...producer }: DescribedProducer) {
  return { ...producer, lastTimestamp: lastTimestampMs, currentTxnStartOffset: currentTxnFirstOffset }
}
