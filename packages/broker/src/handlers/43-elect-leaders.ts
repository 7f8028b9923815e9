/**
 * ElectLeaders (43): elects the preferred leader of partitions or, in an unclean election, the most up-to-date live
 * replica even if it is not in the ISR (KIP-183, KIP-460). Responds once this broker's metadata has the new leaders.
 * Version 0 supports only preferred elections.
 */

import {
  type ErrorName,
  errorCode,
  errorMessage,
  errorName,
  ProtocolError,
  type RequestOf,
  type ResponseInputOf,
} from '@ottla/protocol'
import { ElectLeaders } from '@ottla/protocol/apis/43-elect-leaders.ts'
import type { ElectedPartition } from '../cluster/commands/controller-client.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Failure, type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'

type Request = RequestOf<typeof ElectLeaders>
type Response = ResponseInputOf<typeof ElectLeaders>

const ELECTIONS = ['preferred', 'unclean'] as const

export function electLeaders(parts: Pick<BrokerParts, 'controllerAs' | 'image'>): ServedApi<typeof ElectLeaders> {
  const handle: Handler<typeof ElectLeaders> = async (context, request) => {
    const { electionType, topicPartitions } = request
    const { apiVersion: version } = context
    const rejected = (error: ErrorName): Response => failedReply(request, { code: errorCode(error), version })
    if (!mayOnCluster(context, 'alter')) return rejected('CLUSTER_AUTHORIZATION_FAILED')
    // As in Kafka, an empty request succeeds before the election type is validated.
    if (topicPartitions?.length === 0) return failedReply(request, { code: errorCode('NONE'), version })
    const election = ELECTIONS[electionType]
    if (election === undefined) return rejected('INVALID_REQUEST')
    const partitions = topicPartitions?.flatMap(({ topic, partitions }) =>
      partitions.map((index) => ({ topic, index })),
    )
    const outcome = await parts
      .controllerAs(context, request)
      .electLeaders({ election, partitions: partitions ?? null })
    if (outcome instanceof ProtocolError) return rejected(outcome.error)
    // As in Kafka, the response contains every requested topic, even if the topic has no partition results.
    const topics = topicPartitions?.map(({ topic }) => topic) ?? [...parts.image().topicsByName.keys()]
    const results = Map.groupBy(outcome, ({ topic }) => topic)
    return {
      ...(version === 0 ? {} : { errorCode: errorCode('NONE') }),
      replicaElectionResults: [...new Set(topics)].map((topic) => ({
        topic,
        partitionResult: (results.get(topic) ?? []).map(resultOf),
      })),
    }
  }
  return serve(ElectLeaders, handle, failedReply)
}

/**
 * Builds a partition's result. After an unclean election, the message describes each replica's log, even on success.
 */
function resultOf({ index, error, replicas }: ElectedPartition) {
  const message = error === null ? replicas : errorMessage(error) + (replicas === undefined ? '' : ` (${replicas})`)
  return { partitionId: index, errorCode: errorCode(error ?? 'NONE'), errorMessage: message ?? null }
}

/** The response if the whole request fails. Version 0 has only partition-level errors. */
function failedReply({ topicPartitions }: Request, { code, version }: Pick<Failure, 'code' | 'version'>): Response {
  return {
    ...(version === 0 ? {} : { errorCode: code }),
    replicaElectionResults: (topicPartitions ?? []).map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.map((partitionId) => ({
        partitionId,
        errorCode: code,
        errorMessage: errorMessage(errorName(code)),
      })),
    })),
  }
}
