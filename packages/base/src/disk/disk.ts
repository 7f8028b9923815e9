/**
 * The port to a file system. node-disk.ts uses the real file system. memory-disk.ts models one, including what a crash may do.
 * Both pass the tests of disk-contract.ts.
 *
 * Appends and small metadata operations are synchronous: a call costs 1 to 2 µs, the thread pool 20 to 35 µs. Syncs and reads of
 * old records are asynchronous, because they may take milliseconds, and seconds on a disk that fails (ARCHITECTURE.md, decision 3).
 * `BlockingDisk` also has syncs that block. What runs while a broker serves gets a `Disk`, which has none.
 *
 * A crash of the machine keeps everything that was synced. What was not synced is uncertain:
 * - Written bytes may be lost or kept, or only some of their 512-byte sectors, in any order.
 * - A created, renamed or removed name may have its old or new state until its directory is synced.
 */
export interface Disk {
  /**
   * Opens a file for reading and writing. If the file is missing, `create` creates it for the owner alone; otherwise the call throws DiskError with
   * code ENOENT. With `readOnly`, writes throw.
   */
  open(path: string, options?: { create?: boolean; readOnly?: boolean }): DiskFile
  exists(path: string): boolean
  /** The entries of a directory, sorted by name. Throws ENOENT if it is missing. */
  list(path: string): DirectoryEntry[]
  /** Creates the directory and its parents. No error if it exists. */
  makeDirectory(path: string): void
  /** Replaces `to` atomically. Durable after the directory is synced. */
  rename(from: string, to: string): void
  /** Like `rename`, in the thread pool: while other files are synced, a rename may take as long as the syncs. */
  replaceName(from: string, to: string): Promise<void>
  /** Removes one file. Throws ENOENT if it is missing. */
  remove(path: string): void
  /** Removes a directory with its content, in the thread pool. No error if it is missing. */
  removeTree(path: string): Promise<void>
  /** Makes the names in this directory durable, in the thread pool. Covers all changes of names before the call. */
  syncNames(path: string): Promise<void>
  /** Reads a small file. Throws ENOENT if it is missing. */
  readFile(path: string): Buffer
  /** The size and last change of a file or directory. Null if it is missing. */
  stat(path: string): FileStat | null
  /** The space of the file system that contains the path. */
  space(path: string): { totalBytes: number; usableBytes: number }
  /**
   * Locks `path/.lock` until `release`. The kernel releases the lock when the process ends, so nothing is left after a crash.
   * Throws DiskError with code ELOCKED if this or another process has the lock.
   */
  lockDirectory(path: string): DirectoryLock
}

/** For threads, commands, and the start and stop of a broker: it blocks until the disk has answered. */
export interface BlockingDisk extends Disk {
  open(path: string, options?: { create?: boolean; readOnly?: boolean }): BlockingDiskFile
  /** Like `syncNames`, but blocks. */
  syncDirectory(path: string): void
  /**
   * Replaces a small file durably and atomically: writes `path.tmp`, syncs it, renames it and syncs the directory. After a crash
   * the file has the old or the new content, never a mixture. Blocks.
   */
  replaceFile(path: string, content: Uint8Array): void
}

export interface FileStat {
  /** Has no meaning for a directory. */
  readonly size: number
  readonly modifiedMs: number
  /** The same time with the full resolution of the file system. Any change gives a new value. */
  readonly modifiedNs: bigint
}

export interface DirectoryEntry {
  readonly name: string
  readonly isDirectory: boolean
}

export interface DirectoryLock {
  release(): void
}

export interface DiskFile {
  readonly path: string
  /** The current size in bytes. Asks the file system, so do not call it on a hot path. */
  size(): number
  /** Writes all of `bytes` at `position`. If it throws DiskError (ENOSPC, EIO …), a part of the bytes may be written. */
  write(bytes: Uint8Array, position: number): void
  /** Fills `into` and returns the number of bytes read. It is smaller than `into` only at the end of the file. */
  readSync(into: Uint8Array, position: number): number
  /** Like `readSync`, in the thread pool. */
  read(into: Uint8Array, position: number): Promise<number>
  /** Makes the bytes and the size of the file durable (fdatasync), in the thread pool. Covers all writes before the call. */
  sync(): Promise<void>
  truncate(size: number): void
  /** Idempotent. No read or sync of this file may be running. */
  close(): void
}

export interface BlockingDiskFile extends DiskFile {
  /** Like `sync`, but blocks. */
  syncNow(): void
}

/** A failed disk operation. `code` is the error code of the system (ENOENT, ENOSPC, EIO, EMFILE …). */
export class DiskError extends Error {
  readonly code: string
  constructor(message: string, code: string, options?: ErrorOptions) {
    super(message, options)
    this.name = 'DiskError'
    this.code = code
  }
}
