/**
 * Moves batches from the group consumer into the bulks, also while a call runs. It stops reading when they are full,
 * and the consumer then stops fetching when its own buffer is full. It never waits inside a handler, so it delays no
 * rebalance.
 *
 * The group consumer applies its processing timeout while nothing reads, counted from the end of the last read. So
 * each call begins with a `poll`, as in Java's consumer, even if that reads nothing.
 */
import { Notifier } from '@ottla/base'
import type { Client } from '../../client.ts'
import type { FetchedBatch } from '../fetched-batch.ts'
import type { GroupConsumer } from '../group-consumer.ts'
import type { Bulks } from './bulks.ts'

const RESTING = Symbol('resting')

export interface IntakeOptions {
  readonly client: Client
  readonly consumer: GroupConsumer
  readonly bulks: Bulks
  /** Called when a bulk has become the first, or the first or second one has become complete. */
  readonly onChange: () => void
}

export class Intake {
  readonly #options: IntakeOptions
  readonly #polled = new Notifier()
  #reading = new AbortController()
  #isPolled = false

  constructor(options: IntakeOptions) {
    this.#options = options
  }

  /** Resolves when the signal has aborted, or the consumer has left. Rejects with the errors of `forEachBatch`. */
  async run(signal: AbortSignal): Promise<void> {
    const { client, consumer, bulks } = this.#options
    const add = (batch: FetchedBatch): void => this.#add(batch)
    client.tracing?.exempt(add)
    signal.addEventListener('abort', () => this.rest(), { once: true })
    while (!signal.aborted) {
      this.#isPolled = false
      this.#reading = new AbortController()
      if (bulks.isFull) this.rest()
      try {
        return await consumer.forEachBatch(add, { signal: this.#reading.signal })
      } catch (error) {
        if (error !== RESTING) throw error
      }
      if (!this.#isPolled) await this.#polled.wait({ signal }).catch(() => {})
    }
  }

  /** Reads until the bulks are full. */
  poll(): void {
    this.#isPolled = this.#reading.signal.aborted
    this.#polled.notifyAll()
  }

  /** Stops reading until the next `poll`. */
  rest(): void {
    this.#reading.abort(RESTING)
  }

  #add(batch: FetchedBatch): void {
    const { client, bulks, onChange } = this.#options
    const dueMs = bulks.first?.dueMs
    bulks.add(batch, client.ports.clock.monotonicMs())
    if (bulks.isFull) this.rest()
    if (bulks.isFull || bulks.first?.dueMs !== dueMs) onChange()
  }
}
