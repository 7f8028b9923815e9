/**
 * A proxy for a metadata store that another process or thread owns. The server side is store-server.ts. For brokers
 * that run in their own processes, the owner is the first process of `ottla start --brokers 3`. Otherwise the owner is
 * a thread in the broker's process (threaded-store.ts).
 *
 * In this process, a lease's TTL starts when the last renewal request was sent. The owner starts the TTL later, so a
 * lease always expires locally first, and `isLive` is correct immediately after a pause of this process.
 */
import { assert, type Deferred, deferred } from '@ottla/base'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import {
  assertCommittable,
  type CommitOutcome,
  type CommitRequest,
  type Lease,
  type MetadataStore,
  type Snapshot,
  StoreBroken,
  StoreUnavailable,
  type WatchEvent,
} from '../metadata-store.ts'
import type { StoreCall, StoreCalls, StoreReply, StoreRequest } from './store-calls.ts'

export interface SharedStoreOptions {
  readonly clock: Clock
  readonly timers: Timers
  readonly send: (request: StoreRequest) => void
  /** Whether several brokers use the owner's store. */
  readonly isShared: boolean
  /** Overrides the TTL of every lease. With Infinity, leases end only when this store is disposed. */
  readonly leaseMs?: number
  /** Called when this store has been disposed. */
  readonly close?: () => Promise<void>
}

interface HeldLease {
  readonly ttlMs: number
  readonly lost: AbortController
  endMs: number
}

interface PendingCall {
  readonly call: StoreCall
  readonly result: Deferred<unknown>
}

/** The number of renewals per TTL. */
const RENEWALS = 6

export class SharedStore implements MetadataStore {
  readonly isShared: boolean
  readonly #options: SharedStoreOptions
  readonly #pending = new Map<number, PendingCall>()
  readonly #leases = new Map<number, HeldLease>()
  readonly #disposed = new AbortController()
  /** Set when the process or thread that owns the store has exited, which makes this proxy unusable. */
  #failure: StoreBroken | null = null
  #lastId = 0
  #renewing: Timer | null = null

  constructor(options: SharedStoreOptions) {
    this.isShared = options.isShared
    this.#options = options
  }

  /** Handles a message from the store server. */
  handle(reply: StoreReply): void {
    if ('endedLease' in reply) return this.#lose(reply.endedLease)
    const pending = this.#pending.get(reply.id)
    this.#pending.delete(reply.id)
    if ('error' in reply) pending?.result.reject(errorOf(reply.error))
    else pending?.result.resolve(reply.response)
  }

