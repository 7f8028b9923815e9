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

/** Returns the sentence that tells the operator what to do about a failed disk operation, without a final period. */
export function remedyFor(error: unknown): string {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (cause instanceof DiskError && cause.code === 'EMFILE') {
      return 'The broker has run out of file descriptors: raise its open file limit (ulimit -n, or LimitNOFILE with systemd), or lower max.connections'
    }
    if (cause instanceof DiskError && cause.code === 'ENFILE') {
      return 'The machine has run out of file descriptors: raise fs.file-max'
    }
    if (cause instanceof DiskError && (cause.code === 'EACCES' || cause.code === 'EPERM')) {
      return "The broker's user is denied access: check the owner and permissions of the files"
    }
  }
  return 'Check the disk'
}

function nullFor(error: unknown): null {
  if (isStorageFailure(error)) return null
  throw error
}
