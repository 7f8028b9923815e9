/**
 * Writes the dead letters of one share partition, one write at a time, and retries until they are stored.
 * dead-letters.ts builds them.
 */
import { type Logger, taskFields } from '@ottla/base/logging'
import { exponentialBackoffMs, type Timer, type Timers } from '@ottla/base/time'
import type { DeadLetterSource, DeadLetters } from './dead-letters.ts'
import type { DeadRange } from './delivery-types.ts'

export interface DeadLetterWritesOptions {
  readonly source: DeadLetterSource
  readonly deadLetters: Pick<DeadLetters, 'write'>
  readonly timers: Timers
  readonly logger: Logger
  /** The records that need a dead letter. */
  readonly pending: () => readonly DeadRange[]
  /**
   * Called when a write ends. After a failure, `stored` contains the records whose dead letters were stored before the
   * failure.
   */
  readonly onEnded: (stored: readonly DeadRange[]) => void
}

const RETRY_MS = 100
const RETRY_MS_MAX = 2_000
/** The number of failed writes between warnings, which amounts to about one warning every five minutes. */
const FAILURES_PER_WARNING = 150

export class DeadLetterWrites {
  isWriting = false
  readonly #options: DeadLetterWritesOptions
  #retry: Timer | null = null
  #failures = 0
  #isStopped = false

  constructor(options: DeadLetterWritesOptions) {
    this.#options = options
  }

  /** Starts a write if one is needed, unless a write is already in progress or waiting to be retried. */
  check(): void {
    if (this.isWriting || this.#retry !== null || this.#isStopped) return
    const ranges = this.#options.pending()
    if (ranges.length > 0) void this.#write(ranges)
  }

  stop(): void {
    this.#isStopped = true
    this.#retry?.cancel()
  }

  async #write(ranges: readonly DeadRange[]): Promise<void> {
    const { source, deadLetters, onEnded } = this.#options
    this.isWriting = true
    const stored: DeadRange[] = []
    let error: Error | null = null
    try {
      for await (const part of deadLetters.write(source, ranges)) {
        // Once this writer is stopped, the next leader writes the remaining dead letters.
        if (this.#isStopped) break
        stored.push(...part)
      }
    } catch (cause) {
      error = cause as Error
    }
    this.isWriting = false
    if (this.#isStopped) return
    if (error === null) this.#failures = 0
    else this.#retryLater(error, ranges[0]!.first)
    onEnded(stored)
  }

  #retryLater(error: Error, offset: number): void {
    const { source, timers, logger } = this.#options
    if (this.#failures % FAILURES_PER_WARNING === 0) {
      logger.warn(
        "Cannot write to the dead-letter topic. The records stay in flight and count against share.partition.max.record.locks until a retry succeeds. Check that the group's errors.deadletterqueue.topic.name is correct, that the dead-letter topic has errors.deadletterqueue.group.enable=true, and that the records can be read",
        {
          event: 'dead-letters.write-failed',
          ...taskFields('dead-letters'),
          group: source.id.groupId,
          topic: source.partition.topicName,
          partition: source.partition.index,
          offset,
          error,
        },
      )
    }
    const waitMs = exponentialBackoffMs(++this.#failures, { firstMs: RETRY_MS, maxMs: RETRY_MS_MAX })
    this.#retry = timers.after(waitMs, () => {
      this.#retry = null
      this.check()
    })
  }
}
