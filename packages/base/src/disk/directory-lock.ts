/**
 * Locks a directory for one process. The kernel releases the lock when the process exits.
 *
 * Node has no file locking API, but its built-in SQLite uses file locks: an exclusive transaction on
 * `<directory>/.lock` takes a POSIX record lock on the file. SQLite sees an empty database and writes nothing, so the
 * file stays empty. Kafka locks the whole `.lock` file, so Ottla and Kafka cannot use the same directory at the same
 * time.
 *
 * 1. A record lock belongs to the process, and is lost if any other code in the process opens and closes `.lock`.
 *    SQLite tracks its open files, and rejects a second lock in the same process.
 * 2. `journal_mode = MEMORY` must come first. Otherwise SQLite creates the file `.lock-journal`.
 * 3. SQLite reports ENOLCK, as on NFS without a lock manager, like a lock that is held. Only the lock of a new file
 *    distinguishes them.
 */
import { join } from 'node:path'
import { fs } from '../node-modules.ts'
import { systemRandom } from '../random.ts'
import { type DirectoryLock, DiskError } from './disk.ts'

/** SQLite's error code for a lock that another process holds. */
const SQLITE_BUSY = 5
const SQLITE_READONLY = 8
const SQLITE_CANTOPEN = 14
/** SQLite's extended codes for a failure to take a read lock, to test a lock, and to take a write lock. */
const SQLITE_IOERR_LOCKS = [2314, 3594, 3850]

export function lockDirectory(path: string): DirectoryLock {
  try {
    return lockFile(join(path, '.lock'))
  } catch (error) {
    throw lockError(path, error)
  }
}

function lockFile(path: string): DirectoryLock {
  // Load SQLite lazily, because loading it takes several milliseconds.
  const { DatabaseSync } = process.getBuiltinModule('node:sqlite')
  const database = new DatabaseSync(path, { timeout: 0 })
  try {
    database.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE')
  } catch (error) {
    database.close()
    throw error
  }
  return { release: () => void (database.isOpen && database.close()) }
}

/** Whether even a file that no other process knows cannot be locked. */
function lacksLocks(directory: string): boolean {
  const path = join(directory, `.ottla_lock_${systemRandom.bytes(8).toString('hex')}`)
  try {
    try {
      lockFile(path).release()
      return false
    } finally {
      fs.rmSync(path, { force: true })
    }
  } catch (error) {
    return (error as { errcode?: number }).errcode === SQLITE_BUSY
  }
}

function lockError(path: string, cause: unknown): DiskError {
  const { errcode = 0, message } = cause as { errcode?: number; message?: string }
  if (errcode === SQLITE_CANTOPEN || errcode === SQLITE_READONLY) {
    const advice = 'Check that it is a directory and that this user can write to it.'
    return new DiskError(`Cannot lock "${path}": ${message}. ${advice}`, 'EIO', { cause })
  }
  if (SQLITE_IOERR_LOCKS.includes(errcode) || (errcode === SQLITE_BUSY && lacksLocks(path))) {
    const advice = 'Use another file system, or enable its locks. NFS needs version 4, or a running lock manager'
    return new DiskError(`Cannot lock "${path}": its file system does not support locks. ${advice}`, 'ENOLCK', {
      cause,
    })
  }
  if (errcode !== SQLITE_BUSY) return new DiskError(`Cannot lock "${path}": ${message}`, 'EIO', { cause })
  return new DiskError(`Cannot lock "${path}": another broker, or Kafka, is using it`, 'ELOCKED', { cause })
}
