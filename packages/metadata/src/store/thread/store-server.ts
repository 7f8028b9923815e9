/**
 * Serves a local metadata store to another process or thread. The client side is shared-store.ts.
 *
 * A broker's leases end when its process exits, or when the broker has sent no request for the lease's TTL. That time
 * is measured in ticks of this event loop, so a broker does not lose its lease merely because this process was busy or
 * paused.
 */
import type { Timer, Timers } from '@ottla/base/time'
import { StoreView } from '../memory/store-view.ts'
import type { Lease, MetadataStore, WatchEvent } from '../metadata-store.ts'
import type { StoreCall, StoreCalls, StoreReply, StoreRequest } from './store-calls.ts'

export interface StoreServerOptions {
  /** The store to serve. It outlives this server. */
  readonly store: MetadataStore
  readonly timers: Timers
  readonly reply: (reply: StoreReply) => void
}

/** The number of liveness checks per TTL. */
const CHECKS = 12

interface HeldLease {
  readonly lease: Lease
  /** The number of liveness checks since the broker's last request. */
  idleChecks: number
  timer: Timer | null
}

interface Watch {
  readonly events: AsyncIterator<WatchEvent>
  readonly stop: AbortController
}

export class StoreServer implements AsyncDisposable {
  readonly #options: StoreServerOptions
  readonly #view: StoreView
  readonly #leases = new Map<number, HeldLease>()
  readonly #watches = new Map<number, Watch>()

  constructor(options: StoreServerOptions) {
    this.#options = options
    this.#view = new StoreView(options.store)
  }

  /** Handles a request from the broker. */
  handle(request: StoreRequest): void {
    for (const held of this.#leases.values()) held.idleChecks = 0
    void this.#reply(request)
  }

  /** Ends the leases and watches of a broker that has exited. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#view[Symbol.asyncDispose]()
  }

  async #reply(request: StoreRequest): Promise<void> {
    const { id } = request
    try {
      this.#options.reply({ id, response: await this.#execute(request) })
    } catch (error) {
      const { name, message } = error as Error
      this.#options.reply({ id, error: { name, message } })
    }
  }

  async #execute(request: StoreRequest): Promise<StoreCalls[StoreCall]['response']> {
    switch (request.call) {
      case 'read':
        return await this.#view.read(request.request.prefix)
      case 'commit':
        return await this.#commit(request.request)
      case 'next':
        return await this.#next(request.request)
      case 'unwatch':
        this.#watches.get(request.request.watch)?.stop.abort()
        this.#watches.delete(request.request.watch)
        return null
      case 'lease':
        return await this.#grant(request.request.ttlMs)
      case 'release':
        await this.#leases.get(request.request.lease)?.lease.release()
        return null
      case 'renew':
        return null
    }
  }

  async #commit({ changes, lease }: StoreCalls['commit']['request']): Promise<StoreCalls['commit']['response']> {
    if (lease === null) return await this.#view.commit(changes)
    const held = this.#leases.get(lease)
    return held === undefined ? { type: 'conflict' } : await this.#view.commit({ ...changes, lease: held.lease })
  }

  async #next({ watch, after }: StoreCalls['next']['request']): Promise<WatchEvent | null> {
    const { events } = this.#watches.get(watch) ?? this.#watch(watch, after)
    const next = await events.next()
    return next.done === true ? null : next.value
  }

  #watch(id: number, after: number): Watch {
    const stop = new AbortController()
    const watch = { events: this.#view.watch(after, { signal: stop.signal })[Symbol.asyncIterator](), stop }
    this.#watches.set(id, watch)
    return watch
  }

  async #grant(ttlMs: number): Promise<number> {
    const lease = await this.#view.lease(ttlMs)
    const held: HeldLease = { lease, idleChecks: 0, timer: null }
    this.#leases.set(lease.epoch, held)
    const ended = (): void => {
      held.timer?.cancel()
      this.#leases.delete(lease.epoch)
      this.#options.reply({ endedLease: lease.epoch })
    }
    lease.lost.addEventListener('abort', ended, { once: true })
    if (ttlMs !== Number.POSITIVE_INFINITY) this.#scheduleCheck(held, ttlMs / CHECKS)
    return lease.epoch
  }

  #scheduleCheck(held: HeldLease, pauseMs: number): void {
    held.timer = this.#options.timers.after(pauseMs, () => {
      if (held.idleChecks++ < CHECKS) this.#scheduleCheck(held, pauseMs)
      else void held.lease.release()
    })
  }
}
