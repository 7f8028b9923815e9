/**
 * The interface to the metadata store: a small consistent key-value store with revisions, watches and leases.
 * Implemented by `sqlite-store.ts` (one machine), `etcd-store.ts` and `postgres-store.ts` (several machines),
 * `thread/shared-store.ts` (a proxy for the process that owns the store) and `memory-store.ts` (embedded brokers,
 * tests, the simulator).
 * `store-contract.ts` tests their common guarantees.
 *
 * Rules for callers (ARCHITECTURE.md, decision 6):
 * - Leases are only for failure detection. Writes are fenced by the revisions that each commit compares.
 * - After the outcome `unknown`, the commit may have been applied, or may still be applied. Read before the next write,
 *   and make that write conditional.
 * - A watch may end with `compacted` at any time. The caller must then read everything again.
 * - After a process pause (SIGSTOP, a suspended machine), a lease may have expired. Call `lease.isLive()` before acting
 *   on it.
 * - After `StoreUnavailable` a later call may succeed. After `StoreBroken` no call succeeds.
 */
import { assert } from '@ottla/base'

export interface MetadataStore extends AsyncDisposable {
  /** Whether several brokers may use the store, each through its own view. */
  readonly isShared: boolean
  /**
   * Whether the store is apart from the brokers' disks, so that it can be lost or restored without them. Default:
   * false.
   */
  readonly isExternal?: boolean
  /**
   * Reads all entries whose keys start with the prefix, in key order, at one revision. That revision includes every
   * commit that any process completed before the call. Rejects with StoreUnavailable.
   */
  read(prefix: string, options?: { signal?: AbortSignal }): Promise<Snapshot>
  /**
   * Applies the changes atomically, as one new revision. They are durable once the promise resolves with `committed`.
   */
  commit(request: CommitRequest): Promise<CommitOutcome>
  /**
   * Yields every revision after `after` that changed this store's keys, complete and in order, then waits for more,
   * even while the store is unavailable. Ends after `compacted` if the history since `after` is no longer retained,
   * when the signal aborts, and when the store is disposed. Throws StoreBroken.
   */
  watch(after: number, options: { signal: AbortSignal }): AsyncIterable<WatchEvent>
  /**
   * Acquires a lease that ends when it is released, when this process has not renewed it for `ttlMs`, or when the store
   * is disposed. When the lease ends, the keys attached to it are deleted in one revision. Rejects with
   * StoreUnavailable. The signal ends the wait for a store that does not respond.
   */
  lease(ttlMs: number, options?: { signal?: AbortSignal }): Promise<Lease>
  /**
   * Allows the store to drop the history before this revision. A no-op for stores that bound their own history. Does
   * not reject if the store is unavailable.
   */
  compact(before: number): Promise<void>
  /**
   * Declares that this process serves on the store's content, because that continues its own history. Only then may the
   * store fence the servers that its server has replaced.
   */
  adopt?(): void
  /**
   * Whether the server was fenced until this store was opened to `recover`. The caller must put the cluster on hold at
   * once.
   */
  readonly wasFenced?: boolean
}

/**
 * Why an external store is opened.
 *
 * - `start`: a broker starts.
 * - `restart`: a broker restarts within its process. The store may be in the middle of a restore.
 * - `inspect`: a command only reads. The store writes nothing, not even its own records.
 * - `recover`: an operator has declared that this store is the cluster's.
 */
export type StorePurpose = 'start' | 'restart' | 'inspect' | 'recover'

/**
 * Thrown if the store is unreachable, or temporarily rejects requests. Nothing was changed. The message names the
 * servers and the reason.
 */
export class StoreUnavailable extends Error {
  override readonly name = 'StoreUnavailable'
}

/**
 * Thrown if the store's content or one of its responses is unusable, so that the broker must stop. The message suggests
 * a fix.
 */
export class StoreBroken extends Error {
  override readonly name = 'StoreBroken'
}

/**
 * Thrown if the store lacks a revision that this process has seen, because it was restored from a backup or replaced.
 */
