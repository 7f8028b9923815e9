/**
 * The messages between a broker and the process or thread that owns its metadata store. Each request has an id, which its response echoes.
 * All messages are plain data, sent as JSON between processes.
 */
import type { ChangeSet, CommitOutcome, Snapshot, WatchEvent } from '../metadata-store.ts'

/** The arguments and the result of each call. */
export interface StoreCalls {
  readonly read: { readonly ask: { readonly prefix: string }; readonly answer: Snapshot }
  readonly commit: {
    /** `lease` is the epoch of a lease. */
    readonly ask: { readonly changes: ChangeSet; readonly lease: number | null }
    readonly answer: CommitOutcome
  }
  /** The next event of a watch. The first such request starts the watch. Returns null when the watch has ended. */
  readonly next: {
    readonly ask: { readonly watch: number; readonly after: number }
    readonly answer: WatchEvent | null
  }
  /** Ends a watch. */
  readonly unwatch: { readonly ask: { readonly watch: number }; readonly answer: null }
  /** Returns the epoch of the new lease. With a TTL of Infinity, which JSON cannot represent, the lease lasts until it is released. */
  readonly lease: { readonly ask: { readonly ttlMs: number }; readonly answer: number }
  readonly release: { readonly ask: { readonly lease: number }; readonly answer: null }
  /** A heartbeat that renews the broker's leases. Every other request also serves as a heartbeat. */
  readonly renew: { readonly ask: null; readonly answer: null }
}

export type StoreCall = keyof StoreCalls

export type StoreRequest = {
  [Call in StoreCall]: { readonly id: number; readonly call: Call; readonly ask: StoreCalls[Call]['ask'] }
}[StoreCall]

export type StoreReply =
  | { readonly id: number; readonly answer: StoreCalls[StoreCall]['answer'] }
  /** The response to a call that failed with an error. */
  | { readonly id: number; readonly error: { readonly name: string; readonly message: string } }
  /** A notification that the lease with this epoch has ended. */
  | { readonly endedLease: number }
