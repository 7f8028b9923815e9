/**
 * The entry module of the thread of node-file-system-sync.ts. The thread fails, with the reason, if the call cannot be
 * made or trusted.
 */
import { release } from 'node:os'
import type { SyncVerdict } from '../disk/file-system-sync.ts'
import { linuxFfi } from '../linux-ffi.ts'
import { fs } from '../node-modules.ts'
import { serveBackgroundThread } from '../threads/node-background-thread.ts'
import type { SyncfsOutcome, SyncfsRequest, SyncfsTarget } from './node-file-system-sync.ts'
import { isSyncfsCheaper, syncfsObjection } from './syncfs-rules.ts'
import { firstFatalCall } from './system-call-filter.ts'

/**
 * With this flag alone, the call writes nothing, and returns the file's writeback error as an fsync would, whatever the
 * range.
 */
const SYNC_FILE_RANGE_WAIT_BEFORE = 1

const SIGNATURES = {
  syncfs: { arguments: ['i32'], return: 'i32' },
  sync_file_range: { arguments: ['i32', 'i64', 'i64', 'u32'], return: 'i32' },
} as const

serveBackgroundThread((host) => {
  const { descriptor, anchorPath } = host.data as SyncfsTarget
  const ffi = linuxFfi()
  const objection = syncfsObjection(release(), fs.statfsSync(anchorPath).type)
  if (objection !== null) throw new Error(objection)
  if (firstFatalCall(['syncfs', 'sync_file_range']) !== null)
    throw new Error('a system call filter kills the process for it')
  const { syncfs, sync_file_range: syncFileRange } = ffi.dlopen(null, SIGNATURES).functions
  if (syncFileRange(descriptor, 0n, 1n, 0) !== 0) throw new Error('the kernel has refused sync_file_range')
  const { dev } = fs.fstatSync(descriptor)

  const sync = (fileCount: number): SyncfsOutcome => {
    if (!isSyncfsCheaper(fs.readFileSync('/proc/meminfo', 'latin1'), fileCount)) return 'declined'
    if (syncfs(descriptor) !== 0) return 'failed'
    // syncfs alone succeeds on a file system that an error has made read-only. And it may leave writes in the disk's
    // cache: ext4 without a journal writes metadata after its flush, and XFS flushes only if its log has changes. The
    // fsync of a regular file covers both.
    try {
      fs.fdatasyncSync(descriptor)
      return 'synced'
    } catch {
      return 'failed'
    }
  }

  const check = (path: string): SyncVerdict => {
    let file: number | null = null
    try {
      file = fs.openSync(path, 'r')
      if (fs.fstatSync(file).dev !== dev) return 'unknown'
      return syncFileRange(file, 0n, 1n, SYNC_FILE_RANGE_WAIT_BEFORE) === 0 ? 'durable' : 'failed'
    } catch {
      // The fsync reports the error.
      return 'unknown'
    } finally {
      if (file !== null) fs.closeSync(file)
    }
  }

  host.onMessage = (message) => {
    const request = message as SyncfsRequest
    host.post(request.type === 'sync' ? sync(request.fileCount) : request.paths.map(check))
  }
})
