/**
 * DescribeCluster (60): returns the cluster id, and the brokers on the client's listener. This API reports the elected
 * controller, because it is meant for operators. The Metadata API reports the responding broker as the controller
 * instead, because clients send admin requests to the reported controller.
 */

import { endpointOf } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import { controllerFor, isOnline } from './partitions/topic-partitions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { clusterOperations } from './request/permissions.ts'
import { errorFields } from './request/reply-errors.ts'

const ENDPOINT_BROKERS = 1
const ENDPOINT_CONTROLLERS = 2

export function describeCluster(parts: Pick<BrokerParts, 'brokerId' | 'image'>): ServedApi<typeof DescribeCluster> {
  const handle: Handler<typeof DescribeCluster> = (context, request) => {
    const problem = endpointProblem(request.endpointType)
    if (problem !== null) return { ...errorFields(problem), clusterId: '', brokers: [] }
    const image = parts.image()
    const shown = [...image.brokers.values()]
      .filter((broker) => !broker.fenced || request.includeFencedBrokers)
      .sort((a, b) => a.id - b.id)
    return {
      ...errorFields(null),
      clusterId: image.clusterId,
      controllerId: isOnline(image, image.controllerId, context.listener)
        ? image.controllerId
        : controllerFor(image, parts.brokerId, context.listener),
      brokers: shown.flatMap((broker) => {
        const endpoint = endpointOf(broker, context.listener)
        if (endpoint === undefined) return []
        const { host, port } = endpoint
        return [{ brokerId: broker.id, host, port, rack: broker.rack, isFenced: broker.fenced }]
      }),
      clusterAuthorizedOperations: clusterOperations(context, request),
    }
  }
  return serve(DescribeCluster, handle, (_, { code, message }) => ({
    errorCode: code,
    errorMessage: message,
    clusterId: '',
    brokers: [],
  }))
}

function endpointProblem(endpointType: number): ProtocolError | null {
  if (endpointType === ENDPOINT_BROKERS) return null
  if (endpointType !== ENDPOINT_CONTROLLERS) return new ProtocolError('UNSUPPORTED_ENDPOINT_TYPE')
  return new ProtocolError(
    'MISMATCHED_ENDPOINT_TYPE',
    'The request was sent to a broker endpoint, but a controller endpoint was expected.',
  )
}
