/**
 * Removes the directories of partitions that this broker no longer hosts. Each is renamed durably as soon as the checkpoints of its log
 * directory are written without the partition; otherwise they would list a partition whose files are missing. It is removed after
 * `log.segment.delete.delay.ms`.
 *
 * A failure with one directory does not affect the others. A failed rename is retried after each delay, while the broker is running and no
 * partition reuses the name. The next start finds that the directory belongs to no topic, and renames it to `-stray`.
 */

import { type Disk, DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { DelayedRemovals, Log } from '@ottla/storage'
import type { LogDirectory } from './log-directories.ts'
import { unlessFailing, unlessRejected } from './unless-failing.ts'

export interface GoneDirectory {
  readonly directory: LogDirectory
  /** The name within the log directory. */
  readonly name: string
  readonly renamedTo: string
  /** Null if the log is not open. */
  readonly log: Log | null
}

export interface DeletedDirectoriesOptions {
  readonly disk: Disk
  readonly removals: DelayedRemovals
  readonly logger: Logger
  /** Whether a partition uses this name again. */
  readonly isUsed: (gone: GoneDirectory) => boolean
}

export class DeletedDirectories {
  readonly #options: DeletedDirectoriesOptions
  #closings: Promise<unknown> = Promise.resolve()
  /** By path: resolves when the directory has been renamed or the rename has failed, and its log is closed. */
  readonly #leaving = new Map<string, Promise<unknown>>()
  #isOver = false

  constructor(options: DeletedDirectoriesOptions) {
    this.#options = options
  }

  /** Starts closing the logs immediately. Resolves when they are closed and the directories renamed. */
  remove(gone: readonly GoneDirectory[], delayMs: number): Promise<void> {
    const closed = this.#takeNames(gone, { areLogsOpen: true }).then((left) => this.#removeLater(gone, left, delayMs))
    this.#closings = Promise.all([this.#closings, closed])
    return closed
  }

  /** Resolves when no rename of, or write to, the directory with this name is pending. */
  async left(directory: LogDirectory, name: string): Promise<void> {
    await this.#leaving.get(pathOf({ directory, name }))
  }

  /** Stops the retries. Resolves when the logs of all removed partitions are closed. */
  async close(): Promise<void> {
    this.#isOver = true
    await this.#closings
  }

  async #closeLogs(gone: readonly GoneDirectory[]): Promise<void> {
    for (const { status, ...outcome } of await Promise.allSettled(gone.map(({ log }) => log?.abandon()))) {
      if (status === 'rejected')
        this.#options.logger.error('Cannot close the log of a deleted partition; removing its files anyway', {
          event: 'log.close-failed',
          ...outcome,
        })
    }
  }

  #removeLater(gone: readonly GoneDirectory[], left: ReadonlySet<GoneDirectory>, delayMs: number): void {
    this.#options.removals.after(delayMs, async () => {
      const again = [...left].filter((one) => !this.#options.isUsed(one))
      const stillLeft = await this.#takeNames(again, { areLogsOpen: false })
      if (stillLeft.size > 0 && !this.#isOver) this.#removeLater([...stillLeft], stillLeft, delayMs)
      const removable = [...gone.filter((one) => !left.has(one)), ...again.filter((one) => !stillLeft.has(one))]
      return removable.map(({ renamedTo }) => renamedTo)
    })
  }

  /**
   * Renames the directories, and returns those that need a retry. The new names are durable before any file inside is removed. Otherwise a
   * crash could restore a directory under its old name without its topic id.
   */
  async #takeNames(
    gone: readonly GoneDirectory[],
    { areLogsOpen }: { readonly areLogsOpen: boolean },
  ): Promise<ReadonlySet<GoneDirectory>> {
    const left = new Map<GoneDirectory, DiskError>()
    const groups = Map.groupBy(gone, (one) => one.directory)
    await Promise.all(
      Array.from(groups, async ([directory, own]) => {
        const leaving = Promise.all([this.#rename(directory, own, left), areLogsOpen && this.#closeLogs(own)])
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
        'Cannot remove directories of deleted partitions; retrying. They use disk space until then',
        { event: 'partition-directory.removal-failed', ...taskFields('file-deletion'), names, error },
      )
    return new Set(left.keys())
  }

  async #rename(
    { checkpoints }: LogDirectory,
    own: readonly GoneDirectory[],
    left: Map<GoneDirectory, DiskError>,
  ): Promise<void> {
    // This may fail on a full disk, which may be the reason for the deletion. The checkpoints are written before the name is reused.
    await unlessRejected(checkpoints.flush())
    for (const one of own) await attempt([one], left, async () => rename(this.#options.disk, one))
  }
}

function pathOf({ directory, name }: Pick<GoneDirectory, 'directory' | 'name'>): string {
  return `${directory.path}/${name}`
}

/** A directory that does not exist was removed by hand, or renamed by an earlier attempt. */
function rename(disk: Disk, gone: GoneDirectory): void {
  const path = pathOf(gone)
  if (unlessFailing(() => disk.exists(path)) !== false) disk.rename(path, gone.renamedTo)
}

async function attempt(
  gone: readonly GoneDirectory[],
  left: Map<GoneDirectory, DiskError>,
  act: () => Promise<void>,
): Promise<void> {
  try {
    await act()
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
    for (const one of gone) left.set(one, error)
  }
}
