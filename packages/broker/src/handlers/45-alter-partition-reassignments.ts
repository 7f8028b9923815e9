/**
 * AlterPartitionReassignments (45): starts or cancels partition reassignments (KIP-455, KIP-860). The handler responds
 * once the change has reached this broker. The new replicas catch up afterwards, and ListPartitionReassignments reports
 * the reassignments that are still in progress.
 */

import { errorCode, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { AlterPartitionReassignments } from '@ottla/protocol/apis/45-alter-partition-reassignments.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Failure, type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'
import { errorFields } from './request/reply-errors.ts'

type Request = RequestOf<typeof AlterPartitionReassignments>
type Response = ResponseInputOf<typeof AlterPartitionReassignments>

/** Before this version, a request cannot forbid a change of the replication factor, so any change is allowed. */
const FACTOR_CHANGE_SINCE = 1

export function alterPartitionReassignments(
  parts: Pick<BrokerParts, 'controllerAs'>,
): ServedApi<typeof AlterPartitionReassignments> {
  const handle: Handler<typeof AlterPartitionReassignments> = async (context, request) => {
    const { topics, allowReplicationFactorChange } = request
    const { apiVersion: version } = context
    const rejected = ({ code, message }: ProtocolError): Response => failedReply(request, { code, message, version })
    if (!mayOnCluster(context, 'alter')) return rejected(new ProtocolError('CLUSTER_AUTHORIZATION_FAILED'))
    // As in Kafka, an empty request succeeds without further checks.
    if (topics.length === 0) return { errorCode: errorCode('NONE'), errorMessage: '', responses: [] }
    const wanted = topics.flatMap(({ name: topic, partitions }) =>
      partitions.map(({ partitionIndex: index, replicas }) => ({ topic, index, replicas })),
    )
    const command = { allowsFactorChange: allowReplicationFactorChange, partitions: wanted }
    const outcome = await parts.controllerAs(context, request).alterReassignments(command)
    if (outcome instanceof ProtocolError) return rejected(outcome)
    const results = outcome.values()
    return {
      ...echoed(request, version),
      ...errorFields(null),
      responses: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => {
          const { error } = results.next().value!
          return { partitionIndex, errorCode: errorCode(error?.name ?? 'NONE'), errorMessage: error?.message ?? null }
        }),
      })),
    }
  }
  return serve(AlterPartitionReassignments, handle, failedReply)
}

/** The response if the whole request fails. Each partition also carries the error. */
function failedReply(request: Request, { code, message, version }: Failure): Response {
  const error = { errorCode: code, errorMessage: message }
  return {
    ...echoed(request, version),
    ...error,
    responses: request.topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, ...error })),
    })),
  }
}

function echoed({ allowReplicationFactorChange }: Request, version: number) {
  return version >= FACTOR_CHANGE_SINCE ? { allowReplicationFactorChange } : {}
}
