/**
 * Decides when the partitions of an aborted transaction go back to their last commit. A handler or loop body that is
 * still running may retry the transaction, so they are rewound when it has ended.
 */
import type { Client } from '../../client.ts'
import type { Delivery } from './delivery.ts'
import type { OwnedPartition } from './owned-partition.ts'
import { retryBackoffMs } from './retries.ts'

export interface RewindsOptions {
  readonly client: Client
  readonly group: string
  readonly deliveries: ReadonlySet<Delivery>
  readonly reader: () => { readonly concurrency: number; readonly callsHandlers: boolean }
}

export class Rewinds {
  readonly #options: RewindsOptions
  /** The partitions that are not rewound yet. */
  readonly #due = new Set<OwnedPartition>()
  /** The partitions that were rewound since the last delivery began. */
  #recent: OwnedPartition[] = []
  /** Whether the rewind waits for a handler whose own transaction it was not, and which may add to a buffer. */
  #isLate = false
  /** A partition that was rewound late, so that the application may not have discarded all of its output. */
  #withStaleOutput: OwnedPartition | null = null

  constructor(options: RewindsOptions) {
    this.#options = options
  }

  /** Called when a transaction that carried these partitions has aborted. */
  add(partitions: readonly OwnedPartition[], { isOfHandler }: { isOfHandler: boolean }): void {
    const { concurrency, callsHandlers } = this.#options.reader()
    for (const owned of partitions) this.#due.add(owned)
    const retrying = [...this.#options.deliveries].filter(({ owned }) => concurrency === 1 || this.#due.has(owned))
    for (const { progress } of retrying) progress.interrupt()
    this.#isLate ||= !isOfHandler && callsHandlers && retrying.length > 0
    if (retrying.length === 0 || concurrency > 1) this.rewindIdle()
  }

  /** Rewinds the partitions that have no delivery in progress, and returns those that had uncommitted records. */
  rewindIdle(): OwnedPartition[] {
    const busy = new Set(Array.from(this.#options.deliveries, ({ owned }) => owned))
    const idle = [...this.#due.difference(busy)]
    for (const owned of idle) this.#due.delete(owned)
    const rewound = idle.filter((owned) => owned.rewind())
    this.#recent = this.#recent.concat(rewound)
    if (this.#isLate) this.#withStaleOutput ??= rewound[0] ?? null
    this.#isLate &&= this.#due.size > 0
    return rewound
  }

  deliveryBegan(): void {
    if (this.#recent.length > 0) this.#recent = []
  }

  /** Returns whether the delivery's partition was rewound. */
  deliveryEnded(delivery: Delivery): boolean {
    if (this.#due.size === 0 || !this.rewindIdle().includes(delivery.owned)) return false
    const { topic, partition, rewindCount: count, progress } = delivery.owned
    // A handler that has thrown has the backoff of its attempts. One that hides the error may fail in the same way.
    if (delivery.hasFailed || delivery.isHalved || count === 1) return true
    const { client, group } = this.#options
    const describe = (): string =>
      `${count} transactions have aborted at offset ${progress.doneOffset} of "${topic}-${partition}", and the partition waits until one commits. To skip the records, call commit(record) or context.commit()`
    delivery.pauseMs = retryBackoffMs(client, { group, count, describe })
    return true
  }

  /**
   * Returns a rewound partition whose output the application may still hold: until it reads on, and once more after a
   * late rewind.
   */
  takeDoubtful(): OwnedPartition | undefined {
    const stale = this.#withStaleOutput
    this.#withStaleOutput = null
    return stale ?? this.#recent.find(({ progress }) => progress.isRewound)
  }
}
