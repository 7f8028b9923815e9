/**
 * Moves the schedules of job queues along with the brokers' clock, if their client is in this process and connected to
 * this cluster.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { type ClockFollower, TEST_CLOCK_CHANNEL } from '@ottla/client/queue'

export class ScheduleClocks implements Disposable {
  readonly #addresses: () => readonly string[]
  readonly #followers = new Set<ClockFollower>()
  #skippedMs = 0

  constructor(addresses: () => readonly string[]) {
    this.#addresses = addresses
    subscribe(TEST_CLOCK_CHANNEL, this.#onFollower)
  }

  advance(ms: number): void {
    this.#skippedMs += ms
    for (const follower of this.#followers) follower.skipTo(this.#skippedMs)
  }

  reset(): void {
    this.advance(-this.#skippedMs)
  }

  async caughtUp(): Promise<void> {
    await Promise.all(Array.from(this.#followers, (follower) => follower.caughtUp()))
  }

  [Symbol.dispose](): void {
    unsubscribe(TEST_CLOCK_CHANNEL, this.#onFollower)
  }

  readonly #onFollower = (message: unknown): void => {
    const follower = message as ClockFollower
    if (!this.#addresses().some((address) => follower.addresses.includes(address))) return
    this.#followers.add(follower)
    follower.closed.addEventListener('abort', () => this.#followers.delete(follower), { once: true })
    follower.skipTo(this.#skippedMs)
  }
}
