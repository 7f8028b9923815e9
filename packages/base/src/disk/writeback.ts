/**
 * The interface for starting the writeback of a file's dirty pages early, so that a later fsync has little to do.
 * process/node-writeback.ts implements it with sync_file_range(2).
 *
 * Invariant: a request only does now what the kernel may do at any time. It makes nothing durable and reports no error.
 * The kernel reports a failed writeback to the next fsync of the file.
 */
import type { DiskFile } from './disk.ts'

export interface Writeback {
  /**
   * Requests the writeback of the bytes from `from` to `to`, without waiting. Returns false if the request cannot be
   * made now.
   */
  start(file: DiskFile, span: { readonly from: number; readonly to: number }): boolean
}
