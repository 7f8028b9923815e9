/** Owns the names of the files in a partition's directory: the base offset in 20 digits and a suffix. */
import type { Disk } from '@ottla/base/disk'

export const LOG_SUFFIX = '.log'
export const OFFSET_INDEX_SUFFIX = '.index'
export const TIME_INDEX_SUFFIX = '.timeindex'
export const TRANSACTION_INDEX_SUFFIX = '.txnindex'
export const CHECKSUMS_SUFFIX = '.checksums'
export const SNAPSHOT_SUFFIX = '.snapshot'
/** Appended to the name of a file that is about to be removed, and no longer belongs to the log. */
export const DELETED_SUFFIX = '.deleted'
/** Added to the names of files that a compaction is writing. After a crash they are removed. */
export const CLEANED_SUFFIX = '.cleaned'
/** Added to the names of files that a finished compaction is about to swap in for the old segments. */
export const SWAP_SUFFIX = '.swap'
/**
 * The suffix of an empty marker file. It indicates that the log may not be durable from the file's offset on, even
 * after an fsync. See failed-sync-file.ts.
 */
export const FAILED_SYNC_SUFFIX = '.unsure'
/** Appended to the name of a file that is preserved for an operator. No broker reads it again. */
export const DAMAGED_SUFFIX = '.damaged'
/**
 * An empty file, which indicates that journal replay found durable records missing from the log. It remains until the
 * controller has been notified.
 */
export const RECORDS_LOST_NAME = 'records.lost'

/** Only log directories have this file, which distinguishes them from partition directories. */
export const META_PROPERTIES_NAME = 'meta.properties'
export const CLEAN_SHUTDOWN_NAME = '.kafka_cleanshutdown'
export const LOG_SUMMARIES_NAME = '.ottla_logs'
/** The prefix of the journal files in a log directory. */
export const JOURNAL_PREFIX = '.ottla_journal_'

const OFFSET_DIGITS = 20
const NAME = /^(\d{20})(\.[a-z]+)$/

/** Whether this file of a log directory describes its logs, and so is wrong for any other logs. */
export function describesLogs(name: string): boolean {
  return /^[a-z-]+-checkpoint$/.test(name) || name === CLEAN_SHUTDOWN_NAME || name === LOG_SUMMARIES_NAME
}

export function fileName(offset: number, suffix: string): string {
  return String(offset).padStart(OFFSET_DIGITS, '0') + suffix
}

/** The offset in a name with this suffix, or null for any other name. */
export function offsetInName(name: string, suffix: string): number | null {
  const match = NAME.exec(name)
  return match !== null && match[2] === suffix ? Number(match[1]) : null
}

/** Parses the base offsets from the file names that have this suffix, and returns them in ascending order. */
export function segmentOffsetsIn(names: readonly string[], suffix = LOG_SUFFIX): number[] {
  const offsets = names.map((name) => offsetInName(name, suffix))
  return offsets.filter((offset) => offset !== null).sort((left, right) => left - right)
}

/** The names of the files in the directory, excluding subdirectories. */
export function fileNamesIn(disk: Disk, directory: string): string[] {
  return disk
    .list(directory)
    .filter((entry) => !entry.isDirectory)
    .map((entry) => entry.name)
}
