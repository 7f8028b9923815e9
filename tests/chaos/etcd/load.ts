/** A continuous producer that tracks its acknowledged records and its longest stall, and reads the records back. */
import { systemClock, systemTimers } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { Producer } from '@ottla/client/producer'
import { waitUntil } from '../../support/wait-until.ts'

/** After `more`, this many records are sent without a pause, so that an injected fault affects an in-flight record. */
const BURST_RECORDS = 30
const PAUSE_MS = 40

/**
 * Produces records sequentially with acks=all, until it is stopped. It pauses between records while the caller is
 * waiting for another event, because at full speed three brokers would use more than one core.
 */
export class Load implements AsyncDisposable {
  readonly acknowledged: string[] = []
  /** The longest time between two acknowledgements since the last call of `takeLongestGapMs`. */
  #longestGapMs = 0
  readonly #topic: string
  readonly #producer: Producer
  readonly #running: Promise<void>
  #isOver = false
  /** The number of acknowledged records at which the burst ends. */
  #burstEnd = 0

  constructor(client: Client, topic: string) {
    this.#topic = topic
    this.#producer = new Producer(client, { acks: 'all' })
    this.#running = this.#run()
    // Prevent an unhandled rejection. `stop` rethrows the error.
    this.#running.catch(() => {})
  }

  /** Resolves when this many additional records have been acknowledged. */
  async more(count: number): Promise<void> {
    const wanted = this.acknowledged.length + count
    this.#burstEnd = Number.POSITIVE_INFINITY
    await waitUntil(`${wanted} acknowledgements`, async () => {
      const have = this.acknowledged.length
      return have >= wanted ? { found: have } : { missing: `there are ${have}` }
    })
    this.#burstEnd = this.acknowledged.length + BURST_RECORDS
  }

  takeLongestGapMs(): number {
    const gapMs = this.#longestGapMs
    this.#longestGapMs = 0
    return Math.round(gapMs)
  }

  /** Rejects if the broker rejected a record. */
  async stop(): Promise<void> {
    this.#isOver = true
    await this.#running
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop().catch(() => {})
    await this.#producer[Symbol.asyncDispose]()
  }

  async #run(): Promise<void> {
    for (let i = 0; !this.#isOver; i++) {
      const sentMs = systemClock.monotonicMs()
      await this.#producer.send(this.#topic, { partition: 0, value: `${i}` })
      this.acknowledged.push(`${i}`)
      this.#longestGapMs = Math.max(this.#longestGapMs, systemClock.monotonicMs() - sentMs)
      if (this.acknowledged.length >= this.#burstEnd) await systemTimers.sleep(PAUSE_MS)
    }
  }
}
