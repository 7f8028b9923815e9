/**
 * Limits how long a request waits for one partition's records from the object store. A read that times out continues in the background, so
 * that the retry finds its chunks in the cache.
 */
import { deferred } from '@ottla/base'
import { LATE_LEASE, type ReadLease, RemoteLogError } from '@ottla/storage'
import type { RemoteParts } from './remote-parts.ts'

/**
 * The timeout for a retry whose records were already downloaded once. If the chunks have been evicted since, the usual timeout would make
 * every retry download and discard them again.
 */
export const RETRY_WAIT_MS_MAX = 10_000
const REMEMBERED_OFFSETS_MAX = 100

type Parts = Pick<RemoteParts, 'timers' | 'fetchWaitMs'>

/** A read has timed out, and continues in the background. */
export class LateReadError extends RemoteLogError {}

/** A lease, or another result that has no size. */
type Result = Pick<ReadLease, 'release' | 'isCostly'> & { readonly bytes?: number }

export class TimedReads {
  readonly #parts: Parts
  /** The reads that have timed out and are still running, by offset. */
  readonly #late = new Map<number, Promise<void>>()
  /** The offsets of reads that have completed after their timeout, oldest first. */
  readonly #downloaded = new Set<number>()
  /** The offsets whose last read has failed, before or after its timeout, oldest first. */
  readonly #failed = new Set<number>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Resolves to the result of `read`, or to LATE_LEASE after `remote.fetch.max.wait.ms`. An error is also delayed by that time, because a
   * client would otherwise retry without backoff. `read` is not called while a timed-out read of the same offset is running, because each
   * retry would hold more of the response memory.
   */
  async run<T extends Result>(offset: number, read: () => Promise<T>): Promise<T | ReadLease> {
    const waitMs = this.#parts.fetchWaitMs()
    using timeout = this.#timeout(waitMs)
    try {
      const earlier = this.#late.get(offset)
      if (earlier !== undefined && (await Promise.race([earlier, timeout.expired])) === null) return LATE_LEASE
      using extended = this.#downloaded.has(offset) ? this.#timeout(Math.max(waitMs, RETRY_WAIT_MS_MAX)) : null
      const reading = read()
      reading.then(
        () => this.#failed.delete(offset),
        () => remember(this.#failed, offset),
      )
      const lease = await Promise.race([reading, (extended ?? timeout).expired])
      if (lease === null || lease.bytes !== 0) this.#downloaded.delete(offset)
      if (lease === null) this.#continueInBackground(offset, reading)
      else if (extended !== null && lease.bytes !== 0) lease.isCostly = true
      return lease ?? LATE_LEASE
    } catch (error) {
      this.#downloaded.delete(offset)
      await timeout.expired
      throw error
    }
  }

  isFailing(offset: number): boolean {
    return this.#failed.has(offset)
  }

  #continueInBackground(offset: number, reading: Promise<Result>): void {
    const late = reading.then((lease) => {
      lease.release()
      remember(this.#downloaded, offset)
    })
    const ended = (): void => {
      if (this.#late.get(offset) === late) this.#late.delete(offset)
    }
    this.#late.set(offset, late)
    late.then(ended, ended)
  }

  #timeout(delayMs: number): Disposable & { readonly expired: Promise<null> } {
    const { promise, resolve } = deferred<null>()
    const timer = this.#parts.timers.after(delayMs, () => resolve(null))
    return { expired: promise, [Symbol.dispose]: () => timer.cancel() }
  }
}

function remember(offsets: Set<number>, offset: number): void {
  offsets.add(offset)
  if (offsets.size > REMEMBERED_OFFSETS_MAX) offsets.delete(offsets.keys().next().value!)
}