  /** Marks the store as failed after the store server has exited. All subsequent calls reject. */
  fail(error: StoreBroken): void {
    this.#failure ??= error
    this.#renewing?.cancel()
    for (const epoch of [...this.#leases.keys()]) this.#lose(epoch)
    this.#abandon(error)
  }

  async read(prefix: string, options: { signal?: AbortSignal } = {}): Promise<Snapshot> {
    options.signal?.throwIfAborted()
    return await this.#request('read', { prefix })
  }

  async commit(request: CommitRequest): Promise<CommitOutcome> {
    assert(!this.#disposed.signal.aborted, 'Cannot commit to a disposed store')
    assertCommittable(request)
    const { lease, ...changes } = request
    if (lease?.isLive() === false) return { type: 'conflict' }
    return await this.#request('commit', { changes, lease: lease?.epoch ?? null })
  }

  async *watch(after: number, { signal }: { signal: AbortSignal }): AsyncIterable<WatchEvent> {
    const ended = AbortSignal.any([signal, this.#disposed.signal])
    const watch = ++this.#lastId
    const end = (): void => this.#notify('unwatch', { watch })
    ended.addEventListener('abort', end, { once: true })
    try {
      while (!ended.aborted) {
        const event = await this.#request('next', { watch, after })
        if (event === null || ended.aborted) return
        yield event
        if (event.type === 'compacted') return
      }
    } finally {
      ended.removeEventListener('abort', end)
      if (!ended.aborted) end()
    }
  }

  async lease(requestedTtlMs: number): Promise<Lease> {
    const ttlMs = this.#options.leaseMs ?? requestedTtlMs
    assert(!this.#disposed.signal.aborted, 'Cannot acquire a lease from a disposed store')
    const sentMs = this.#options.clock.monotonicMs()
    const epoch = await this.#request('lease', { ttlMs })
    const held: HeldLease = { ttlMs, lost: new AbortController(), endMs: sentMs + ttlMs }
    this.#leases.set(epoch, held)
    this.#renewLater()
    const release = () => this.#release(epoch)
    return { epoch, lost: held.lost.signal, isLive: () => this.#isLive(epoch), release, [Symbol.asyncDispose]: release }
  }

  /** A no-op, because the underlying store retains a fixed number of revisions. */
  async compact(): Promise<void> {}

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#disposed.signal.aborted) return
    this.#disposed.abort()
    this.#renewing?.cancel()
    await Promise.all([...this.#leases.keys()].map((epoch) => this.#release(epoch)))
    await this.#options.close?.()
    this.#abandon(null)
  }

  #request<Call extends StoreCall>(
    call: Call,
    request: StoreCalls[Call]['request'],
  ): Promise<StoreCalls[Call]['response']> {
    if (this.#failure !== null) return Promise.reject(this.#failure)
    const id = ++this.#lastId
    const result = deferred<StoreCalls[Call]['response']>()
    this.#pending.set(id, { call, result: result as Deferred<unknown> })
    this.#options.send({ id, call, request } as StoreRequest)
    return result.promise
  }

  /**
   * Ends all pending calls because no more responses will arrive. The error is null if this store was disposed, in
   * which case watches end without an error.
   */
  #abandon(error: StoreBroken | null): void {
    for (const { call, result } of this.#pending.values()) {
      if (call === 'commit') result.resolve({ type: 'unknown' } satisfies CommitOutcome)
      else if (error === null) result.resolve(null)
      else result.reject(error)
    }
    this.#pending.clear()
  }

  /**
   * Sends a request and ignores the response. Failures are ignored too, because the request is moot once the server has
   * exited.
   */
  #notify<Call extends StoreCall>(call: Call, request: StoreCalls[Call]['request']): void {
    this.#request(call, request).catch(() => {})
  }

  #isLive(epoch: number): boolean {
    const held = this.#leases.get(epoch)
    if (held === undefined) return false
    if (this.#options.clock.monotonicMs() < held.endMs) return true
    // Release the lease explicitly, because it may not have expired in the store yet, and its keys must be deleted once
    // this broker considers the lease lost.
    void this.#release(epoch)
    return false
  }

  async #release(epoch: number): Promise<void> {
    if (!this.#leases.has(epoch)) return
    this.#lose(epoch)
    await this.#request('release', { lease: epoch })
  }

  #lose(epoch: number): void {
    const held = this.#leases.get(epoch)
    this.#leases.delete(epoch)
    held?.lost.abort()
  }

  #renewLater(): void {
    this.#renewing?.cancel()
    if (this.#leases.size === 0 || this.#disposed.signal.aborted) return
    const shortestMs = Math.min(...Array.from(this.#leases.values(), ({ ttlMs }) => ttlMs))
    if (shortestMs === Number.POSITIVE_INFINITY) return
    this.#renewing = this.#options.timers.after(shortestMs / RENEWALS, () => {
      void this.#renew()
      this.#renewLater()
    })
  }

  async #renew(): Promise<void> {
    const sentMs = this.#options.clock.monotonicMs()
    const renewed = [...this.#leases].filter(([epoch]) => this.#isLive(epoch))
    await this.#request('renew', null)
    for (const [, held] of renewed) held.endMs = sentMs + held.ttlMs
  }
}

function errorOf({ name, message }: { readonly name: string; readonly message: string }): Error {
  if (name === 'StoreUnavailable') return new StoreUnavailable(message)
  if (name === 'StoreBroken') return new StoreBroken(message)
  return new Error(`The metadata store failed: ${message}`)
}
