/**
 * Removes the directories of partitions that this broker no longer hosts. Each directory is renamed durably as soon as
 * the checkpoints of its log directory have been written without the partition. If it were renamed earlier, the
 * checkpoints would list a partition whose files are missing. Its log is closed first, because Windows cannot rename a
 * directory that contains an open file. The renamed directory is removed after `log.segment.delete.delay.ms`, unless it
 * is a stray.
 *
 * A failure in one directory does not affect the others. A failed rename is retried after each delay, and when a new
 * partition needs the name. If it never succeeds, the next start finds that the directory belongs to no topic, and
 * renames it to `-stray`.
 */

import { type Disk, DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { Timers } from '@ottla/base/time'
import type { DelayedRemovals, Log } from '@ottla/storage'
import type { LogDirectory } from './log-directories.ts'
import { nullOnStorageFailure, unlessRejected } from './storage-failures.ts'

export interface DeletedDirectory {
  readonly directory: LogDirectory
  /** The name within the log directory. */
  readonly name: string
  readonly renamedTo: string
  /** Whether the renamed directory is preserved. */
  readonly isStray: boolean
  /** Null if the log is not open. */
  readonly log: Log | null
}

export interface DeletedDirectoriesOptions {
  readonly disk: Disk
  readonly removals: DelayedRemovals
  readonly timers: Timers
  readonly logger: Logger
  /** Whether a new partition has reused the directory name. */
  readonly isUsed: (gone: DeletedDirectory) => boolean
  /** Called when a directory has been renamed to `-stray`. */
  readonly onStray?: () => void
}

interface RenameOptions {
  readonly directory: LogDirectory
  /** Receives the directories that could not be renamed. */
  readonly left: Map<DeletedDirectory, DiskError>
  readonly areLogsOpen: boolean
}

export class DeletedDirectories {
  readonly #options: DeletedDirectoriesOptions
  #closings: Promise<void> = Promise.resolve()
  /**
   * For each path, a promise that resolves when the directory's log is closed and its rename has succeeded or failed.
   */
  readonly #leaving = new Map<string, Promise<unknown>>()
  /** The directories whose rename has failed, by path. */
  readonly #unrenamed = new Map<string, DeletedDirectory>()
  #isOver = false

  constructor(options: DeletedDirectoriesOptions) {
    this.#options = options
  }

  /** Starts closing the logs immediately. Resolves when they are closed and the directories renamed. */
  remove(gone: readonly DeletedDirectory[], delayMs: number): Promise<void> {
    const closed = this.#takeNames(gone, { areLogsOpen: true }).then((left) => this.#removeLater(gone, left, delayMs))
    this.#closings = Promise.all([this.#closings, closed]).then(() => {})
    return closed
  }

  /** Resolves when the directory with this name has no pending rename or write. */
  async left(directory: LogDirectory, name: string): Promise<void> {
    await this.#leaving.get(pathOf({ directory, name }))
  }

  /** Whether a deleted partition's directory still has this name, because its rename has failed. */
  holds(directory: LogDirectory, name: string): boolean {
    return this.#unrenamed.has(pathOf({ directory, name }))
  }

  /** Retries the failed rename of a directory whose name a new partition needs. Rejects with DiskError. */
  async vacate(directory: LogDirectory, name: string, delayMs: number): Promise<void> {
    const gone = this.#unrenamed.get(pathOf({ directory, name }))
    if (gone === undefined) return
    this.#renameOne(gone)
    await directory.syncNames()
    if (!gone.isStray) this.#options.removals.after(delayMs, () => [gone.renamedTo])
  }

  /** Stops the retries. Resolves when the logs of all removed partitions are closed. */
  async close(): Promise<void> {
    this.#isOver = true
    await this.#closings
  }

  async #closeLogs(gone: readonly DeletedDirectory[]): Promise<void> {
    for (const { status, ...outcome } of await Promise.allSettled(gone.map(({ log }) => log?.abandon()))) {
      if (status === 'rejected')
        this.#options.logger.error('Cannot close the log of a deleted partition; removing its files anyway', {
          event: 'log.close-failed',
          ...outcome,
        })
    }
  }

  #removeLater(gone: readonly DeletedDirectory[], left: ReadonlySet<DeletedDirectory>, delayMs: number): void {
    this.#options.removals.after(delayMs, async () => {
      const again = [...left].filter((one) => !this.#options.isUsed(one))
      const stillLeft = await this.#takeNames(again, { areLogsOpen: false })
      if (stillLeft.size > 0 && !this.#isOver) this.#removeLater([...stillLeft], stillLeft, delayMs)
      const removable = [...gone.filter((one) => !left.has(one)), ...again.filter((one) => !stillLeft.has(one))]
      return removable.filter(({ isStray }) => !isStray).map(({ renamedTo }) => renamedTo)
    })
  }

  /**
   * Renames the directories, and returns those whose rename must be retried. The new names are made durable before any
   * file inside is removed. Otherwise a crash could leave a directory with its old name but without its topic id.
   */
  async #takeNames(
    gone: readonly DeletedDirectory[],
    { areLogsOpen }: { readonly areLogsOpen: boolean },
  ): Promise<ReadonlySet<DeletedDirectory>> {
    const left = new Map<DeletedDirectory, DiskError>()
    const groups = Map.groupBy(gone, (one) => one.directory)
    await Promise.all(
      Array.from(groups, async ([directory, own]) => {
        const leave = () => this.#rename(own, { directory, left, areLogsOpen })
        // A preserved log is first closed cleanly, because its newest records may be durable only in the journal.
        const flushes = own.filter(({ isStray }) => isStray).map(({ log }) => log?.[Symbol.asyncDispose]())
        const leaving = flushes.length === 0 ? leave() : Promise.allSettled(flushes).then(leave)
        for (const one of own) this.#leaving.set(pathOf(one), leaving)
        await leaving
        for (const one of own) if (this.#leaving.get(pathOf(one)) === leaving) this.#leaving.delete(pathOf(one))
        await attempt(own, left, () => directory.syncNames())
      }),
    )
    const [error] = left.values()
    const names = Array.from(left.keys(), pathOf)
    if (error !== undefined)
      this.#options.logger.error(
        'Cannot remove directories of deleted partitions; retrying. Their disk space is not yet reclaimed',
        { event: 'partition-directory.removal-failed', ...taskFields('file-deletion'), names, error },
      )
    return new Set(left.keys())
  }

  async #rename(own: readonly DeletedDirectory[], { directory, left, areLogsOpen }: RenameOptions): Promise<void> {
    // The flush may fail on a full disk, and the topic may have been deleted to free space. Ignoring the failure is
    // safe, because the checkpoints are written before the name is reused.
    await Promise.all([unlessRejected(directory.checkpoints.flush()), areLogsOpen && this.#closeLogs(own)])
    const { scheduler } = this.#options.timers
    for (const one of own) {
      // With `pace`, many concurrent removals would all pass the check before the first rename.
      if (!scheduler.hasTime('background')) await scheduler.next('background')
      await attempt([one], left, async () => this.#renameOne(one))
    }
  }

  /**
   * Does nothing if the directory does not exist, because it was removed manually, or renamed by an earlier attempt.
   */
  #renameOne(gone: DeletedDirectory): void {
    const { disk } = this.#options
    const path = pathOf(gone)
    this.#unrenamed.set(path, gone)
    if (nullOnStorageFailure(() => disk.exists(path)) !== false) disk.rename(path, gone.renamedTo)
    this.#unrenamed.delete(path)
    if (gone.isStray) this.#options.onStray?.()
  }
}

function pathOf({ directory, name }: Pick<DeletedDirectory, 'directory' | 'name'>): string {
  return `${directory.path}/${name}`
}

async function attempt(
  gone: readonly DeletedDirectory[],
  left: Map<DeletedDirectory, DiskError>,
  act: () => Promise<void>,
): Promise<void> {
  try {
    await act()
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
    for (const one of gone) left.set(one, error)
  }
}
