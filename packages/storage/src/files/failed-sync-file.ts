/**
 * Records that an fsync of a log has failed. The kernel may drop pages that it could not write, and mark them as clean:
 * they can still be read, and a second fsync would succeed without writing them. So these bytes are rewritten,
 * unchanged, before the next fsync (log-opening.ts).
 *
 * The next broker process must rewrite them too. For that purpose, an empty file `<offset>.unsure` in the partition's
 * directory records the offset from which the log may not be durable. This file needs no fsync, because a power failure
 * that loses the file also loses the pages. The file needs no data blocks, so it can be created on a full disk.
 */
import { type Disk, DiskError, type DiskFile, type SyncedFile, type SyncQueue } from '@ottla/base/disk'
import { FAILED_SYNC_SUFFIX, fileName, offsetInName } from './file-names.ts'

interface SyncOptions {
  readonly disk: Disk
  readonly syncs: SyncQueue
  /** The log's directory. */
  readonly directory: string
  /** All batches below this offset are durable. */
  readonly offset: number
}

/**
 * Creates the `.unsure` file for `offset`. If the file cannot be created, the failed fsync is recorded only in memory.
 */
export function noteFailedSync(disk: Disk, directory: string, offset: number): void {
  try {
    disk.open(`${directory}/${fileName(offset, FAILED_SYNC_SUFFIX)}`, { create: true }).close()
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
  }
}

/**
 * Fsyncs a file of a log. If that fails, the next attempt to open the log rewrites the file's bytes, because a second
 * fsync alone would succeed without writing them. Rejects with DiskError.
 */
export async function syncOrNote(file: DiskFile, { disk, syncs, directory, offset }: SyncOptions): Promise<void> {
  try {
    await syncs.sync(file)
  } catch (error) {
    noteFailedSync(disk, directory, offset)
    throw error
  }
}

interface PathSyncOptions extends SyncOptions {
  /**
   * See `SyncQueue.syncUnopened`. By default, a file that was removed meanwhile, such as an old snapshot, needs no
   * fsync.
   */
  readonly open?: () => SyncedFile | null
}

/**
 * Like `syncOrNote`, but the file holds no descriptor while it waits. A failure is recorded immediately, because the
 * process may be killed while the log's other fsyncs hang.
 */
export async function syncPathOrNote(path: string, options: PathSyncOptions): Promise<void> {
  const { disk, syncs, directory, offset, open = () => openIfPresent(disk, path) } = options
  try {
    await syncs.syncUnopened(path, open)
  } catch (error) {
    noteFailedSync(disk, directory, offset)
    throw error
  }
}

function openIfPresent(disk: Disk, path: string): SyncedFile | null {
  return disk.exists(path) ? openForSync(disk, path) : null
}

/** Throws DiskError if the file is missing. */
export function openForSync(disk: Disk, path: string): SyncedFile {
  const file = disk.open(path)
  return { file, release: () => file.close() }
}

/**
 * Runs a change that ends with its own fsync, and keeps an `.unsure` file in place until it completes, because recovery
 * could not otherwise detect that the change is not durable yet. If the process is killed during the change, the next
 * process fsyncs the log from `offset` on.
 */
export async function markUnsyncedDuring(
  change: () => Promise<void>,
  { disk, directory, offset }: Omit<SyncOptions, 'syncs'>,
): Promise<void> {
  const path = `${directory}/${fileName(offset, FAILED_SYNC_SUFFIX)}`
  noteFailedSync(disk, directory, offset)
  await change()
  if (disk.exists(path)) disk.remove(path)
}

/** The lowest offset among the `.unsure` file names, or null if there are none. */
export function failedSyncOffset(names: readonly string[]): number | null {
  const offsets = names.map((name) => offsetInName(name, FAILED_SYNC_SUFFIX)).filter((offset) => offset !== null)
  return offsets.length === 0 ? null : Math.min(...offsets)
}
