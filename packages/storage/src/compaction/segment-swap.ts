/**
 * The renames by which a cleaned segment replaces its source segments. After a crash between any two renames,
 * recovery/interrupted-operations.ts either completes or rolls back the replacement:
 *
 * 1. `.cleaned` files are renamed to `.swap`, the `.log` file last; then the directory is fsynced. After a crash before
 *    that, recovery finds a `.cleaned` file and removes all files of the compaction; the sources are unchanged.
 * 2. The source files are renamed to `.deleted`; then the directory is fsynced. After a crash, recovery finds the
 *    `.swap` files and completes the replacement.
 * 3. `.swap` is removed from the names, the `.log` file last; then the directory is fsynced. After a crash, recovery
 *    finds the `.swap` files, or only some `.swap` index files, which belong to a segment that already has its final
 *    name.
 *
 * Each step is durable before the next one begins. So recovery never finds `.cleaned` files of the next compaction next
 * to `.swap` files whose sources are gone. The log remains available meanwhile, and reads the new segment from its
 * `.swap` files. However, the log is not truncated at either end, because recovery could then mistake the `.swap` files
 * for a finished compaction of removed records.
 */
import type { Disk } from '@ottla/base/disk'
import {
  CHECKSUMS_SUFFIX,
  CLEANED_SUFFIX,
  fileName,
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  SWAP_SUFFIX,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../files/file-names.ts'
import type { LogFiles } from '../segment/log-files.ts'
import type { Segment } from '../segment/segment.ts'

/**
 * The `.log` file is renamed last, because recovery can redo the other renames as long as that file has its old name.
 */
const SUFFIXES = [OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX, CHECKSUMS_SUFFIX, LOG_SUFFIX]

export function hasCleanedFiles(disk: Disk, directory: string, baseOffset: number): boolean {
  return disk.exists(`${directory}/${fileName(baseOffset, LOG_SUFFIX)}${CLEANED_SUFFIX}`)
}

/** Performs step 1 of the swap: renames the `.cleaned` files to `.swap`. Rejects with DiskError. */
export async function renameCleanedToSwap(logFiles: LogFiles, baseOffset: number): Promise<void> {
  const { disk, directory } = logFiles
  for (const suffix of SUFFIXES) {
    const path = `${directory}/${fileName(baseOffset, suffix)}`
    if (disk.exists(path + CLEANED_SUFFIX)) disk.rename(path + CLEANED_SUFFIX, path + SWAP_SUFFIX)
  }
  await logFiles.syncNames()
}

/**
 * Completes step 2 of the swap, after the caller has renamed the sources, and then performs step 3. Rejects with
 * DiskError.
 */
export async function renameSwapToFinal(logFiles: LogFiles, segment: Segment): Promise<void> {
  const { disk, directory } = logFiles
  const { baseOffset } = segment
  await logFiles.syncNames()
  for (const suffix of SUFFIXES) {
    const path = `${directory}/${fileName(baseOffset, suffix)}`
    if (disk.exists(path + SWAP_SUFFIX)) disk.rename(path + SWAP_SUFFIX, path)
  }
  segment.named()
  // An empty transaction index was needed only to replace the old index. A segment without aborted transactions has no
  // such file.
  const aborted = `${directory}/${fileName(baseOffset, TRANSACTION_INDEX_SUFFIX)}`
  if (disk.stat(aborted)?.size === 0) disk.remove(aborted)
  await logFiles.syncNames()
}

/** Removes the files of a compaction that was stopped. */
export function removeCleanedFiles(disk: Disk, directory: string): void {
  for (const { name } of disk.list(directory)) {
    if (name.endsWith(CLEANED_SUFFIX)) disk.remove(`${directory}/${name}`)
  }
}
