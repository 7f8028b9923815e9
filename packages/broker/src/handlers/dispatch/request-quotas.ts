/**
 * Charges each request to its client's quotas, and tells how long the client must pause. As in Kafka, the request that breaks a
 * limit is served, and paid for afterwards.
 *
 * What a producer sends is charged when the request has arrived. Many requests of a connection may wait for the disk together, and
 * those behind the one that breaks the limit must not be among them. The rest is charged with the reply.
 */
import type { AnyApi, RequestOf } from '@ottla/protocol'
import { type ClientQuotas, type QuotaClient, userOf } from '../../quotas/client-quotas.ts'
import { CLUSTER_RESOURCE_NAME } from '../../security/authorizer.ts'
import type { ClientIdentity } from '../request/client-identity.ts'
import type { ServedApi } from '../request/served-api.ts'

export interface ArrivedRequest {
  readonly served: ServedApi
  readonly request: RequestOf<AnyApi>
  readonly requestBytes: number
}

export interface AnsweredRequest extends Omit<ArrivedRequest, 'requestBytes'> {
  readonly replyBytes: number
  /** The time that the request took on the event loop. */
  readonly busyMs: number
  /** What is left of the pause that was known before the reply: for the sent bytes, or for changes in the cluster. */
  readonly owedMs: number
}

/** A reply has no place for a longer pause. It is nearly 25 days. */
const PAUSE_MS_MAX = 0x7fff_ffff

export class RequestQuotas {
  readonly #quotas: ClientQuotas

  constructor(quotas: ClientQuotas) {
    this.#quotas = quotas
  }

  /** Whether any client has a quota. Quick, because it is asked for each request. */
  get areAny(): boolean {
    return this.#quotas.count > 0
  }

  /** Returns how long nothing more may be read from the producer. */
  chargeSent(client: ClientIdentity, { served, request, requestBytes }: ArrivedRequest, nowMs: number): number {
    if (client.isBroker || client.isLoggingIn || served.bytesQuota?.(request) !== 'producer_byte_rate') return 0
    const pauseMs = this.#quotas.charge('producer_byte_rate', payer(client), { amount: requestBytes, nowMs })
    return Math.min(pauseMs, PAUSE_MS_MAX)
  }

  /**
   * Other brokers have no quotas, and as in Kafka, neither have requests before a login. Where nothing controls access they do
   * not prove that they are brokers, and are known by what they ask.
   */
  charge(client: ClientIdentity, answered: AnsweredRequest, nowMs: number): number {
    const name = answered.served.bytesQuota?.(answered.request)
    if (client.isBroker || client.isLoggingIn) return 0
    if (name === null && client.authorize('clusterAction', 'cluster', CLUSTER_RESOURCE_NAME)) return 0
    const of = payer(client)
    const busyPauseMs = this.#quotas.charge('request_percentage', of, { amount: answered.busyMs / 10, nowMs })
    const isFetch = name === 'consumer_byte_rate'
    const bytesPauseMs = isFetch ? this.#quotas.charge(name, of, { amount: answered.replyBytes, nowMs }) : 0
    // As in Kafka, a client never pauses for longer than a window because of its processor time.
    const ownPauseMs = Math.max(Math.min(busyPauseMs, this.#quotas.windowMs), bytesPauseMs)
    return Math.min(Math.max(ownPauseMs, answered.owedMs), PAUSE_MS_MAX)
  }
}

function payer({ principal, clientId }: ClientIdentity): QuotaClient {
  return { user: userOf(principal), clientId }
}
