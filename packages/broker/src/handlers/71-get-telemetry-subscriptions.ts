/**
 * GetTelemetrySubscriptions (71): returns which metrics a client should push, and how often (KIP-714). It requires no
 * authorization.
 */

import { randomUuid } from '@ottla/base'
import { errorCode, type ResponseInputOf, ZERO_UUID } from '@ottla/protocol'
import { GetTelemetrySubscriptions } from '@ottla/protocol/apis/71-get-telemetry-subscriptions.ts'
import { compressionNumber } from '@ottla/protocol/records'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { telemetryClient } from './telemetry/telemetry-client.ts'

type Response = ResponseInputOf<typeof GetTelemetrySubscriptions>

/** The accepted compression types, in the same order of preference as in Kafka. */
const CODECS = (['zstd', 'lz4', 'gzip', 'snappy'] as const).map(compressionNumber)

export function getTelemetrySubscriptions(
  parts: Pick<BrokerParts, 'config' | 'random' | 'clientTelemetry'>,
): ServedApi<typeof GetTelemetrySubscriptions> {
  const handle: Handler<typeof GetTelemetrySubscriptions> = (context, { clientInstanceId: named }) => {
    const clientInstanceId = named === ZERO_UUID ? randomUuid(parts.random) : named
    const subscription = parts.clientTelemetry.getSubscription(telemetryClient(context, clientInstanceId))
    if (typeof subscription === 'string') return failed(errorCode(subscription))
    return {
      errorCode: 0,
      clientInstanceId,
      subscriptionId: subscription.id,
      acceptedCompressionTypes: CODECS,
      pushIntervalMs: subscription.intervalMs,
      telemetryMaxBytes: parts.config().int('telemetry.max.bytes'),
      // Request cumulative counters, because they do not depend on earlier pushes, which another broker may have
      // received.
      deltaTemporality: false,
      requestedMetrics: subscription.metrics,
    }
  }
  return serve(GetTelemetrySubscriptions, handle, (_, { code }) => failed(code))
}

function failed(code: number): Response {
  return {
    errorCode: code,
    clientInstanceId: ZERO_UUID,
    subscriptionId: 0,
    acceptedCompressionTypes: [],
    pushIntervalMs: 0,
    telemetryMaxBytes: 0,
    deltaTemporality: false,
    requestedMetrics: [],
  }
}
