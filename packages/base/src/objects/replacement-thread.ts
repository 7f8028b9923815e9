/** The worker thread that performs the replacements for directory-replacement.ts. */
import { lockDirectory } from '../disk/directory-lock.ts'
import { fs } from '../node-modules.ts'
import { serveBackgroundThread } from '../threads/node-background-thread.ts'
import {
  fileVersion,
  isOpenElsewhere,
  type Replacement,
  type ReplacementRequest,
  type ReplacementResponse,
} from './directory-replacement.ts'

/**
 * The maximum number of attempts while the lock or the file is in use. Others hold them only for one rename or one
 * read.
 */
const ATTEMPTS_MAX = 500
const INTERVAL_MS = 10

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
  const lock = whenFree(
    () => lockDirectory(locked),
    (code) => code === 'ELOCKED',
  )
  try {
    if (version !== null && versionAt(path) !== version) return false
    whenFree(() => fs.renameSync(by, path), isOpenElsewhere)
    return true
  } finally {
    lock.release()
  }
}

/** Retries the operation while it fails with a code that means that something is in use. */
function whenFree<Result>(operation: () => Result, isInUse: (code: string) => boolean): Result {
  const waiting = new Int32Array(new SharedArrayBuffer(4))
  for (let attempt = 1; ; attempt++) {
    try {
      return operation()
    } catch (error) {
      if (!isInUse((error as { readonly code: string }).code) || attempt === ATTEMPTS_MAX) throw error
      Atomics.wait(waiting, 0, 0, INTERVAL_MS)
    }
  }
}

/**
 * Returns the file's version. Opens the file to force NFS revalidation, because `stat` may be cached for up to a
 * minute.
 */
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
