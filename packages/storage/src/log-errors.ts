/** Owns the errors of a log. Its owner turns them into Kafka's error codes. */
import { DiskError } from '@ottla/base/disk'

/** A write or sync has failed, now or before. The log refuses appends and reads until it is opened again. */
export class LogOfflineError extends Error {
  override readonly name = 'LogOfflineError'
}

/** Records that only the object store has cannot be read now. The same read may succeed later. */
export class RemoteLogError extends Error {
  override readonly name = 'RemoteLogError'
}

/** Durable bytes are not what the log has written: the disk or another program has changed them. */
export class CorruptLogError extends Error {
  override readonly name = 'CorruptLogError'
}

/** Whether an operation failed because the disk, or the user's quota, has no free space. */
export function isDiskFull(error: unknown): boolean {
  return error instanceof DiskError && (error.code === 'ENOSPC' || error.code === 'EDQUOT')
}
