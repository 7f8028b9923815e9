import { DiskError } from '@ottla/base/disk'
import { LogOfflineError } from '@ottla/storage'

/** Returns the result of `act`, or null if the log is offline or the disk fails. Other errors are rethrown. */
export function nullOnStorageFailure<T>(act: () => T): T | null {
  try {
    return act()
  } catch (error) {
    return nullFor(error)
  }
}

/** Like `nullOnStorageFailure`, for a promise. */
export function unlessRejected<T>(acting: Promise<T>): Promise<T | null> {
  return acting.catch(nullFor)
}

export function isStorageFailure(error: unknown): boolean {
  return error instanceof LogOfflineError || error instanceof DiskError
}

function nullFor(error: unknown): null {
  if (isStorageFailure(error)) return null
  throw error
}
