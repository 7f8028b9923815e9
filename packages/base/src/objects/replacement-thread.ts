/** The worker thread that performs the replacements for directory-replacement.ts. */
import { lockDirectory } from '../disk/directory-lock.ts'
import type { DirectoryLock } from '../disk/disk.ts'
import { fs } from '../node-modules.ts'
import { serveBackgroundThread } from '../threads/node-background-thread.ts'
import {
  fileVersion,
  type Replacement,
  type ReplacementRequest,
  type ReplacementResponse,
} from './directory-replacement.ts'

/** The maximum number of attempts to acquire the lock. Other processes hold it only for the duration of one rename. */
const LOCK_ATTEMPTS_MAX = 500
const LOCK_INTERVAL_MS = 10

serveBackgroundThread((host) => {
  host.onMessage = (message) => host.post(responseTo(message as ReplacementRequest))
})

function responseTo({ id, ...replacement }: ReplacementRequest): ReplacementResponse {
  try {
    return { id, isReplaced: replace(replacement) }
  } catch (error) {
    const { code = 'EIO', message } = error as { readonly code?: string; readonly message: string }
    return { id, code, message }
  }
}

function replace({ locked, path, version, by }: Replacement): boolean {
  const lock = lockWhenFree(locked)
  try {
    if (versionAt(path) !== version) return false
    fs.renameSync(by, path)
    return true
  } finally {
    lock.release()
  }
}

function lockWhenFree(path: string): DirectoryLock {
  const waiting = new Int32Array(new SharedArrayBuffer(4))
  for (let attempt = 1; ; attempt++) {
    try {
      return lockDirectory(path)
    } catch (error) {
      if ((error as { readonly code?: unknown }).code !== 'ELOCKED' || attempt === LOCK_ATTEMPTS_MAX) throw error
      Atomics.wait(waiting, 0, 0, LOCK_INTERVAL_MS)
    }
  }
}

/** Returns the file's version. Opens the file to force NFS revalidation, because `stat` may be cached for up to a minute. */
function versionAt(path: string): string | null {
  let file: number
  try {
    file = fs.openSync(path, 'r')
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as { readonly code: string }).code)) return null
    throw error
  }
  try {
    return fileVersion(fs.fstatSync(file))
  } finally {
    fs.closeSync(file)
  }
}
