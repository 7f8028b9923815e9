/**
 * Opens and fsyncs the files of one log. The log's segments share one instance, so that a segment needs little memory.
 */
import { allocateOffHeap } from '@ottla/base'
import { type Disk, DiskError, type DiskFile, type SyncQueue } from '@ottla/base/disk'
import type { Clock } from '@ottla/base/time'
import type { OpenSegments } from './open-segments.ts'

export class LogFiles {
  readonly disk: Disk
  readonly directory: string
  readonly openSegments: OpenSegments
  readonly syncs: SyncQueue
  /** Whether the log is closed or deleted. Its paths may now belong to another log, so no more files are opened. */
  isClosed = false
  /** See `LogSettings`. */
  agesByAppend = false
  readonly #clock: Clock | undefined

  constructor(options: { disk: Disk; directory: string; openSegments: OpenSegments; syncs: SyncQueue; clock?: Clock }) {
    this.#clock = options.clock
    this.disk = options.disk
    this.directory = options.directory
    this.openSegments = options.openSegments
    this.syncs = options.syncs
  }

  /** Like `Disk.open`. If the process is out of file descriptors, it first closes unused segments. */
  open(path: string, options?: { create?: boolean; readOnly?: boolean }): DiskFile {
    this.#assertOpen('open', path)
    return this.openSegments.openFile(this.disk, path, options)
  }

  /**
   * Fsyncs the log's directory. Rejects with DiskError, including when the log was closed in the meantime, so that the
   * caller does not go on to rename or remove files.
   */
  async syncNames(): Promise<void> {
    await this.syncs.syncNames(this.directory)
    this.#assertOpen('sync', this.directory)
  }

  /** Without a clock, no running time passes for the segments. */
  monotonicMs(): number {
    return this.#clock?.monotonicMs() ?? Number.POSITIVE_INFINITY
  }

  /** Without a clock, no time is in the future. */
  wallMs(): number {
    return this.#clock?.wallMs() ?? Number.POSITIVE_INFINITY
  }

  /**
   * Called after a change of a segment's file, because retention may measure its age by the modification time.
   * `appendedMs` is the time of the segment's last append, or null for now. Throws DiskError.
   */
  changed(segment: { readonly logPath: string }, appendedMs: number | null): void {
    if (appendedMs !== null || this.#clock?.isCorrected === true)
      this.disk.setModified(segment.logPath, appendedMs ?? this.wallMs())
  }

  #assertOpen(operation: string, path: string): void {
    if (this.isClosed) throw new DiskError(`Cannot ${operation} "${path}": its log is closed`, 'EBADF')
  }

  /** Reads a whole file of at most a few megabytes in the thread pool. Returns null if it is missing. */
  async readWhole(path: string): Promise<Buffer | null> {
    if (!this.disk.exists(path)) return null
    const file = this.open(path, { readOnly: true })
    try {
      const bytes = allocateOffHeap(file.size())
      return (await file.read(bytes, 0)) === bytes.length ? bytes : null
    } finally {
      file.close()
    }
  }
}
