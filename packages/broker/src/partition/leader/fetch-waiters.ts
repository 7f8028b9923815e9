/**
 * The listeners that are notified when a partition changes. They are:
 * - fetch session entries, which wake the waiting fetch (handlers/fetch-session/session-partitions.ts);
 * - share partitions;
 * - coordinators, which wait for the high watermark (coordinator/runtime/machine-runner.ts).
 */
import { renewedIfEmpty } from '@ottla/base'
import type { PartitionListener } from './partition-requests.ts'

export class FetchWaiters {
  /** Null until the first waiter is added: most partitions have no readers. */
  #waiters: Set<PartitionListener> | null = null

  get count(): number {
    return this.#waiters?.size ?? 0
  }

  /** The waiter is notified whenever the high watermark advances, until it is removed. */
  add(waiter: PartitionListener): void {
    this.#waiters ??= new Set()
    this.#waiters.add(waiter)
  }

  remove(waiter: PartitionListener): void {
    if (this.#waiters?.delete(waiter)) this.#waiters = renewedIfEmpty(this.#waiters)
  }

  wake(): void {
    for (const waiter of this.#waiters ?? []) waiter.wake()
  }

  /** Called when the leader's high watermark has advanced. */
  committed(): void {
    if (this.#waiters === null) return
    for (const waiter of this.#waiters) {
      if (waiter.ignoresCommits === true) waiter.changed?.()
      else waiter.wake()
    }
  }

  /** Wakes only the followers' fetches, because followers also read records that are not committed yet. */
  wakeFollowers(): void {
    for (const waiter of this.#waiters ?? []) if (waiter.isFollower === true) waiter.wake()
  }

  changed(): void {
    for (const waiter of this.#waiters ?? []) waiter.changed?.()
  }
}
