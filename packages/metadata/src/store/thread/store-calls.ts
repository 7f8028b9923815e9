/**
 * The messages between a broker and the process or thread that owns its metadata store. Each request has an id, which
 * its response echoes. All messages are plain data, sent as JSON between processes.
 */
import type { ChangeSet, CommitOutcome, Snapshot, WatchEvent } from '../metadata-store.ts'

/** The arguments and the result of each call. */
export interface StoreCalls {
  readonly read: { readonly request: { readonly prefix: string }; readonly response: Snapshot }
  readonly commit: {
    /** `lease` is the epoch of a lease. */
    readonly request: { readonly changes: ChangeSet; readonly lease: number | null }
    readonly response: CommitOutcome
  }
  /** The next event of a watch. The first such request starts the watch. Returns null when the watch has ended. */
  readonly next: {
    readonly request: { readonly watch: number; readonly after: number }
    readonly response: WatchEvent | null
  }
  /** Ends a watch. */
  readonly unwatch: { readonly request: { readonly watch: number }; readonly response: null }
  /**
   * Returns the epoch of the new lease. With a TTL of Infinity, which JSON cannot represent, the lease lasts until it
   * is released.
   */
  readonly lease: { readonly request: { readonly ttlMs: number }; readonly response: number }
  readonly release: { readonly request: { readonly lease: number }; readonly response: null }
  /** A heartbeat that renews the broker's leases. Every other request also serves as a heartbeat. */
  readonly renew: { readonly request: null; readonly response: null }
}

export type StoreCall = keyof StoreCalls

export type StoreRequest = {
  [Call in StoreCall]: { readonly id: number; readonly call: Call; readonly request: StoreCalls[Call]['request'] }
}[StoreCall]

export type StoreReply =
  | { readonly id: number; readonly response: StoreCalls[StoreCall]['response'] }
  /** The response to a call that failed with an error. */
  | { readonly id: number; readonly error: { readonly name: string; readonly message: string } }
  /** A notification that the lease with this epoch has ended. */
  | { readonly endedLease: number }
