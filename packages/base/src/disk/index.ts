/** The Disk interface, with its implementations on the file system and in memory. */
export { BlockingCalls } from './blocking-calls.ts'
export {
  type BlockingDisk,
  type BlockingDiskFile,
  type DirectoryEntry,
  type DirectoryLock,
  type Disk,
  DiskError,
  type DiskFile,
  type FileStat,
  makeDurably,
} from './disk.ts'
export type { FileSystemSync } from './file-system-sync.ts'
export type { DiskOperation } from './memory-device.ts'
export { MemoryDisk } from './memory-disk.ts'
export { NodeDisk } from './node-disk.ts'
export type { SharedSyncLimits } from './shared-syncs.ts'
export { type SyncedFile, type SyncProgress, SyncQueue, type SyncTimes } from './sync-queue.ts'
export type { Writeback } from './writeback.ts'
