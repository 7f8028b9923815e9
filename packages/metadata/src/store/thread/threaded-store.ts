/**
 * The metadata store for the brokers of one machine: an SQLite file owned by a thread of this process
 * (store-thread.ts), so that metadata changes do not block the event loop when the disk is slow.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { BackgroundThread, BackgroundThreads } from '@ottla/base/threads'
import type { Clock, Timers } from '@ottla/base/time'
import { type MetadataStore, StoreBroken } from '../metadata-store.ts'
import { SharedStore } from './shared-store.ts'
import type { FromStoreThread, OpenStoreFile, ToStoreThread } from './store-thread.ts'

/** The name of the SQLite file in one of the log directories. */
export const STORE_FILE_NAME = 'metadata.sqlite'

export interface ThreadedStoreOptions {
  /** The directory of the SQLite file, which is created if it is missing. */
  readonly directory: string
  readonly clock: Clock
  readonly timers: Timers
  /** The number of revisions retained for watches. Default: HISTORY_REVISIONS_MAX. */
  readonly historyRevisionsMax?: number
}

/**
 * A thread that opens one store, and exits when that store is disposed. The thread starts immediately, so its startup
 * can overlap with loading the broker's code.
 */
export class StoreThread {
  readonly #thread: BackgroundThread
  readonly #opened: Deferred<void> = deferred()
  readonly #closed: Deferred<void> = deferred()
  #store: SharedStore | null = null

  constructor(threads: BackgroundThreads) {
    this.#opened.promise.catch(() => {})
    this.#thread = threads.start(new URL('./store-thread.ts', import.meta.url), {
      data: null,
      onMessage: (message) => this.#receive(message as FromStoreThread),
      onFailure: (error) => this.#fail(new StoreBroken(`The metadata store thread has exited: ${error.stack}`)),
    })
  }

  /**
   * Opens the store. Must be called at most once. Throws StoreBroken if the file is not a metadata store, or is in a
   * newer format.
   */
  async open({ directory, clock, timers, historyRevisionsMax }: ThreadedStoreOptions): Promise<MetadataStore> {
    // The process must not exit while its broker waits for the store during startup or shutdown.
    this.#thread.keepProcess()
    // Leases never expire here: the broker and the thread always exit together, and a pause of the process must not end
    // a lease.
    const leaseMs = Number.POSITIVE_INFINITY
    const send = (message: ToStoreThread): void => this.#thread.post(message)
    this.#store = new SharedStore({ isShared: false, clock, timers, send, close: () => this.#close(), leaseMs })
    send({ path: `${directory}/${STORE_FILE_NAME}`, historyRevisionsMax } satisfies OpenStoreFile)
    try {
      await this.#opened.promise
      return this.#store
    } catch (error) {
      await this.#thread[Symbol.asyncDispose]()
      throw error
    }
  }

  /** Stops the thread. Use this if `open` is never called. */
  async discard(): Promise<void> {
    await this.#thread[Symbol.asyncDispose]()
  }

  #receive(message: FromStoreThread): void {
    if (message === 'opened') this.#opened.resolve()
    else if (message === 'closed') this.#closed.resolve()
    else if ('cannotOpen' in message) this.#opened.reject(new StoreBroken(message.cannotOpen))
    else this.#store!.handle(message)
  }

  #fail(error: StoreBroken): void {
    this.#opened.reject(error)
    this.#store?.fail(error)
    this.#closed.resolve()
  }

  async #close(): Promise<void> {
    this.#thread.post('close' satisfies ToStoreThread)
    await this.#closed.promise
    await this.#thread[Symbol.asyncDispose]()
  }
}
