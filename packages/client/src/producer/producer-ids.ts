/**
 * Manages the producer id of an idempotent, non-transactional producer (KIP-98). The id is requested on first use, and
 * is shared by all partitions.
 */

import { errorName, ProtocolError } from '@ottla/protocol'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import type { Connections } from '../connections.ts'
import type { ProducerIdentity } from './producer-batch.ts'

/** The value is arbitrary: without a transactional id, the broker only checks that the timeout is positive. */
const TRANSACTION_TIMEOUT_MS = 60_000

export class ProducerIds {
  readonly #connections: Connections
  #current: ProducerIdentity | null = null
  #pendingRequest: Promise<ProducerIdentity> | null = null

  constructor(connections: Connections) {
    this.#connections = connections
  }

  /** The current producer id, or null. */
  get current(): ProducerIdentity | null {
    return this.#current
  }

  /** Requests a producer id. Concurrent calls share the response. Rejects with ProtocolError or a connection error. */
  async obtain(options: { signal: AbortSignal }): Promise<ProducerIdentity> {
    if (this.#current !== null) return this.#current
    this.#pendingRequest ??= this.#request(options.signal).finally(() => {
      this.#pendingRequest = null
    })
    return await this.#pendingRequest
  }

  /**
   * Discards a producer id that can no longer be used. A new id is requested on demand. Does nothing if the id was
   * already replaced.
   */
  discard(identity: ProducerIdentity): void {
    if (this.#current?.producerId === identity.producerId) this.#current = null
  }

  async #request(signal: AbortSignal): Promise<ProducerIdentity> {
    const connection = await this.#connections.any({ signal })
    const request = { transactionalId: null, transactionTimeoutMs: TRANSACTION_TIMEOUT_MS }
    const response = await connection.request(InitProducerId, request, { signal })
    if (response.errorCode !== 0) {
      const error = errorName(response.errorCode)
      throw new ProtocolError(error, `Cannot get a producer id: ${error}`)
    }
    this.#current = { producerId: response.producerId, epoch: response.producerEpoch }
    return this.#current
  }
}
