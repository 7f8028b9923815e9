/**
 * One process's view of the metadata store. Latency and outages affect all processes alike. Once the process has
 * exited, its calls have no effect.
 *
 * Leases behave as in etcd (packages/metadata/src/store/leases/leases.ts). A lease that is not renewed expires locally
 * first, and expires in the store after its full TTL. While the store is down, leases expire in all processes, but
 * their keys remain, because the store grants each lease another TTL when it recovers. `LeaseExpiry` has the rules in
 * which etcd and PostgreSQL differ.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { Timer, Timers } from '@ottla/base/time'
import {
  type CommitOutcome,
  type CommitRequest,
  type Lease,
  type MetadataStore,
  type Snapshot,
  StoreRolledBack,
  StoreUnavailable,
  type WatchEvent,
} from '@ottla/metadata'

/** How the store ends the leases that are no longer renewed. */
export interface LeaseExpiry {
  /** Whether the TTL runs only while a broker is connected. On PostgreSQL, the brokers end each other's leases. */
  readonly needsBroker: boolean
  /** How long a lease outlasts its TTL. Each lease ends in a commit of its own. */
  readonly lateMs: () => number
}

/** Faults of the store itself, which affect all processes. */
export class StoreFaultState {
  readonly leaseExpiry: LeaseExpiry
  /** Delay of each request and of each response, in ms. */
  readonly delayMs: () => number
  /** Called when `isDown`, `expiresLeases` or `rollbacks` may have changed. */
  readonly observers = new Set<() => void>()
  /** The processes that run and are not cut off from the store. */
  readonly #connected = new Set<SessionStore>()
  /** The number of times that the store's revision has decreased. */
  #rollbacks = 0
  #isDown = false

  constructor(delayMs: () => number = () => 0, leaseExpiry: LeaseExpiry = { needsBroker: false, lateMs: () => 0 }) {
    this.delayMs = delayMs
    this.leaseExpiry = leaseExpiry
  }

  get rollbacks(): number {
    return this.#rollbacks
  }

  /** Fails each open view of the store, as etcd's client does when it sees a lower revision. */
  rolledBack(): void {
    this.#rollbacks++
    this.#notify()
  }

  /** Whether the store is down for all processes. */
  get isDown(): boolean {
    return this.#isDown
  }

  set isDown(isDown: boolean) {
    this.#isDown = isDown
    this.#notify()
  }

  /** Whether the TTLs are running. If they are interrupted, they start again from the beginning. */
  get expiresLeases(): boolean {
    return !this.#isDown && (!this.leaseExpiry.needsBroker || this.#connected.size > 0)
  }

  setConnected(process: SessionStore, isConnected: boolean): void {
    if (isConnected) this.#connected.add(process)
    else this.#connected.delete(process)
    if (this.leaseExpiry.needsBroker) this.#notify()
  }

  #notify(): void {
    for (const observer of [...this.observers]) observer()
  }
}

/** How long a partitioned process waits for a response. */
const REQUEST_TIMEOUT_MS = 500
/**
 * The fraction of the TTL after which a lease expires locally, because a process measures the TTL from before its last
 * renewal.
 */
const LOCAL_TTL_SHARE = 0.8

interface HeldLease {
  readonly lease: Lease
  readonly ttlMs: number
  /** Aborts when the lease has expired locally. */
  readonly lost: AbortController
  localExpiry: Timer | null
  storeExpiry: Timer | null
}

/**
 * The reason why a process cannot reach the store: it is suspended (`still`) or partitioned (`cut`). A suspended
 * process resumes its requests later.
 */
export type Absence = 'still' | 'cut'

export class SessionStore implements MetadataStore {
  readonly isShared: boolean
  readonly isExternal: boolean
  readonly #store: MetadataStore
  /** The store's timers, which keep running while the process is suspended or dead. */
  readonly #timers: Timers
  readonly #faults: StoreFaultState
  readonly #leases = new Set<HeldLease>()
  /** Ends the watches. */
  #disposed = new AbortController()
  /** The store's number of rollbacks when the process opened it. */
  #rollbacks: number
  #isOver = false
  /** Set while the process cannot reach the store. `over` resolves when the outage ends. */
  #absent: { readonly how: Absence; readonly over: Deferred<void> } | null = null

