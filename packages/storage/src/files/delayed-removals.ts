/**
 * Owns the files and directories of deleted segments and logs until they are removed from the disk.
 * `file.delete.delay.ms` gives other processes that read them (a backup, a tool) time to finish. The files have already
 * been renamed with `.deleted` or `-delete`, so the next startup removes them if the broker crashes.
 *
 * Removing a large file is slow, and stalls the fsyncs that producers wait for. So it happens in the thread pool, a few
 * files at a time, and in steps with pauses. At shutdown, the broker removes the pending files without further delay,
 * but spends at most a few seconds doing so: a service manager kills a process that is slow to stop, and the next
 * startup would have to recover all logs.
 */

import { dirname } from 'node:path'
import type { Disk } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import { type Timer, type Timers, withTimeout } from '@ottla/base/time'

/** The maximum number of concurrent removals. */
const REMOVING_MAX = 4
/**
 * The pause after each step in which a large file is freed. With steps of 8 MiB, a removal frees at most 800 MB a
 * second.
 */
const STEP_PAUSE_MS = 10
/** How long shutdown spends removing files. The next startup removes the rest. */
const STOP_MS_MAX = 5_000
/** The longest delay that a timer supports: about 25 days. */
const DELAY_MS_MAX = 0x7fff_ffff

export interface DelayedRemovalsOptions {
  readonly disk: Disk
  readonly timers: Timers
  readonly logger: Logger
}

/** Returns the paths that can be removed now. Called once, after the delay. */
type TakePaths = () => readonly string[] | Promise<readonly string[]>

export class DelayedRemovals implements AsyncDisposable {
  readonly #options: DelayedRemovalsOptions
  readonly #waiting = new Map<TakePaths, Timer>()
  readonly #resolving = new Set<Promise<void>>()
  /** Paths whose delay has elapsed, oldest first. Bounded by the number of files on the disk. */
  readonly #due: string[] = []
  /** The removals in progress, with their paths. */
  readonly #removing = new Map<Promise<void>, string>()
  /** The directories that contain a file that could not be removed. */
  readonly #failedIn = new Set<string>()
  /** Whether the removals make no pauses, until none is left. */
  #isUrgent = false

  constructor(options: DelayedRemovalsOptions) {
    this.#options = options
  }

  /** Calls `takePaths` after the delay, or earlier if the broker stops, and removes the paths that it returns. */
  after(delayMs: number, takePaths: TakePaths): void {
    const timer = this.#options.timers.after(Math.min(delayMs, DELAY_MS_MAX), () => this.#take(takePaths))
    this.#waiting.set(takePaths, timer)
  }

  /** Removes paths whose delay has elapsed. */
  remove(paths: readonly string[]): void {
    this.#due.push(...paths)
    this.#removeNext()
  }

  /** Ends the delay of everything that awaits removal, and the pauses of its steps. */
  skipDelays(): void {
    for (const takePaths of [...this.#waiting.keys()]) this.#take(takePaths)
    this.#isUrgent = this.count > 0
  }

  /** The number of files and directories awaiting removal. A pending `takePaths` callback is counted as one path. */
  get count(): number {
    return this.#waiting.size + this.#resolving.size + this.#due.length + this.#removing.size
  }

  /** Whether a file in the directory was not removed. The next startup then has to scan the directory. */
  hasLeft(directory: string): boolean {
    return this.#failedIn.has(directory)
  }

  /** Resolves when all paths whose delay has elapsed are removed. */
  async idle(): Promise<void> {
    while (this.#resolving.size + this.#removing.size > 0)
      await Promise.all([...this.#resolving, ...this.#removing.keys()])
  }

  /** Removes all pending paths immediately, waiting for at most `STOP_MS_MAX`. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.skipDelays()
    await withTimeout(() => this.idle(), { timers: this.#options.timers, timeoutMs: STOP_MS_MAX })
    for (const path of [...this.#due.splice(0), ...this.#removing.values()]) this.#failedIn.add(dirname(path))
  }

  #take(takePaths: TakePaths): void {
    this.#waiting.get(takePaths)?.cancel()
    this.#waiting.delete(takePaths)
    const paths = takePaths()
    if (!(paths instanceof Promise)) return this.remove(paths)
    const resolving = paths.then((known) => {
      this.#resolving.delete(resolving)
      this.remove(known)
    })
    this.#resolving.add(resolving)
  }

  #removeNext(): void {
    while (this.#removing.size < REMOVING_MAX) {
      const path = this.#due.shift()
      if (path === undefined) return
      const removing = this.removeNow(path).finally(() => {
        this.#removing.delete(removing)
        if (this.#resolving.size + this.#due.length + this.#removing.size === 0) this.#isUrgent = false
        this.#removeNext()
      })
      this.#removing.set(removing, path)
    }
  }

  readonly #pause = async (): Promise<void> => {
    if (!this.#isUrgent) await this.#options.timers.sleep(STEP_PAUSE_MS)
  }

  /**
   * Removes one path, ahead of the queue. If the removal fails, the next startup recognizes the path by its name and
   * removes it.
   */
  async removeNow(path: string): Promise<void> {
    try {
      await this.#options.disk.removeTree(path, { pause: this.#pause })
    } catch (error) {
      this.#failedIn.add(dirname(path))
      this.#options.logger.warn(
        'Cannot remove a deleted file or directory. Its disk space is not reclaimed until the removal is retried at the next startup',
        { event: 'file.deletion-failed', ...taskFields('file-deletion'), path, error },
      )
    }
  }
}
