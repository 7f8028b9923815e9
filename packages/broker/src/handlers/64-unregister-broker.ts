/**
 * UnregisterBroker (64): removes the registration of a decommissioned broker. Unlike Kafka, Ottla rejects the request
 * for a live broker, which would re-register immediately, and for a broker that holds the only complete replica of a
 * partition.
 */

import { ProtocolError } from '@ottla/protocol'
import { UnregisterBroker } from '@ottla/protocol/apis/64-unregister-broker.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'
import { errorFields } from './request/reply-errors.ts'

export function unregisterBroker(parts: Pick<BrokerParts, 'controllerAs'>): ServedApi<typeof UnregisterBroker> {
  const handle: Handler<typeof UnregisterBroker> = async (context, { brokerId }) => {
    if (!mayOnCluster(context, 'alter')) return errorFields(new ProtocolError('CLUSTER_AUTHORIZATION_FAILED'))
    return errorFields(await parts.controllerAs(context).unregisterBroker(brokerId))
  }
  return serve(UnregisterBroker, handle, (_, { code, message }) => ({ errorCode: code, errorMessage: message }))
}
