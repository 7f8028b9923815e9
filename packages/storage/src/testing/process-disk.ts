/**
 * A simulated process's view of the disk. After the process has ended, its remaining callbacks can no longer change the
 * disk, so that the next process has exclusive access. The disk can also ignore fsyncs, so that a test can prove that
 * it would detect lost data.
 */
import {
  type BlockingDisk,
  type BlockingDiskFile,
  type DirectoryEntry,
  type DirectoryLock,
  DiskError,
  type FileStat,
  type FileSystemSync,
} from '@ottla/base/disk'

/** The kind of fsync that the disk ignores: `files` for file contents, and `names` for directories. */
export type IgnoredSync = 'files' | 'names'

export interface ProcessDiskOptions {
  readonly lie?: IgnoredSync | null
  /** Called for each fsync that blocks the event loop. */
  readonly onBlockingSync?: (path: string) => void
  /** Whether reads of the file should currently fail with EIO. */
  readonly isUnreadable?: (path: string) => boolean
}

export class ProcessDisk implements BlockingDisk {
  readonly #disk: BlockingDisk
  readonly #lie: IgnoredSync | null
  readonly #onBlockingSync: (path: string) => void
  readonly #isUnreadable: (path: string) => boolean
  readonly #locks: DirectoryLock[] = []
  readonly #openFiles = new Set<ProcessFile>()
  readonly #fileSystemSyncs: FileSystemSync[] = []
  #isOver = false

  constructor(disk: BlockingDisk, options: ProcessDiskOptions = {}) {
    this.#disk = disk
    this.#lie = options.lie ?? null
    this.#onBlockingSync = options.onBlockingSync ?? (() => undefined)
    this.#isUnreadable = options.isUnreadable ?? (() => false)
  }

  /** Ends the process. The kernel releases its locks. */
  end(): void {
    this.#isOver = true
    for (const lock of this.#locks) lock.release()
    for (const sync of this.#fileSystemSyncs) void sync[Symbol.asyncDispose]()
  }

  /**
   * Lets the port end with the process. It is unusable on a disk that ignores fsyncs, because it would make up for
   * them.
   */
  adopt(sync: FileSystemSync): FileSystemSync {
    this.#fileSystemSyncs.push(sync)
    if (this.#isOver || this.#lie !== null) void sync[Symbol.asyncDispose]()
    return sync
  }

  /** The underlying disk. Throws if the process has ended. */
  get alive(): BlockingDisk {
    if (this.#isOver) throw new DiskError('Cannot use the disk: the process has ended', 'EDEAD')
    return this.#disk
  }

  get liesAboutFiles(): boolean {
    return this.#lie === 'files'
  }

  /** The number of open files, which is 0 after a clean shutdown. */
  get openFiles(): number {
    return this.#openFiles.size
  }

  open(path: string, options?: { create?: boolean; readOnly?: boolean }): BlockingDiskFile {
    const file = new ProcessFile(this, this.alive.open(path, options))
    this.#openFiles.add(file)
    return file
  }

  async createFile(path: string, content: Uint8Array): Promise<BlockingDiskFile> {
    const file = new ProcessFile(this, await this.alive.createFile(path, content))
    this.#openFiles.add(file)
    return file
  }

  /** Reports that the event loop blocks on an fsync. */
  blocks(path: string): void {
    this.#onBlockingSync(path)
  }

  /** Throws if the file cannot be read. */
  reads(path: string): void {
    if (this.#isUnreadable(path)) throw new DiskError(`Cannot read "${path}": injected EIO`, 'EIO')
  }

  closed(file: ProcessFile): void {
    this.#openFiles.delete(file)
  }

  exists(path: string): boolean {
    return this.alive.exists(path)
  }

  list(path: string): DirectoryEntry[] {
    return this.alive.list(path)
  }

  makeDirectory(path: string): void {
    this.alive.makeDirectory(path)
  }

  rename(from: string, to: string): void {
    this.alive.rename(from, to)
  }

  async replaceName(from: string, to: string): Promise<void> {
    await this.alive.replaceName(from, to)
  }

  remove(path: string): void {
    this.alive.remove(path)
  }

  async removeTree(path: string): Promise<void> {
    await this.alive.removeTree(path)
  }

  syncDirectory(path: string): void {
    this.blocks(path)
    if (this.#lie !== 'names') this.alive.syncDirectory(path)
  }

  async syncNames(path: string): Promise<void> {
    if (this.#lie !== 'names') await this.alive.syncNames(path)
  }

  readFile(path: string): Buffer {
    const content = this.alive.readFile(path)
    this.reads(path)
    return content
  }

  replaceFile(path: string, content: Uint8Array): void {
    this.blocks(path)
    this.alive.replaceFile(path, content)
  }

  stat(path: string): FileStat | null {
    return this.alive.stat(path)
  }

  setModified(path: string, modifiedMs: number): void {
    this.alive.setModified(path, modifiedMs)
  }

  space(path: string): { totalBytes: number; usableBytes: number } {
    return this.alive.space(path)
  }

  lockDirectory(path: string): DirectoryLock {
    const lock = this.alive.lockDirectory(path)
    this.#locks.push(lock)
    return lock
  }
}

class ProcessFile implements BlockingDiskFile {
  readonly path: string
  readonly #disk: ProcessDisk
  readonly #file: BlockingDiskFile

  constructor(disk: ProcessDisk, file: BlockingDiskFile) {
    this.path = file.path
    this.#disk = disk
    this.#file = file
  }

  size(): number {
    return this.#alive.size()
  }

  write(bytes: Uint8Array, position: number): void {
    this.#alive.write(bytes, position)
  }

  readSync(into: Uint8Array, position: number): number {
    this.#disk.reads(this.path)
    return this.#alive.readSync(into, position)
  }

  async read(into: Uint8Array, position: number): Promise<number> {
    this.#disk.reads(this.path)
    return this.#alive.read(into, position)
  }

  async sync(): Promise<void> {
    if (!this.#disk.liesAboutFiles) await this.#alive.sync()
  }

  syncNow(): void {
    this.#disk.blocks(this.path)
    if (!this.#disk.liesAboutFiles) this.#alive.syncNow()
  }

  truncate(size: number): void {
    this.#alive.truncate(size)
  }

  close(): void {
    this.#disk.closed(this)
    this.#file.close()
  }

  get #alive(): BlockingDiskFile {
    void this.#disk.alive
    return this.#file
  }
}
