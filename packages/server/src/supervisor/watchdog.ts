/**
 * Kills a broker process that hangs, in an infinite loop for example, so that it is restarted. Otherwise its partitions
 * with a single replica would stay offline permanently.
 *
 * The process is pinged every few seconds. The watchdog counts missed pings rather than elapsed time, so no process is
 * killed because the supervisor was busy or the whole machine was paused. A process that a debugger may have paused is
 * not killed.
 *
 * The kernel cannot kill a process that is blocked on disk I/O. In that case the data directory is still in use, so the
 * process is not replaced.
 */

import type { ChildProcess } from '@ottla/base/child-processes'
import type { Logger } from '@ottla/base/logging'
import type { Timer, Timers } from '@ottla/base/time'

const PING_INTERVAL_MS = 5_000
/**
 * The number of missed pings (one minute in total) after which a process is killed. The cluster has moved the broker's
 * partition leaderships to other brokers long before that.
 */
const MISSED_PINGS_MAX = 12
/**
 * The number of ping intervals after which a killed process that has not exited is assumed to be blocked on disk I/O.
 */
const EXIT_WAIT_PINGS_MAX = 2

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
  #missedPings = 0
  #isDebugged = false

  constructor(options: WatchdogOptions) {
    this.#options = options
  }

  /**
   * Called when the process has sent a message. Monitoring begins with the first message, because until then the
   * process is loading its code.
   */
  received(): void {
    this.#missedPings = 0
    if (this.#timer === null) this.#pingLater()
  }

  /** Called with the response to `ping`. `isDebugged` is true if a debugger may pause the process at any time. */
  onPong({ isDebugged }: { isDebugged: boolean }): void {
    this.#isDebugged = isDebugged
  }

  /** Called when the process has exited. */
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
    this.#missedPings++
    if (this.#missedPings === MISSED_PINGS_MAX + 1) {
      logger.error('Broker process has been unresponsive for a minute; killing and restarting it', {
        event: 'supervisor.broker-unresponsive',
        ...fields,
      })
      child.kill()
    }
    if (this.#missedPings === MISSED_PINGS_MAX + 1 + EXIT_WAIT_PINGS_MAX) {
      logger.error(
        'Broker process is blocked on disk I/O and cannot be killed. The broker is unavailable until the process exits; check the disk',
        { event: 'supervisor.broker-unkillable', ...fields },
      )
    }
  }
}
