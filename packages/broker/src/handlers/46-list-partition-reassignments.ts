/**
 * ListPartitionReassignments (46): lists the reassignments that are in progress according to the controller (KIP-455).
 * Partitions without a reassignment are omitted.
 */

import { ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { ListPartitionReassignments } from '@ottla/protocol/apis/46-list-partition-reassignments.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Failure, type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'
import { errorFields } from './request/reply-errors.ts'

type Request = RequestOf<typeof ListPartitionReassignments>
type Response = ResponseInputOf<typeof ListPartitionReassignments>

export function listPartitionReassignments(
  parts: Pick<BrokerParts, 'controllerAs'>,
): ServedApi<typeof ListPartitionReassignments> {
  const handle: Handler<typeof ListPartitionReassignments> = async (context, request) => {
    if (!mayOnCluster(context, 'describe')) {
      return failedReply(request, new ProtocolError('CLUSTER_AUTHORIZATION_FAILED'))
    }
    const requested = request.topics?.flatMap(({ name: topic, partitionIndexes }) =>
      partitionIndexes.map((index) => ({ topic, index })),
    )
    const outcome = await parts.controllerAs(context, request).listReassignments(requested ?? null)
    if (outcome instanceof ProtocolError) return failedReply(request, outcome)
    const byTopic = Map.groupBy(outcome, ({ topic }) => topic)
    return {
      ...errorFields(null),
      topics: [...byTopic].map(([name, partitions]) => ({
        name,
        partitions: partitions.map(({ index, replicas, adding, removing }) => ({
          partitionIndex: index,
          replicas,
          addingReplicas: adding,
          removingReplicas: removing,
        })),
      })),
    }
  }
  return serve(ListPartitionReassignments, handle, failedReply)
}

/** As in Kafka, an error response contains the requested partitions, without replicas. */
function failedReply({ topics }: Request, { code, message }: Pick<Failure, 'code' | 'message'>): Response {
  const noReplicas = { replicas: [], addingReplicas: [], removingReplicas: [] }
  return {
    errorCode: code,
    errorMessage: message,
    topics: (topics ?? []).map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, ...noReplicas })),
    })),
  }
}
