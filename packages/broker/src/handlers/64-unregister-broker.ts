/**
 * UnregisterBroker (64): removes the registration of a decommissioned broker. Unlike Kafka, Ottla rejects the request for a live broker,
 * which would re-register immediately, and for a broker that holds the only complete replica of a partition.
 */

import { ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { UnregisterBroker } from '@ottla/protocol/apis/64-unregister-broker.ts'
import { CLUSTER_RESOURCE_NAME } from '../security/authorizer.ts'
import { errorFields } from './request/admin-replies.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { RequestContext } from './request/context.ts'
import { type ServedApi, serve } from './request/served-api.ts'

type Request = RequestOf<typeof UnregisterBroker>
type Response = ResponseInputOf<typeof UnregisterBroker>

export function unregisterBroker(parts: Pick<BrokerParts, 'controllerAs'>): ServedApi<typeof UnregisterBroker> {
  return serve(
    UnregisterBroker,
    (context, request) => unregister(parts, context, request),
    (_, { code, message }) => ({ errorCode: code, errorMessage: message }),
  )
}

async function unregister(
  parts: Pick<BrokerParts, 'controllerAs'>,
  context: RequestContext,
  { brokerId }: Request,
): Promise<Response> {
  if (!context.authorize('alter', 'cluster', CLUSTER_RESOURCE_NAME)) {
    return errorFields(new ProtocolError('CLUSTER_AUTHORIZATION_FAILED'))
  }
  return errorFields(await parts.controllerAs(context).unregisterBroker(brokerId))
}
