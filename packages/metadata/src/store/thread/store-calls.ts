/**
 * The messages between a broker and the process or thread that owns its metadata store. Each question has a number, and its answer
 * has the same number. All of it is plain data. Between processes it is JSON.
 */
import type { ChangeSet, CommitOutcome, Snapshot, WatchEvent } from '../metadata-store.ts'

/** The calls: their arguments and their answers. */
export interface StoreCalls {
  readonly read: { readonly ask: { readonly prefix: string }; readonly answer: Snapshot }
  readonly commit: {
    /** `lease` is the epoch of a lease. */
    readonly ask: { readonly changes: ChangeSet; readonly lease: number | null }
    readonly answer: CommitOutcome
  }
  /** The next event of a watch, which begins with the first question for it. Null when the watch has ended. */
  readonly next: {
    readonly ask: { readonly watch: number; readonly after: number }
    readonly answer: WatchEvent | null
  }
  /** Ends a watch. */
  readonly unwatch: { readonly ask: { readonly watch: number }; readonly answer: null }
  /** The answer is the epoch of the new lease. Infinity, which JSON lacks: the lease ends when it is released. */
  readonly lease: { readonly ask: { readonly ttlMs: number }; readonly answer: number }
  readonly release: { readonly ask: { readonly lease: number }; readonly answer: null }
  /** Shows that the broker lives, as every question does. */
  readonly renew: { readonly ask: null; readonly answer: null }
}

export type StoreCall = keyof StoreCalls

export type StoreQuestion = {
  [Call in StoreCall]: { readonly id: number; readonly call: Call; readonly ask: StoreCalls[Call]['ask'] }
}[StoreCall]

export type StoreReply =
  | { readonly id: number; readonly answer: StoreCalls[StoreCall]['answer'] }
  /** The store has thrown this error. */
  | { readonly id: number; readonly error: { readonly name: string; readonly message: string } }
  /** The lease with this epoch has ended. */
  | { readonly endedLease: number }
