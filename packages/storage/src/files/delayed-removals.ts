/**
 * Owns the files and directories of deleted segments and logs until they are removed from the disk.
 * `file.delete.delay.ms` gives other programs that read them (a backup, a tool) time to finish. The files already have
 * names with `.deleted` or `-delete`, so the next start removes them if the broker crashes.
 *
 * The disk needs long to remove a large file. So this happens in the thread pool, a few files at a time, and does not
 * block the syncs that producers wait for. When the broker stops, it removes the waiting files without further delay, but for a
 * few seconds at most: a service manager kills a process that takes long to stop, and the next start would check all logs.
 */

import { dirname } from 'node:path'
import { deferred } from '@ottla/base'
import type { Disk } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { Timer, Timers } from '@ottla/base/time'

/** Removals at one time. */
const REMOVING_MAX = 4
/** How long a stop removes files. The next start removes the rest. */
const STOP_MS_MAX = 5_000
/** The longest delay that a timer takes: about 25 days. */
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
  readonly #taking = new Set<Promise<void>>()
  /** Paths whose delay is over, the oldest first. Bounded by the number of files on the disk. */
  readonly #due: string[] = []
  /** What is being removed, with its path. */
  readonly #removing = new Map<Promise<void>, string>()
  /** Directories with a file that was not removed. */
  readonly #failedIn = new Set<string>()

  constructor(options: DelayedRemovalsOptions) {
    this.#options = options
  }

  /** Calls `takePaths` after the delay, or earlier if the broker stops, and removes the paths that it returns. */
  after(delayMs: number, takePaths: TakePaths): void {
    const timer = this.#options.timers.after(Math.min(delayMs, DELAY_MS_MAX), () => this.#take(takePaths))
    this.#waiting.set(takePaths, timer)
  }

  /** Removes paths whose delay is over. */
  remove(paths: readonly string[]): void {
    this.#due.push(...paths)
    this.#removeNext()
  }

  /** How many files and directories wait to be removed. A callback counts as one. */
  get count(): number {
    return this.#waiting.size + this.#taking.size + this.#due.length + this.#removing.size
  }

  /** Whether a file in the directory was not removed. The next start then has to read the directory. */
  hasLeft(directory: string): boolean {
    return this.#failedIn.has(directory)
  }

  /** Resolves when all paths whose delay is over are removed. */
  async idle(): Promise<void> {
    while (this.#taking.size + this.#removing.size > 0) await Promise.all([...this.#taking, ...this.#removing.keys()])
  }

  /** Removes all waiting paths now, as far as there is time. */
  async [Symbol.asyncDispose](): Promise<void> {
    for (const takePaths of [...this.#waiting.keys()]) this.#take(takePaths)
    const isTimeOver = deferred<void>()
    const timer = this.#options.timers.after(STOP_MS_MAX, isTimeOver.resolve)
    await Promise.race([this.idle(), isTimeOver.promise])
    timer.cancel()
    for (const path of [...this.#due.splice(0), ...this.#removing.values()]) this.#failedIn.add(dirname(path))
  }

  #take(takePaths: TakePaths): void {
    this.#waiting.get(takePaths)?.cancel()
    this.#waiting.delete(takePaths)
    const paths = takePaths()
    if (!(paths instanceof Promise)) return this.remove(paths)
    const taking = paths.then((known) => {
      this.#taking.delete(taking)
      this.remove(known)
    })
    this.#taking.add(taking)
  }

  #removeNext(): void {
    while (this.#removing.size < REMOVING_MAX) {
      const path = this.#due.shift()
      if (path === undefined) return
      const removing = this.#remove(path).finally(() => {
        this.#removing.delete(removing)
        this.#removeNext()
      })
      this.#removing.set(removing, path)
    }
  }

  /** If this fails, the next start removes the path, because of its name. */
  async #remove(path: string): Promise<void> {
    try {
      await this.#options.disk.removeTree(path)
    } catch (error) {
      this.#failedIn.add(dirname(path))
      this.#options.logger.warn(
        'Cannot remove a deleted file or directory: it takes space until the next start, which tries again',
        { ...taskFields('file-deletion'), path, error },
      )
    }
  }
}
