/**
 * Owns the renames by which the files of a segment leave a log: `.deleted` is added to each name, and the files are removed later. A
 * start after a crash removes them too.
 */
import type { Disk } from '@ottla/base/disk'
import {
  DELETED_SUFFIX,
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../files/file-names.ts'

/** In the order in which they are renamed: without the `.log` file, a start removes the others. */
export const SEGMENT_SUFFIXES = [LOG_SUFFIX, OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX]

/** Renames those of the files that exist. If one cannot be renamed, the others get their names back, and it throws DiskError. */
export function renameToDeleted(disk: Disk, paths: readonly string[]): void {
  const renamed: string[] = []
  try {
    for (const path of paths) {
      if (!disk.exists(path)) continue
      disk.rename(path, path + DELETED_SUFFIX)
      renamed.push(path)
    }
  } catch (error) {
    // The `.log` file gets its name back last, because `Segment.isNamed` looks at this file.
    for (const path of renamed.reverse()) disk.rename(path + DELETED_SUFFIX, path)
    throw error
  }
}

/** The names that the files have now, of those that exist. */
export function deletedAmong(disk: Disk, paths: readonly string[]): string[] {
  return paths.map((path) => path + DELETED_SUFFIX).filter((path) => disk.exists(path))
}
