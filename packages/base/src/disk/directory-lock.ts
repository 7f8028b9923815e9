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
 */
import { join } from 'node:path'
import { type DirectoryLock, DiskError } from './disk.ts'

/** SQLite's error code for a lock that another process holds. */
const SQLITE_BUSY = 5
const SQLITE_READONLY = 8
const SQLITE_CANTOPEN = 14

export function lockDirectory(path: string): DirectoryLock {
  const lockPath = join(path, '.lock')
  // Load SQLite lazily, because loading it takes several milliseconds.
  const { DatabaseSync } = process.getBuiltinModule('node:sqlite')
  try {
    const database = new DatabaseSync(lockPath, { timeout: 0 })
    try {
      database.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE')
    } catch (error) {
      database.close()
      throw error
    }
    return { release: () => void (database.isOpen && database.close()) }
  } catch (error) {
    throw lockError(path, error)
  }
}

function lockError(path: string, cause: unknown): DiskError {
  const { errcode, message } = cause as { errcode?: number; message?: string }
  if (errcode === SQLITE_CANTOPEN || errcode === SQLITE_READONLY) {
    const advice = 'Check that it is a directory and that this user can write to it.'
    return new DiskError(`Cannot lock "${path}": ${message}. ${advice}`, 'EIO', { cause })
  }
  if (errcode !== SQLITE_BUSY) return new DiskError(`Cannot lock "${path}": ${message}`, 'EIO', { cause })
  return new DiskError(`Cannot lock "${path}": another broker, or Kafka, is using it`, 'ELOCKED', { cause })
}
