/**
 * Assigns unique producer ids to this broker's clients, from blocks that the controller allocates. The unused ids of a block are lost when
 * the broker stops, as in Kafka.
 */
import { ProtocolError } from '@ottla/protocol'
import type { ControllerClient } from './controller-client.ts'

export class ProducerIds {
  readonly #controller: Pick<ControllerClient, 'allocateProducerIds'>
  #next = 0
  #left = 0
  /** The in-flight request for a new producer id block. Concurrent callers share it. */
  #allocating: Promise<void> | null = null

  constructor(controller: Pick<ControllerClient, 'allocateProducerIds'>) {
    this.#controller = controller
  }

  /**
   * Returns the next producer id. Throws COORDINATOR_LOAD_IN_PROGRESS if no block can be allocated, because older producers treat other
   * errors as fatal (KAFKA-14417).
   */
  async next(): Promise<number> {
    while (this.#left === 0) {
      this.#allocating ??= this.#allocate()
      await this.#allocating
    }
    this.#left--
    return this.#next++
  }

  async #allocate(): Promise<void> {
    try {
      const block = await this.#controller.allocateProducerIds()
      if (block instanceof ProtocolError) throw new ProtocolError('COORDINATOR_LOAD_IN_PROGRESS', block.message)
      this.#next = block.first
      this.#left = block.count
    } finally {
      this.#allocating = null
    }
  }
}
