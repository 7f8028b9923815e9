/**
 * Charges each request to its client's quotas, and returns the throttle time. As in Kafka, the request that violates a
 * quota is served, and the client is throttled afterwards.
 *
 * A producer's bytes are charged as soon as the request arrives. Many pipelined requests can be waiting for the disk at
 * once, and no further request may be accepted after the request that violates the quota. Everything else is charged
 * when the response is sent.
 */

import type { AnyApi, RequestOf } from '@ottla/protocol'
import { type ClientQuotas, type QuotaClient, userOf } from '../../quotas/client-quotas.ts'
import type { ClientIdentity } from '../request/client-identity.ts'
import type { ServedApi } from '../request/handler.ts'
import { mayOnCluster } from '../request/permissions.ts'

export interface ArrivedRequest {
  readonly served: ServedApi
  readonly request: RequestOf<AnyApi>
  readonly requestBytes: number
}

export interface CompletedRequest extends Omit<ArrivedRequest, 'requestBytes'> {
  readonly replyBytes: number
  /** The time that the request took on the event loop. */
  readonly busyMs: number
  /**
   * The remaining throttle time from the producer byte rate or controller mutation quota, which are charged before the
   * response.
   */
  readonly owedMs: number
}

/** The largest throttle time that fits into a response: nearly 25 days. */
const PAUSE_MS_MAX = 0x7fff_ffff

export class RequestQuotas {
  readonly #quotas: ClientQuotas

  constructor(quotas: ClientQuotas) {
    this.#quotas = quotas
  }

  /** Whether any client has a quota. This must be fast, because it is checked for every request. */
  get areAny(): boolean {
    return this.#quotas.count > 0
  }

  /** Charges the bytes of a produce request, and returns how long the producer's connection must be muted. */
  chargeSent(client: ClientIdentity, { served, request, requestBytes }: ArrivedRequest, nowMs: number): number {
    if (client.isBroker || client.isLoggingIn || served.bytesQuota?.(request) !== 'producer_byte_rate') return 0
    const pauseMs = this.#quotas.charge('producer_byte_rate', quotaClientOf(client), { amount: requestBytes, nowMs })
    return Math.min(pauseMs, PAUSE_MS_MAX)
  }

  /**
   * Charges a completed request, and returns the throttle time. Other brokers are exempt from quotas, and as in Kafka,
   * so are requests before authentication. Without access control, brokers do not prove their identity, so they are
   * recognized by the kind of request that they send.
   */
  charge(client: ClientIdentity, completed: CompletedRequest, nowMs: number): number {
    const name = completed.served.bytesQuota?.(completed.request)
    if (client.isBroker || client.isLoggingIn) return 0
    if (name === null && mayOnCluster(client, 'clusterAction')) return 0
    const of = quotaClientOf(client)
    const busyPauseMs = this.#quotas.charge('request_percentage', of, { amount: completed.busyMs / 10, nowMs })
    const isFetch = name === 'consumer_byte_rate'
    const bytesPauseMs = isFetch ? this.#quotas.charge(name, of, { amount: completed.replyBytes, nowMs }) : 0
    // As in Kafka, the throttle time for the request time quota is capped at one quota window.
    const ownPauseMs = Math.max(Math.min(busyPauseMs, this.#quotas.windowMs), bytesPauseMs)
    return Math.min(Math.max(ownPauseMs, completed.owedMs), PAUSE_MS_MAX)
  }
}

function quotaClientOf({ principal, clientId }: ClientIdentity): QuotaClient {
  return { user: userOf(principal), clientId }
}
