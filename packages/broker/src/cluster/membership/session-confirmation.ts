/** Confirms with the metadata store that this process is still the registered broker, and that its image is current. */
import type { Clock } from '@ottla/base/time'
import { brokerKey, type MetadataStore, type MetadataWatcher, StoreBroken, StoreUnavailable } from '@ottla/metadata'
import type { BrokerSession } from './broker-session.ts'

export interface SessionConfirmationOptions {
  readonly store: Pick<MetadataStore, 'read'>
  readonly watcher: Pick<MetadataWatcher, 'reached' | 'isClosed'>
  readonly session: BrokerSession
}

/**
 * Returns true if the broker is registered with the epoch of this process, and its session is live. The image then
 * includes every commit from before the call. Returns false otherwise, including when the store is unavailable or the
 * broker is stopping.
 */
export async function confirmSession(
  brokerId: number,
  { store, watcher, session }: SessionConfirmationOptions,
): Promise<boolean> {
  if (watcher.isClosed) return false
  try {
    const { revision } = await store.read(brokerKey(brokerId))
    const { brokers } = await watcher.reached(revision)
    return session.isLive && brokers.get(brokerId)?.epoch === session.epoch
  } catch (error) {
    // A shutdown closes the watcher and then the store, which aborts the read.
    if (watcher.isClosed) return false
    // The watcher reports a broken store, and stops the broker.
    if (error instanceof StoreUnavailable || error instanceof StoreBroken) return false
    throw error
  }
}

/**
 * Tracks the latest time at which the image was known to be current. All partitions share one read from the metadata
 * store.
 */
export class ImageFreshness {
  readonly #confirm: () => Promise<boolean>
  readonly #clock: Clock
  #currentAtMs = Number.NEGATIVE_INFINITY
  #isRefreshing = false

  /** `confirm` is `confirmSession` for this broker. */
  constructor(confirm: () => Promise<boolean>, clock: Clock) {
    this.#confirm = confirm
    this.#clock = clock
  }

  /** The image includes every commit that completed before this monotonic time. */
  get currentAtMs(): number {
    return this.#currentAtMs
  }

  /**
   * Advances `currentAtMs` in the background if the metadata store is available. Does nothing while a refresh is in
   * flight.
   */
  refresh(): void {
    if (!this.#isRefreshing) void this.#refresh()
  }

  async #refresh(): Promise<void> {
    const startMs = this.#clock.monotonicMs()
    this.#isRefreshing = true
    if (await this.#confirm()) this.#currentAtMs = startMs
    this.#isRefreshing = false
  }
}
