/**
 * Lets several brokers share a store (local-cluster.ts, store/thread/store-server.ts, tests, the simulator). Each
 * broker has its own view. Disposing a view ends only that broker's leases and watches, as a process exit would.
 */
import { assert } from '@ottla/base'
import type { CommitOutcome, CommitRequest, Lease, MetadataStore, Snapshot, WatchEvent } from '../metadata-store.ts'

const CONFLICT: CommitOutcome = { type: 'conflict' }

export class StoreView implements MetadataStore {
  readonly isShared = true
  readonly #store: MetadataStore
  readonly #leases = new Set<Lease>()
  readonly #disposed = new AbortController()

  /** The view does not take ownership of `store`, which must outlive it. */
  constructor(store: MetadataStore) {
    this.#store = store
  }

  read(prefix: string, options?: { signal?: AbortSignal }): Promise<Snapshot> {
    return this.#store.read(prefix, options)
  }

  async commit(request: CommitRequest): Promise<CommitOutcome> {
    assert(!this.#disposed.signal.aborted, 'Cannot commit to a disposed store')
    // Reject the commit if the lease has ended. Otherwise its keys would be written without a lease, and would never be
    // removed.
    if (request.lease?.isLive() === false) return CONFLICT
    return this.#store.commit(request)
  }

  watch(after: number, { signal }: { signal: AbortSignal }): AsyncIterable<WatchEvent> {
    return this.#store.watch(after, { signal: AbortSignal.any([signal, this.#disposed.signal]) })
  }

  async lease(ttlMs: number): Promise<Lease> {
    assert(!this.#disposed.signal.aborted, 'Cannot acquire a lease from a disposed store')
    const lease = await this.#store.lease(ttlMs)
    this.#leases.add(lease)
    lease.lost.addEventListener('abort', () => this.#leases.delete(lease), { once: true })
    return lease
  }

  compact(before: number): Promise<void> {
    return this.#store.compact(before)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#disposed.abort()
    for (const lease of [...this.#leases]) await lease.release()
  }
}
