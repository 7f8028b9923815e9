/** PushTelemetry (72): a client pushes the metrics of its subscription (KIP-714). */

import { errorCode, ZERO_UUID } from '@ottla/protocol'
import { PushTelemetry } from '@ottla/protocol/apis/72-push-telemetry.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, neverLogged, type ServedApi, serve } from './request/handler.ts'
import { telemetryClient } from './telemetry/telemetry-client.ts'

/** The UUIDs that Kafka reserves, which are not valid client instance ids. */
const NO_CLIENTS: ReadonlySet<string> = new Set([ZERO_UUID, 'AAAAAAAAAAAAAAAAAAAAAQ'])

export function pushTelemetry(parts: Pick<BrokerParts, 'clientTelemetry'>): ServedApi<typeof PushTelemetry> {
  const handle: Handler<typeof PushTelemetry> = (context, request) => {
    const { clientInstanceId } = request
    if (NO_CLIENTS.has(clientInstanceId)) return { errorCode: errorCode('INVALID_REQUEST') }
    const pushed = parts.clientTelemetry.push(telemetryClient(context, clientInstanceId), request)
    return Promise.resolve(pushed).then((error) => ({ errorCode: error === null ? 0 : errorCode(error) }))
  }
  return serve(PushTelemetry, handle, (_, { code }) => ({ errorCode: code }), neverLogged)
}
