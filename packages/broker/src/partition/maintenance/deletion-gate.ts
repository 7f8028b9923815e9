/**
 * Decides whether retention and compaction may delete records now.
 *
 * Invariant: a round deletes only with an image that includes every change committed before the round began. A broker
 * that is cut off from the metadata store would otherwise apply a limit that has since been raised, and the other
 * replicas would adopt its log start offset once it leads the partition.
 *
 * While the image cannot be confirmed, deletion is paused. The exception is a disk that is nearly full: a full disk
 * takes its partitions offline, so the last known settings apply there.
 */
import { assert, type Deferred, deferred } from '@ottla/base'
import { type Disk, DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import { type Clock, pause, type Timer, type Timers } from '@ottla/base/time'

/** How long a round waits for the metadata store before deletion is paused. */
export const CONFIRMATION_MS_MAX = 5_000
/** A long round confirms the image again after this time. */
export const CONFIRMATION_AGE_MS_MAX = 10_000
/** The interval between attempts to confirm the image. */
const RETRY_MS = 500
/** With a smaller fraction of free space, a disk is nearly full. */
const FREE_SHARE_MIN = 0.05

const TASK = taskFields('log-deletion')

export interface DeletionGateOptions {
  /** See `confirmSession`. */
  readonly confirm: () => Promise<boolean>
  readonly disk: Pick<Disk, 'space'>
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

export class DeletionGate implements Disposable {
  readonly #options: DeletionGateOptions
  /** The image includes every commit that completed before this monotonic time. */
  #currentAtMs = Number.NEGATIVE_INFINITY
  #state: 'open' | 'paused' | 'paused, and overridden' | 'closed' = 'open'
  /** Resolves when the confirmation in flight has ended or timed out. Null if there is none. */
  #confirming: Deferred<void> | null = null
  #timer: Timer | null = null
  readonly #closed = new AbortController()

  constructor(options: DeletionGateOptions) {
    this.#options = options
  }

  /**
   * Resolves to whether a round that began at the monotonic time `sinceMs` may delete records of the log in
   * `directory`. The caller must read the log's settings afterwards. Concurrent rounds share one read from the metadata
   * store.
   */
  async permits(directory: string, sinceMs: number): Promise<boolean> {
    const neededMs = Math.max(sinceMs, this.#options.clock.monotonicMs() - CONFIRMATION_AGE_MS_MAX)
    for (let waits = 0; this.#state === 'open' && this.#currentAtMs < neededMs;) {
      assert(++waits <= 2, 'Only the first confirmation that a round awaits can predate it')
      if (this.#confirming === null) void this.#confirm()
      await this.#confirming!.promise
    }
    if (this.#state === 'open') return true
    return this.#state !== 'closed' && this.#overrides(directory)
  }

  /** Permits no further deletion. */
  [Symbol.dispose](): void {
    this.#state = 'closed'
    this.#closed.abort()
    this.#timer?.cancel()
    this.#confirming?.resolve()
  }

  /**
   * Retries until the image is confirmed. A short outage, or a session that is still starting, only delays the waiting
   * rounds.
   */
  async #confirm(): Promise<void> {
    const { confirm, clock, timers } = this.#options
    const { signal } = this.#closed
    const confirming = deferred<void>()
    this.#confirming = confirming
    this.#timer = timers.after(CONFIRMATION_MS_MAX, () => {
      this.#pause()
      confirming.resolve()
    })
    while (!signal.aborted) {
      const startMs = clock.monotonicMs()
      if ((await confirm()) && !signal.aborted) {
        this.#resume(startMs)
        break
      }
      await pause(RETRY_MS, { timers, signal })
    }
    this.#timer.cancel()
    this.#confirming = null
    confirming.resolve()
  }

  #pause(): void {
    assert(this.#state === 'open', 'Only an open gate awaits a confirmation')
    this.#state = 'paused'
    this.#options.logger.warn(
      'Retention and compaction are paused because this broker cannot confirm that its topic settings are current. Restore its connection to the metadata store. On a disk with less than 5% free space, the last known settings apply',
      { event: 'retention.paused', ...TASK },
    )
  }

  #resume(currentAtMs: number): void {
    this.#currentAtMs = currentAtMs
    if (this.#state === 'open') return
    this.#state = 'open'
    this.#options.logger.info('Retention and compaction have resumed', { event: 'retention.resumed', ...TASK })
  }

  #overrides(directory: string): boolean {
    if (!isNearlyFull(this.#options.disk, directory)) return false
    if (this.#state === 'paused') {
      this.#options.logger.error(
        'A disk is nearly full, so retention and compaction apply the last known topic settings, which may be stale. Restore the connection to the metadata store, and do not raise retention limits until then',
        { event: 'retention.unconfirmed', ...TASK, directory },
      )
    }
    this.#state = 'paused, and overridden'
    return true
  }
}

/** A disk that does not report its free space is not considered full. */
function isNearlyFull(disk: Pick<Disk, 'space'>, directory: string): boolean {
  try {
    const { usableBytes, totalBytes } = disk.space(directory)
    return usableBytes < totalBytes * FREE_SHARE_MIN
  } catch (error) {
    if (error instanceof DiskError) return false
    throw error
  }
}