  /** `isShared`: whether the cluster may have other brokers. Default: true. */
  constructor(options: { store: MetadataStore; timers: Timers; faults?: StoreFaultState; isShared?: boolean }) {
    this.isShared = options.isShared ?? true
    this.isExternal = this.isShared
    this.#store = options.store
    this.#faults = options.faults ?? new StoreFaultState()
    this.#faults.observers.add(this.#updateExpiries)
    this.#timers = options.timers
    this.#rollbacks = this.#faults.rollbacks
    this.#faults.observers.add(() => {
      if (this.#isRolledBack) this.#disposed.abort()
    })
    this.#updateConnection()
  }

  /** Called whenever the broker starts, which includes a restart within the process. */
  open(): this {
    if (!this.#isOver) this.#disposed = new AbortController()
    this.#rollbacks = this.#faults.rollbacks
    return this
  }

  get #isRolledBack(): boolean {
    return this.#rollbacks !== this.#faults.rollbacks
  }

  #checkRollback(): void {
    if (this.#isRolledBack && !this.#isOver) throw new StoreRolledBack('The metadata store was rolled back')
  }

  /**
   * Called when the process dies. Its leases expire after their TTL, and a store that is not shared stops with the
   * process.
   */
  end(): void {
    this.#isOver = true
    this.#disposed.abort()
    this.#updateConnection()
  }

  /** Disconnects the process from the store until `goOn` is called. Leases expire after their TTL. */
  interrupt(how: Absence): void {
    if (this.#absent !== null || this.#isOver) return
    this.#absent = { how, over: deferred<void>() }
    this.#updateConnection()
  }

  goOn(): void {
    this.#absent?.over.resolve()
    this.#absent = null
    this.#updateConnection()
  }

  /** Revokes all leases of a live process, and returns their number. */
  loseLeases(): number {
    const count = this.#leases.size
    for (const held of [...this.#leases]) this.#lose(held)
    return count
  }

  read(prefix: string, options?: { signal?: AbortSignal }): Promise<Snapshot> {
    return this.#whileAlive(() => this.#store.read(prefix, options))
  }

  async commit(request: CommitRequest): Promise<CommitOutcome> {
    if (request.lease?.isLive() === false) return await this.#whileAlive(async () => ({ type: 'conflict' }))
    try {
      return await this.#whileAlive(() => this.#store.commit(request))
    } catch (error) {
      if (error instanceof StoreUnavailable) return { type: 'unknown' }
      throw error
    }
  }

  async *watch(after: number, options: { signal: AbortSignal }): AsyncIterable<WatchEvent> {
    const signal = AbortSignal.any([options.signal, this.#disposed.signal])
    const aborted = deferred<void>()
    signal.addEventListener('abort', () => aborted.resolve(), { once: true })
    for await (const event of this.#store.watch(after, { signal })) {
      await this.#delay()
      while (this.#absent !== null && !signal.aborted) await Promise.race([this.#absent.over.promise, aborted.promise])
      if (signal.aborted) break
      yield event
    }
    if (!options.signal.aborted) this.#checkRollback()
  }

  async lease(ttlMs: number): Promise<Lease> {
    const lease = await this.#whileAlive(() => this.#store.lease(ttlMs))
    const held: HeldLease = { lease, ttlMs, lost: new AbortController(), localExpiry: null, storeExpiry: null }
    this.#leases.add(held)
    lease.lost.addEventListener('abort', () => this.#lose(held), { once: true })
    const release = async (): Promise<void> => {
      if (this.#isOver) return
      if (this.#isConnected) return this.#lose(held)
      held.lost.abort()
    }
    const { signal: lost } = held.lost
    return { epoch: lease.epoch, lost, isLive: () => !lost.aborted, release, [Symbol.asyncDispose]: release }
  }

  compact(before: number): Promise<void> {
    return this.#whileAlive(() => this.#store.compact(before))
  }

  /** Runs a request. The promise never settles once the process has died. */
  async #whileAlive<T>(operation: () => Promise<T>): Promise<T> {
    if (this.#isOver) return deferred<never>().promise
    await this.#delay()
    await this.#reach()
    this.#checkRollback()
    const response = await operation()
    await this.#delay()
    // The store has executed the request, even if the response is lost.
    await this.#reach()
    return this.#isOver ? deferred<never>().promise : response
  }

  async #delay(): Promise<void> {
    const delayMs = this.#faults.delayMs()
    if (delayMs > 0) await this.#timers.sleep(delayMs)
  }

  async #reach(): Promise<void> {
    if (this.#absent !== null) await this.#awaitReachable(this.#absent.how)
    else if (this.#faults.isDown) await this.#timeOut('it is down')
  }

  async #awaitReachable(how: Absence): Promise<void> {
    if (how === 'cut') await this.#timeOut('the network is partitioned')
    while (this.#absent?.how === 'still') await this.#absent.over.promise
    if (this.#isOver) await deferred<never>().promise
  }

  async #timeOut(why: string): Promise<never> {
    await this.#timers.sleep(REQUEST_TIMEOUT_MS)
    throw new StoreUnavailable(`Cannot reach the metadata store: ${why}`)
  }

  get #isConnected(): boolean {
    return !this.#isOver && this.#absent === null && !this.#faults.isDown
  }

  #updateConnection(): void {
    this.#faults.setConnected(this, !this.#isOver && this.#absent === null)
    this.#updateExpiries()
  }

  /**
   * Starts the expiry timers of leases that are no longer renewed, and stops the timers of leases that are renewed
   * again.
   */
  readonly #updateExpiries = (): void => {
    const keep = (timer: Timer | null, isRunning: boolean, start: () => Timer): Timer | null => {
      if (!isRunning) timer?.cancel()
      return isRunning ? (timer ?? start()) : null
    }
    for (const held of this.#leases) {
      const isExpiring = !this.#isConnected || held.lost.signal.aborted
      const ttlMs = this.#isOver && !this.isShared ? 0 : held.ttlMs
      held.localExpiry = keep(held.localExpiry, isExpiring && !this.#isOver, () => {
        return this.#timers.after(ttlMs * LOCAL_TTL_SHARE, () => held.lost.abort())
      })
      held.storeExpiry = keep(held.storeExpiry, isExpiring && this.#faults.expiresLeases, () => {
        return this.#timers.after(ttlMs + this.#faults.leaseExpiry.lateMs(), () => this.#lose(held))
      })
    }
  }

  #lose(held: HeldLease): void {
    if (!this.#leases.delete(held)) return
    held.localExpiry?.cancel()
    held.storeExpiry?.cancel()
    if (!this.#isOver) held.lost.abort()
    void held.lease.release()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#isOver) return
    this.#disposed.abort()
    for (const { lease } of [...this.#leases]) await lease.release()
  }
}
