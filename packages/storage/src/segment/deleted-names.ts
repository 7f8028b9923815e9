/**
 * Marks a segment's files for deletion: `.deleted` is appended to each name, and the files are removed later, or by
 * recovery after a crash.
 */
import type { Disk } from '@ottla/base/disk'
import {
  CHECKSUMS_SUFFIX,
  DELETED_SUFFIX,
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../files/file-names.ts'

/**
 * The suffixes in the order in which the files are renamed. Once the `.log` file is gone, recovery removes the other
 * files.
 */
export const SEGMENT_SUFFIXES = [
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
  CHECKSUMS_SUFFIX,
]

/** Renames each of the files that exists. If a rename fails, undoes the earlier renames and throws DiskError. */
export function renameToDeleted(disk: Disk, paths: readonly string[]): void {
  const renamed: string[] = []
  try {
    for (const path of paths) {
      if (!disk.exists(path)) continue
      disk.rename(path, path + DELETED_SUFFIX)
      renamed.push(path)
    }
  } catch (error) {
    // Restore the `.log` file's name last, because `Segment.isNamed` checks this file.
    for (const path of renamed.reverse()) disk.rename(path + DELETED_SUFFIX, path)
    throw error
  }
}

/** Returns the `.deleted` counterparts of the given paths that exist on the disk. */
export function deletedAmong(disk: Disk, paths: readonly string[]): string[] {
  return paths.map((path) => path + DELETED_SUFFIX).filter((path) => disk.exists(path))
}
