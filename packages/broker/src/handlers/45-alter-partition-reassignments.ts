/**
 * AlterPartitionReassignments (45): starts or cancels partition reassignments (KIP-455, KIP-860). The handler responds once the change has
 * reached this broker. The new replicas catch up afterwards, and ListPartitionReassignments reports the reassignments that are still in
 * progress.
 */

import { errorCode, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { AlterPartitionReassignments } from '@ottla/protocol/apis/45-alter-partition-reassignments.ts'
import { CLUSTER_RESOURCE_NAME } from '../security/authorizer.ts'
import { errorFields } from './request/admin-replies.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { RequestContext } from './request/context.ts'
import { type Failure, type ServedApi, serve } from './request/served-api.ts'

type Request = RequestOf<typeof AlterPartitionReassignments>
type Response = ResponseInputOf<typeof AlterPartitionReassignments>

/** Before this version, a request cannot forbid a change of the replication factor, so any change is allowed. */
const FACTOR_CHANGE_SINCE = 1

export function alterPartitionReassignments(
  parts: Pick<BrokerParts, 'controllerAs'>,
): ServedApi<typeof AlterPartitionReassignments> {
  return serve(AlterPartitionReassignments, (context, request) => alter(parts, context, request), failedReply)
}

async function alter(
  parts: Pick<BrokerParts, 'controllerAs'>,
  context: RequestContext,
  request: Request,
): Promise<Response> {
  const { topics, allowReplicationFactorChange } = request
  const { apiVersion: version } = context
  const rejected = ({ code, message }: ProtocolError): Response => failedReply(request, { code, message, version })
  if (!context.authorize('alter', 'cluster', CLUSTER_RESOURCE_NAME)) {
    return rejected(new ProtocolError('CLUSTER_AUTHORIZATION_FAILED'))
  }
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
        return {
          partitionIndex,
          errorCode: errorCode(error?.name ?? 'NONE'),
          errorMessage: error?.message ?? null,
        }
      }),
    })),
  }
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
