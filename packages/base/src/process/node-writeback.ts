/**
 * Implements Writeback with a thread (writeback-thread.ts), because sync_file_range(2) waits for block allocation and
 * for room in the disk's queue. The thread starts with the first request.
 *
 * The file may be closed before the thread makes the call, and its descriptor reused. The call then fails or writes
 * another file back early, and both are harmless.
 */

import type { DiskFile } from '../disk/disk.ts'
import type { Writeback } from '../disk/writeback.ts'
import type { Logger } from '../logging/logger.ts'
import type { BackgroundThread, BackgroundThreads } from '../threads/background-thread.ts'
import { errorMessageOf } from '../thrown.ts'

/** Further requests are refused while the thread is this far behind. */
const PENDING_MAX = 256

export type WritebackRequest = readonly [descriptor: number, from: number, to: number]

export class NodeWriteback implements Writeback, AsyncDisposable {
  readonly #threads: BackgroundThreads
  readonly #logger: Logger
  /** The number of requests that the thread has not finished. */
  readonly #pending = new Int32Array(new SharedArrayBuffer(4))
  #thread: BackgroundThread | null = null
  #isEnded = false

  constructor(threads: BackgroundThreads, logger: Logger) {
    this.#threads = threads
    this.#logger = logger
  }

  start({ descriptor = null }: DiskFile, { from, to }: { readonly from: number; readonly to: number }): boolean {
    if (this.#isEnded || descriptor === null || Atomics.load(this.#pending, 0) >= PENDING_MAX) return false
    this.#thread ??= this.#startThread()
    if (this.#thread === null) return false
    Atomics.add(this.#pending, 0, 1)
    this.#thread.post([descriptor, from, to] satisfies WritebackRequest)
    return true
  }

  #startThread(): BackgroundThread | null {
    try {
      const module = new URL('./writeback-thread.ts', import.meta.url)
      return this.#threads.start(module, { data: this.#pending, onMessage: () => {}, onFailure: this.#failed })
    } catch (error) {
      this.#failed(error)
      return null
    }
  }

  readonly #failed = (error: unknown): void => {
    this.#isEnded = true
    this.#logger.info(`Segments are written back with fsyncs instead of sync_file_range: ${errorMessageOf(error)}`, {
      event: 'journal.writeback-unavailable',
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isEnded = true
    await this.#thread?.[Symbol.asyncDispose]()
  }
}