export class StoreRolledBack extends StoreBroken {}

export interface StoreEntry {
  readonly key: string
  readonly value: string
  /** The revision of the last commit that wrote the entry. */
  readonly revision: number
}

export interface Snapshot {
  /** The store's latest revision at the time of the read. No entry has a higher revision. */
  readonly revision: number
  readonly entries: readonly StoreEntry[]
}

/** A change to one key. The value is null if the key was deleted. */
export interface Change {
  readonly key: string
  readonly value: string | null
  readonly revision: number
}

export type WatchEvent =
  | { readonly type: 'revision'; readonly revision: number; readonly changes: readonly Change[] }
  | { readonly type: 'compacted' }

export interface ChangeSet {
  /** Each key must have exactly this revision. 0 means that the key must not exist. */
  readonly ifRevision: readonly { readonly key: string; readonly revision: number }[]
  readonly puts: readonly { readonly key: string; readonly value: string }[]
  /** Deleting a key that does not exist is not an error. */
  readonly deletes: readonly string[]
}

export interface CommitRequest extends ChangeSet {
  /** Attaches the written keys to the lease. If the lease has ended, the commit fails with a conflict. */
  readonly lease?: Lease
}

export type CommitOutcome =
  | { readonly type: 'committed'; readonly revision: number }
  | { readonly type: 'conflict' }
  | { readonly type: 'unknown' }

export interface Lease extends AsyncDisposable {
  /** The lease's epoch, which is unique among all leases that this store has ever granted. */
  readonly epoch: number
  /** Aborts when the lease is released, has expired, or may have expired in the store. */
  readonly lost: AbortSignal
  /**
   * Whether the lease is guaranteed to be live in the store, according to the current clock. If not, `lost` is already
   * aborted. After a process pause this is correct immediately, whereas timers may abort `lost` only later.
   */
  isLive(): boolean
  /** Releases the lease. This method is idempotent. */
  release(): Promise<void>
}

/** The number of revisions that stores retain. A watch that lags by more must reload a full snapshot. */
export const HISTORY_REVISIONS_MAX = 1000

/**
 * etcd's default limits. Every store enforces them, so that a commit that works on a single broker also works in a
 * cluster.
 */
export const COMMIT_OPERATIONS_MAX = 128
/**
 * The maximum size of a commit. It is well below etcd's limit of 1.5 MiB, which also includes etcd's framing overhead.
 */
export const COMMIT_BYTES_MAX = 1024 * 1024

/** This key and all keys after it, in byte order, are reserved for the store itself. */
export const KEY_END = '~'

/** Asserts that a commit request is valid and within the limits. A failure indicates a bug in the caller. */
export function assertCommittable(request: CommitRequest): void {
  assert(changeSetOperations(request) <= COMMIT_OPERATIONS_MAX, 'A commit has too many operations')
  assert(changeSetBytes(request) <= COMMIT_BYTES_MAX, 'A commit has too many bytes')
  const written = [...request.puts.map(({ key }) => key), ...request.deletes]
  assert(new Set(written).size === written.length, 'A commit writes a key twice')
  assert(
    written.every((key) => key !== '' && key < KEY_END),
    `The keys of a commit must be non-empty and sort before "${KEY_END}"`,
  )
}

/** The bytes that count towards COMMIT_BYTES_MAX. */
export function changeSetBytes(changes: ChangeSet): number {
  let bytes = 0
  for (const { key } of changes.ifRevision) bytes += key.length
  for (const { key, value } of changes.puts) bytes += key.length + Buffer.byteLength(value)
  for (const key of changes.deletes) bytes += key.length
  return bytes
}

/**
 * Returns the number of operations in a commit. The store adds up to two: it compares the lease, and writes a dummy key
 * if there are no other puts.
 */
export function changeSetOperations(changes: ChangeSet & { readonly lease?: Lease }): number {
  const { ifRevision, puts, deletes, lease } = changes
  const compares = ifRevision.length + (lease === undefined ? 0 : 1)
  return Math.max(compares, Math.max(1, puts.length) + deletes.length)
}
