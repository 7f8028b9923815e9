/**
 * Owns the note that a sync of a log has failed. The kernel may drop pages that it could not write, and mark them as clean: they can
 * still be read, and a second sync would succeed without writing them. So these bytes are written again, unchanged, before the next
 * sync (log-opening.ts).
 *
 * The next process must do the same. So an empty file `<offset>.unsure` in the partition's directory gives the offset
 * from which the log may not be durable. This file needs no sync, because a power failure that removes it also removes
 * the pages. It needs no space for data, so it can be created on a full disk.
 */
import { type Disk, DiskError, type DiskFile, type SyncQueue } from '@ottla/base/disk'
import { FAILED_SYNC_SUFFIX, fileName, offsetInName } from './file-names.ts'

interface SyncOptions {
  readonly disk: Disk
  readonly syncs: SyncQueue
  /** Of the log. */
  readonly directory: string
  /** All batches below it are durable. */
  readonly offset: number
}

/** Creates the file for `offset`. If even that fails, only this process knows of the failed sync. */
export function noteFailedSync(disk: Disk, directory: string, offset: number): void {
  try {
    disk.open(`${directory}/${fileName(offset, FAILED_SYNC_SUFFIX)}`, { create: true }).close()
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
  }
}

/**
 * Syncs a file of a log. If that fails, the next attempt to open the log writes its bytes again: a second sync alone would succeed
 * without them. Rejects with DiskError.
 */
export async function syncOrNote(file: DiskFile, { disk, syncs, directory, offset }: SyncOptions): Promise<void> {
  try {
    await syncs.sync(file)
  } catch (error) {
    noteFailedSync(disk, directory, offset)
    throw error
  }
}

/**
 * Runs a change that ends with its own sync, and that recovery could not otherwise tell from a durable one. If the process is killed
 * meanwhile, the next one syncs the log from `offset` on.
 */
export async function unsureDuring(
  change: () => Promise<void>,
  { disk, directory, offset }: Omit<SyncOptions, 'syncs'>,
): Promise<void> {
  const path = `${directory}/${fileName(offset, FAILED_SYNC_SUFFIX)}`
  noteFailedSync(disk, directory, offset)
  await change()
  if (disk.exists(path)) disk.remove(path)
}

/** The lowest offset of such a file among the names; null if there is none. */
export function failedSyncOffset(names: readonly string[]): number | null {
  const offsets = names.map((name) => offsetInName(name, FAILED_SYNC_SUFFIX)).filter((offset) => offset !== null)
  return offsets.length === 0 ? null : Math.min(...offsets)
}
