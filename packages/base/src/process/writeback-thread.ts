/**
 * The entry module of the thread of node-writeback.ts. The thread fails at once, with the reason, if it cannot make the
 * call.
 */

import { linuxFfi } from '../linux-ffi.ts'
import { fs } from '../node-modules.ts'
import { serveBackgroundThread } from '../threads/node-background-thread.ts'
import type { WritebackRequest } from './node-writeback.ts'
import { firstFatalCall } from './system-call-filter.ts'

/**
 * The flags that wait must never be added: with them, the call takes the error of a failed writeback away from the next
 * fsync.
 */
const SYNC_FILE_RANGE_WRITE = 2

const SIGNATURES = { sync_file_range: { arguments: ['i32', 'i64', 'i64', 'u32'], return: 'i32' } } as const

serveBackgroundThread((host) => {
  const ffi = linuxFfi()
  if (firstFatalCall(['sync_file_range']) !== null) throw new Error('a system call filter kills the process for it')
  const { sync_file_range: syncFileRange } = ffi.dlopen(null, SIGNATURES).functions
  const anyFile = fs.openSync(process.execPath, 'r')
  const isAllowed = syncFileRange(anyFile, 0n, 1n, 0) === 0
  fs.closeSync(anyFile)
  if (!isAllowed) throw new Error('the kernel has refused it')
  host.onMessage = (request) => {
    const [descriptor, from, to] = request as WritebackRequest
    syncFileRange(descriptor, BigInt(from), BigInt(to - from), SYNC_FILE_RANGE_WRITE)
    Atomics.sub(host.data as Int32Array, 0, 1)
  }
})
