/**
 * Kills the process of a broker that hangs, in an endless loop for example, so that another one takes its place. Without that its
 * partitions with one replica would have no leader permanently.
 *
 * The process is pinged every few seconds. Unanswered pings count, not the time: so no process is killed because
 * this one was busy, or because the whole machine was paused. A process that a debugger may hold is left alone.
 *
 * The kernel does not end a process that waits for a disk. Its directory is still in use then, so its place stays empty.
 */

import type { ChildProcess } from '@ottla/base/child-processes'
import type { Logger } from '@ottla/base/logging'
import type { Timer, Timers } from '@ottla/base/time'

const PING_INTERVAL_MS = 5_000
/** A minute. The cluster has given the leaderships of the broker to others long before. */
const UNANSWERED_MAX = 12
/** A killed process that is still there after so many more pings waits for a disk. */
const UNENDED_MAX = 2

export interface WatchdogOptions {
  /** The name of the broker, for the log. */
  readonly name: string
  readonly child: Pick<ChildProcess, 'pid' | 'kill'>
  readonly ping: () => void
  readonly timers: Timers
  readonly logger: Logger
}

export class Watchdog implements Disposable {
  readonly #options: WatchdogOptions
  #timer: Timer | null = null
  #unanswered = 0
  #isDebugged = false

  constructor(options: WatchdogOptions) {
    this.#options = options
  }

  /** The process has sent a message. It is watched from the first one on: until then it loads its code. */
  received(): void {
    this.#unanswered = 0
    if (this.#timer === null) this.#pingLater()
  }

  /** The answer to `ping`. `isDebugged`: a debugger may stop the process at any time. */
  answered({ isDebugged }: { isDebugged: boolean }): void {
    this.#isDebugged = isDebugged
  }

  /** The process has ended. */
  [Symbol.dispose](): void {
    this.#timer?.cancel()
  }

  #pingLater(): void {
    this.#timer = this.#options.timers.after(PING_INTERVAL_MS, () => {
      if (!this.#isDebugged) this.#count()
      this.#options.ping()
      this.#pingLater()
    })
  }

  #count(): void {
    const { name, child, logger } = this.#options
    const fields = { process: name, pid: child.pid }
    this.#unanswered++
    if (this.#unanswered === UNANSWERED_MAX + 1) {
      logger.error('Broker process has been unresponsive for a minute; killing and restarting it', {
        event: 'supervisor.broker-unresponsive',
        ...fields,
      })
      child.kill()
    }
    if (this.#unanswered === UNANSWERED_MAX + 1 + UNENDED_MAX) {
      logger.error(
        'Broker process is blocked on disk I/O and cannot be killed. The broker is unavailable until it exits; check the disk',
        { event: 'supervisor.broker-unkillable', ...fields },
      )
    }
  }
}
