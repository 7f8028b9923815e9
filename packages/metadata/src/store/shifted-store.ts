/**
 * A view of a store in which every revision is higher by a fixed offset.
 *
 * Revisions outlive the store: broker epochs and data generations are on the brokers' disks, and groups record
 * revisions in their topic. A recovery into an empty or restored store chooses an offset above all of them, so that
 * revisions never decrease.
 */
import type { CommitOutcome, CommitRequest, Lease, MetadataStore, Snapshot, WatchEvent } from './metadata-store.ts'

export class ShiftedStore implements MetadataStore {
  readonly isShared: boolean
  readonly #store: MetadataStore
  readonly #offset: number

  /** The view does not take ownership of `store`, which must outlive it. */
  constructor(store: MetadataStore, offset: number) {
    this.isShared = store.isShared
    this.#store = store
    this.#offset = offset
  }

  async read(prefix: string, options?: { signal?: AbortSignal }): Promise<Snapshot> {
    const { revision, entries } = await this.#store.read(prefix, options)
    return { revision: revision + this.#offset, entries: entries.map((entry) => this.#shifted(entry)) }
  }

  async commit(request: CommitRequest): Promise<CommitOutcome> {
    const ifRevision = request.ifRevision.map(({ key, revision }) => ({
      key,
      revision: revision === 0 ? 0 : revision - this.#offset,
    }))
    const outcome = await this.#store.commit({ ...request, ifRevision })
    return outcome.type === 'committed' ? this.#shifted(outcome) : outcome
  }

  async *watch(after: number, options: { signal: AbortSignal }): AsyncIterable<WatchEvent> {
    for await (const event of this.#store.watch(after - this.#offset, options)) {
      if (event.type === 'compacted') yield event
      else yield { ...this.#shifted(event), changes: event.changes.map((change) => this.#shifted(change)) }
    }
  }

  lease(ttlMs: number, options?: { signal?: AbortSignal }): Promise<Lease> {
    return this.#store.lease(ttlMs, options)
  }

  async compact(before: number): Promise<void> {
    if (before > this.#offset) await this.#store.compact(before - this.#offset)
  }

  async [Symbol.asyncDispose](): Promise<void> {}

  #shifted<Value extends { readonly revision: number }>(value: Value): Value {
    return { ...value, revision: value.revision + this.#offset }
  }
}
