/**
 * The interface for making a whole file system durable with one call. process/node-file-system-sync.ts implements it
 * with syncfs(2), and `MemoryDisk` simulates it. shared-syncs.ts decides when it replaces fsyncs. Calls must not
 * overlap, and never reject.
 */
export interface FileSystemSync extends AsyncDisposable {
  /**
   * False once a sync has failed, or has turned out to be unavailable. A later success would not prove that the lost
   * pages are durable.
   */
  readonly isUsable: boolean
  /**
   * Resolves to true if all changes before the call are durable, and no writeback has failed since this object was
   * opened. Resolves to false otherwise, or if that would cost more than `fileCount` fsyncs. A file's writeback error
   * remains for its next fsync.
   */
  sync(fileCount: number): Promise<boolean>
  /**
   * Returns what a successful `sync` means for each file or directory. Like an fsync, it reports a writeback error only
   * once.
   */
  check(paths: readonly string[]): Promise<readonly SyncVerdict[]>
}

/**
 * `failed`: an earlier writeback of the file has failed, for example in a previous process. `unknown`: the path cannot
 * be opened, or is on another file system, so it needs an fsync.
 */
export type SyncVerdict = 'durable' | 'failed' | 'unknown'
