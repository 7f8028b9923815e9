/**
 * Moves the delays and schedules of job queues along with the brokers' clock, if their client is in this process and
 * connected to this cluster.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { type ClockFollower, TEST_CLOCK_CHANNEL } from '@ottla/client/queue'

export interface QueueClocksOptions {
  readonly addresses: () => readonly string[]
  readonly skippedMs: () => number
}

export class QueueClocks implements Disposable {
  readonly #options: QueueClocksOptions
  readonly #followers = new Set<ClockFollower>()

  constructor(options: QueueClocksOptions) {
    this.#options = options
    subscribe(TEST_CLOCK_CHANNEL, this.#onFollower)
  }

  /** Resolves when the clock may move. */
  async beforeSkip(): Promise<void> {
    await this.caughtUp()
    await Promise.all(Array.from(this.#followers, (follower) => follower.beforeSkip?.()))
  }

  /** Called when the clock has moved. */
  moved(): void {
    for (const follower of this.#followers) follower.skipTo?.(this.#options.skippedMs())
  }

  async caughtUp(): Promise<void> {
    await Promise.all(Array.from(this.#followers, (follower) => follower.caughtUp?.()))
  }

  [Symbol.dispose](): void {
    unsubscribe(TEST_CLOCK_CHANNEL, this.#onFollower)
  }

  readonly #onFollower = (message: unknown): void => {
    const { addresses, skippedMs } = this.#options
    const follower = message as ClockFollower
    if (!addresses().some((address) => follower.addresses.includes(address))) return
    follower.attach?.(skippedMs)
    if (follower.closed === null) return
    this.#followers.add(follower)
    follower.closed.addEventListener('abort', () => this.#followers.delete(follower), { once: true })
    follower.skipTo?.(skippedMs())
  }
}
