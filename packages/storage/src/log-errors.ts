/** Defines the errors that a log throws. The log's owner maps them to Kafka's error codes. */
import { DiskError } from '@ottla/base/disk'

/** Thrown once a write or fsync has failed. The log rejects appends and reads until it is reopened. */
export class LogOfflineError extends Error {
  override readonly name = 'LogOfflineError'
}

/** Thrown if records that exist only in the object store are temporarily unreadable. A retry may succeed. */
export class RemoteLogError extends Error {
  override readonly name = 'RemoteLogError'
}

/** Thrown if data on disk differs from what the log wrote, because of a disk fault or a change by another process. */
export class CorruptLogError extends Error {
  override readonly name = 'CorruptLogError'
}

const SHORTAGES: ReadonlySet<string> = new Set(['ENOSPC', 'EDQUOT', 'EMFILE', 'ENFILE', 'ENOMEM'])

/**
 * Whether an error shows a fault of the disk or of its files, rather than a lack of space, file descriptors or memory.
 */
export function isDiskFault(error: unknown): error is Error {
  return error instanceof CorruptLogError || (error instanceof DiskError && !SHORTAGES.has(error.code))
}

/** Whether an operation failed because the disk, or the user's quota, has no free space. */
export function isDiskFull(error: unknown): boolean {
  return error instanceof DiskError && (error.code === 'ENOSPC' || error.code === 'EDQUOT')
}
