/**
 * The newest revision of etcd that this process has seen, and the check of each answer against it.
 *
 * The revision of a linearizable answer is never below one that was known when the request was sent, and all members belong to
 * one cluster. An etcd that was restored from a backup, or has lost data, breaks this rule: documents that brokers have used
 * are gone, and no compare would notice. The store then refuses to continue.
 *
 * A single older answer proves nothing: etcd before 3.4.42, 3.5.28 and 3.6.9 may send one around an election, after a process
 * was paused. Older answers are dropped, and the request is repeated. Only if all answers stay older for longer than any
 * election takes, etcd went back.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { Clock, Timers } from '@ottla/base/time'
import { StoreBroken } from '../metadata-store.ts'
import { EtcdError, GRPC_CODE } from './etcd-errors.ts'

export interface Header {
  readonly clusterId: bigint
  readonly revision: number
}

interface Waiter {
  readonly value: number
  readonly done: Deferred<boolean>
}

/** A number that only rises, and the waits for it. The guard of each watch has at most one wait. */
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

  /** The number of waits at this moment. */
  get waiting(): number {
    return this.#waiters.size
  }

  raise(value: number): void {
    if (value <= this.#value) return
    this.#value = value
    for (const waiter of this.#waiters) if (waiter.value <= value) waiter.done.resolve(true)
  }

  /** Whether the level has reached `value` within `timeoutMs`; rejects when the signal aborts. */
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
      // This runs again and again while the process lives, so it must leave nothing in memory.
      this.#waiters.delete(waiter)
      signal.removeEventListener('abort', abort)
      timer.cancel()
    }
  }
}

/** A key and the revision that wrote it. An etcd that went back has no such write, or another one. */
export interface Witness {
  readonly key: string
  readonly revision: number
}

/** A series of answers that were all older than the newest known revision. */
interface Doubt {
  readonly sinceMs: number
  latestMs: number
}

/** Longer than any election, which takes a second or two with etcd's defaults. */
const DOUBT_MS_MAX = 10_000
/** After a longer gap between two older answers a new series begins: this process may have been paused. */
const DOUBT_GAP_MS_MAX = 5_000

export interface RevisionsOptions {
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  /** The members, for messages. */
  readonly endpoints: string
}

export class Revisions {
  /** The newest revision that any answer or watch has shown. */
  readonly heard: Level
  readonly #options: RevisionsOptions
  #clusterId: bigint | null = null
  #witness: Witness | null = null
  #doubt: Doubt | null = null

  constructor(options: RevisionsOptions) {
    this.heard = new Level(0, options.timers)
    this.#options = options
  }

  /** The newest write that this process has seen. */
  get witness(): Witness | null {
    return this.#witness
  }

  /** Whether an older answer has come, and etcd has not been confirmed since. */
  get isDoubted(): boolean {
    return this.#doubt !== null
  }

  saw(witness: Witness): void {
    if (witness.revision > (this.#witness?.revision ?? 0)) this.#witness = witness
  }

  /**
   * `known`: the newest revision that was known when the request was sent. Throws StoreBroken, or a transient EtcdError for an
   * older answer.
   */
  accept(header: Header | null, known: number): void {
    const { clusterId, revision } = header ?? { clusterId: 0n, revision: 0 }
    this.#clusterId ??= clusterId
    if (clusterId !== this.#clusterId) {
      const names = `${this.#clusterId.toString(16)} and ${clusterId.toString(16)}`
      throw new StoreBroken(
        `Cannot go on: ${this.#options.endpoints} are members of different etcd clusters (${names}); correct metadata.store and start this broker again`,
      )
    }
    if (revision < known) throw this.#older(revision, known)
    this.heard.raise(revision)
  }

  /** `found`: the revision of the witness's key, read at the revision of the witness; 0 if there is none. Throws StoreBroken. */
  confirm({ revision: known }: Witness, found: number): void {
    if (found !== known) throw this.#wentBack('has something else there', known)
    this.#doubt = null
  }

  /** Ends the doubt without a check, because there is no write to compare. */
  trust(): void {
    this.#doubt = null
  }

  #older(revision: number, known: number): Error {
    const { clock, logger, endpoints } = this.#options
    const nowMs = clock.monotonicMs()
    if (this.#doubt === null || nowMs - this.#doubt.latestMs > DOUBT_GAP_MS_MAX) {
      logger.warn('etcd has shown an older state than before: asking again until it is up to date', {
        endpoints,
        revision,
        known,
      })
      this.#doubt = { sinceMs: nowMs, latestMs: nowMs }
    }
    this.#doubt.latestMs = nowMs
    if (nowMs - this.#doubt.sinceMs >= DOUBT_MS_MAX) return this.#wentBack(`is at ${revision}`, known)
    const details = `it showed revision ${revision}, and ${known} before`
    return new EtcdError(endpoints, { code: GRPC_CODE.unavailable, details })
  }

  #wentBack(found: string, known: number): StoreBroken {
    return new StoreBroken(
      `Cannot go on: etcd at ${this.#options.endpoints} went back in time: this broker has seen revision ${known}, etcd ${found}. ` +
        'Was it put back from a backup? See docs/operate/etcd.md before starting brokers again',
    )
  }
}
