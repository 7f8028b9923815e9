/**
 * Tracks the latest etcd revision that this process has seen, and checks each response against it.
 *
 * The revision of a linearizable response is never below a revision that was known when the request was sent, and all
 * members belong to one cluster. An etcd cluster that was restored from a backup, or has lost data, violates this rule:
 * documents that brokers have used are gone, and no conditional commit would detect that. The store then fails.
 *
 * A single stale response does not prove a rollback: etcd before 3.4.42, 3.5.28 and 3.6.9 may send a stale response
 * around an election, after a process was paused. Stale responses are discarded, and the request is retried. etcd is
 * considered to have been rolled back only if all responses remain stale for longer than any election takes.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { Clock, Timers } from '@ottla/base/time'
import { StoreRolledBack } from '../metadata-store.ts'
import { EtcdError, GRPC_CODE } from './etcd-errors.ts'

export interface Header {
  readonly clusterId: bigint
  readonly revision: number
}

interface Waiter {
  readonly value: number
  readonly done: Deferred<boolean>
}

/**
 * A monotonically increasing number that callers can wait for. There are few waiters: at most one per watch, for its
 * liveness check.
 */
export class Level {
  readonly #timers: Timers
  readonly #waiters = new Set<Waiter>()
  #value: number

  constructor(value: number, timers: Timers) {
    this.#value = value
    this.#timers = timers
  }

  get value(): number {
    return this.#value
  }

  /** The current number of waiters. */
  get waiting(): number {
    return this.#waiters.size
  }

  raise(value: number): void {
    if (value <= this.#value) return
    this.#value = value
    for (const waiter of this.#waiters) if (waiter.value <= value) waiter.done.resolve(true)
  }

  /** Resolves with whether the level reached `value` within `timeoutMs`. Rejects if the signal aborts. */
  async until(value: number, { timeoutMs, signal }: { timeoutMs: number; signal: AbortSignal }): Promise<boolean> {
    if (this.#value >= value) return true
    signal.throwIfAborted()
    const waiter = { value, done: deferred<boolean>() }
    const abort = (): void => waiter.done.reject(signal.reason)
    const timer = this.#timers.after(timeoutMs, () => waiter.done.resolve(false))
    signal.addEventListener('abort', abort, { once: true })
    this.#waiters.add(waiter)
    try {
      return await waiter.done.promise
    } finally {
      // Remove the waiter and its listener. This method is called repeatedly for the lifetime of the process, so they
      // would leak.
      this.#waiters.delete(waiter)
      signal.removeEventListener('abort', abort)
      timer.cancel()
    }
  }
}

/**
 * A key and the revision at which it was written. A rolled-back etcd cluster lacks this write, or has a different write
 * at that revision.
 */
export interface KnownWrite {
  readonly key: string
  readonly revision: number
}

/** A series of responses that were all older than the latest known revision. */
interface StalePeriod {
  readonly sinceMs: number
  latestMs: number
}

/**
 * How long responses may be stale before etcd is considered rolled back. This is longer than any election, which takes
 * a second or two with etcd's defaults.
 */
const STALE_MS_MAX = 10_000
/** A longer gap between two stale responses starts a new series, because this process may have been paused. */
const STALE_GAP_MS_MAX = 5_000

export interface RevisionsOptions {
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  /** The members' addresses, for error messages. */
  readonly endpoints: string
}

export class Revisions {
  /** The latest revision seen in any response or watch. */
  readonly latestSeen: Level
  readonly #options: RevisionsOptions
  #clusterId: bigint | null = null
  #replaced: StoreRolledBack | null = null
  #knownWrite: KnownWrite | null = null
  #stalePeriod: StalePeriod | null = null

  constructor(options: RevisionsOptions) {
    this.latestSeen = new Level(0, options.timers)
    this.#options = options
  }

  /** The newest write that this process has seen. */
  get knownWrite(): KnownWrite | null {
    return this.#knownWrite
  }

  /** Whether a rollback is suspected: a stale response has arrived, and etcd's state has not been verified since. */
  get isRollbackSuspected(): boolean {
    return this.#stalePeriod !== null
  }

  saw(write: KnownWrite): void {
    if (write.revision > (this.#knownWrite?.revision ?? 0)) this.#knownWrite = write
  }

  /**
   * `known` is the latest revision that was known when the request was sent. Throws StoreBroken, or a transient
   * EtcdError for a stale response.
   */
  accept(header: Header | null, known: number): void {
    const { clusterId, revision } = header ?? { clusterId: 0n, revision: 0 }
    this.identify(clusterId)
    if (this.#replaced !== null) throw this.#replaced
    if (revision < known) throw this.#older(revision, known)
    this.latestSeen.raise(revision)
  }

  /** Notes the cluster that an address leads to. After a second cluster, no response of either is accepted. */
  identify(clusterId: bigint): void {
    this.#clusterId ??= clusterId
    if (clusterId === this.#clusterId) return
    const names = `${this.#clusterId.toString(16)} and ${clusterId.toString(16)}`
    this.#replaced ??= new StoreRolledBack(
      `Cannot continue: ${this.#options.endpoints} are members of different etcd clusters (${names}). If you have not replaced etcd, check where metadata.store leads`,
    )
  }

  /**
   * `found` is the key's mod revision as of the known write's revision, or 0 if the key is absent. Throws StoreBroken.
   */
  confirm({ revision: known }: KnownWrite, found: number): void {
    if (found !== known) throw this.#rollbackError('has different data at that revision', known)
    this.#stalePeriod = null
  }

  /** Clears a suspected rollback without verification, because there is no known write to compare with. */
  trust(): void {
    this.#stalePeriod = null
  }

  #older(revision: number, known: number): Error {
    const { clock, logger, endpoints } = this.#options
    const nowMs = clock.monotonicMs()
    if (this.#stalePeriod === null || nowMs - this.#stalePeriod.latestMs > STALE_GAP_MS_MAX) {
      logger.warn('etcd returned a stale revision; retrying until etcd has caught up', {
        event: 'etcd.revision-stale',
        endpoints,
        revision,
        known,
      })
      this.#stalePeriod = { sinceMs: nowMs, latestMs: nowMs }
    }
    this.#stalePeriod.latestMs = nowMs
    if (nowMs - this.#stalePeriod.sinceMs >= STALE_MS_MAX)
      return this.#rollbackError(`is at revision ${revision}`, known)
    const details = `it returned revision ${revision} after revision ${known}`
    return new EtcdError(endpoints, { code: GRPC_CODE.unavailable, details })
  }

  #rollbackError(found: string, known: number): StoreRolledBack {
    return new StoreRolledBack(
      `Cannot continue: etcd at ${this.#options.endpoints} was rolled back: this broker has seen revision ${known}, but etcd ${found}. ` +
        'Was it restored from a backup? See docs/operate/recover-metadata.md',
    )
  }
}
