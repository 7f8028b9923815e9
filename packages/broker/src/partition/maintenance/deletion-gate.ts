/**
 * Decides whether retention and compaction may delete records now.
 *
 * Invariant: a round deletes only with settings that include every change acknowledged before the round began. A broker
 * that is cut off from the metadata store would otherwise apply a limit that has since been raised, and the other
 * replicas would adopt its log start offset once it leads the partition.
 *
 * While the store cannot confirm the image, deletion is paused. A nearly full disk cannot wait for the store, so there
 * the other brokers may confirm the settings instead. They do not confirm the rest of the image, such as the ISRs.
 */
import { assert, type Deferred, deferred } from '@ottla/base'
import { type Disk, DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import { type Clock, pause, type Timer, type Timers, withTimeout } from '@ottla/base/time'

/** How long a round waits for the metadata store before deletion is paused, and then for the other brokers. */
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
  /** See `confirmSettings`. */
  readonly confirmByPeers: () => Promise<boolean>
  readonly disk: Pick<Disk, 'space'>
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

export class DeletionGate implements Disposable {
  readonly #options: DeletionGateOptions
  /** The image includes every commit that completed before this monotonic time. */
  #currentAtMs = Number.NEGATIVE_INFINITY
  #state: 'open' | 'paused' | 'closed' = 'open'
  /** Resolves when the confirmation in flight has ended or timed out. Null if there is none. */
  #confirming: Deferred<void> | null = null
  /** The last question to the other brokers, with the monotonic time at which it began. */
  #asked = { atMs: Number.NEGATIVE_INFINITY, isConfirmed: Promise.resolve(false) }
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
    if (this.#state === 'closed' || !isNearlyFull(this.#options.disk, directory)) return false
    return (await this.#askPeers(neededMs)) && !this.#closed.signal.aborted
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
      'Retention and compaction are paused because this broker cannot confirm that its settings are current. Restore its connections to the metadata store and the other brokers. On a disk with less than 5% free space, they continue if all brokers confirm the settings',
      { event: 'retention.paused', ...TASK },
    )
  }

  #resume(currentAtMs: number): void {
    this.#currentAtMs = currentAtMs
    if (this.#state === 'open') return
    this.#state = 'open'
    this.#options.logger.info('Retention and compaction have resumed', { event: 'retention.resumed', ...TASK })
  }

  /** The logs of a round share one question, whatever its answer. */
  #askPeers(neededMs: number): Promise<boolean> {
    const { confirmByPeers, clock, timers } = this.#options
    if (this.#asked.atMs < neededMs) {
      const atMs = clock.monotonicMs()
      const bounds = { timers, timeoutMs: CONFIRMATION_MS_MAX, onTimeout: () => false }
      this.#asked = { atMs, isConfirmed: withTimeout(confirmByPeers, bounds) }
    }
    return this.#asked.isConfirmed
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
