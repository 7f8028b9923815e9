/**
 * The files of a MemoryDisk, and the handles of open files. A file's space is freed once it has no directory entry and
 * no open handle.
 */
import { assert } from '../assert.ts'
import type { Random } from '../random.ts'
import { CrashableBytes } from './crashable-bytes.ts'
import { DiskError, type DiskFile } from './disk.ts'
import { CrashError, type DiskOperation, type MemoryDevice } from './memory-device.ts'
import { ChunkedBytes } from './memory-file-bytes.ts'

export class MemoryFile {
  modifiedMs: number
  /**
   * The disk's operation count when the file was last modified. It distinguishes this file from an earlier file at the
   * same path.
   */
  changes = 0
  readonly #device: MemoryDevice
  /** The file content. CrashableBytes also tracks unsynced changes, and is used only if crash simulation is enabled. */
  readonly #bytes: CrashableBytes | ChunkedBytes
  #handles = 0
  #isNamed = true
  /** The code of a failed writeback that has not been reported yet. */
  #writebackError: string | null = null

  constructor(device: MemoryDevice, random: Random | null, nowMs: number) {
    this.#device = device
    this.#bytes = random === null ? new ChunkedBytes() : new CrashableBytes(random)
    this.modifiedMs = nowMs
  }

  get size(): number {
    return this.#bytes.size
  }

  read(into: Uint8Array, position: number): number {
    return this.#bytes.read(into, position)
  }

  /** Writes as many bytes as the disk has space for, and returns the number of bytes written. */
  write(bytes: Uint8Array, position: number): number {
    this.changes = this.#device.operations
    const sizeBefore = this.size
    const growth = Math.max(0, position + bytes.length - sizeBefore)
    const granted = this.#device.claim(growth)
    const written = Math.max(0, bytes.length - (growth - granted))
    this.#bytes.write(bytes.subarray(0, written), position)
    this.#device.release(granted - (this.size - sizeBefore))
    return written
  }

  /** Sets the file size. Returns false if there is not enough disk space. */
  truncate(size: number): boolean {
    this.changes = this.#device.operations
    const growth = size - this.size
    if (growth > 0 && growth > this.#device.capacityBytes - this.#device.usedBytes) return false
    if (growth > 0) this.#device.claim(growth)
    else this.#device.release(-growth)
    this.#bytes.truncate(size)
    return true
  }

  /** Starts an fsync. Call the returned function when the fsync completes. */
  beginSync(): () => void {
    const bytes = this.#bytes
    if (!(bytes instanceof CrashableBytes)) return () => {}
    const sealed = bytes.sealForSync()
    return () => bytes.synced(sealed)
  }

  /** Loses the unsynced pages outside an fsync. */
  writebackFailed(code: string): void {
    this.syncFailed()
    this.#writebackError = code
  }

  takeWritebackError(): string | null {
    const code = this.#writebackError
    this.#writebackError = null
    return code
  }

  syncFailed(): void {
    this.#device.failedWritebacks++
    if (this.#bytes instanceof CrashableBytes) this.#bytes.syncFailed()
  }

  durableContent(): Buffer {
    assert(this.#bytes instanceof CrashableBytes, 'Simulating a disk crash requires a random source')
    return this.#bytes.durable()
  }

  crash(): void {
    assert(this.#bytes instanceof CrashableBytes, 'Simulating a disk crash requires a random source')
    this.#bytes.crash()
    this.#writebackError = null
  }

  /** Drops the handles of a process that has exited. Requires that the file still has a directory entry. */
  abandoned(): void {
    this.#handles = 0
    this.#isNamed = true
  }

  opened(): void {
    this.#handles++
  }

  closed(): void {
    this.#handles--
    this.#freeUnused()
  }

  unnamed(): void {
    this.#isNamed = false
    this.#freeUnused()
  }

  #freeUnused(): void {
    if (!this.#isNamed && this.#handles === 0) this.#device.release(this.size)
  }
}

export interface MemoryFileOptions {
  readonly path: string
  readonly device: MemoryDevice
  readonly readOnly: boolean
  readonly nowMs: () => number
}

export class MemoryFileHandle implements DiskFile {
  readonly path: string
  readonly #file: MemoryFile
  readonly #options: MemoryFileOptions
  readonly #boot: number
  #isOpen = true

  constructor(file: MemoryFile, options: MemoryFileOptions) {
    this.path = options.path
    this.#file = file
    this.#options = options
    this.#boot = options.device.boot
    file.opened()
  }

  size(): number {
    return this.#perform('stat', () => this.#file.size)
  }

  write(bytes: Uint8Array, position: number): void {
    this.#assertWritable('write')
    this.#perform('write', () => {
      const written = this.#file.write(bytes, position)
      this.#file.modifiedMs = this.#options.nowMs()
      if (written < bytes.length) throw this.#full('write')
    })
  }

  readSync(into: Uint8Array, position: number): number {
    return this.#perform('read', () => this.#file.read(into, position))
  }

  async read(into: Uint8Array, position: number): Promise<number> {
    return this.readSync(into, position)
  }

  async sync(): Promise<void> {
    try {
      await this.#perform('sync', () => this.#options.device.endSync(this.path, this.#beginSync()))
    } catch (error) {
      this.#syncFailed(error)
      throw error
    }
  }

  syncNow(): void {
    try {
      this.#perform('sync', () => this.#beginSync()())
    } catch (error) {
      this.#syncFailed(error)
      throw error
    }
  }

  #beginSync(): () => void {
    const code = this.#file.takeWritebackError()
    if (code !== null) throw new DiskError(`Cannot sync "${this.path}": injected ${code}`, code)
    return this.#file.beginSync()
  }

  truncate(size: number): void {
    this.#assertWritable('truncate')
    this.#perform('truncate', () => {
      if (!this.#file.truncate(size)) throw this.#full('truncate')
      this.#file.modifiedMs = this.#options.nowMs()
    })
  }

  close(): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    // Handles that were open at the time of a crash are already closed.
    if (this.#boot === this.#options.device.boot) this.#file.closed()
  }

  #perform<T>(operation: DiskOperation, run: () => T): T {
    const { device } = this.#options
    if (!this.#isOpen) throw new DiskError(`Cannot ${operation} "${this.path}": it is closed`, 'EBADF')
    if (this.#boot !== device.boot) {
      throw new DiskError(`Cannot ${operation} "${this.path}": it was opened before the crash`, 'ESTALE')
    }
    return device.perform(operation, this.path, run)
  }

  /**
   * Records a failed fsync. Failures caused by a stale handle or by the crash itself are ignored, because they do not
   * affect the post-crash file.
   */
  #syncFailed(error: unknown): void {
    if (error instanceof CrashError) return
    if (this.#isOpen && this.#boot === this.#options.device.boot) this.#file.syncFailed()
  }

  #assertWritable(operation: DiskOperation): void {
    if (this.#options.readOnly) {
      throw new DiskError(`Cannot ${operation} "${this.path}": it was opened read-only`, 'EBADF')
    }
  }

  #full(operation: DiskOperation): DiskError {
    return new DiskError(`Cannot ${operation} "${this.path}": no space left on device`, 'ENOSPC')
  }
}
