/**
 * Assigns unique producer ids to this broker's clients, from blocks that the controller allocates. An allocation
 * changes the metadata, so the next block is prefetched, and new producers can start while the metadata store is down.
 * Unused ids are lost when the broker stops, as in Kafka.
 */
import { ProtocolError } from '@ottla/protocol'
import type { ControllerClient } from './controller-client.ts'

/** The next block is prefetched when fewer ids are left. */
const SPARE_IDS_MIN = 500

export class ProducerIds {
  readonly #controller: Pick<ControllerClient, 'allocateProducerIds'>
  /** The unused ids, in the order of their allocation. */
  readonly #ids: number[] = []
  /** The in-flight request for a new producer id block. Concurrent callers share it. */
  #allocating: Promise<void> | null = null

  constructor(controller: Pick<ControllerClient, 'allocateProducerIds'>) {
    this.#controller = controller
  }

  /**
   * Returns the next producer id. Throws COORDINATOR_LOAD_IN_PROGRESS if no block can be allocated, because older
   * producers treat other errors as fatal (KAFKA-14417).
   */
  async next(): Promise<number> {
    while (this.#ids.length === 0) await this.#allocate()
    const id = this.#ids.shift()!
    void this.prefetch()
    return id
  }

  /** Allocates a block if few ids are left. It never rejects, because the next producer tries again. */
  async prefetch(): Promise<void> {
    if (this.#ids.length < SPARE_IDS_MIN) await this.#allocate().catch(() => {})
  }

  #allocate(): Promise<void> {
    this.#allocating ??= this.#addBlock().finally(() => {
      this.#allocating = null
    })
    return this.#allocating
  }

  async #addBlock(): Promise<void> {
    const block = await this.#controller.allocateProducerIds()
    if (block instanceof ProtocolError) throw new ProtocolError('COORDINATOR_LOAD_IN_PROGRESS', block.message)
    for (let index = 0; index < block.count; index++) this.#ids.push(block.first + index)
  }
}
